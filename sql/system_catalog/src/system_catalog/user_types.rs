//! Types that users make: their names, what `types::own` asks of a catalog, and their rows in `pg_type`, `pg_enum`, `pg_range`, `pg_attribute` and `pg_constraint`.

use std::sync::Arc;

use meridian_clock::Entropy;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;

use super::attributes::{Attribute, dropped};
use super::cells::{Row, row};
use super::operator_classes::{BTREE, class_oid, default_class};
use super::view::{View, shown_columns};
use super::{Cx, Lookup, fixed};
use crate::catalog::collation;
use crate::catalog::descriptor::*;
use crate::catalog::types::{CompositeDescriptor, DomainCheck, DomainDescriptor, TypeDescriptor, TypeKind, earth};
use crate::error::Result;
use crate::functions::{EvalContext, quote_ident};
use crate::plan::PlanContext;
use crate::plan::bind::stored::bind_domain;
use crate::plan::eval::{EvalCx, eval};
use crate::plan::expr::Expr;
use crate::rights::ObjectKind;
use crate::types::other::citext::CaseFolding;
use crate::types::other::language::{Dictionary, Mappings};
use crate::types::own::{self, KnowsTypes, OwnKind, Shape};
use crate::types::{DataType, Datum, NO_TYPMOD};
use crate::value::neutral_session;

/// Rows of the tables of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    match table {
        "pg_enum" => Some(pg_enum(cx)),
        "pg_range" => Some(pg_range(cx)),
        _ => None,
    }
}

impl View {
    /// Types that users have made in this database, and the domain of `earthdistance`.
    pub(crate) fn types(&self) -> impl Iterator<Item = &TypeDescriptor> {
        self.catalog.types.values().map(Arc::as_ref).filter(|ty| ty.database == self.database).chain(self.earth_domain())
    }

    fn earth_domain(&self) -> Option<&TypeDescriptor> {
        let placed = |extension: &ExtensionDescriptor| TypeDescriptor {
            database: self.database,
            schema: extension.schema,
            ..TypeDescriptor::clone(earth::descriptor())
        };
        self.earth.get_or_init(|| self.extension("earthdistance").map(placed)).as_ref()
    }

    /// Composite types: what `pg_class` has a row for.
    pub(crate) fn composites(&self) -> impl Iterator<Item = (&TypeDescriptor, &CompositeDescriptor)> {
        self.types().filter_map(|ty| match &ty.kind {
            TypeKind::Composite(composite) => Some((ty, composite)),
            _ => None,
        })
    }

    /// Domains.
    pub(crate) fn domains(&self) -> impl Iterator<Item = (&TypeDescriptor, &DomainDescriptor)> {
        self.types().filter_map(|ty| Some((ty, ty.domain()?)))
    }

    /// The OID of the collation of a domain, or of an array of a domain, unless it is the default one.
    fn domain_collation(&self, ty: DataType) -> Option<Oid> {
        self.catalog.domain_collation(ty).and_then(collation::built_in)
    }

    /// Schema and name of a type, as `pg_type` has them.
    pub(crate) fn type_place(&self, ty: DataType) -> Option<(Oid, String)> {
        if !ty.is_own() {
            return ty.info().map(|info| (self.schema_of_member(ty.extension()), info.name.to_owned()));
        }
        if let Some(element) = ty.element() {
            return self.type_place(element).map(|(schema, name)| (schema, self.catalog.array_name_in(schema, &name)));
        }
        if let Some(OwnKind::Row(relation)) = ty.own_kind() {
            return self.catalog.relations.get(&relation).map(|r| (r.schema, r.name.clone()));
        }
        let descriptor = if ty == DataType::EARTH { self.earth_domain()? } else { self.catalog.own_type(ty)?.as_ref() };
        let name = match &descriptor.kind {
            TypeKind::Range(range) if ty.is_multirange() => &range.multirange,
            _ => &descriptor.name,
        };
        Some((descriptor.schema, name.clone()))
    }

    /// The type of this name in a schema.
    fn type_named(&self, schema: &str, name: &str) -> Option<DataType> {
        let schema = self.catalog.schema_named(self.database, schema)?;
        if let Some((ty, extension)) = DataType::from_extension_typname(name)
            && self.extension(extension).is_some_and(|extension| extension.schema == schema)
        {
            return Some(ty);
        }
        if schema == PG_CATALOG_OID {
            return DataType::from_typname(name);
        }
        let own = |name: &str| {
            let relation = || self.catalog.relation_named(schema, name).filter(|r| !matches!(r.kind, RelationKind::Sequence(_)));
            let named = self.catalog.type_names.get(&(schema, name.to_owned())).copied();
            named.or_else(|| DataType::own(OwnKind::Row(relation()?.id), 0))
        };
        let of_extension = || DataType::from_typname(name).filter(|ty| self.schema_of_member(ty.extension()) == schema);
        own(name).or_else(|| own(name.strip_prefix('_')?)?.array_type()).or_else(of_extension)
    }
}

