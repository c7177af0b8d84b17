"""A notebook with Peewee's PostgreSQL fields."""

import datetime

import peewee
from peewee import EXCLUDED, fn
from playhouse import postgres_ext as ext
from playhouse.migrate import PostgresqlMigrator, migrate

from steps import finish, same, step

db = ext.PostgresqlExtDatabase("app")


class Folder(db.Model):
    name = peewee.CharField(unique=True)
    parent = peewee.ForeignKeyField("self", null=True)
    views = peewee.IntegerField(default=0)


class Note(db.Model):
    id = peewee.IdentityField()
    folder = peewee.ForeignKeyField(Folder, backref="notes", on_delete="CASCADE")
    text = peewee.TextField()
    words = ext.TSVectorField()
    tags = ext.ArrayField(peewee.CharField)
    details = ext.BinaryJSONField()
    written = ext.DateTimeTZField()
    effort = ext.IntervalField()


@step("create tables and rows")
def _():
    db.create_tables([Folder, Note])
    parent = None
    for name in ["home", "kitchen", "tea"]:
        parent = Folder.create(name=name, parent=parent)
    rows = [
        {
            "folder": n % 3 + 1,
            "text": f"note {n}",
            "words": fn.to_tsvector("boiling water" if n % 10 == 0 else "cold milk"),
            "tags": ["all", f"tag{n % 4}"],
            "details": {"size": {"lines": n}, "flags": [n % 2]},
            "written": datetime.datetime(2024, n % 12 + 1, 1, tzinfo=datetime.UTC),
            "effort": datetime.timedelta(minutes=n),
        }
        for n in range(60)
    ]
    with db.atomic():
        Note.insert_many(rows).execute()


@step("query arrays, JSON and text")
def _():
    same(Note.select().where(Note.tags.contains("all", "tag1")).count(), 15)
    same(Note.select().where(Note.tags[1] == "tag2", Note.words.match("boil")).count(), 3)
    same(Note.select().where(Note.details.contains({"flags": [1]}), Note.details["size"]["lines"].cast("int") > 50).count(), 5)
    same(Note.select(fn.SUM(Note.effort)).where(Note.written.month == 1).scalar(), datetime.timedelta(hours=2))
    same(len(list(ext.ServerSide(Note.select(), array_size=7))), 60)


@step("use windows, recursion and prefetch")
def _():
    rank = fn.RANK().over(partition_by=[Note.folder], order_by=[Note.effort.desc()])
    ranked = Note.select(Note.text, rank.alias("rank")).cte("ranked")
    same(sorted(ranked.select_from(ranked.c.text).where(ranked.c.rank == 1).scalars()), ["note 57", "note 58", "note 59"])
    base = Folder.select(Folder.id, Folder.name.cast("text").alias("path")).where(Folder.parent.is_null()).cte("tree", recursive=True)
    tree = base.union_all(Folder.select(Folder.id, base.c.path.concat("/").concat(Folder.name)).join(base, on=Folder.parent == base.c.id))
    same(max(tree.select_from(tree.c.path).scalars()), "home/kitchen/tea")
    same([len(folder.notes) for folder in peewee.prefetch(Folder.select(), Note.select())], [20, 20, 20])


@step("upsert and update in bulk")
def _():
    Folder.insert(name="tea", views=2).on_conflict(conflict_target=[Folder.name], update={Folder.views: Folder.views + EXCLUDED.views}).execute()
    folders = list(Folder.select())
    for folder in folders:
        folder.views += 1
    Folder.bulk_update(folders, [Folder.views])
    same(Folder.select(fn.SUM(Folder.views)).scalar(), 5)


@step("migrate and introspect")
def _():
    migrator = PostgresqlMigrator(db)
    with db.atomic():
        migrate(
            migrator.add_column("note", "pinned", peewee.BooleanField(default=False)),
            migrator.rename_column("note", "text", "body"),
            migrator.alter_column_type("folder", "views", peewee.BigIntegerField()),
            migrator.add_index("note", ["pinned", "body"], unique=True),
            migrator.drop_column("note", "words"),
            migrator.rename_table("note", "memo"),
        )
    same([index.columns for index in db.get_indexes("memo") if index.unique], [["pinned", "body"], ["id"]])
    same([(key.column, key.dest_table) for key in db.get_foreign_keys("memo")], [("folder_id", "folder")])
    same(db.get_primary_keys("memo"), ["id"])


finish()
