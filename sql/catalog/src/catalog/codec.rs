//! The stored form of descriptors. This is the only module that knows which cluster version introduced which field.
//!
//! ```text
//!   database, schema, role    head ‖ 1 ‖ length ‖ tail
//!   relation                  head ‖ 1 ‖ length ‖ the relation's tail ‖ column tails by id ‖ index tails by id
//!   comment, type, routines   head
//! ```
//! The *head* has the fields that every release reads. `Serialize` and `Deserialize` of a descriptor cover the head only. The *tail* has
//! the fields that exist since cluster version 7, and follows the head as a numbered field ([`meridian_storage::grown`]). A tail with
//! default values is not written, so every release reads an object that uses none of these fields.
//!
//! Both are postcard, which has no field names: the lists below keep their fields, types and order. A new field of a descriptor goes into a
//! new tail, under the next number and with the cluster version that introduces it.
//!
//! Seven fields are stored as text, in entries behind a user's options or settings. No descriptor in memory has these entries, and no new field
//! is stored in this way:
//!
//! ```text
//!   index      @companion        pending | complete
//!              @buckets          database count regions
//!              @codebook         an EncodedCodebook
//!   relation   @ttl_expression   pinned SQL
//!              @counters         region …
//!              @key_owners       column floor region …
//!   database   @replication      Base64 of definitions [‖ row filters [‖ recorded tables]]
//! ```

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use meridian_storage::Version;
use meridian_storage::grown::{self, Fields, Writer};
use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::advice::{ColumnAdvice, ReplicaIdentity};
use super::collation::CollationDescriptor;
use super::colocation::Buckets;
use super::companion::CompanionState;
use super::descriptor::*;
use super::locality::regional_sequence::KeyOwnership;
use super::locality::{Regions, TableLocality, Zone};
use super::not_null::NotNullOptions;
use super::partition::BoundOrder;
use super::replication::Definitions;
use super::sort_keys::SortKeys;
use super::store::{Descriptor, encode};
use super::vector_index::EncodedCodebook;
use crate::error::{Result, SqlError, SqlState};
use crate::privileges::{AclItem, DefaultGrants, Grants, Membership, Policy, RowSecurity, StoredSetting};
use crate::types::DataType;

/// The number of the tail among the fields behind a head.
const TAIL_FIELD: u32 = 1;

/// The number of the field with a partition's own column order.
const COLUMN_ORDER_FIELD: u32 = 3;

/// The number of the field with a relation's triggers.
const TRIGGERS_FIELD: u32 = 4;

/// The number of the field with the ids of a table's damaged indexes.
const DAMAGED_INDEXES_FIELD: u32 = 12;

/// The number of the field with the mark of a table that records `xmin`.
const XMIN_FIELD: u32 = 17;

/// The number of the field with the options of a relation's columns, or of a database's types.
const OPTIONS_FIELD: u32 = 9;

/// The number of the field with a database's locale.
const LOCALE_FIELD: u32 = 20;

/// The number of the field with a database's rule for `citext`.
const CITEXT_FOLDING_FIELD: u32 = 33;

/// The field of a database that says that a template is no longer marked as one.
const UNMARKED_TEMPLATE_FIELD: u32 = 34;
/// The number of the field with the mark of a `SQL_ASCII` database.
const SQL_ASCII_FIELD: u32 = 74;

/// The number of the field with a database's `local_reads`, from cluster version 11.
const LOCAL_READS_FIELD: u32 = 80;

/// The number of the field with the sort keys of a table's indexes by id.
const SORT_KEYS_FIELD: u32 = 70;

/// The number of the field with the orders of a table's range bounds by column.
const BOUND_ORDERS_FIELD: u32 = 73;

/// The event triggers of a database.
const EVENT_TRIGGERS_FIELD: u32 = 60;

/// The numbers of the fields for the SQL of PostgreSQL 16 to 18: the ids of virtual columns, the options of NOT NULL constraints by column, the ids of
/// indexes `WITHOUT OVERLAPS`, the options of foreign keys, and those of a role's memberships.
const VIRTUAL_COLUMNS_FIELD: u32 = 40;
const NOT_NULL_FIELD: u32 = 41;
const WITHOUT_OVERLAPS_FIELD: u32 = 42;
const KEY_OPTIONS_FIELD: u32 = 43;
const MEMBERSHIP_OPTIONS_FIELD: u32 = 44;

/// The number of the field with the options of a table's checks.
const CHECK_OPTIONS_FIELD: u32 = 65;

/// The names of the entries among options and settings that hold fields.
const COMPANION: &str = "@companion";
const BUCKETS: &str = "@buckets";
const CODEBOOK: &str = "@codebook";
const TTL_EXPRESSION: &str = "@ttl_expression";
const COUNTERS: &str = "@counters";
const KEY_OWNERS: &str = "@key_owners";
const REPLICATION: &str = "@replication";

