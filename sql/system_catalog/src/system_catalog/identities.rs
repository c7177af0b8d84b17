//! Objects as event triggers are told of them: with PostgreSQL's type, identity and address of each.

use super::attributes::default_oid;
use super::cells::{Row, array, row};
use super::view::{Constraint, View, constraints, has_default, shown_columns, shown_indexes};
use super::{fixed, not_null};
use crate::catalog::descriptor::*;
use crate::catalog::names::columns_used;
use crate::catalog::routine::{self, Routine};
use crate::catalog::types::{TypeDescriptor, TypeKind};
use crate::catalog::user_objects::{ObjectBody, UserObject};
use crate::functions::quote_ident;
use crate::rights::{DefaultGrants, ObjectKind};
use crate::types::DataType;

/// The OID of a system table, an OID in it, and the number of a column or 0.
pub type Address = (Oid, Oid, u32);

/// What the lists of an event trigger need to know of an object besides its names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Feature {
    /// Nothing.
    #[default]
    None,
    /// A foreign key.
    ForeignKey,
    /// The index of a constraint.
    KeyIndex,
    /// The part that a partition has of its table's index.
    InheritedIndex,
    /// PostgreSQL records a normal dependency of it on the object that it is part of.
    NormalPart,
}

/// An object of the catalog.
#[derive(Clone, Debug, Default)]
pub struct CatalogObject {
    /// Its system table. A column has `pg_attribute` here, and `pg_class` in its address.
    pub class: &'static str,
    /// Its place in `pg_depend`.
    pub address: Address,
    /// `object_type`
    pub kind: &'static str,
    /// Its name without any qualifier. A default has that of its column.
    pub(crate) own_name: String,
    /// The relation, type, routine, schema or database whose descriptor has it.
    pub holder: Oid,
    /// The object that it is dropped with.
    pub part_of: Option<Address>,
    /// See [`Feature`].
    pub feature: Feature,
    /// Its owner, unless it is only a part.
    pub(crate) owner: Option<Oid>,
    /// Sorts objects as PostgreSQL's OIDs would.
    pub age: (Oid, u32),
    schema: Option<String>,
    /// Its schema and its name identify it.
    has_name: bool,
    identity: String,
    names: Vec<String>,
    arguments: Vec<String>,
}

impl CatalogObject {
    /// Its row in `pg_event_trigger_ddl_commands()`.
    pub fn command_row(&self, tag: &str) -> Row {
        let schema = self.schema.as_ref().filter(|_| !matches!(self.class, "pg_trigger" | "pg_policy"));
        row![self.address.0, self.address.1, self.address.2 as i32, tag, self.kind, schema, &self.identity, false, ()]
    }

    /// The result of `pg_identify_object`.
    pub(super) fn identity_row(&self) -> Row {
        let schema = self.schema.as_deref().filter(|_| !matches!(self.class, "pg_attrdef" | "pg_policy" | "pg_rewrite" | "pg_trigger"));
        let is_column = self.class == "pg_attribute";
        let name = if is_column { self.names.iter().nth_back(1) } else { self.has_name.then_some(&self.own_name) };
        row![self.kind, schema.map(quote_ident), name.map(|name| quote_ident(name)), &self.identity]
    }

    /// The result of `pg_identify_object_as_address`.
    pub(super) fn address_row(&self) -> Row {
        row![self.kind, array(DataType::TEXT, &self.names), array(DataType::TEXT, &self.arguments)]
    }

    pub(super) fn has_address(&self, names: &[String], arguments: &[String]) -> bool {
        self.names == names && self.arguments == arguments
    }

    pub(super) fn identity(&self) -> &str {
        &self.identity
    }

    /// The row of a command that changes privileges.
    pub fn privileges_row(tag: &str, kind: &str) -> Row {
        row![(), (), (), tag, kind, (), (), false, ()]
    }

