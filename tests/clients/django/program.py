"""A Django project on its database: migrations forwards and back, models, admin, cache, fixtures, the test runner.

DATABASE_URL names an empty database.
"""

import datetime
import io
import os
import subprocess
import sys
import tempfile
import uuid
from decimal import Decimal

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
os.environ["DJANGO_SETTINGS_MODULE"] = "settings"

import django
from django.core.management import call_command
from django.db import IntegrityError, connection, models, transaction
from django.db.models import Avg, Count, Exists, F, Max, OuterRef, Prefetch, Q, Subquery, Sum, Value, Window
from django.db.models.functions import Cast, Coalesce, Concat, ExtractYear, Now, Rank, RowNumber, TruncMonth, Upper

from steps import finish, same, step

django.setup()
from shop.models import Article, Customer, Label, Line, Order  # noqa: E402


def run(*words, **options):
    out = io.StringIO()
    call_command(*words, stdout=out, stderr=out, **options)
    return out.getvalue()


def tables():
    with connection.cursor() as cursor:
        return sorted(connection.introspection.table_names(cursor))


@step("migrate: the first form, with rows")
def _():
    run("migrate", "shop", "0002", verbosity=0)


@step("migrate: renames, new columns, types, constraints, indexes")
def _():
    run("migrate", verbosity=0)
    same(Article.objects.filter(price=Decimal("7.00")).values_list("value", flat=True).get(), Decimal("21.00"))


@step("makemigrations finds nothing to change")
def _():
    same(run("makemigrations", "--check", "--dry-run").strip(), "No changes detected")


@step("migrate back to nothing and forwards again")
def _():
    run("migrate", "shop", "0003", verbosity=0)
    run("migrate", "shop", "zero", verbosity=0)
    same([name for name in tables() if name.startswith("shop_")], [])
    run("migrate", verbosity=0)
    assert "shop_article_labels" in tables()


@step("introspection: constraints and indexes by name")
def _():
    with connection.cursor() as cursor:
        found = connection.introspection.get_constraints(cursor, "shop_article")
    same(found["by_price"]["orders"], ["DESC", "ASC"])
    same(found["in_stock"]["columns"][0], "stock")
    same((found["price_not_negative"]["check"], found["price_not_negative"]["columns"]), (True, ["price"]))
    same((found["title_any_case"]["unique"], found["one_on_sale"]["unique"]), (True, True))
    with connection.cursor() as cursor:
        relations = connection.introspection.get_relations(cursor, "shop_order")
        sequences = connection.introspection.get_sequences(cursor, "shop_order")
    same(relations, {"customer_id": ("id", "shop_customer")})
    same([s["column"] for s in sequences], ["id"])


@step("inspectdb writes the models")
def _():
    text = run("inspectdb", "shop_article", "shop_order", "shop_line")
    for line in ["price = models.DecimalField(max_digits=10, decimal_places=2)", "customer = models.ForeignKey(", "unique_together = (("]:
        assert line in text, f"{line!r} is not in the answer"


@step("create, bulk_create, update_or_create, get_or_create")
def _():
    Article.objects.all().delete()
    Customer.objects.all().delete()
    ann = Customer.objects.create(name="Ann", mail="ann@example.org", settings={"paper": "a4", "tags": ["x", "y"]})
    Customer.objects.bulk_create([Customer(name=f"N{n}", mail=f"n{n}@example.org", referred_by=ann) for n in range(5)])
    Article.objects.bulk_create([Article(title=f"Pen {n}", price=Decimal(n), stock=n, sizes=["S", "M"][: n % 3]) for n in range(1, 6)])
    rows = [Article(title=f"Pen {n}", price=Decimal(n * 2), stock=n, code=uuid.UUID(int=n)) for n in range(1, 3)]
    for row in rows:
        row.pk = Article.objects.get(title=row.title).pk
    Article.objects.bulk_create(rows, update_conflicts=True, unique_fields=["id"], update_fields=["price", "code"])
    same(Article.objects.get(title="Pen 2").price, Decimal("4.00"))
    same(Customer.objects.update_or_create(mail="ann@example.org", defaults={"notes": "regular"})[1], False)
    same(Label.objects.get_or_create(slug="new")[1], True)
    Article.objects.get(title="Pen 1").labels.add("new")