/// Implements `Serialize` and `Deserialize` for a descriptor's head, and defines the struct of its tail under the given serde name.
/// Transient fields are in neither head nor tail. A field of the descriptor that is in none of the three lists is a compile error.
macro_rules! stored_form {
    (
        $descriptor:ident
        head { $($head:ident: $head_type:ty,)+ }
        tail $tail:ident as $serde_name:literal { $($field:ident: $field_type:ty,)+ }
        $(transient { $($transient:ident),+ })?
    ) => {
        impl Serialize for $descriptor {
            fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
                let mut head = serializer.serialize_struct(stringify!($descriptor), [$(stringify!($head)),+].len())?;
                $(head.serialize_field::<$head_type>(stringify!($head), &self.$head)?;)+
                head.end()
            }
        }

        impl<'de> Deserialize<'de> for $descriptor {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
                // Shadows the descriptor, so that serde sees the same name as in `serialize`.
                #[derive(Deserialize)]
                struct $descriptor {
                    $($head: $head_type,)+
                }
                let head = $descriptor::deserialize(deserializer)?;
                Ok(Self { $($head: head.$head,)+ $($field: Default::default(),)+ $($($transient: Default::default(),)+)? })
            }
        }

        #[derive(Default, PartialEq, Serialize, Deserialize)]
        #[serde(rename = $serde_name)]
        struct $tail {
            $($field: $field_type,)+
        }

        impl $tail {
            fn of(descriptor: &$descriptor) -> Self {
                Self { $($field: Clone::clone(&descriptor.$field),)+ }
            }

            fn apply(self, descriptor: &mut $descriptor) {
                $(descriptor.$field = self.$field;)+
            }
        }
    };
}

stored_form! {
    DatabaseDescriptor
    head {
        id: Oid,
        name: String,
        owner: Oid,
        comment: Option<String>,
    }
    tail DatabaseTail as "DatabaseMore" {
        extensions: Vec<ExtensionDescriptor>,
        grants: Grants,
        connection_limit: Option<i32>,
        settings: Vec<StoredSetting>,
        default_grants: Vec<DefaultGrants>,
        functions: BTreeMap<Oid, Vec<AclItem>>,
        system: BTreeMap<Oid, Vec<AclItem>>,
        regions: Option<Regions>,
        zone: Option<Box<Zone>>,
        system_columns: BTreeMap<(Oid, u32), Vec<AclItem>>,
        collations: Vec<CollationDescriptor>,
    }
    transient { type_options, locale, has_simple_citext_folding, is_unmarked_template, is_sql_ascii, event_triggers, replication, local_reads }
}

stored_form! {
    SchemaDescriptor
    head {
        id: Oid,
        database: Oid,
        name: String,
        owner: Oid,
        comment: Option<String>,
    }
    tail SchemaTail as "SchemaMore" {
        grants: Grants,
    }
}

stored_form! {
    RoleDescriptor
    head {
        id: Oid,
        name: String,
        superuser: bool,
        create_db: bool,
        create_role: bool,
        login: bool,
        verifier: Option<String>,
        connection_limit: i32,
    }
    tail RoleTail as "RoleMore" {
        no_inherit: bool,
        replication: bool,
        bypass_rls: bool,
        valid_until: Option<i64>,
        memberships: Vec<Membership>,
        settings: Vec<StoredSetting>,
        settings_of_all: Vec<StoredSetting>,
        settings_of_system: Vec<StoredSetting>,
    }
    transient { membership_options }
}

stored_form! {
    RelationDescriptor
    head {
        id: Oid,
        database: Oid,
        schema: Oid,
        name: String,
        owner: Oid,
        version: u64,
        comment: Option<String>,
        kind: RelationKind,
    }
    tail RelationTail as "RelationMore" {
        unlogged: bool,
        lockable: bool,
        of_type: Option<Oid>,
        options: Vec<StorageOption>,
        materialized: Option<MaterializedQuery>,
        partitioned: Option<Partitioned>,
        partition: Option<PartitionOf>,
        grants: Grants,
        row_security: RowSecurity,
        policies: Vec<Policy>,
        set_on_delete: BTreeMap<Oid, Vec<u32>>,
        statistics: Vec<StatisticsObject>,
        parents: Vec<Oid>,
        heirs: Vec<Oid>,
        private_checks: Vec<Oid>,
        locality: Option<TableLocality>,
        zone: Option<Box<Zone>>,
        replica_identity: ReplicaIdentity,
    }
    transient { key_options, check_options, column_order, triggers, within, xmin_tracking, on_commit, ttl_expression, counter_regions, key_ownership }
}

stored_form! {
    ColumnDescriptor
    head {
        id: u32,
        name: String,
        ty: DataType,
        typmod: i32,
        not_null: bool,
        default: Option<String>,
        identity: Option<Identity>,
        generated: Option<String>,
        owned_sequence: Option<Oid>,
        missing_value: Option<String>,
        hidden: bool,
        comment: Option<String>,
    }
    tail ColumnTail as "ColumnMore" {
        index_expression: bool,
        partition_key: bool,
        collation: Option<String>,
        grants: Vec<AclItem>,
        declared: bool,
        unlisted: bool,
        statistics_target: Option<u16>,
        advice: ColumnAdvice,
    }
    transient { options, is_virtual, not_null_options, bound_order }
}

stored_form! {
    IndexDescriptor
    head {
        id: u32,
        oid: Oid,
        name: String,
        unique: bool,
        keys: Vec<IndexKey>,
        include: Vec<u32>,
        predicate: Option<String>,
        state: IndexState,
        constraint: Option<ConstraintKind>,
    }
    tail IndexTail as "IndexMore" {
        nulls_not_distinct: bool,
        classes: BTreeMap<u32, String>,
        collations: BTreeMap<u32, String>,
        method: Option<String>,
        options: Vec<StorageOption>,
        deferrable: Option<Deferrable>,
        alone: bool,
        only: Option<OnlyOf>,
        inverted: bool,
        exclusion: Option<Exclusion>,
        zone: Option<Box<Zone>>,
        beside: Vec<u32>,
        clustered: bool,
    }
    transient { sort_keys, damaged, without_overlaps, buckets, encoded_codebook, companion }
}