/// What is asked for each value of a type, and is slow to derive from the catalog.
#[derive(Debug, Default)]
pub(super) struct TypeCache {
    /// Expressions that make values of domains out of column 0, or fail.
    domains: Mutex<FxHashMap<DataType, Arc<Expr>>>,
    /// The row types of relations.
    rows: Mutex<FxHashMap<Oid, Shape>>,
}

impl Lookup {
    fn row_shape(&self, id: Oid) -> Option<Shape> {
        // This comes before the cache, because the catalog notes which objects a plan uses.
        let relation = self.view.catalog.relations.get(&id)?;
        let derive = || {
            let mut columns = shown_columns(relation);
            columns.iter_mut().for_each(|column| column.id = relation.attnum(column.id));
            let mut attributes = vec![None; columns.iter().map(|c| c.id as usize).max().unwrap_or(0)];
            for ColumnDescriptor { id, name, ty, typmod, .. } in columns {
                attributes[id as usize - 1] = Some(own::Attribute { name: name.into(), ty, typmod });
            }
            Shape::Composite(attributes.into())
        };
        Some(self.types.rows.lock().entry(id).or_insert_with(derive).clone())
    }

    fn domain_check(&self, domain: DataType) -> Result<Arc<Expr>> {
        if let Some(known) = self.types.domains.lock().get(&domain) {
            return Ok(known.clone());
        }
        let cx = PlanContext {
            catalog: &self.view.catalog,
            database: self.view.database,
            session: neutral_session(),
            lookup: Some(self),
            now: None,
            system: crate::catalog::system::find,
            role: None,
            values: &[],
        };
        // Not under the lock: a constraint may have a literal of another domain.
        let check = Arc::new(bind_domain(&cx, 0, domain)?);
        self.types.domains.lock().insert(domain, check.clone());
        Ok(check)
    }
}

impl KnowsTypes for Lookup {
    fn check(&self, domain: DataType, value: &Datum) -> Result<()> {
        let check = self.domain_check(domain)?;
        let mut rng = Entropy::seeded(0).rng();
        let functions =
            EvalContext { transaction_micros: 0, statement_micros: 0, session: neutral_session(), rng: &mut rng, catalog: self };
        eval(&check, std::slice::from_ref(value), &mut EvalCx::new(functions, &[], &[])).map(drop)
    }

    fn shape(&self, ty: DataType) -> Option<Shape> {
        match ty.own_kind() {
            Some(OwnKind::Row(relation)) => self.row_shape(relation),
            _ => Some(self.view.catalog.own_type(ty)?.shape()),
        }
    }

    fn type_name(&self, ty: DataType) -> Option<String> {
        let (schema, name) = self.view.type_place(ty)?;
        let found = self.view.search_path.iter().find_map(|schema| self.view.type_named(schema, &name));
        let quoted = quote_ident(&name);
        // `pg_catalog` finds an extension's type in any case, but PostgreSQL would not.
        Some(if found == Some(ty) && (ty.is_own() || self.view.is_in_path(schema)) {
            quoted
        } else {
            format!("{}.{quoted}", quote_ident(self.view.schema_name(schema)?))
        })
    }

    fn extension_schema(&self, extension: &str) -> Option<(String, bool)> {
        let schema = self.view.extension(extension)?.schema;
        Some((self.view.schema_name(schema)?.to_owned(), self.view.is_in_path(schema)))
    }

    fn has_ascii_letters(&self) -> bool {
        crate::catalog::locale::of(&self.view.catalog, self.view.database).is_some_and(|locale| locale.has_ascii_letters())
    }

    fn citext_folding(&self) -> CaseFolding {
        match self.view.catalog.databases.get(&self.view.database) {
            _ if self.has_ascii_letters() => CaseFolding::Ascii,
            Some(database) if database.has_simple_citext_folding => CaseFolding::Simple,
            _ => CaseFolding::Full,
        }
    }

    fn routine_name(&self, routine: Oid) -> Option<String> {
        self.view.routine(routine).map(|routine| self.view.routine_call_name(routine))
    }

    fn operator_name(&self, operator: Oid) -> Option<Vec<String>> {
        self.view.user_object(operator).map(|object| self.view.user_object_name(object))
    }

