//! The objects that a schema change names, as they are before it. A name that means nothing is left out: the statement reports it.

use sqlparser::ast::ObjectName;

use crate::catalog::descriptor::Oid;
use crate::ddl::DdlRun;
use crate::front::statement::*;
use crate::system_catalog::NamedObject;

/// What a statement names.
#[derive(Debug, Default)]
pub struct NamedObjects {
    /// The objects that it alters or replaces.
    pub altered: Vec<NamedObject>,
    /// The objects that it drops.
    pub dropped: Vec<NamedObject>,
}

fn object(class: &'static str, holder: Option<Oid>, name: Option<&String>) -> NamedObject {
    NamedObject::Of { class, holder, name: name.cloned() }
}

fn altered(objects: impl IntoIterator<Item = NamedObject>) -> NamedObjects {
    NamedObjects { altered: objects.into_iter().collect(), dropped: vec![] }
}

fn dropped(objects: impl IntoIterator<Item = NamedObject>) -> NamedObjects {
    NamedObjects { altered: vec![], dropped: objects.into_iter().collect() }
}

/// The part that an action drops, from the table and from those that inherit it.
fn dropped_by(action: &AlterAction) -> Option<NamedObject> {
    Some(match action {
        AlterAction::DropColumn { name, .. } => object("pg_attribute", None, Some(name)),
        AlterAction::DropConstraint { name, .. } => object("pg_constraint", None, Some(name)),
        AlterAction::AlterColumn { name, change: ColumnChange::Default(None) } => object("pg_attrdef", None, Some(name)),
        AlterAction::AlterColumn { change: ColumnChange::NotNull(false), .. } => object("pg_constraint", None, None),
        _ => return None,
    })
}

