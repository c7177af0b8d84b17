//! The index of dependencies: which relations, types and routines may use an object.
//!
//! Each map of a snapshot indexes its descriptors in both directions under the keys that this module derives from them. The index may list too
//! many users, and never too few. So a caller gets its candidates here, and tests each one exactly.

mod extension_calls;

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use rustc_hash::FxHasher;

pub use self::extension_calls::called_extensions;
use crate::catalog::descriptor::{ColumnDescriptor, Oid, PARTITION_NUMBER, Partitioned, RelationDescriptor, RelationKind};
use crate::catalog::objects::{Described, Objects};
use crate::catalog::pinned::definitions;
use crate::catalog::routine::{Body, Overloads, Routine};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::types::TypeDescriptor;
use crate::types::DataType;

/// Smaller OIDs are PostgreSQL's own objects. Nearly everything uses those, and no statement drops one.
const FIRST_INDEXED_OID: Oid = 10_000;

/// What a descriptor can use.
#[derive(Clone, Copy, Debug, Hash)]
pub enum Used<'a> {
    /// A relation, an index, a type, a routine, an operator or a text search object. An array type counts as its element.
    Object(Oid),
    /// A collation, a statistics object, an index method, or an object that a routine's source text names.
    Name(&'a str),
    /// The functions and operators of an extension.
    Extension(&'a str),
    /// A sequence that a default from before cluster version 8 names.
    SequenceName,
    /// The key span of counters, which every sequence uses.
    Counters,
    /// Regions, which a database may use.
    Regions,
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

impl Used<'_> {
    pub(crate) fn key(self) -> Oid {
        let mut hasher = FxHasher::default();
        match self {
            Used::Object(oid) if oid < FIRST_INDEXED_OID => return oid,
            Used::Object(oid) => return DataType(oid).element().map_or(oid, |element| element.0),
            // The first word is the same however a text quotes the name.
            Used::Name(name) => words(name).next().unwrap_or_default().to_lowercase().hash(&mut hasher),
            other => other.hash(&mut hasher),
        }
        hasher.finish() as Oid | 1 << 31
    }
}

/// The descriptors that may use one of `used`, by OID.
pub fn users<'c, T: Described>(objects: &'c Objects<T>, used: &[Used<'_>]) -> Vec<&'c Arc<T>> {
    let keys: Vec<Oid> = used.iter().map(|used| used.key()).collect();
    if keys.iter().any(|key| *key < FIRST_INDEXED_OID) {
        return objects.values().collect();
    }
    keys.into_iter().flat_map(|key| objects.users_with_oids(key)).collect::<BTreeMap<_, _>>().into_values().collect()
}

/// The routines that may use one of `used`.
pub fn routines<'c>(catalog: &'c CatalogSnapshot, used: &[Used<'_>]) -> Vec<&'c Arc<Routine>> {
    users(&catalog.routines, used).into_iter().flat_map(|overloads| &overloads.routines).collect()
}

/// A table and its partitions, which have its columns.
pub fn with_partitions(catalog: &CatalogSnapshot, table: Oid) -> Vec<Used<'static>> {
    let divided = catalog.relations.get(&table).and_then(|relation| relation.partitioned.as_ref());
    let partitions = divided.into_iter().flat_map(|divided| crate::catalog::partition::parts(&divided.division)).map(|part| part.relation);
    partitions.chain([table]).map(Used::Object).collect()
}

/// The keys of one descriptor.
#[derive(Default)]
struct Keys(Vec<Oid>);

impl Keys {
    fn add<'a>(&mut self, used: impl IntoIterator<Item = Used<'a>>) {
        self.0.extend(used.into_iter().map(Used::key).filter(|key| *key >= FIRST_INDEXED_OID));
    }

    fn objects(&mut self, oids: impl IntoIterator<Item = Oid>) {
        self.add(oids.into_iter().map(Used::Object));
    }

    fn names<'a>(&mut self, names: impl IntoIterator<Item = &'a String>) {
        self.add(names.into_iter().map(|name| Used::Name(name)));
    }

    fn all_words(&mut self, text: &str) {
        self.add(words(text).chain([""]).map(Used::Name));
    }

    /// A stored definition has OIDs in `"@1"`, `"@f1"`, `"@o1"` and `'1'::"@2205"`.
    fn definition(&mut self, text: &str) {
        if text.contains("\"@") {
            let number = |rest: &str| rest.trim_start_matches(['f', 'o']).split(|c: char| !c.is_ascii_digit()).next()?.parse().ok();
            self.objects(text.split(['@', '\'']).filter_map(number));
        }
        if text.contains("COLLATE") {
            self.all_words(text);
        }
        self.add(text.contains("'::regclass").then_some(Used::SequenceName));
        self.add(called_extensions(text).map(Used::Extension));
    }

    fn columns(&mut self, columns: &[ColumnDescriptor]) {
        for column in columns {
            self.objects([column.ty.0].into_iter().chain(column.owned_sequence));
            self.names(&column.collation);
            // `definitions` has those of the other columns. The partition number's is long, and uses only what the partition key does.
            if column.hidden && column.id != PARTITION_NUMBER {
                column.default.iter().chain(&column.generated).for_each(|text| self.definition(text));
            }
        }
    }

    fn finish(mut self) -> Vec<Oid> {
        self.0.sort_unstable();
        self.0.dedup();
        self.0
    }
}