    fn search_object_oid(&self, ty: DataType, schema: Option<&str>, name: &str) -> Option<Oid> {
        self.view.search_object_oid(ty, schema, name)
    }

    fn search_object_before_built_ins(&self, ty: DataType, name: &str) -> Option<Oid> {
        self.view.search_object_before_built_ins(ty, name)
    }

    fn search_object_name(&self, ty: DataType, oid: Oid, qualified: bool) -> Option<String> {
        self.view.search_object_name(ty, oid, qualified)
    }

    fn search_mappings(&self, configuration: Oid) -> Option<Mappings> {
        self.view.search_mappings(configuration)
    }

    fn search_dictionary(&self, dictionary: Oid) -> Option<Dictionary> {
        self.view.search_dictionary(dictionary)
    }

    fn has_search_objects(&self) -> bool {
        self.view.user_objects().any(|object| matches!(object.class(), "pg_ts_config" | "pg_ts_dict"))
    }

    fn collation_name(&self, name: &str) -> Option<String> {
        let schema = collation::own(&self.view.catalog, self.view.database, |collation| collation.name == name)?.schema;
        Some(self.view.name_in(schema, name))
    }

    fn field_collation(&self, row: DataType, field: &str) -> Option<String> {
        self.view.catalog.field_collation(row, field).map(str::to_owned)
    }

    fn find_type(&self, schema: Option<&str>, name: &str) -> Option<DataType> {
        if let Some(schema) = schema {
            return self.view.type_named(schema, name);
        }
        let found = self.view.search_path.iter().find_map(|schema| self.view.type_named(schema, name))?;
        let Some(extension) = found.extension().filter(|_| !found.needs_extension()) else { return Some(found) };
        // PostgreSQL has `citext` and `hstore` only in their extension's schema. So a user's type in an earlier schema comes first.
        let home = self.extension_schema(extension).map(|(schema, _)| schema);
        let earlier = self.view.search_path.iter().take_while(|schema| Some(*schema) != home.as_ref());
        earlier.filter_map(|schema| self.view.type_named(schema, name)).find(|ty| ty.is_own()).or(Some(found))
    }
}

/// OIDs of the functions that a kind of type has: `typsubscript`, `typinput`, `typoutput`, `typreceive`, `typsend`, `typanalyze`.
fn functions(ty: DataType) -> [Oid; 6] {
    match ty.own_kind() {
        None => [6179, 750, 751, 2400, 2401, 3816],
        Some(OwnKind::Enum) => [0, 3506, 3507, 3532, 3533, 0],
        Some(OwnKind::Composite | OwnKind::Row(_)) => [0, 2290, 2291, 2402, 2403, 0],
        Some(OwnKind::Range) => [0, 3834, 3835, 3836, 3837, 3916],
        Some(OwnKind::Multirange) => [0, 4231, 4232, 4233, 4234, 4242],
        // A domain reads by functions of its own, and writes as its base type does.
        Some(OwnKind::Domain) => {
            let base = ty.base();
            let [output, send] = if base.is_own() {
                let of_base = functions(base);
                [of_base[2], of_base[4]]
            } else {
                let row = fixed::types().iter().find(|row| row.first().and_then(Datum::as_oid) == Some(base.0));
                [12, 14].map(|at| row.and_then(|row| row.get(at)?.as_oid()).unwrap_or(0))
            };
            [0, 2597, output, 2598, send, 0]
        }
    }
}

/// The collation that a type has unless a domain names another; 0 if it takes none. An array has that of its elements.
pub(super) fn base_collation(ty: DataType) -> Oid {
    let ty = ty.element().filter(|element| element.is_domain()).unwrap_or(ty);
    ty.info().map_or(0, |info| info.collation)
}

/// Tables and views, whose rows have a type: an OID and a name like theirs.
fn with_row_types<'c>(cx: &'c Cx<'_>) -> impl Iterator<Item = &'c RelationDescriptor> {
    cx.relations().filter(|r| !matches!(r.kind, RelationKind::Sequence(_)))
}

/// What of a `pg_type` row is not known from the type's OID.
struct TypeRow {
    ty: DataType,
    name: String,
    schema: Oid,
    owner: Oid,
    relation: Oid,
    domain: Option<(DataType, i32, bool, Option<String>)>,
    acl: Datum,
}