/// The tails of a relation and of its columns and indexes. Columns and indexes with a default tail are left out.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(rename = "Parts")]
struct RelationTails {
    relation: RelationTail,
    columns: BTreeMap<u32, ColumnTail>,
    indexes: BTreeMap<u32, IndexTail>,
}

impl RelationTails {
    fn of(relation: &RelationDescriptor) -> Self {
        let columns = match &relation.kind {
            RelationKind::Table(table) => &table.columns[..],
            RelationKind::View(view) => &view.columns[..],
            RelationKind::Sequence(_) => &[],
        };
        let columns = columns.iter().map(|column| (column.id, ColumnTail::of(column)));
        let indexes = relation.table().into_iter().flat_map(TableDescriptor::all_indexes).map(|index| (index.id, index_tail(index)));
        RelationTails {
            relation: relation_tail(relation),
            columns: columns.filter(|(_, tail)| *tail != ColumnTail::default()).collect(),
            indexes: indexes.filter(|(_, tail)| *tail != IndexTail::default()).collect(),
        }
    }

    fn apply(mut self, relation: &mut RelationDescriptor) {
        self.relation.apply(relation);
        let columns = match &mut relation.kind {
            RelationKind::Table(table) => {
                for index in std::iter::once(&mut table.primary).chain(&mut table.indexes) {
                    self.indexes.remove(&index.id).unwrap_or_default().apply(index);
                }
                &mut table.columns[..]
            }
            RelationKind::View(view) => &mut view.columns[..],
            RelationKind::Sequence(_) => &mut [],
        };
        for column in columns {
            self.columns.remove(&column.id).unwrap_or_default().apply(column);
        }
    }
}

/// Writes a field that every node which runs SQL knows. A field of a later version names that version to [`Writer::field`] itself.
fn put<T: Serialize + Default + PartialEq>(writer: &mut Writer, number: u32, value: &T) -> Result<()> {
    writer.field(Version::OLDEST, number, value).map_err(|early| SqlError::internal(early.to_string()))
}

fn add_entry(options: &mut Vec<StorageOption>, name: &str, value: Option<String>) {
    options.extend(value.map(|value| (name.to_owned(), value)));
}

/// Removes an entry and parses its value.
fn take_entry<T>(options: &mut Vec<StorageOption>, name: &str, parse: impl FnOnce(String) -> Option<T>) -> postcard::Result<Option<T>> {
    let Some(at) = options.iter().position(|(own, _)| own == name) else { return Ok(None) };
    parse(options.remove(at).1).map(Some).ok_or(postcard::Error::DeserializeBadEncoding)
}

fn index_tail(index: &IndexDescriptor) -> IndexTail {
    let mut tail = IndexTail::of(index);
    let companion = index.companion.map(|state| match state {
        CompanionState::Pending => "pending",
        CompanionState::Complete => "complete",
    });
    add_entry(&mut tail.options, COMPANION, companion.map(str::to_owned));
    add_entry(&mut tail.options, BUCKETS, index.buckets.map(Buckets::text));
    add_entry(&mut tail.options, CODEBOOK, index.encoded_codebook.as_ref().map(|codebook| codebook.0.to_string()));
    tail
}

fn read_index_entries(index: &mut IndexDescriptor) -> postcard::Result<()> {
    index.companion = take_entry(&mut index.options, COMPANION, |text| match text.as_str() {
        "pending" => Some(CompanionState::Pending),
        "complete" => Some(CompanionState::Complete),
        _ => None,
    })?;
    index.buckets = take_entry(&mut index.options, BUCKETS, |text| Buckets::decode(text.as_bytes()))?;
    index.encoded_codebook = take_entry(&mut index.options, CODEBOOK, |text| Some(EncodedCodebook(text.into())))?;
    Ok(())
}

fn regions_text(regions: &[i32]) -> String {
    regions.iter().map(i32::to_string).collect::<Vec<_>>().join(" ")
}

fn parse_regions<'a>(words: impl Iterator<Item = &'a str>) -> Option<Vec<i32>> {
    words.map(|word| word.parse().ok()).collect()
}

fn relation_tail(relation: &RelationDescriptor) -> RelationTail {
    let mut tail = RelationTail::of(relation);
    let counters = (!relation.counter_regions.is_empty()).then(|| regions_text(&relation.counter_regions));
    let owners = relation.key_ownership.as_ref().map(|own| format!("{} {} {}", own.column, own.floor, regions_text(&own.regions)));
    add_entry(&mut tail.options, TTL_EXPRESSION, relation.ttl_expression.clone());
    add_entry(&mut tail.options, COUNTERS, counters);
    add_entry(&mut tail.options, KEY_OWNERS, owners);
    tail
}

