//! The built-in extensions, and the schemas of their types, functions and operators.
//!
//! An unqualified name finds these objects in every database, with or without `CREATE EXTENSION`. Once the extension is created they are also found
//! under its schema, and the system catalog shows them there. Printed definitions name that schema where PostgreSQL would need it, so a dump loads
//! there. Stored texts do not name it, so the extension can move. The overloads of `citext` are the exception: a client's statement finds
//! them only as it would in PostgreSQL (`plan::bind::citext`).
//!
//! The objects of some extensions exist only in a database that has created them ([`must_be_created`]). The search path finds their types like those
//! of users. Their functions and operators are found under any search path, since stored texts have no schema for them.

use sqlparser::ast::{self, BinaryOperator, Expr, Spanned};

use super::descriptor::Oid;
use super::snapshot::CatalogSnapshot;
use super::types::syntax;
use crate::functions::registry::needs_extension;
use crate::functions::{all_functions, extension_of, functions_named, operators_named, quote_ident};
use crate::grammar::CloneTree;
use crate::grammar::ast_extensions::ExprNode;
use crate::pg_cron;
use crate::types::{DataType, own};

/// An extension whose types and functions are built in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BuiltInExtension {
    /// Name.
    pub name: &'static str,
    /// The version that PostgreSQL 15 comes with.
    pub version: &'static str,
    /// What it is for.
    pub comment: &'static str,
}

const fn built_in(name: &'static str, version: &'static str, comment: &'static str) -> BuiltInExtension {
    BuiltInExtension { name, version, comment }
}

/// All built-in extensions, by name.
pub const EXTENSIONS: &[BuiltInExtension] = &[
    built_in("amcheck", "1.3", "compares indexes with their tables"),
    built_in("bloom", "1.0", "accepts indexes declared with USING bloom"),
    built_in("btree_gin", "1.3", "lets GIN indexes include scalar columns"),
    built_in("btree_gist", "1.7", "lets GiST indexes and exclusion constraints include scalar columns"),
    built_in("citext", "1.6", "citext: text that compares without regard to case"),
    built_in("cube", "1.5", "cube: points and boxes of many dimensions"),
    built_in("earthdistance", "1.1", "distances between places on the Earth"),
    built_in("fuzzystrmatch", "1.1", "edit distances and phonetic codes"),
    built_in("hstore", "1.8", "hstore: a map from text to text in one value"),
    built_in("intarray", "1.5", "set operations and queries over integer arrays"),
    built_in("ltree", "1.2", "ltree: paths in a tree of labels"),
    built_in(pg_cron::EXTENSION, "1.6", "runs SQL on a schedule, once in the cluster"),
    built_in("pg_stat_statements", "1.10", "counts and times the statements of all nodes"),
    built_in("pg_trgm", "1.6", "fuzzy text matching by shared three-letter sequences"),
    built_in("pgcrypto", "1.3", "digests, HMACs, password hashes and random bytes"),
    built_in("plpgsql", "1.0", "the language of DO blocks"),
    built_in("tablefunc", "1.0", "pivot tables and walks through hierarchies"),
    built_in("unaccent", "1.1", "unaccent(): strips diacritics from text"),
    built_in("uuid-ossp", "1.1", "functions that create UUIDs"),
    built_in("vector", "0.8.1", "vector, halfvec and sparsevec, with indexes for nearest-neighbor search"),
];

/// Whether the objects of an extension exist only after `CREATE EXTENSION`.
pub fn must_be_created(extension: &str) -> bool {
    all_functions().any(|function| needs_extension(function.oid) && extension_of(function.oid) == Some(extension))
}

/// The extension that another one needs.
pub fn required_by(extension: &str) -> Option<&'static str> {
    (extension == "earthdistance").then_some("cube")
}

fn is_in(extension: &str, schema: &str) -> bool {
    own::seen().and_then(|catalog| catalog.extension_schema(extension)).is_some_and(|(name, _)| name == schema)
}

/// Whether an extension in this schema has a function of this name, or a type that a call of it casts to.
pub fn has_function(schema: &str, name: &str) -> bool {
    let of_type = DataType::from_extension_typname(name).map(|(_, extension)| extension);
    functions_named(name).iter().filter_map(|function| extension_of(function.oid)).chain(of_type).any(|extension| is_in(extension, schema))
}

