//! Extended statistics: which columns ANALYZE is to look at together.

use sqlparser::ast;

use super::DdlRun;
use super::constraint::undefined_column;
use super::names::display;
use crate::catalog::descriptor::StatisticsObject;
use crate::catalog::descriptor::*;
use crate::catalog::store::Descriptor;
use crate::dependency::Used;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{IndexTarget, StatisticsAction, StatisticsStatement};
use crate::rights::check::not_owner;

/// Columns and expressions of one object at most.
const MAX_ELEMENTS: usize = 8;
/// The kinds by name, and by the letter that catalogs have.
const KINDS: [(&str, char); 3] = [("ndistinct", 'd'), ("dependencies", 'f'), ("mcv", 'm')];

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message)
}

/// The letters of the kinds; all if none is named.
fn letters(kinds: &[String]) -> Result<String> {
    if let Some(unknown) = kinds.iter().find(|kind| !KINDS.iter().any(|known| known.0 == **kind)) {
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("unrecognized statistics kind \"{unknown}\"")));
    }
    Ok(KINDS.iter().filter(|known| kinds.is_empty() || kinds.iter().any(|kind| kind == known.0)).map(|known| known.1).collect())
}

impl DdlRun<'_> {
    /// Statistics objects go with their schema, also where their table is in another one.
    pub(super) fn drop_statistics_in(&mut self, schema: Oid) {
        let affected = self.catalog().relations.values().filter(|table| table.statistics.iter().any(|object| object.schema == schema));
        for mut table in affected.map(|table| table.as_ref().clone()).collect::<Vec<_>>() {
            table.statistics.retain(|object| object.schema != schema);
            self.changes.put_relation(table);
        }
    }

    pub(super) fn drop_statistics_object(&mut self, table: Oid, id: Oid) {
        if let Some(mut table) = self.catalog().relations.get(&table).map(|table| table.as_ref().clone()) {
            table.statistics.retain(|object| object.id != id);
            self.changes.put_relation(table);
        }
    }

    pub(super) async fn change_statistics(&mut self, statement: &StatisticsStatement) -> Result<()> {
        match statement {
            StatisticsStatement::Create { if_not_exists, name, kinds, elements, table } => {
                self.create_statistics(*if_not_exists, name, kinds, elements, table).await
            }
            StatisticsStatement::Alter { if_exists, name, action } => match self.statistics_object(name, *if_exists)? {
                Some((table, at)) => self.alter_statistics(table, at, action),
                None => Ok(()),
            },
            StatisticsStatement::Drop { if_exists, names } => {
                for name in names {
                    if let Some((mut table, at)) = self.statistics_object(name, *if_exists)? {
                        table.statistics.remove(at);
                        self.changes.put_relation(table);
                    }
                }
                Ok(())
            }
        }
    }

    /// The table that has the object, and the object's place there.
    pub(super) fn statistics_object(&mut self, name: &ast::ObjectName, if_exists: bool) -> Result<Option<(RelationDescriptor, usize)>> {
        let (schema, last) = self.split_name(name)?;
        let schemas = match &schema {
            Some(schema) => vec![self.schema_oid(schema)?],
            None => self.search_path.iter().filter_map(|name| self.catalog().schema_named(self.database, name)).collect(),
        };
        let place = |schema: &Oid| {
            self.relations_using(&[Used::Name(&last)]).find_map(|relation| {
                let at = relation.statistics.iter().position(|object| object.schema == *schema && object.name == last)?;
                Some((relation.id, at))
            })
        };
        if let Some((table, at)) = schemas.iter().find_map(place) {
            let table = self.current(table)?;
            if !self.rights().has(table.owner) {
                return Err(not_owner("statistics object", &last));
            }
            return Ok(Some((table, at)));
        }
        let message = format!("statistics object \"{}\" does not exist", display(name));
        if !if_exists {
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
        }
        self.notice(SqlState::SUCCESS, format!("{message}, skipping"));
        Ok(None)
    }

    fn statistics_named(&self, schema: Oid, name: &str) -> bool {
        let has = |object: &StatisticsObject| object.schema == schema && object.name == name;
        self.relations_using(&[Used::Name(name)]).any(|relation| relation.statistics.iter().any(has))
    }

    async fn create_statistics(
        &mut self,
        if_not_exists: bool,
        name: &ast::ObjectName,
        kinds: &[String],
        elements: &[IndexTarget],
        table: &ast::ObjectName,
    ) -> Result<()> {
        let mut relation = self.relation(table)?;
        let Some(descriptor) = relation.table().cloned() else {
            if relation.partition.is_some() {
                return Err(SqlError::unsupported("a statistics object of a partition").hint("Create it on the partitioned table."));
            }
            let message = format!("cannot define statistics for relation \"{}\"", relation.name);
            let kind = if matches!(relation.kind, RelationKind::Sequence(_)) { "sequences" } else { "views" };
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).detail(format!("This operation is not supported for {kind}.")));
        };
        let (mut columns, mut expressions) = (vec![], vec![]);
        for element in elements {
            match element {
                IndexTarget::Column(name) => columns.push(statistics_column(&descriptor, &relation.name, name)?),
                IndexTarget::Expression(e) => match &**e {
                    ast::Expr::Identifier(name) => columns.push(statistics_column(&descriptor, &relation.name, &name.value)?),
                    e => {
                        let key = self.analyzer.index_expression(self.catalog(), &relation, e)?;
                        if key.ty.is_pseudo() {
                            let message = format!("expression has pseudo-type {}", key.ty.name());
                            return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
                        }
                        expressions.push(key.text);
                    }
                },
            }
        }
        let (schema, name) = if name.0.is_empty() {
            (relation.schema, self.free_statistics_name(&relation, &columns, expressions.len()))
        } else {
            let (schema, name) = self.split_name(name)?;
            (schema.map_or_else(|| self.creation_schema(), |schema| self.schema_oid(&schema))?, name)
        };
        self.rights().create_in(schema)?;
        if self.statistics_named(schema, &name) {
            let message = format!("statistics object \"{name}\" already exists");
            if if_not_exists {
                self.notice(SqlState::DUPLICATE_OBJECT, format!("{message}, skipping"));
                return Ok(());
            }
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        let kinds = letters_of(kinds, &columns, &expressions)?;
        let id = self.store.allocate_oid().await?;
        relation.statistics.push(StatisticsObject { id, schema, name, kinds, columns, expressions, target: -1 });
        self.changes.put_relation(relation);
        Ok(())
    }

    /// A name for an object of these columns, and so many expressions, that is not taken.
    fn free_statistics_name(&self, relation: &RelationDescriptor, columns: &[u32], expressions: usize) -> String {
        let table = relation.table();
        let parts = columns.iter().filter_map(|id| table?.column(*id)).map(|column| column.name.as_str());
        let parts: Vec<&str> = parts.chain(std::iter::repeat_n("expr", expressions)).collect();
        let base = format!("{}_{}_stat", relation.name, parts.join("_"));
        let taken =
            |name: &str| self.statistics_named(relation.schema, name) || relation.statistics.iter().any(|object| object.name == name);
        let numbered = (1..).map(|n| format!("{base}{n}"));
        std::iter::once(base.clone()).chain(numbered).find(|name| !taken(name)).unwrap_or_default()
    }

    /// The objects of `source` for a new table with its columns.
    pub(super) async fn like_statistics(
        &mut self,
        relation: &mut RelationDescriptor,
        source: &RelationDescriptor,
        comments: bool,
    ) -> Result<()> {
        for object in &source.statistics {
            let name_of = |id: &u32| source.table()?.column(*id).map(|column| column.name.clone());
            let names = object.columns.iter().filter_map(name_of);
            let columns: Vec<u32> = names.filter_map(|name| relation.table()?.column_named(&name).map(|column| column.id)).collect();
            let name = self.free_statistics_name(relation, &columns, object.expressions.len());
            let id = self.store.allocate_oid().await?;
            relation.statistics.push(StatisticsObject { id, schema: relation.schema, name, columns, ..object.clone() });
            if let Some(text) = self.catalog().comments.get(&object.id).filter(|_| comments).map(|comment| comment.text.clone()) {
                self.changes.put(Descriptor::Comment(CommentDescriptor { object: id, on: Commented::Statistics(relation.id), text }));
            }
        }
        Ok(())
    }

    fn alter_statistics(&mut self, mut table: RelationDescriptor, at: usize, action: &StatisticsAction) -> Result<()> {
        let object = &mut table.statistics[at];
        let (mut schema, mut name) = (object.schema, object.name.clone());
        match action {
            StatisticsAction::Rename(to) => name.clone_from(to),
            StatisticsAction::Schema(to) => schema = self.schema_oid(to)?,
            StatisticsAction::Target(target) => object.target = *target,
            StatisticsAction::Owner(owner) => {
                self.role_oid(owner)?;
                self.no_effect("ALTER STATISTICS … OWNER TO");
            }
        }
        if (schema, &name) != (object.schema, &object.name) && self.statistics_named(schema, &name) {
            let message = format!("statistics object \"{name}\" already exists in schema \"{}\"", self.schema_name(schema));
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        (object.schema, object.name) = (schema, name);
        self.changes.put_relation(table);
        Ok(())
    }
}

