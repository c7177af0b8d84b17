//! The rows of `pg_event_trigger_ddl_commands()`. PostgreSQL runs some statements as several commands, and these rows list those.

use crate::front::statement::*;
use crate::rights::ObjectKind;
use crate::system_catalog::{CatalogObject, Feature, NamedObject, Objects};
use crate::types::Datum;

/// The commands of one statement.
pub(super) struct Commands<'a> {
    tag: &'a str,
    /// The objects that the statement has created, oldest first.
    created: Vec<&'a CatalogObject>,
    /// The objects that it names, as they are now.
    altered: Vec<&'a CatalogObject>,
    /// All objects of the descriptors that it has changed.
    present: &'a Objects,
    rows: Vec<Vec<Datum>>,
}

/// The word after ON in GRANT or REVOKE, in upper case.
fn word_after_on(text: &str) -> String {
    let mut words = text.split_whitespace().skip_while(|word| !word.eq_ignore_ascii_case("on"));
    words.nth(1).unwrap_or_default().to_ascii_uppercase()
}

fn kind_word(kind: ObjectKind) -> &'static str {
    match kind {
        ObjectKind::Sequence => "SEQUENCE",
        ObjectKind::Function => "FUNCTION",
        ObjectKind::Language => "LANGUAGE",
        ObjectKind::Schema => "SCHEMA",
        ObjectKind::Type => "TYPE",
        _ => "TABLE",
    }
}

fn granted_kind(target: &GrantTarget, text: &str) -> &'static str {
    match target {
        GrantTarget::Relations { sequence, .. } => kind_word(if *sequence { ObjectKind::Sequence } else { ObjectKind::Table }),
        GrantTarget::AllIn { kind, .. } | GrantTarget::Named(kind, _) => kind_word(*kind),
        GrantTarget::Types { domain: true, .. } => "DOMAIN",
        GrantTarget::Types { .. } => "TYPE",
        GrantTarget::AllProcedures { with_functions: true, .. } => "ROUTINE",
        GrantTarget::AllProcedures { .. } => "PROCEDURE",
        GrantTarget::Functions(_) => ["PROCEDURE", "ROUTINE"].into_iter().find(|word| *word == word_after_on(text)).unwrap_or("FUNCTION"),
    }
}

fn is_sequence_of(object: &CatalogObject, table: &CatalogObject) -> bool {
    object.kind == "sequence" && object.part_of.is_some_and(|column| column.1 == table.holder)
}

impl<'a> Commands<'a> {
    /// `before` and `present`: the objects of the descriptors that the statement changes or names.
    pub fn new(tag: &'a str, named: &[NamedObject], before: &Objects, present: &'a Objects) -> Self {
        let mut created: Vec<&CatalogObject> = present.values().filter(|object| !before.contains_key(&object.address)).collect();
        created.sort_by_key(|object| object.age);
        let altered = before.values().filter(|object| named.iter().any(|named| named.matches(object)));
        Commands { tag, created, altered: altered.filter_map(|object| present.get(&object.address)).collect(), present, rows: vec![] }
    }

    /// The rows for a statement with this text.
    pub fn rows(mut self, ddl: &Ddl, text: &str) -> Vec<Vec<Datum>> {
        match ddl {
            _ if self.tag.starts_with("DROP") => {}
            Ddl::CreateTable(create) => self.new_table(&create.elements),
            Ddl::CreatePartition(create) => self.new_table(&create.elements),
            Ddl::CreateSchema(_) => self.schema(),
            Ddl::AlterTable { actions, .. } => self.altered_table(actions),
            // PostgreSQL replaces a view in two steps.
            Ddl::CreateView(_) if self.created(|object| object.kind == "view").is_empty() => self.add(self.tag, &self.altered.repeat(2)),
            Ddl::CreateIndex(_) => self.single_object(|object| object.kind == "index" && object.feature != Feature::InheritedIndex),
            Ddl::CreateSequence(_) => self.single_object(|object| object.kind == "sequence"),
            Ddl::CreateExtensionCascade(_) => self.add(self.tag, &self.created(|object| object.kind == "extension")),
            Ddl::Reindex { of, .. } if *of != Reindexed::Index => {
                let indexes: Vec<&CatalogObject> = self.present.values().filter(|object| object.kind == "index").collect();
                self.add(self.tag, &indexes);
            }
            Ddl::Rights(statement) => match &**statement {
                RightsStatement::Privileges(_, target) => {
                    self.rows.push(CatalogObject::privileges_row(self.tag, granted_kind(target, text)))
                }
                RightsStatement::Defaults { kind, .. } => {
                    self.rows.push(CatalogObject::privileges_row(self.tag, &format!("{}S", kind_word(*kind))));
                }
                _ => self.single_object(|object| object.kind == "policy"),
            },
            Ddl::Trigger(_) => self.single_object(|object| object.kind == "trigger"),
            Ddl::Statistics(_) => self.single_object(|object| object.kind == "statistics object"),
            _ => self.single_object(|object| object.part_of.is_none()),
        }
        self.rows
    }