fn read_relation_entries(relation: &mut RelationDescriptor) -> postcard::Result<()> {
    let options = &mut relation.options;
    relation.ttl_expression = take_entry(options, TTL_EXPRESSION, Some)?;
    relation.counter_regions = take_entry(options, COUNTERS, |text| parse_regions(text.split_whitespace()))?.unwrap_or_default();
    relation.key_ownership = take_entry(options, KEY_OWNERS, |text| {
        let mut words = text.split_whitespace();
        Some(KeyOwnership { column: words.next()?.parse().ok()?, floor: words.next()?.parse().ok()?, regions: parse_regions(words)? })
    })?;
    let RelationKind::Table(table) = &mut relation.kind else { return Ok(()) };
    std::iter::once(&mut table.primary).chain(&mut table.indexes).try_for_each(read_index_entries)
}

fn database_tail(database: &DatabaseDescriptor) -> Result<DatabaseTail> {
    let mut tail = DatabaseTail::of(database);
    let all = &database.replication;
    if *all == Definitions::default() {
        return Ok(tail);
    }
    let mut bytes = encode(all)?.to_vec();
    let filters: Vec<_> = all.publications.iter().map(|publication| &publication.row_filters).collect();
    if all.recording.is_some() || filters.iter().any(|filters| !filters.is_empty()) {
        bytes.extend(encode(&filters)?);
    }
    if let Some(slots) = &all.recording {
        bytes.extend(encode(slots)?);
    }
    // No statement can set an entry of a database that names a database.
    tail.settings.push(StoredSetting { database: Some(database.id), name: REPLICATION.into(), value: BASE64.encode(bytes) });
    Ok(tail)
}

fn read_replication(database: &mut DatabaseDescriptor) -> postcard::Result<()> {
    let Some(at) = database.settings.iter().position(|setting| setting.database.is_some() && setting.name == REPLICATION) else {
        return Ok(());
    };
    let bytes = BASE64.decode(database.settings.remove(at).value).map_err(|_| postcard::Error::DeserializeBadEncoding)?;
    let (mut all, rest) = postcard::take_from_bytes::<Definitions>(&bytes)?;
    if !rest.is_empty() {
        let (filters, rest) = postcard::take_from_bytes::<Vec<BTreeMap<Oid, String>>>(rest)?;
        all.recording = (!rest.is_empty()).then(|| postcard::from_bytes(rest)).transpose()?;
        all.publications.iter_mut().zip(filters).for_each(|(publication, filters)| publication.row_filters = filters);
    }
    database.replication = all;
    Ok(())
}

/// The options of the columns that have any, by id.
type ColumnOptions = BTreeMap<u32, Vec<StorageOption>>;

fn column_options(relation: &RelationDescriptor) -> ColumnOptions {
    let columns = match &relation.kind {
        RelationKind::Table(table) => &table.columns[..],
        RelationKind::View(view) => &view.columns[..],
        RelationKind::Sequence(_) => &[],
    };
    columns.iter().filter(|column| !column.options.is_empty()).map(|column| (column.id, column.options.clone())).collect()
}

fn sort_keys_of(relation: &RelationDescriptor) -> BTreeMap<u32, SortKeys> {
    let indexes = relation.table().into_iter().flat_map(|table| &table.indexes);
    indexes.filter_map(|index| Some((index.id, index.sort_keys.clone()?))).collect()
}

fn read_sort_keys(relation: &mut RelationDescriptor, fields: &mut Fields) -> postcard::Result<()> {
    let mut by_index: BTreeMap<u32, SortKeys> = fields.take(SORT_KEYS_FIELD)?;
    if let RelationKind::Table(table) = &mut relation.kind {
        table.indexes.iter_mut().for_each(|index| index.sort_keys = by_index.remove(&index.id));
    }
    Ok(())
}

fn bound_orders_of(relation: &RelationDescriptor) -> BTreeMap<u32, BoundOrder> {
    let columns = relation.table().into_iter().flat_map(|table| &table.columns);
    columns.filter_map(|column| Some((column.id, column.bound_order.clone()?))).collect()
}

fn write_fields_of_18(relation: &RelationDescriptor, writer: &mut Writer) -> Result<()> {
    let columns = crate::rights::check::columns(relation);
    let computed: Vec<u32> = columns.iter().filter(|column| column.is_virtual).map(|column| column.id).collect();
    put(writer, VIRTUAL_COLUMNS_FIELD, &computed)?;
    let named = columns.iter().filter(|column| column.not_null_options != NotNullOptions::default());
    let named: BTreeMap<u32, NotNullOptions> = named.map(|column| (column.id, column.not_null_options.clone())).collect();
    put(writer, NOT_NULL_FIELD, &named)?;
    let indexes = relation.table().into_iter().flat_map(|table| &table.indexes);
    let temporal: Vec<u32> = indexes.filter(|index| index.without_overlaps).map(|index| index.id).collect();
    put(writer, WITHOUT_OVERLAPS_FIELD, &temporal)?;
    put(writer, CHECK_OPTIONS_FIELD, &relation.check_options)?;
    put(writer, KEY_OPTIONS_FIELD, &relation.key_options)
}