fn statistics_column(table: &TableDescriptor, relation: &str, name: &str) -> Result<u32> {
    let column = table.column_named(name).filter(|column| !column.hidden).ok_or_else(|| undefined_column(name, relation))?;
    Ok(column.id)
}

/// The letters of what an object with these columns and expressions gathers.
fn letters_of(kinds: &[String], columns: &[u32], expressions: &[String]) -> Result<String> {
    let letters = letters(kinds)?;
    let total = columns.len() + expressions.len();
    if columns.is_empty() && total == 1 {
        if !kinds.is_empty() {
            return Err(invalid("when building statistics on a single expression, statistics kinds may not be specified"));
        }
        return Ok("e".into());
    }
    if total < 2 {
        return Err(invalid("extended statistics require at least 2 columns"));
    }
    if total > MAX_ELEMENTS {
        let message = format!("cannot have more than {MAX_ELEMENTS} columns in statistics");
        return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, message));
    }
    let twice = |what: &str| SqlError::new(SqlState::DUPLICATE_COLUMN, format!("duplicate {what} in statistics definition"));
    if columns.iter().enumerate().any(|(at, id)| columns[..at].contains(id)) {
        return Err(twice("column name"));
    }
    if expressions.iter().enumerate().any(|(at, text)| expressions[..at].contains(text)) {
        return Err(twice("expression"));
    }
    Ok(if expressions.is_empty() { letters } else { letters + "e" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_say_what_they_gather() {
        let of = |kinds: &[&str], columns: &[u32], expressions: &[&str]| {
            let own = |list: &[&str]| list.iter().map(|s| (*s).to_owned()).collect::<Vec<_>>();
            letters_of(&own(kinds), columns, &own(expressions)).map_err(|error| error.message)
        };
        assert_eq!(of(&[], &[1, 2], &[]), Ok("dfm".into()));
        assert_eq!(of(&["mcv", "ndistinct"], &[1], &["a + b"]), Ok("dme".into()));
        assert_eq!(of(&[], &[], &["a + b"]), Ok("e".into()));
        assert_eq!(of(&["mcv"], &[1], &[]), Err("extended statistics require at least 2 columns".into()));
        assert_eq!(of(&["all"], &[1, 2], &[]), Err("unrecognized statistics kind \"all\"".into()));
        assert_eq!(of(&[], &[2, 1, 2], &[]), Err("duplicate column name in statistics definition".into()));
    }
}