    fn add(&mut self, tag: &str, objects: &[&CatalogObject]) {
        self.rows.extend(objects.iter().map(|object| object.command_row(tag)));
    }

    fn created(&self, is_wanted: impl Fn(&CatalogObject) -> bool) -> Vec<&'a CatalogObject> {
        self.created.iter().copied().filter(|object| is_wanted(object)).collect()
    }

    /// The new table of CREATE TABLE.
    fn new_table(&mut self, elements: &[TableElement]) {
        for table in self.created(|object| object.kind == "table") {
            self.table(table, Some(elements));
        }
    }

    /// A new table with its sequences, indexes and foreign keys. `elements`: `None` inside CREATE SCHEMA.
    fn table(&mut self, table: &'a CatalogObject, elements: Option<&[TableElement]>) {
        let (sequences, parts) = (self.created(|object| is_sequence_of(object, table)), self.created(|part| part.holder == table.holder));
        self.add("CREATE SEQUENCE", &sequences);
        self.add("CREATE TABLE", &[table]);
        let copies =
            |what: &str| elements.into_iter().flatten().any(|each| matches!(each, TableElement::Like(like) if like.includes(what)));
        let has_default = parts.iter().any(|part| part.class == "pg_attrdef");
        let has_check = parts.iter().any(|part| part.feature == Feature::NormalPart);
        if (has_default && (copies("defaults") || copies("generated"))) || (has_check && copies("constraints")) {
            self.add("ALTER TABLE", &[table]);
        }
        let is_own_index =
            |part: &CatalogObject| part.feature == Feature::KeyIndex || (part.feature == Feature::None && elements.is_some());
        let indexes = self.created(|part| part.holder == table.holder && part.kind == "index" && is_own_index(part));
        self.add("CREATE INDEX", &indexes);
        // A partition without elements has only the keys of its table.
        if parts.iter().any(|part| part.feature == Feature::ForeignKey) && elements.is_none_or(|elements| !elements.is_empty()) {
            self.add("ALTER TABLE", &[table]);
        }
        self.add("ALTER SEQUENCE", &sequences);
    }

    fn schema(&mut self) {
        self.add(self.tag, &self.created(|object| object.kind == "schema"));
        self.add("CREATE SEQUENCE", &self.created(|object| object.kind == "sequence" && object.part_of.is_none()));
        for table in self.created(|object| object.kind == "table") {
            self.table(table, None);
        }
        self.add("CREATE VIEW", &self.created(|object| object.kind == "view"));
        self.add("CREATE INDEX", &self.created(|object| object.kind == "index" && object.feature == Feature::None));
    }

    fn altered_table(&mut self, actions: &[AlterAction]) {
        let Some(table) = self.altered.first().copied() else { return };
        let sequences = self.created(|object| is_sequence_of(object, table));
        self.add("CREATE SEQUENCE", &sequences);
        let alters_identity = |action: &AlterAction| {
            matches!(action, AlterAction::AlterColumn { change: ColumnChange::SetIdentity { .. } | ColumnChange::Type { .. }, .. })
        };
        if sequences.is_empty() && actions.iter().any(alters_identity) {
            let changed: Vec<&CatalogObject> = self.present.values().filter(|object| is_sequence_of(object, table)).collect();
            self.add("ALTER SEQUENCE", &changed);
        }
        self.add(self.tag, &[table]);
        self.add("ALTER SEQUENCE", &sequences);
    }

    /// The object that a statement has created, or else the one that it names. What a partition inherits is younger than its origin.
    fn single_object(&mut self, is_wanted: impl Fn(&CatalogObject) -> bool) {
        let object = self.created(is_wanted).first().or(self.altered.first()).copied();
        self.add(self.tag, object.as_slice());
    }
}