@step("orders with lines; foreign keys, cascades and protection")
def _():
    ann = Customer.objects.get(name="Ann")
    pens = list(Article.objects.order_by("title"))
    for month in (1, 2, 3):
        order = Order.objects.create(customer=ann, placed=datetime.datetime(2024, month, 5, tzinfo=datetime.UTC), took=datetime.timedelta(hours=month))
        Line.objects.bulk_create([Line(order=order, article=pen, count=month) for pen in pens[:month]])
    try:
        with transaction.atomic():
            pens[0].delete()
        raise AssertionError("an article on an order was deleted")
    except models.ProtectedError:
        pass
    same(Order.objects.filter(placed__month=3).delete()[0], 4)


@step("queries: joins, aggregates, subqueries, windows")
def _():
    total = Sum(F("lines__count") * F("lines__article__price"))
    same([o.total for o in Order.objects.annotate(total=total).order_by("placed")], [Decimal("2.00"), Decimal("12.00")])
    same(Customer.objects.annotate(n=Count("orders", distinct=True)).filter(n__gt=0).values_list("name", "n")[0], ("Ann", 2))
    months = Order.objects.annotate(month=TruncMonth("placed")).values("month").annotate(n=Count("pk"), took=Avg("took")).order_by("month")
    same([(m["month"].month, m["n"], m["took"]) for m in months], [(1, 1, datetime.timedelta(hours=1)), (2, 1, datetime.timedelta(hours=2))])
    newest = Order.objects.filter(customer=OuterRef("pk")).order_by("-placed").values("placed")[:1]
    same(Customer.objects.annotate(last=Subquery(newest)).get(name="Ann").last.month, 2)
    same(Customer.objects.filter(~Exists(Order.objects.filter(customer=OuterRef("pk")))).count(), 5)
    ranked = Article.objects.annotate(rank=Window(Rank(), order_by=F("price").desc()), row=Window(RowNumber(), order_by="title"))
    same(list(ranked.filter(rank__lte=2).order_by("rank", "title").values_list("title", "row")), [("Pen 5", 5), ("Pen 2", 2), ("Pen 4", 4)])
    same(Article.objects.aggregate(Max("price"), n=Count("pk", filter=Q(stock__gt=2))), {"price__max": Decimal("5.00"), "n": 3})
    union = Article.objects.filter(stock=1).values_list("title").union(Article.objects.filter(stock=5).values_list("title"))
    same(sorted(union), [("Pen 1",), ("Pen 5",)])


@step("queries: text, json, arrays, dates, expressions")
def _():
    same(Customer.objects.filter(settings__paper="a4", settings__tags__contains=["x"]).count(), 1)
    same(Customer.objects.filter(settings__has_key="paper").values_list("settings__tags__1", flat=True)[0], "y")
    same(Article.objects.filter(sizes__contains=["M"]).count(), 2)
    same(Article.objects.filter(sizes__len=1).count(), 2)
    same(Article.objects.filter(title__iregex=r"^pen [12]$").count(), 2)
    same(Customer.objects.filter(name__istartswith="a", mail__icontains="EXAMPLE").count(), 1)
    same(Customer.objects.annotate(s=Concat(Upper("name"), Value("/"), Coalesce("notes", Value("-"), output_field=models.TextField()), output_field=models.TextField())).get(name="Ann").s, "ANN/regular")
    same(Order.objects.annotate(y=ExtractYear("placed"), t=Cast("id", models.TextField())).filter(placed__lt=Now()).first().y, 2024)
    same(Order.objects.filter(placed__date=datetime.date(2024, 1, 5)).count(), 1)
    same([d.month for d in Order.objects.dates("placed", "month")], [1, 2])


@step("postgres aggregates, search and functions")
def _():
    from django.contrib.postgres.aggregates import ArrayAgg, JSONBAgg, StringAgg
    from django.contrib.postgres.search import SearchQuery, SearchRank, SearchVector

    got = Article.objects.filter(stock__lte=2).aggregate(a=ArrayAgg("title", ordering="title"), s=StringAgg("title", ", ", ordering="-title"), j=JSONBAgg("stock", ordering="stock"))
    same(got, {"a": ["Pen 1", "Pen 2"], "s": "Pen 2, Pen 1", "j": [1, 2]})
    vector = SearchVector("name", "notes")
    query = SearchQuery("regular")
    same(Customer.objects.annotate(search=vector, rank=SearchRank(vector, query)).filter(search=query).values_list("name", flat=True)[0], "Ann")