    /// Its row in `pg_event_trigger_dropped_objects()`.
    pub(super) fn dropped_row(&self, is_original: bool, is_normal: bool) -> Row {
        let ((class, oid, column), is_temporary) = (self.address, self.schema.as_deref() == Some(TEMPORARY));
        let (names, arguments) = (array(DataType::TEXT, &self.names), array(DataType::TEXT, &self.arguments));
        let mut out = row![class, oid, column as i32, is_original, is_normal, is_temporary, self.kind, self.schema.as_ref()];
        out.extend(row![self.has_name.then_some(&self.own_name), &self.identity, names, arguments]);
        out
    }

    /// An object that is in no schema.
    pub(super) fn new(class: &'static str, oid: Oid, kind: &'static str, name: &str) -> CatalogObject {
        let address = (fixed::relation_named(class).map_or(0, |table| table.oid), oid, 0);
        let (own_name, identity, names) = (name.to_owned(), quote_ident(name), vec![name.to_owned()]);
        CatalogObject { class, address, kind, own_name, holder: oid, age: (oid, 0), has_name: true, identity, names, ..Default::default() }
    }

    pub(super) fn in_schema(mut self, view: &View, schema: Oid) -> CatalogObject {
        let schema = schema_name(view, schema);
        self.identity = format!("{}.{}", quote_ident(&schema), self.identity);
        self.names.insert(0, schema.clone());
        CatalogObject { schema: Some(schema), ..self }
    }

    pub(super) fn of_type(view: &View, ty: DataType) -> CatalogObject {
        let (schema, name) = view.type_place(ty).unwrap_or_default();
        let identity = qualified_type(view, ty);
        CatalogObject {
            names: vec![identity.clone()],
            identity,
            ..CatalogObject::new("pg_type", ty.0, "type", &name).in_schema(view, schema)
        }
    }

    /// A routine with the types of its arguments.
    pub(super) fn taking(self, view: &View, types: impl IntoIterator<Item = DataType>) -> CatalogObject {
        let arguments: Vec<String> = types.into_iter().map(|ty| qualified_type(view, ty)).collect();
        CatalogObject { identity: format!("{}({})", self.identity, arguments.join(",")), arguments, has_name: false, ..self }
    }

    pub(super) fn of_operator(self, view: &View, schema: Oid, left: Option<DataType>, right: DataType) -> CatalogObject {
        let name = |ty: DataType| qualified_type(view, ty);
        let operands = format!("{},{}", left.map_or_else(|| "NONE".to_owned(), name), name(right));
        let identity = format!("{}.{}({operands})", quote_ident(&schema_name(view, schema)), self.own_name);
        CatalogObject {
            identity,
            arguments: left.into_iter().chain([right]).map(name).collect(),
            has_name: false,
            ..self.in_schema(view, schema)
        }
    }

    /// An operator class or family with its access method.
    pub(super) fn of_method(mut self, method: &str) -> CatalogObject {
        self.names.insert(0, method.to_owned());
        CatalogObject { identity: format!("{} USING {}", self.identity, quote_ident(method)), ..self }
    }

    /// What makes this table or schema a member of a publication.
    pub(super) fn membership(self, class: &'static str, oid: Oid, kind: &'static str, publication: &str) -> CatalogObject {
        let member = if self.schema.is_some() { &self.identity } else { &self.own_name };
        let (identity, arguments) = (format!("{member} in publication {publication}"), vec![publication.to_owned()]);
        let own = CatalogObject::new(class, oid, kind, publication);
        CatalogObject { identity, names: self.names, arguments, holder: self.holder, has_name: false, ..own }
    }

    fn owned_by(self, role: Oid) -> CatalogObject {
        CatalogObject { owner: Some(role), ..self }
    }

    fn within(self, whole: &CatalogObject) -> CatalogObject {
        CatalogObject { holder: whole.holder, part_of: Some(whole.address), ..self }
    }