impl TypeRow {
    fn row(self, view: &View) -> Option<Row> {
        let info = self.ty.own_layout()?;
        let [subscript, input, output, receive, send, analyze] = functions(self.ty);
        let (base, typmod, not_null, default) = self.domain.unwrap_or((DataType(0), NO_TYPMOD, false, None));
        Some(row![
            self.ty,
            self.name,
            self.schema,
            self.owner,
            info.len,
            info.by_value,
            info.kind,
            info.category,
            false,
            true,
            ',',
            self.relation,
            subscript,
            info.element,
            info.array,
            input,
            output,
            receive,
            send,
            0_u32,
            0_u32,
            analyze,
            info.align,
            info.storage,
            not_null,
            base,
            typmod,
            i32::from(base.0 != 0 && base.is_array()),
            view.domain_collation(self.ty).unwrap_or_else(|| base_collation(self.ty)),
            default.clone(),
            default,
            self.acl
        ])
    }

    /// Its array type's row.
    fn array(&self, view: &View) -> Option<TypeRow> {
        let ty = self.ty.array_type()?;
        Some(TypeRow {
            ty,
            name: view.catalog.array_name_in(self.schema, &self.name),
            schema: self.schema,
            owner: self.owner,
            relation: 0,
            domain: None,
            acl: Datum::Null,
        })
    }
}

/// The rows of `pg_type` about types of users, and about the rows of their tables.
pub(crate) fn pg_type(cx: &Cx<'_>) -> Vec<Row> {
    let mut all = vec![];
    for ty in cx.view.types() {
        let plain = |ty_: DataType, name: &str| TypeRow {
            ty: ty_,
            name: name.to_owned(),
            schema: ty.schema,
            owner: ty.owner,
            relation: 0,
            domain: None,
            acl: cx.view.shown_acl(&ty.grants, ObjectKind::Type, ty.owner),
        };
        let mut row = plain(ty.ty, &ty.name);
        match &ty.kind {
            TypeKind::Enum(_) => {}
            TypeKind::Domain(domain) => {
                row.domain = Some((domain.base, domain.typmod, domain.not_null, domain_default(&cx.view, domain)));
            }
            TypeKind::Composite(composite) => row.relation = composite.relation,
            TypeKind::Range(range) => all.extend(ty.ty.multirange_of().map(|multirange| plain(multirange, &range.multirange))),
        }
        all.push(row);
    }
    all.extend(with_row_types(cx).map(|r| TypeRow {
        ty: DataType(r.id),
        name: r.name.clone(),
        schema: r.schema,
        owner: r.owner,
        relation: r.id,
        domain: None,
        acl: Datum::Null,
    }));
    all.into_iter().flat_map(|row| [row.array(&cx.view), Some(row)]).flatten().filter_map(|row| row.row(&cx.view)).collect()
}

/// Labels have no OIDs of their own: they are made from the type's and the label's number.
fn pg_enum(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = vec![];
    for ty in cx.view.types() {
        let TypeKind::Enum(labels) = &ty.kind else { continue };
        for (label, number) in labels.iter().zip(1_u32..) {
            out.push(row![ty.ty.0.wrapping_mul(2048).wrapping_add(number), ty.ty, number as f32, &*label.name]);
        }
    }
    out
}

fn pg_range(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = fixed::rows("pg_range").unwrap_or(&[]).to_vec();
    for ty in cx.view.types() {
        if let (TypeKind::Range(range), Some(multirange)) = (&ty.kind, ty.ty.multirange_of()) {
            let difference = range.difference.as_deref().and_then(|name| fixed::procs_named(name).first().copied());
            let options = cx.view.catalog.type_options(ty.ty);
            let named = options.and_then(|options| collation::built_in(options.collation.as_ref()?));
            let collation = named.or_else(|| cx.view.domain_collation(range.subtype)).or_else(|| Some(range.subtype.info()?.collation));
            let class = options.and_then(|options| class_oid(BTREE, options.operator_class.as_ref()?));
            let class = class.unwrap_or_else(|| default_class(BTREE, range.subtype));
            out.push(row![ty.ty, range.subtype, multirange, collation.unwrap_or(0), class, 0_u32, difference.unwrap_or(0)]);
        }
    }
    out
}

/// Attributes of composite types, for `pg_attribute`.
pub(super) fn attributes(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = vec![];
    for (ty, composite) in cx.view.composites() {
        for (attribute, number) in composite.attributes.iter().zip(1_u32..) {
            out.push(match attribute {
                Some(a) => {
                    let collation = cx.view.catalog.recorded_field_collation(ty.ty, &a.name).and_then(collation::built_in);
                    Attribute::plain(composite.relation, number, &a.name, a.ty, a.typmod).collated(collation).row()
                }
                None => dropped(composite.relation, number),
            });
        }
    }
    out
}