/// Numbers among which are the OIDs of all objects that a stored definition names.
pub fn of_definition(text: &str) -> Vec<Oid> {
    let mut keys = Keys::default();
    keys.definition(text);
    keys.finish()
}

pub(crate) fn of_relation(relation: &RelationDescriptor) -> Vec<Oid> {
    let mut keys = Keys::default();
    match &relation.kind {
        RelationKind::Table(table) => {
            keys.columns(&table.columns);
            table.all_indexes().for_each(|index| keys.names(index.collations.values().chain(&index.method)));
        }
        RelationKind::View(view) => {
            keys.columns(&view.columns);
            keys.objects(view.depends_on.iter().copied());
        }
        RelationKind::Sequence(sequence) => {
            keys.add(sequence.owned_by.map(|(table, _)| Used::Object(table)).into_iter().chain([Used::Counters]))
        }
    }
    definitions(relation).iter().for_each(|(_, text)| keys.definition(text));
    keys.objects(relation.materialized.iter().flat_map(|view| &view.depends_on).chain(&relation.parents).chain(&relation.of_type).copied());
    keys.objects(relation.partition.iter().flat_map(|of| [of.parent, of.table]));
    keys.objects(relation.policies.iter().flat_map(|policy| policy.depends_on.iter().chain([&relation.id])).copied());
    keys.objects(relation.triggers.list.iter().map(|trigger| trigger.function));
    keys.objects(relation.triggers.constraints().filter_map(|constraint| constraint.referenced));
    keys.names(relation.statistics.iter().map(|object| &object.name));
    keys.names(relation.partitioned.iter().flat_map(Partitioned::levels).flat_map(|(_, division)| division.collations.values()));
    keys.finish()
}

pub(crate) fn of_type(ty: &TypeDescriptor) -> Vec<Oid> {
    let mut keys = Keys::default();
    keys.objects(ty.parts().into_iter().map(|part| part.0));
    if let Some(domain) = ty.domain() {
        domain.checks.iter().map(|check| &check.expression).chain(&domain.default).for_each(|text| keys.definition(text));
    }
    keys.finish()
}

pub(crate) fn of_routines(overloads: &Overloads) -> Vec<Oid> {
    let mut keys = Keys::default();
    for routine in &overloads.routines {
        keys.objects(routine.types().map(|ty| ty.0).chain(routine.called_routines()));
        routine.definitions().for_each(|text| keys.definition(text));
        // Names in a source text matter only where an index can depend on them.
        let searches_text =
            |text: &str| ["tsvector", "tsquery", "ts_", "regconfig", "regdictionary"].iter().any(|word| text.contains(word));
        match &routine.body {
            Body::Source(text) if routine.options.volatility == 'i' || searches_text(&text.to_lowercase()) => keys.all_words(text),
            _ => {}
        }
    }
    keys.finish()
}