    /// A constraint, trigger, policy or rule of this object.
    fn part(&self, class: &'static str, oid: Oid, kind: &'static str, name: &str) -> CatalogObject {
        let identity = format!("{} on {}", quote_ident(name), self.identity);
        let names = self.names.iter().cloned().chain([name.to_owned()]).collect();
        CatalogObject { schema: self.schema.clone(), has_name: false, identity, names, ..Self::new(class, oid, kind, name) }.within(self)
    }

    pub(super) fn column(&self, number: u32, name: &str) -> CatalogObject {
        let kind = match self.kind {
            "view" => "view column",
            "materialized view" => "materialized view column",
            "composite type" => "composite type column",
            _ => "table column",
        };
        let (address, identity) = ((self.address.0, self.address.1, number), format!("{}.{}", self.identity, quote_ident(name)));
        CatalogObject { address, identity, age: self.age, ..self.part("pg_attribute", 0, kind, name) }
    }
}

const TEMPORARY: &str = "pg_temp";

fn schema_name(view: &View, schema: Oid) -> String {
    let is_temporary = view.catalog.temporary().schema().is_some_and(|own| own.id == schema);
    if is_temporary { TEMPORARY } else { view.schema_name(schema).unwrap_or_default() }.to_owned()
}

/// The name of a type with its schema, unless the grammar has a keyword for it.
pub(super) fn qualified_type(view: &View, ty: DataType) -> String {
    const KEYWORDS: &str = "bit bool bpchar float4 float8 int2 int4 int8 interval numeric time timestamp timestamptz timetz varbit varchar";
    if let Some(element) = ty.element().filter(|element| element.array_type() == Some(ty)) {
        return format!("{}[]", qualified_type(view, element));
    }
    match view.type_place(ty) {
        Some((schema, name)) if schema != PG_CATALOG_OID || !KEYWORDS.split(' ').any(|keyword| keyword == name) => {
            format!("{}.{}", quote_ident(&schema_name(view, schema)), quote_ident(&name))
        }
        _ => ty.name().to_string(),
    }
}

/// The objects that the descriptor with this OID has.
pub(super) fn objects_of(view: &View, holder: Oid) -> Vec<CatalogObject> {
    let (catalog, mut list) = (&view.catalog, Inventory { view, objects: vec![] });
    if let Some(relation) = catalog.relations.get(&holder) {
        list.relation(view.shown(relation));
    } else if let Some(ty) = catalog.types.get(&holder) {
        list.user_type(ty);
    } else if let Some(routine) = catalog.routine(holder) {
        list.routine(routine);
    } else if let Some(schema) = catalog.schemas.get(&holder).filter(|_| schema_name(view, holder) != TEMPORARY) {
        list.objects.push(CatalogObject::new("pg_namespace", holder, "schema", &schema.name).owned_by(schema.owner));
    } else if let Some(database) = catalog.databases.get(&holder).filter(|_| holder == view.database) {
        list.database(database);
    }
    list.objects
}

struct Inventory<'v> {
    view: &'v View,
    objects: Vec<CatalogObject>,
}