fn read_fields_of_18(relation: &mut RelationDescriptor, fields: &mut Fields) -> postcard::Result<()> {
    let computed: Vec<u32> = fields.take(VIRTUAL_COLUMNS_FIELD)?;
    let mut named: BTreeMap<u32, NotNullOptions> = fields.take(NOT_NULL_FIELD)?;
    for column in relation.own_columns_mut() {
        column.is_virtual = computed.contains(&column.id);
        column.not_null_options = named.remove(&column.id).unwrap_or_default();
    }
    let temporal: Vec<u32> = fields.take(WITHOUT_OVERLAPS_FIELD)?;
    if let RelationKind::Table(table) = &mut relation.kind {
        table.indexes.iter_mut().for_each(|index| index.without_overlaps = temporal.contains(&index.id));
    }
    relation.check_options = fields.take(CHECK_OPTIONS_FIELD)?;
    relation.key_options = fields.take(KEY_OPTIONS_FIELD)?;
    Ok(())
}

impl Descriptor {
    /// The bytes that are stored, in a cluster at version `active`: the head, then the tail.
    pub(super) fn to_stored(&self, active: Version) -> Result<Bytes> {
        if let Descriptor::Comment(comment) = self
            && !matches!(comment.on, Commented::Index(_) | Commented::Constraint(_) | Commented::Role)
            && active < Version::MORE_COMMENTS
        {
            let message = "a comment on this kind of object needs the cluster's upgrade to be finalized";
            return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        if let Descriptor::Routines(overloads) = self
            && overloads.routines.iter().any(|routine| matches!(routine.body, super::routine::Body::MovingAggregate { .. }))
            && active < Version::MOVING_AGGREGATES
        {
            let message = "an aggregate with MSFUNC needs the cluster's upgrade to be finalized";
            return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        let mut writer = Writer::new(self, active).map_err(|e| SqlError::internal(format!("encoding for the catalog: {e}")))?;
        self.write_tail(&mut writer)?;
        Ok(writer.finish().into())
    }

    /// Decodes the result of [`Self::to_stored`], for any cluster version up to this release's.
    pub(super) fn from_stored(bytes: &[u8]) -> Result<Self> {
        let damaged = |what: String| SqlError::new(SqlState::DATA_CORRUPTED, format!("stored descriptor does not decode: {what}"));
        let (mut descriptor, mut fields) = grown::read::<Descriptor>(bytes).map_err(|e| damaged(e.to_string()))?;
        descriptor.read_tail(&mut fields).map_err(|e| damaged(e.to_string()))?;
        // Writing it back without a field would lose that; no member of the cluster writes one that others do not know.
        if fields.all_taken() { Ok(descriptor) } else { Err(damaged("it has fields of a newer release".into())) }
    }

    fn write_tail(&self, writer: &mut Writer) -> Result<()> {
        match self {
            Descriptor::Database(database) => {
                put(writer, TAIL_FIELD, &database_tail(database)?)?;
                put(writer, OPTIONS_FIELD, &database.type_options)?;
                put(writer, LOCALE_FIELD, &database.locale)?;
                put(writer, SQL_ASCII_FIELD, &database.is_sql_ascii)?;
                put(writer, CITEXT_FOLDING_FIELD, &database.has_simple_citext_folding)?;
                put(writer, UNMARKED_TEMPLATE_FIELD, &database.is_unmarked_template)?;
                put(writer, EVENT_TRIGGERS_FIELD, &database.event_triggers)?;
                writer
                    .field(Version::LOCAL_READS, LOCAL_READS_FIELD, &database.local_reads)
                    .map_err(|early| SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("local_reads: {early}")))
            }
            Descriptor::Schema(schema) => put(writer, TAIL_FIELD, &SchemaTail::of(schema)),
            Descriptor::Role(role) => {
                put(writer, TAIL_FIELD, &RoleTail::of(role))?;
                put(writer, MEMBERSHIP_OPTIONS_FIELD, &role.membership_options)
            }
            Descriptor::Relation(relation) => {
                put(writer, TAIL_FIELD, &RelationTails::of(relation))?;
                write_fields_of_18(relation, writer)?;
                put(writer, SORT_KEYS_FIELD, &sort_keys_of(relation))?;
                put(writer, BOUND_ORDERS_FIELD, &bound_orders_of(relation))?;
                put(writer, COLUMN_ORDER_FIELD, &relation.column_order)?;
                put(writer, TRIGGERS_FIELD, &relation.triggers)?;
                put(writer, XMIN_FIELD, &relation.xmin_tracking)?;
                put(writer, OPTIONS_FIELD, &column_options(relation))?;
                let indexes = relation.table().into_iter().flat_map(|table| &table.indexes);
                let damaged: Vec<u32> = indexes.filter(|index| index.damaged).map(|index| index.id).collect();
                put(writer, DAMAGED_INDEXES_FIELD, &damaged)
            }
            Descriptor::Comment(_) | Descriptor::Type(_) | Descriptor::Routines(_) | Descriptor::UserObjects(_) => Ok(()),
        }
    }

    fn read_tail(&mut self, fields: &mut Fields) -> postcard::Result<()> {
        match self {
            Descriptor::Database(database) => {
                fields.take::<DatabaseTail>(TAIL_FIELD)?.apply(database);
                read_replication(database)?;
                database.type_options = fields.take(OPTIONS_FIELD)?;
                database.locale = fields.take(LOCALE_FIELD)?;
                database.is_sql_ascii = fields.take(SQL_ASCII_FIELD)?;
                database.has_simple_citext_folding = fields.take(CITEXT_FOLDING_FIELD)?;
                database.is_unmarked_template = fields.take(UNMARKED_TEMPLATE_FIELD)?;
                database.event_triggers = fields.take(EVENT_TRIGGERS_FIELD)?;
                database.local_reads = fields.take(LOCAL_READS_FIELD)?;
            }
            Descriptor::Schema(schema) => fields.take::<SchemaTail>(TAIL_FIELD)?.apply(schema),
            Descriptor::Role(role) => {
                fields.take::<RoleTail>(TAIL_FIELD)?.apply(role);
                role.membership_options = fields.take(MEMBERSHIP_OPTIONS_FIELD)?;
            }
            Descriptor::Relation(relation) => {
                fields.take::<RelationTails>(TAIL_FIELD)?.apply(relation);
                read_relation_entries(relation)?;
                read_fields_of_18(relation, fields)?;
                read_sort_keys(relation, fields)?;
                let mut orders: BTreeMap<u32, BoundOrder> = fields.take(BOUND_ORDERS_FIELD)?;
                relation.own_columns_mut().iter_mut().for_each(|column| column.bound_order = orders.remove(&column.id));
                let mut options: ColumnOptions = fields.take(OPTIONS_FIELD)?;
                relation.own_columns_mut().iter_mut().for_each(|column| column.options = options.remove(&column.id).unwrap_or_default());
                relation.column_order = fields.take(COLUMN_ORDER_FIELD)?;
                relation.triggers = fields.take(TRIGGERS_FIELD)?;
                relation.xmin_tracking = fields.take(XMIN_FIELD)?;
                let damaged: Vec<u32> = fields.take(DAMAGED_INDEXES_FIELD)?;
                if let RelationKind::Table(table) = &mut relation.kind {
                    table.indexes.iter_mut().for_each(|index| index.damaged = damaged.contains(&index.id));
                }
            }
            Descriptor::Comment(_) | Descriptor::Type(_) | Descriptor::Routines(_) | Descriptor::UserObjects(_) => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::routine;
    use crate::catalog::types::TypeKind;

    #[test]
    fn the_release_before_reads_the_catalog() {
        crate::forms::Shapes::new()
            .with::<Descriptor>()
            .with::<RelationKind>()
            .with::<Identity>()
            .with::<IndexState>()
            .with::<ConstraintKind>()
            .with::<ReferentialAction>()
            .with::<Commented>()
            .with::<TypeKind>()
            .with::<Grants>()
            .with::<routine::RoutineKind>()
            .with::<routine::Language>()
            .with::<routine::Body>()
            .with::<routine::Mode>()
            .with::<crate::catalog::user_objects::ObjectBody>()
            .with::<crate::catalog::snapshot::ColumnStatistics>()
            .check(std::path::Path::new("src/catalog/forms.txt"));
    }

    fn schema() -> SchemaDescriptor {
        SchemaDescriptor { id: 16_400, database: 5, name: "s".into(), owner: 10, comment: None, ..SchemaDescriptor::default() }
    }

    /// The stored catalog of binaries that know no versions, to the byte.
    #[test]
    fn descriptors_of_the_oldest_version_keep_their_bytes() {
        let stored = Descriptor::Schema(schema()).to_stored(Version::OLDEST_SERVED).unwrap();
        assert_eq!(&stored[..], b"\x01\x90\x80\x01\x05\x01s\x0a\x00");
        assert_eq!(Descriptor::from_stored(&stored).unwrap(), Descriptor::Schema(schema()));
    }

    #[test]
    fn a_comment_is_read_back() {
        let comment = Descriptor::Comment(CommentDescriptor { object: 10, on: Commented::Role, text: "the first".into() });
        assert_eq!(Descriptor::from_stored(&comment.to_stored(Version::OLDEST_SERVED).unwrap()).unwrap(), comment);
    }

    /// The next release gives schemas a default collation, in a field behind the descriptor.
    #[test]
    fn a_field_more_is_one_that_every_node_keeps_or_none() {
        let next = Version(Version::NEWEST.0 + 1);
        let write = |active: Version, collation: Option<&str>| {
            let mut writer = Writer::new(&Descriptor::Schema(schema()), active).unwrap();
            writer.field(next, 2, &collation.map(str::to_owned)).map(|()| writer.finish())
        };
        assert!(write(Version::NEWEST, Some("C")).is_err(), "not while this release is in the cluster");
        let unused = write(Version::NEWEST, None).unwrap();
        assert_eq!(Descriptor::from_stored(&unused).unwrap(), Descriptor::Schema(schema()));
        let used = write(next, Some("C")).unwrap();
        assert!(Descriptor::from_stored(&used).is_err(), "this release would write it back without the field");
        let (_, mut fields) = grown::read::<Descriptor>(&used).unwrap();
        assert_eq!(fields.take::<Option<String>>(2).unwrap().as_deref(), Some("C"));
    }

    fn relation(kind: RelationKind) -> RelationDescriptor {
        RelationDescriptor { id: 16_400, name: "t".into(), kind, ..RelationDescriptor::default() }
    }

    /// Checks that `descriptor` is stored as its head followed by `tail`, and is read back.
    fn assert_tail(descriptor: Descriptor, tail: &[u8]) {
        let stored = descriptor.to_stored(Version::OLDEST_SERVED).unwrap();
        let head = postcard::to_stdvec(&descriptor).unwrap();
        assert_eq!(stored, [&head[..], &[1, tail.len() as u8], tail].concat());
        assert_eq!(Descriptor::from_stored(&stored).unwrap(), descriptor);
    }

    #[test]
    fn tails_of_databases_schemas_and_roles_keep_their_bytes() {
        let database = DatabaseDescriptor { grants: Grants::Standard, connection_limit: Some(3), ..DatabaseDescriptor::default() };
        assert_tail(Descriptor::Database(database), &[0, 1, 1, 6, 0, 0, 0, 0, 0, 0, 0, 0]);
        assert_tail(Descriptor::Schema(SchemaDescriptor { grants: Grants::Standard, ..schema() }), &[1]);
        let role = RoleDescriptor { replication: true, valid_until: Some(2), ..RoleDescriptor::default() };
        assert_tail(Descriptor::Role(role), &[0, 1, 0, 1, 4, 0, 0, 0, 0]);
    }

    #[test]
    fn the_tail_of_a_table_lists_only_columns_and_indexes_that_have_one() {
        let column = |id| ColumnDescriptor { id, ..ColumnDescriptor::default() };
        let index = |id| IndexDescriptor { id, ..IndexDescriptor::default() };
        let table = TableDescriptor {
            columns: vec![column(1), ColumnDescriptor { collation: Some("C".into()), ..column(3) }],
            next_column: 4,
            primary: IndexDescriptor { clustered: true, ..index(1) },
            indexes: vec![index(2), IndexDescriptor { nulls_not_distinct: true, ..index(5) }],
            next_index: 6,
            checks: vec![],
            foreign_keys: vec![],
            referenced_by: vec![],
            storage_id: 16_400,
        };
        let table = RelationDescriptor { lockable: true, heirs: vec![9], ..relation(RelationKind::Table(table)) };
        let tail: [&[u8]; 5] = [
            &[0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 9, 0, 0, 0, 0],
            // One column, with id 3.
            &[1, 3, 0, 0, 1, 1, b'C', 0, 0, 0, 0, 0, 0],
            // Two indexes, with ids 1 and 5.
            &[2],
            &[1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1],
            &[5, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0],
        ];
        assert_tail(Descriptor::Relation(Box::new(table)), &tail.concat());
    }

    /// Checks that `typed` is stored as `with_entries` is, which has the entries that earlier releases kept in memory, and is read back.
    fn assert_stored_as(typed: Descriptor, with_entries: Descriptor) {
        let stored = with_entries.to_stored(Version::NEWEST).unwrap();
        assert_eq!(typed.to_stored(Version::NEWEST).unwrap(), stored);
        assert_eq!(Descriptor::from_stored(&stored).unwrap(), typed);
    }

    fn entries(all: &[(&str, &str)]) -> Vec<StorageOption> {
        all.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn with_index(index: IndexDescriptor) -> Descriptor {
        let table = TableDescriptor {
            columns: vec![],
            next_column: 1,
            primary: IndexDescriptor { id: 1, ..index.clone() },
            indexes: vec![IndexDescriptor { id: 2, ..index }],
            next_index: 3,
            checks: vec![],
            foreign_keys: vec![],
            referenced_by: vec![],
            storage_id: 16_400,
        };
        Descriptor::Relation(Box::new(relation(RelationKind::Table(table))))
    }

    #[test]
    fn the_fields_of_an_index_keep_their_entries() {
        for (state, text) in [(CompanionState::Pending, "pending"), (CompanionState::Complete, "complete")] {
            let typed = IndexDescriptor {
                options: entries(&[("m", "8")]),
                companion: Some(state),
                buckets: Some(Buckets::new(5, 64, 3)),
                // It is no codebook, which shows that reading a descriptor decodes none.
                encoded_codebook: Some(EncodedCodebook("digest".into())),
                ..IndexDescriptor::default()
            };
            let options = entries(&[("m", "8"), ("@companion", text), ("@buckets", "5 64 3"), ("@codebook", "digest")]);
            assert_stored_as(with_index(typed), with_index(IndexDescriptor { options, ..IndexDescriptor::default() }));
        }
    }

    #[test]
    fn an_entry_is_read_at_any_position_and_refused_if_damaged() {
        let read = |all: &[(&str, &str)]| {
            let descriptor = with_index(IndexDescriptor { options: entries(all), ..IndexDescriptor::default() });
            Descriptor::from_stored(&descriptor.to_stored(Version::NEWEST).unwrap())
        };
        let typed =
            IndexDescriptor { options: entries(&[("m", "8")]), buckets: Some(Buckets::new(5, 64, 0)), ..IndexDescriptor::default() };
        assert_eq!(read(&[("@buckets", "5 64 0"), ("m", "8")]).unwrap(), with_index(typed));
        assert_eq!(read(&[("@buckets", "5 x")]).unwrap_err().code, SqlState::DATA_CORRUPTED);
    }

    #[test]
    fn the_fields_of_a_relation_keep_their_entries() {
        let typed = RelationDescriptor {
            options: entries(&[("ttl", "on")]),
            ttl_expression: Some("due".into()),
            counter_regions: vec![1, 2, 4],
            key_ownership: Some(KeyOwnership { column: 3, floor: -7, regions: vec![1, 2] }),
            ..RelationDescriptor::default()
        };
        let options = entries(&[("ttl", "on"), ("@ttl_expression", "due"), ("@counters", "1 2 4"), ("@key_owners", "3 -7 1 2")]);
        let with_entries = RelationDescriptor { options, ..RelationDescriptor::default() };
        assert_stored_as(Descriptor::Relation(Box::new(typed)), Descriptor::Relation(Box::new(with_entries)));
    }

    #[test]
    fn publications_keep_their_setting() {
        let plain = crate::catalog::replication::Publication { id: 9, name: "p".into(), owner: 10, ..Default::default() };
        let filtered = crate::catalog::replication::Publication { row_filters: [(7, "x".into())].into(), ..plain.clone() };
        let definitions: &[u8] = &[1, 9, 1, b'p', 10, 0, 0, 0, 1, 1, 1, 1, 0, 0];
        let cases: [(_, bool, &[u8]); 3] = [(plain.clone(), false, &[]), (filtered, false, &[1, 1, 7, 1, b'x']), (plain, true, &[1, 0, 0])];
        for (publication, is_recorded, rest) in cases {
            let replication =
                Definitions { publications: vec![publication], subscriptions: vec![], recording: is_recorded.then(Default::default) };
            let setting =
                StoredSetting { database: Some(5), name: "@replication".into(), value: BASE64.encode([definitions, rest].concat()) };
            let typed = DatabaseDescriptor { id: 5, replication, ..DatabaseDescriptor::default() };
            let with_entry = DatabaseDescriptor { id: 5, settings: vec![setting], ..DatabaseDescriptor::default() };
            assert_stored_as(Descriptor::Database(typed), Descriptor::Database(with_entry));
        }
    }

    #[test]
    fn the_xmin_mark_is_read_back() {
        let xmin_tracking = Some(crate::catalog::xmin::XminTracking { storage: 16_400, initial: 7, writer: None });
        let marked = RelationDescriptor { xmin_tracking, ..relation(RelationKind::View(ViewDescriptor::default())) };
        let marked = Descriptor::Relation(Box::new(marked));
        assert_eq!(Descriptor::from_stored(&marked.to_stored(Version::OLDEST_SERVED).unwrap()).unwrap(), marked);
    }

    #[test]
    fn a_column_order_is_read_back() {
        let partition = RelationDescriptor { column_order: vec![2, 0, 1], ..relation(RelationKind::View(ViewDescriptor::default())) };
        let partition = Descriptor::Relation(Box::new(partition));
        assert_eq!(Descriptor::from_stored(&partition.to_stored(Version::OLDEST_SERVED).unwrap()).unwrap(), partition);
    }

    #[test]
    fn the_sql_of_18_is_read_back() {
        let with_column = |column| {
            let table = TableDescriptor {
                columns: vec![column],
                next_column: 1,
                primary: IndexDescriptor::default(),
                indexes: vec![],
                next_index: 1,
                checks: vec![],
                foreign_keys: vec![],
                referenced_by: vec![],
                storage_id: 16_400,
            };
            Descriptor::Relation(Box::new(relation(RelationKind::Table(table))))
        };
        let not_null_options = NotNullOptions { name: Some("n".into()), ..NotNullOptions::default() };
        let no_set = crate::catalog::options::MembershipOptions { inherit: None, no_set: true };
        let check_options = [(7, crate::catalog::options::CheckOptions { not_enforced: true, declared: false })].into();
        for descriptor in [
            Descriptor::Relation(Box::new(RelationDescriptor { check_options, ..RelationDescriptor::default() })),
            with_column(ColumnDescriptor { is_virtual: true, ..ColumnDescriptor::default() }),
            with_column(ColumnDescriptor { not_null_options, ..ColumnDescriptor::default() }),
            Descriptor::Role(RoleDescriptor { membership_options: [(7, no_set)].into(), ..RoleDescriptor::default() }),
        ] {
            assert_eq!(Descriptor::from_stored(&descriptor.to_stored(Version::OLDEST_SERVED).unwrap()).unwrap(), descriptor);
        }
    }

    #[test]
    fn triggers_are_read_back() {
        let mut table = relation(RelationKind::View(ViewDescriptor::default()));
        table.triggers.disabled_keys.push(16_401);
        let table = Descriptor::Relation(Box::new(table));
        assert_eq!(Descriptor::from_stored(&table.to_stored(Version::OLDEST_SERVED).unwrap()).unwrap(), table);
    }

    #[test]
    fn options_of_types_are_read_back() {
        let options = crate::catalog::types::TypeOptions { collation: Some("C".into()), ..Default::default() };
        let database = Descriptor::Database(DatabaseDescriptor { type_options: [(7, options)].into(), ..DatabaseDescriptor::default() });
        assert_eq!(Descriptor::from_stored(&database.to_stored(Version::OLDEST_SERVED).unwrap()).unwrap(), database);
    }

    #[test]
    fn a_view_has_a_tail_only_if_it_needs_one() {
        let view = |collation: Option<&str>| {
            let column = ColumnDescriptor { id: 3, collation: collation.map(str::to_owned), ..ColumnDescriptor::default() };
            Descriptor::Relation(Box::new(relation(RelationKind::View(ViewDescriptor {
                columns: vec![column],
                ..ViewDescriptor::default()
            }))))
        };
        assert_eq!(view(None).to_stored(Version::OLDEST_SERVED).unwrap(), postcard::to_stdvec(&view(None)).unwrap());
        assert_tail(view(Some("C")), &[&[0_u8; 19][..], &[1, 3, 0, 0, 1, 1, b'C', 0, 0, 0, 0, 0, 0], &[0]].concat());
    }
}