impl DdlRun<'_> {
    /// Resolves the names in a statement.
    pub fn named_objects(&mut self, ddl: &Ddl) -> NamedObjects {
        match ddl {
            Ddl::AlterTable { name, actions, .. } => {
                let subject = match &actions[..] {
                    [AlterAction::RenameColumn { from, .. }] => self.named_part("pg_attribute", name, from),
                    [AlterAction::RenameConstraint { from, .. }] => self.named_part("pg_constraint", name, from),
                    _ => self.named_relation(name),
                };
                NamedObjects { dropped: actions.iter().filter_map(dropped_by).collect(), ..altered(subject) }
            }
            Ddl::AlterSequence { name, .. } | Ddl::Reindex { of: Reindexed::Index, name } => altered(self.named_relation(name)),
            Ddl::Refresh(refresh) => altered(self.named_relation(&refresh.name)),
            Ddl::CreateView(create) if create.or_replace => altered(self.named_relation(&create.name)),
            Ddl::AlterSchema { name, .. } => altered(self.named_schema(name)),
            Ddl::AlterExtension { name, .. } => altered([object("pg_extension", Some(self.database), Some(name))]),
            Ddl::Comment { object, name, on, .. } => altered(self.commented(object, name, on.as_ref())),
            Ddl::Drop(drop) => dropped(drop.names.iter().filter_map(|name| match drop.kind {
                ObjectWord::Schema | ObjectWord::Extension => self.commented(drop.kind.word(), name, None),
                _ => self.named_relation(name),
            })),
            Ddl::DropAbsent(drop) if drop.kind.words == "collation" => {
                dropped(drop.objects.iter().filter_map(|each| self.named_in("pg_collation", Some(self.database), &each.name)))
            }
            Ddl::Collation(statement) => match &**statement {
                CollationStatement::Alter { name, .. } => altered(self.named_in("pg_collation", Some(self.database), name)),
                CollationStatement::Create { .. } => NamedObjects::default(),
            },
            Ddl::Statistics(statement) => match &**statement {
                StatisticsStatement::Alter { name, .. } => altered(self.named_in("pg_statistic_ext", None, name)),
                StatisticsStatement::Drop { names, .. } => {
                    dropped(names.iter().filter_map(|name| self.named_in("pg_statistic_ext", None, name)))
                }
                StatisticsStatement::Create { .. } => NamedObjects::default(),
            },
            Ddl::Trigger(statement) => match &**statement {
                TriggerStatement::Create(create) => altered(self.named_part("pg_trigger", &create.table, &create.name)),
                TriggerStatement::Rename { name, table, .. } => altered(self.named_part("pg_trigger", table, name)),
                TriggerStatement::Drop { name, table, .. } => dropped(self.named_part("pg_trigger", table, name)),
            },
            Ddl::UserObjects(statement) => self.named_user_objects(statement),
            Ddl::Rights(statement) => self.named_by_rights(statement),
            Ddl::Types(statement) => self.named_types(statement),
            Ddl::Routines(statement) => self.named_routines(statement),
            _ => NamedObjects::default(),
        }
    }

    fn named_in(&self, class: &'static str, holder: Option<Oid>, name: &ObjectName) -> Option<NamedObject> {
        Some(object(class, holder, Some(&self.split_name(name).ok()?.1)))
    }

    /// A relation or an index.
    fn named_relation(&self, name: &ObjectName) -> Option<NamedObject> {
        self.named_in("pg_class", Some(self.find(name).ok()??), name)
    }

    /// A part of a relation or of a type.
    fn named_part(&self, class: &'static str, whole: &ObjectName, name: &String) -> Option<NamedObject> {
        let holder = self.find(whole).ok()?.or_else(|| Some(self.find_type(whole).ok()??.0))?;
        Some(object(class, Some(holder), Some(name)))
    }

    fn named_schema(&self, name: &str) -> Option<NamedObject> {
        Some(object("pg_namespace", Some(self.schema_oid(name).ok()?), None))
    }

    fn named_type(&self, class: &'static str, name: &ObjectName) -> Option<NamedObject> {
        self.named_in(class, Some(self.find_type(name).ok()??.0), name)
    }

    fn commented(&self, word: &str, name: &ObjectName, on: Option<&ObjectName>) -> Option<NamedObject> {
        let (last, qualifier) = name.0.split_last()?;
        let last = &last.as_ident()?.value;
        match word {
            "column" => self.named_part("pg_attribute", &ObjectName(qualifier.to_vec()), last),
            "constraint" | "domain constraint" => self.named_part("pg_constraint", on?, last),
            "trigger" => self.named_part("pg_trigger", on?, last),
            "policy" => self.named_part("pg_policy", on?, last),
            "schema" => self.named_schema(last),
            "extension" => Some(object("pg_extension", Some(self.database), Some(last))),
            "collation" => Some(object("pg_collation", Some(self.database), Some(last))),
            "type" | "domain" => self.named_type("pg_type", name),
            _ => self.named_relation(name),
        }
    }

    fn named_user_objects(&self, statement: &ObjectStatement) -> NamedObjects {
        let found = |named: &AbsentObject| {
            let own = self.find_user_object(statement.kind, named).ok()??;
            Some(object(own.class(), Some(own.id), None))
        };
        match &statement.action {
            ObjectAction::Alter(named, _) => altered(found(named)),
            ObjectAction::Drop(drop, _) => dropped(drop.objects.iter().filter_map(found)),
            // CREATE OPERATOR can fill a shell, or add shells beside the operator.
            ObjectAction::Create(name, _) if statement.kind.words == "operator" => altered(self.named_in("pg_operator", None, name)),
            ObjectAction::Create(..) | ObjectAction::CreateCast(_) => NamedObjects::default(),
        }
    }

    fn named_by_rights(&self, statement: &RightsStatement) -> NamedObjects {
        match statement {
            RightsStatement::AlterPolicy(PolicyDefinition { name, table, .. }) | RightsStatement::RenamePolicy { name, table, .. } => {
                altered(self.named_part("pg_policy", table, name))
            }
            RightsStatement::DropPolicy { name, table, .. } => dropped(self.named_part("pg_policy", table, name)),
            RightsStatement::Defaults { .. } => dropped([object("pg_default_acl", None, None)]),
            RightsStatement::DropOwned { roles, .. } => {
                dropped(roles.iter().filter_map(|role| self.role_oid(role).ok()).map(NamedObject::OwnedBy))
            }
            _ => NamedObjects::default(),
        }
    }

    fn named_types(&self, statement: &TypeStatement) -> NamedObjects {
        let (name, action) = match statement {
            TypeStatement::Alter { name, action, .. } => (name, action.without_cascade()),
            TypeStatement::Drop { names, .. } => return dropped(names.iter().filter_map(|name| self.named_type("pg_type", name))),
            _ => return NamedObjects::default(),
        };
        match action {
            TypeAction::RenameAttribute { from, .. } => altered(self.named_part("pg_attribute", name, from)),
            TypeAction::RenameConstraint { from, .. } => altered(self.named_part("pg_constraint", name, from)),
            TypeAction::Attributes(_) => {
                NamedObjects { dropped: vec![object("pg_attribute", None, None)], ..altered(self.named_type("pg_class", name)) }
            }
            TypeAction::DropConstraint { name: constraint, .. } => {
                NamedObjects { dropped: vec![object("pg_constraint", None, Some(constraint))], ..altered(self.named_type("pg_type", name)) }
            }
            _ => altered(self.named_type("pg_type", name)),
        }
    }

    fn named_routines(&mut self, statement: &RoutineStatement) -> NamedObjects {
        let mut routine = |word: RoutineWord, named: &RoutineName| Some(object("pg_proc", Some(self.routine_oid(word, named)?), None));
        match statement {
            RoutineStatement::Alter { word, routine: named, .. } | RoutineStatement::Comment { word, routine: named, .. } => {
                altered(routine(*word, named))
            }
            RoutineStatement::Drop { word, routines, .. } => dropped(routines.iter().filter_map(|named| routine(*word, named))),
            RoutineStatement::Create(CreateRoutine { name, parameters, .. })
            | RoutineStatement::CreateAggregate { name, parameters, .. } => {
                let inputs = parameters.iter().filter(|parameter| parameter.mode != Some('t')).cloned().collect();
                altered(routine(RoutineWord::Routine, &RoutineName { name: name.clone(), parameters: Some(inputs) }))
            }
        }
    }
}