impl Inventory<'_> {
    fn type_object(&self, ty: DataType) -> CatalogObject {
        CatalogObject::of_type(self.view, ty)
    }

    /// Adds a type and its array type.
    fn add_type(&mut self, ty: CatalogObject) {
        let array = DataType(ty.address.1).array_type().map(|array| self.type_object(array).within(&ty));
        self.objects.extend(array.map(|array| CatalogObject { age: (ty.age.0, ty.age.1 + 2), ..array }));
        self.objects.push(ty);
    }

    fn relation(&mut self, relation: &RelationDescriptor) {
        let kind = match &relation.kind {
            RelationKind::Table(_) if relation.materialized.is_some() => "materialized view",
            RelationKind::Table(_) => "table",
            RelationKind::View(_) => "view",
            RelationKind::Sequence(_) => "sequence",
        };
        let mut this = CatalogObject::new("pg_class", relation.id, kind, &relation.name).in_schema(self.view, relation.schema);
        this.owner = Some(relation.owner);
        if let RelationKind::Sequence(sequence) = &relation.kind {
            if let Some((table, column)) = sequence.owned_by {
                (this.part_of, this.age) = (Some((this.address.0, table, column)), (table.saturating_sub(1), column));
            }
            return self.objects.push(this);
        }
        self.add_type(CatalogObject { age: (relation.id, 1), ..self.type_object(DataType(relation.id)).within(&this) });
        if kind != "table" {
            self.objects.push(CatalogObject {
                age: (relation.id, 4),
                schema: None,
                ..this.part("pg_rewrite", relation.id, "rule", "_RETURN")
            });
        }
        let columns = shown_columns(relation);
        columns.iter().for_each(|column| self.column(&this, column));
        relation.table().into_iter().for_each(|table| self.table(&this, relation, table));
        for trigger in &relation.triggers.list {
            let object = this.part("pg_trigger", trigger.id, "trigger", &trigger.name);
            let constraint = trigger.constraint.as_ref().map(|own| this.part("pg_constraint", own.id, "table constraint", &trigger.name));
            self.objects.extend(constraint.into_iter().chain([object]));
        }
        for policy in &relation.policies {
            let uses_columns = policy.using.iter().chain(&policy.check).any(|text| !columns_used(text, &columns).is_empty());
            let feature = if uses_columns { Feature::NormalPart } else { Feature::None };
            self.objects.push(CatalogObject { feature, ..this.part("pg_policy", policy.id, "policy", &policy.name) });
        }
        for statistics in &relation.statistics {
            let object = CatalogObject::new("pg_statistic_ext", statistics.id, "statistics object", &statistics.name);
            self.objects.push(object.in_schema(self.view, statistics.schema).within(&this));
        }
        self.objects.push(this);
    }

    fn column(&mut self, relation: &CatalogObject, descriptor: &ColumnDescriptor) {
        let column = relation.column(descriptor.id, &descriptor.name);
        if has_default(descriptor) || descriptor.generated.is_some() {
            let default = relation.part("pg_attrdef", default_oid(relation.holder, descriptor.id), "default value", &descriptor.name);
            let (identity, age) = (format!("for {}", column.identity), (relation.holder, 4 + descriptor.id));
            self.objects.push(CatalogObject { identity, age, ..default.within(&column) });
        }
        self.objects.push(column);
    }

    fn table(&mut self, this: &CatalogObject, relation: &RelationDescriptor, table: &TableDescriptor) {
        for index in shown_indexes(table) {
            let feature = match index.constraint {
                _ if relation.partition.is_some() && self.view.above(index.oid).is_some() => Feature::InheritedIndex,
                Some(_) => Feature::KeyIndex,
                None => Feature::None,
            };
            let object = CatalogObject::new("pg_class", index.oid, "index", &index.name).in_schema(self.view, relation.schema);
            self.objects.push(CatalogObject { feature, ..object.within(this) });
        }
        for constraint in constraints(table) {
            let feature = match constraint {
                Constraint::Check(check) if !columns_used(&check.expression, &table.columns).is_empty() => Feature::NormalPart,
                Constraint::Foreign(_) => Feature::ForeignKey,
                _ => Feature::None,
            };
            self.objects
                .push(CatalogObject { feature, ..this.part("pg_constraint", constraint.oid(), "table constraint", constraint.name()) });
        }
        for constraint in not_null::shown(self.view, relation) {
            let object = this.part("pg_constraint", constraint.oid, "table constraint", &constraint.name);
            let part_of = Some((this.address.0, relation.id, constraint.column.id));
            self.objects.push(CatalogObject { part_of, age: (relation.id, u32::MAX / 2 + constraint.column.id), ..object });
        }
    }

    fn user_type(&mut self, ty: &TypeDescriptor) {
        let this = CatalogObject { age: (ty.ty.number(), 0), ..self.type_object(ty.ty).owned_by(ty.owner) };
        match &ty.kind {
            TypeKind::Composite(composite) => {
                let relation =
                    CatalogObject::new("pg_class", composite.relation, "composite type", &ty.name).in_schema(self.view, ty.schema);
                let relation = CatalogObject { age: (this.age.0, 1), ..relation.within(&this) };
                for (attribute, number) in composite.attributes.iter().zip(1..) {
                    self.objects.extend(attribute.as_ref().map(|attribute| relation.column(number, &attribute.name)));
                }
                self.objects.push(relation);
            }
            TypeKind::Domain(domain) => {
                for check in &domain.checks {
                    let constraint = this.part("pg_constraint", check.oid, "domain constraint", &check.name);
                    self.objects.push(CatalogObject { names: this.names.clone(), arguments: vec![check.name.clone()], ..constraint });
                }
            }
            _ => {
                if let Some(multirange) = ty.ty.multirange_of() {
                    let object = self.type_object(multirange).within(&this);
                    self.add_type(CatalogObject { age: (this.age.0, 3), feature: Feature::NormalPart, ..object });
                }
            }
        }
        self.add_type(this);
    }

    fn routine(&mut self, routine: &Routine) {
        let object = CatalogObject::new("pg_proc", routine.id, routine.kind.word(), &routine.name).in_schema(self.view, routine.schema);
        let object = object.taking(self.view, routine.inputs().map(|input| input.ty)).owned_by(routine.owner);
        self.objects.push(CatalogObject { age: (routine.id - routine::FIRST_OID, 0), ..object });
    }

    fn database(&mut self, database: &DatabaseDescriptor) {
        for own in &database.extensions {
            self.objects.push(CatalogObject::new("pg_extension", own.id, "extension", &own.name).owned_by(own.owner));
        }
        for own in &database.collations {
            let collation = CatalogObject::new("pg_collation", own.id, "collation", &own.name);
            self.objects.push(collation.in_schema(self.view, own.schema).owned_by(own.owner));
        }
        database.default_grants.iter().for_each(|grants| self.default_grants(grants));
        self.objects.iter_mut().for_each(|object| object.holder = database.id);
        self.view.catalog.user_objects_of(database.id).iter().for_each(|own| self.user_object(own));
    }

    fn user_object(&mut self, own: &UserObject) {
        let (view, object) = (self.view, CatalogObject::new(own.class(), own.id, own.noun(), &own.name));
        let name = |ty: DataType| qualified_type(view, ty);
        self.objects.push(match &own.body {
            ObjectBody::Cast(cast) => {
                let (from, to) = (name(cast.from), name(cast.to));
                CatalogObject { identity: format!("({from} AS {to})"), names: vec![from], arguments: vec![to], has_name: false, ..object }
            }
            ObjectBody::Operator(operator) => object.of_operator(view, own.schema, operator.left, operator.right).owned_by(own.owner),
            _ => object.in_schema(view, own.schema).owned_by(own.owner),
        });
    }

    fn default_grants(&mut self, grants: &DefaultGrants) {
        let (objects, letter) = match grants.kind {
            ObjectKind::Sequence => ("sequences", "S"),
            ObjectKind::Function => ("functions", "f"),
            ObjectKind::Type => ("types", "T"),
            ObjectKind::Schema => ("schemas", "n"),
            _ => ("tables", "r"),
        };
        let (role, schema) = (self.view.role_name(grants.role).unwrap_or_default(), grants.schema.map(|oid| schema_name(self.view, oid)));
        let place = schema.as_ref().map(|schema| format!(" in schema {}", quote_ident(schema))).unwrap_or_default();
        let identity = format!("for role {}{place} on {objects}", quote_ident(role));
        let (names, arguments) = ([role.to_owned()].into_iter().chain(schema).collect(), vec![letter.to_owned()]);
        let object = CatalogObject::new("pg_default_acl", grants.id, "default acl", "").owned_by(grants.role);
        self.objects.push(CatalogObject { identity, names, arguments, has_name: false, ..object });
    }
}