/// Whether an extension in this schema has an operator with this symbol.
pub fn has_operator(schema: &str, symbol: &str) -> bool {
    operators_named(symbol).iter().filter_map(|operator| extension_of(operator.function.oid)).any(|extension| is_in(extension, schema))
}

/// Whether `citext` has an operator of its own with this symbol.
fn is_citext_operator(symbol: &str) -> bool {
    ["~<~", "~<=~", "~>~", "~>=~"].contains(&symbol)
        || operators_named(symbol).iter().any(|operator| extension_of(operator.function.oid) == Some("citext"))
}

/// The schema in which a database has created `citext`, unless that is `pg_catalog`, which every search path has.
pub fn citext_schema(catalog: &CatalogSnapshot, database: Oid) -> Option<&str> {
    let extension = catalog.databases.get(&database)?.extensions.iter().find(|extension| extension.name == "citext")?;
    Some(catalog.schemas.get(&extension.schema)?.name.as_str()).filter(|schema| *schema != "pg_catalog")
}

/// Whether an operator is written so that it cannot be one of `citext`: with the schema `pg_catalog`, unless the extension is there.
pub fn excludes_citext(operator: &BinaryOperator) -> bool {
    let BinaryOperator::PGCustomBinaryOperator(parts) = operator else { return false };
    matches!(&parts[..], [.., schema, _] if schema == "pg_catalog" && !is_in("citext", schema))
}

/// What is printed before the name of an extension's object: `schema.`, or nothing if the search path has the schema.
pub(crate) fn prefix(extension: Option<&str>) -> String {
    match extension.and_then(|extension| own::seen()?.extension_schema(extension)) {
        Some((schema, false)) => format!("{}.", quote_ident(&schema)),
        _ => String::new(),
    }
}

/// The same before the name of the function with this OID, or before the symbol of its operator.
pub fn function_prefix(function: u32) -> String {
    prefix(extension_of(function))
}

/// Removes the schema from the name of an extension's function, operator or type, in an expression that is about to be stored.
pub(crate) fn unqualify(expr: &mut Expr) {
    if let Some(unqualified) = unqualified_prefix_operator(expr) {
        *expr = unqualified;
    }
    match expr {
        Expr::Function(function) => {
            if let [schema, name] = &function.name.0[..]
                && schema.as_ident().zip(name.as_ident()).is_some_and(|(schema, name)| has_function(&schema.value, &name.value))
            {
                function.name.0.remove(0);
            }
        }
        // `OPERATOR(…)` has a precedence of its own, and `OPERATOR(pg_catalog.=)` would compare `citext` as `text`.
        Expr::BinaryOp { left, op: BinaryOperator::PGCustomBinaryOperator(parts), right } => {
            if let [schema, symbol] = &mut parts[..]
                && has_operator(schema, symbol)
            {
                if is_in("citext", schema) && is_citext_operator(symbol) {
                    let nested = |operand: &Expr| Box::new(Expr::Nested(Box::new(operand.clone_tree())));
                    let plain = Expr::BinaryOp { left: nested(left), op: BinaryOperator::Custom(symbol.clone()), right: nested(right) };
                    *expr = Expr::Nested(Box::new(plain));
                } else {
                    "pg_catalog".clone_into(schema);
                }
            }
        }
        Expr::Cast { data_type, .. } | Expr::TypedString(ast::TypedString { data_type, .. }) => unqualify_type(data_type),
        _ => {}
    }
}

fn unqualified_prefix_operator(expr: &Expr) -> Option<Expr> {
    let ExprNode::PrefixOperator { name, operand } = ExprNode::of(expr)? else { return None };
    let (_, symbol) = name.rsplit_once('.').filter(|(schema, symbol)| has_operator(schema, symbol))?;
    let name = format!("pg_catalog.{symbol}");
    Some(ExprNode::PrefixOperator { name: &name, operand: operand.clone_tree() }.into_expr(operand.span()))
}

fn unqualify_type(ty: &mut ast::DataType) {
    let of_extension = syntax::resolve(ty).is_ok_and(|(ty, _)| ty.extension().is_some() && !ty.needs_extension());
    match ty {
        ast::DataType::Array(ast::ArrayElemTypeDef::SquareBracket(element, _)) => unqualify_type(element),
        ast::DataType::Custom(name, _) if of_extension => _ = name.0.drain(..name.0.len().saturating_sub(1)),
        _ => {}
    }
}