@step("transactions: savepoints, locks, on_commit")
def _():
    told = []
    with transaction.atomic():
        transaction.on_commit(lambda: told.append(1))
        pen = Article.objects.select_for_update(skip_locked=True, of=("self",)).get(title="Pen 3")
        pen.stock = F("stock") - 1
        pen.save()
        try:
            with transaction.atomic():
                Article.objects.create(title="PEN 3", price=1)
            raise AssertionError("two titles that differ only in case")
        except IntegrityError as error:
            same(error.__cause__.diag.constraint_name, "title_any_case")
    same((told, Article.objects.get(title="Pen 3").stock), ([1], 2))
    try:
        Article.objects.filter(title="Pen 3").update(price=-1)
        raise AssertionError("a negative price")
    except IntegrityError as error:
        same(error.__cause__.diag.constraint_name, "price_not_negative")


@step("prefetching, iterators, in_bulk, raw, explain")
def _():
    got = Customer.objects.prefetch_related(Prefetch("orders", Order.objects.order_by("-placed")), "orders__lines__article").get(name="Ann")
    same([[line.article.title for line in order.lines.all()] for order in got.orders.all()], [["Pen 1", "Pen 2"], ["Pen 1"]])
    same(len(list(Article.objects.iterator(chunk_size=2))), 5)
    same(sorted(Label.objects.in_bulk(["new", "old"])), ["new"])
    same([a.title for a in Article.objects.raw("SELECT * FROM shop_article WHERE stock > %s ORDER BY id", [4])], ["Pen 5"])
    assert Article.objects.filter(stock=1).explain()


@step("validation of unique constraints by the model")
def _():
    from django.core.exceptions import ValidationError

    try:
        Article(title="pen 1", price=1).full_clean()
        raise AssertionError("a title that exists")
    except ValidationError as error:
        assert "title_any_case" in str(error), str(error)


@step("admin: log in, list, search, add, change, delete")
def _():
    from django.contrib.auth.models import User
    from django.test import Client
    from django.test.utils import setup_test_environment, teardown_test_environment

    User.objects.create_superuser("boss", "boss@example.org", "secret")
    setup_test_environment()
    browser = Client()
    assert browser.login(username="boss", password="secret")
    for page in ["", "shop/customer/?q=ann", "shop/customer/?joined__year=2024", "shop/article/?on_sale__exact=0&o=2.-1", "shop/order/", "auth/user/"]:
        same((page, browser.get("/admin/" + page).status_code), (page, 200))
    blank = {"notes": "", "settings": "{}", "referred_by": ""}
    answer = browser.post("/admin/shop/customer/add/", {"name": "Bob", "mail": "bob@example.org", **blank})
    same(answer.status_code, 302)
    bob = Customer.objects.get(name="Bob")
    answer = browser.post("/admin/shop/customer/add/", {"name": "Bob", "mail": "bob@example.org", **blank})
    assert b"already exists" in answer.content
    same(browser.post(f"/admin/shop/customer/{bob.pk}/change/", {"name": "Rob", "mail": "bob@example.org", **blank}).status_code, 302)
    same(browser.get(f"/admin/shop/customer/{bob.pk}/history/").status_code, 200)
    same(browser.post(f"/admin/shop/customer/{bob.pk}/delete/", {"post": "yes"}).status_code, 302)
    teardown_test_environment()
    same(Customer.objects.filter(pk=bob.pk).exists(), False)


@step("cache in the database")
def _():
    from django.core.cache import cache

    run("createcachetable")
    cache.set_many({"a": 1, "b": [2]})
    same((cache.get("a"), cache.get("b"), cache.incr("a"), cache.add("a", 5)), (1, [2], 2, False))
    cache.clear()


@step("dumpdata, flush, loaddata")
def _():
    with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
        file.write(run("dumpdata", "shop"))
        file.flush()
        run("flush", interactive=False, verbosity=0)
        same(Customer.objects.count(), 0)
        run("loaddata", file.name)
    same((Customer.objects.count(), Order.objects.count()), (6, 2))
    Customer.objects.create(name="After", mail="after@example.org")


@step("the test runner makes and drops a database of its own")
def _():
    here = os.path.dirname(os.path.abspath(__file__))
    told = subprocess.run([sys.executable, "-m", "django", "test", "shop", "--noinput"], cwd=here, env={**os.environ, "PYTHONPATH": here}, capture_output=True, text=True)
    same((told.returncode, told.stderr.strip().splitlines()[-1:] or told.stderr), (0, ["Destroying test database for alias 'default'..."]))


finish()