/// A domain's default as PostgreSQL prints it.
pub(crate) fn domain_default(view: &View, domain: &DomainDescriptor) -> Option<String> {
    let text = domain.default.as_ref()?;
    Some(view.print(&[], false, |printer| printer.default(text, &value_column(domain))))
}

/// What a domain's checks call the value.
fn value_column(domain: &DomainDescriptor) -> ColumnDescriptor {
    ColumnDescriptor {
        id: 1,
        name: "value".into(),
        ty: domain.base,
        typmod: domain.typmod,
        not_null: false,
        default: None,
        identity: None,
        generated: None,
        owned_sequence: None,
        missing_value: None,
        hidden: false,
        comment: None,
        ..ColumnDescriptor::default()
    }
}

/// The condition of a domain's constraint.
pub(crate) fn domain_clause(view: &View, domain: &DomainDescriptor, check: &DomainCheck, pretty: bool) -> String {
    let columns = [value_column(domain)];
    with_value_shouted(&view.print(&columns, pretty, |printer| printer.expression(&check.expression)))
}

/// `value` as the key word that it is: outside of quotes.
fn with_value_shouted(text: &str) -> String {
    let (mut out, mut quote) = (String::with_capacity(text.len()), None);
    let word = |c: Option<char>| c.is_some_and(|c| c.is_alphanumeric() || c == '_');
    let mut rest = text;
    while let Some(c) = rest.chars().next() {
        if quote.is_none() && rest.starts_with("value") && !word(out.chars().next_back()) && !word(rest[5..].chars().next()) {
            out.push_str(if rest[5..].starts_with('[') { "(VALUE)" } else { "VALUE" });
            rest = &rest[5..];
            continue;
        }
        match quote {
            Some(q) if q == c => quote = None,
            None if matches!(c, '\'' | '"') => quote = Some(c),
            _ => {}
        }
        out.push(c);
        rest = &rest[c.len_utf8()..];
    }
    out
}

/// Constraints of domains, for `pg_constraint`.
pub fn constraints(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = vec![];
    for (ty, domain) in cx.view.domains() {
        for check in &domain.checks {
            let clause = domain_clause(&cx.view, domain, check, false);
            let mut cells = row![check.oid, &check.name, ty.schema, 'c', false, false, check.validated, 0_u32, ty.ty, 0_u32, 0_u32, 0_u32];
            cells.extend(row![' ', ' ', ' ', true, 0, false, (), (), (), (), (), (), (), clause]);
            out.push(cells);
        }
    }
    out
}

/// What stands after `CONSTRAINT name` for a constraint of a domain.
pub(crate) fn constraint_definition(view: &View, oid: Oid, pretty: bool) -> Option<String> {
    let (domain, check) = view.domains().find_map(|(_, domain)| Some((domain, domain.checks.iter().find(|c| c.oid == oid)?)))?;
    let invalid = if check.validated { "" } else { " NOT VALID" };
    Some(format!("CHECK ({}){invalid}", domain_clause(view, domain, check, pretty)))
}

/// Comments on types and on what is part of them: object, class, part, text.
fn all_comments(view: &View) -> Vec<(Oid, &'static str, i32, &String)> {
    let mut out = vec![];
    for ty in view.types() {
        out.extend(ty.comment.as_ref().map(|text| (ty.ty.0, "pg_type", 0, text)));
        match &ty.kind {
            TypeKind::Composite(composite) => {
                out.extend(composite.comments.iter().map(|(number, text)| (composite.relation, "pg_class", *number as i32, text)));
            }
            TypeKind::Domain(domain) => {
                out.extend(domain.checks.iter().filter_map(|c| Some((c.oid, "pg_constraint", 0, c.comment.as_ref()?))));
            }
            _ => {}
        }
    }
    out
}

/// The same as rows of `pg_description`.
pub(crate) fn comments(cx: &Cx<'_>) -> Vec<Row> {
    let class = |name: &str| fixed::relation_named(name).map_or(0, |r| r.oid);
    all_comments(&cx.view).into_iter().map(|(object, of, part, text)| row![object, class(of), part, text]).collect()
}

/// The comment on an object, or on a part of it, if it belongs to a type.
pub(crate) fn comment(view: &View, oid: Oid, class: Option<&str>, part: i64) -> Option<String> {
    let this = |(object, of, number, _): &(Oid, &str, i32, &String)| {
        *object == oid && i64::from(*number) == part && class.is_none_or(|class| class == *of)
    };
    all_comments(view).into_iter().find(this).map(|(.., text)| text.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_value_of_a_domain_is_a_key_word() {
        assert_eq!(with_value_shouted("((value > 'value') AND (values <> \"value\"))"), "((VALUE > 'value') AND (values <> \"value\"))");
    }
}
