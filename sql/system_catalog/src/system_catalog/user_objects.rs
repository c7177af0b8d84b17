//! Operators, casts and text search objects of users: their rows, their names, and what full text search asks about them.

use std::sync::Arc;

use super::cells::{Row, row};
use super::view::{View, split_name};
use crate::catalog::descriptor::{Oid, ROOT_ROLE_OID};
use crate::catalog::user_objects::{ESTIMATORS, ObjectBody, UserObject};
use crate::deparse::string_constant;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::{operators_named, quote_ident};
use crate::types::other::language::{self, Dictionary, Mappings, UNACCENT_DICTIONARY, UNACCENT_TEMPLATE};
use crate::types::{DataType, Datum, type_by_name};

fn class_of(ty: DataType) -> &'static str {
    if ty == DataType::REGCONFIG { "pg_ts_config" } else { "pg_ts_dict" }
}

fn operands(object: &UserObject) -> Option<Vec<DataType>> {
    object.operator().map(|operator| operator.operands())
}

fn row_of(object: &UserObject) -> Row {
    let mut out = row![object.id, &object.name, object.schema, object.owner];
    match &object.body {
        ObjectBody::Operator(o) => {
            out.extend(row![if o.left.is_some() { 'b' } else { 'l' }, o.merges, o.hashes, o.left.unwrap_or(DataType(0)), o.right]);
            out.extend(row![o.result, o.commutator, o.negator, o.function, o.restrict, o.join]);
        }
        ObjectBody::Cast(cast) => out = row![object.id, cast.from, cast.to, cast.function, cast.context, cast.method],
        ObjectBody::Configuration(_) => out.extend(row![super::text_search::PARSER]),
        ObjectBody::Dictionary { template, options } => {
            let option = |(name, value, is_number): &(String, String, bool)| {
                format!("{} = {}", quote_ident(name), if *is_number { value.clone() } else { string_constant(value) })
            };
            out.extend(row![*template, (!options.is_empty()).then(|| options.iter().map(option).collect::<Vec<_>>().join(", "))]);
        }
    }
    out
}

fn mapping_rows(object: &UserObject) -> Vec<Row> {
    let ObjectBody::Configuration(mappings) = &object.body else { return vec![] };
    let mut out = vec![];
    for (kind, dictionaries) in mappings {
        out.extend(dictionaries.iter().zip(1_i32..).map(|(dictionary, number)| row![object.id, *kind, number, *dictionary]));
    }
    out
}

impl View {
    /// The objects of this database.
    pub(crate) fn user_objects(&self) -> impl Iterator<Item = &UserObject> {
        self.catalog.user_objects_of(self.database).iter().map(Arc::as_ref)
    }

    /// One of them.
    pub(crate) fn user_object(&self, oid: Oid) -> Option<&UserObject> {
        self.catalog.user_object(self.database, oid).map(Arc::as_ref)
    }

    /// Their rows in a system table, and those of the extension `unaccent`.
    pub(crate) fn user_object_rows(&self, table: &str) -> Vec<Row> {
        if table == "pg_ts_config_map" {
            return self.user_objects().flat_map(mapping_rows).collect();
        }
        let unaccent = self.extension("unaccent").and_then(|extension| match table {
            "pg_ts_dict" => {
                Some(row![UNACCENT_DICTIONARY, "unaccent", extension.schema, ROOT_ROLE_OID, UNACCENT_TEMPLATE, "rules = 'unaccent'"])
            }
            "pg_ts_template" => Some(row![UNACCENT_TEMPLATE, "unaccent", extension.schema, 0_u32, 0_u32]),
            _ => None,
        });
        unaccent.into_iter().chain(self.user_objects().filter(|object| object.class() == table).map(row_of)).collect()
    }

    /// The objects of a system table that a possibly qualified name finds, by the order of the search path.
    fn user_objects_named(&self, class: &str, schema: Option<&str>, name: &str) -> Vec<&UserObject> {
        let schemas: Vec<&str> = schema.map_or_else(|| self.search_path.iter().map(String::as_str).collect(), |schema| vec![schema]);
        let mut found = vec![];
        for schema in schemas.into_iter().filter_map(|schema| self.catalog.schema_named(self.database, schema)) {
            found.extend(self.user_objects().filter(|object| object.schema == schema && object.name == name && object.class() == class));
        }
        found
    }

    fn is_user_object_visible(&self, object: &UserObject) -> bool {
        let is_hidden =
            |ty| language::built_in_oid(ty, &object.name).is_some() && self.search_object_before_built_ins(ty, &object.name).is_none();
        let is_built_in = match &object.body {
            ObjectBody::Operator(own) => {
                operators_named(&object.name).iter().any(|other| (other.left, other.right) == (own.left, own.right))
            }
            ObjectBody::Configuration(_) => is_hidden(DataType::REGCONFIG),
            _ => is_hidden(DataType::REGDICTIONARY),
        };
        let first =
            self.user_objects_named(object.class(), None, &object.name).into_iter().find(|other| operands(other) == operands(object));
        !is_built_in && first.is_some_and(|first| first.id == object.id)
    }

    /// The parts of an object's name as SQL: its schema unless it is visible, and its name.
    pub(crate) fn user_object_name(&self, object: &UserObject) -> Vec<String> {
        let schema = self.schema_name(object.schema).filter(|_| !self.is_user_object_visible(object)).map(quote_ident);
        schema.into_iter().chain([if object.operator().is_some() { object.name.clone() } else { quote_ident(&object.name) }]).collect()
    }

    /// As `pg_describe_object` has it.
    pub(crate) fn describe_user_object(&self, class: &str, oid: Oid) -> Option<String> {
        let object = self.user_object(oid).filter(|object| object.class() == class)?;
        Some(object.described(&self.user_object_name(object).join(".")))
    }

    /// The answer of a system function, if it is about one of these objects.
    pub(crate) fn ask_user_objects(&self, function: &str, args: &[Datum]) -> Option<Result<Datum>> {
        if let ("regoperin" | "regoperatorin", Some(text)) = (function, args.first().and_then(Datum::as_str)) {
            return self.read_operator(text, function == "regoperatorin");
        }
        let oid = args.first()?.as_oid()?;
        if let Some((_, name, for_joins)) = ESTIMATORS.iter().find(|known| known.0 == oid) {
            let parameters = if *for_joins { "internal,oid,internal,smallint,internal" } else { "internal,oid,internal,integer" };
            let text = if function == "regprocout" { (*name).to_owned() } else { format!("{name}({parameters})") };
            return matches!(function, "regprocout" | "regprocedureout").then(|| Ok(Datum::text(text)));
        }
        if matches!((function, oid), ("pg_ts_dict_is_visible", UNACCENT_DICTIONARY) | ("pg_ts_template_is_visible", UNACCENT_TEMPLATE)) {
            return Some(Ok(Datum::Bool(self.is_in_path(self.extension("unaccent")?.schema))));
        }
        let object = self.user_object(oid)?;
        Some(Ok(match function {
            _ if function.strip_suffix("_is_visible") == Some(object.class()) => Datum::Bool(self.is_user_object_visible(object)),
            "obj_description" if args.get(1).and_then(Datum::as_str).is_none_or(|class| class == object.class()) => {
                object.comment.as_ref().map_or(Datum::Null, Datum::text)
            }
            "regoperatorout" => Datum::text(self.describe_user_object("pg_operator", oid)?.strip_prefix("operator ")?),
            "regoperout" if object.operator().is_some() => {
                let count = self.user_objects_named("pg_operator", None, &object.name).len() + operators_named(&object.name).len();
                let schema = self.schema_name(object.schema).filter(|_| count > 1 || !self.is_user_object_visible(object));
                Datum::text(schema.map_or_else(|| object.name.clone(), |schema| format!("{}.{}", quote_ident(schema), object.name)))
            }
            _ => return None,
        }))
    }

    /// `regoper`, or with `has_types` `regoperator`.
    fn read_operator(&self, text: &str, has_types: bool) -> Option<Result<Datum>> {
        let (name, types) = if has_types { text.trim_end().strip_suffix(')')?.split_once('(')? } else { (text, "") };
        let written = types.split(',').map(str::trim).filter(|ty| !ty.is_empty() && !ty.eq_ignore_ascii_case("none"));
        let types = written.map(type_by_name).collect::<Option<Vec<_>>>()?;
        let (schema, symbol) = match name.trim().rsplit_once('.') {
            Some((schema, symbol)) => (Some(split_name(schema)?.pop()?), symbol),
            None => (None, name.trim()),
        };
        let mut found = self.user_objects_named("pg_operator", schema.as_deref(), symbol);
        found.retain(|object| {
            (schema.is_some() || self.is_user_object_visible(object)) && (!has_types || operands(object).as_ref() == Some(&types))
        });
        match found[..] {
            [] => None,
            [one] if has_types || schema.is_some() || operators_named(symbol).is_empty() => Some(Ok(Datum::Oid(one.id))),
            _ => Some(Err(SqlError::new(SqlState::AMBIGUOUS_FUNCTION, format!("more than one operator named {text}")))),
        }
    }

    /// The OID of a configuration or dictionary that is not built in.
    pub(crate) fn search_object_oid(&self, ty: DataType, schema: Option<&str>, name: &str) -> Option<Oid> {
        let unaccent = || {
            let own = self.extension("unaccent").filter(|_| ty == DataType::REGDICTIONARY && name == "unaccent")?.schema;
            schema.map_or(self.is_in_path(own), |schema| self.schema_name(own) == Some(schema)).then_some(UNACCENT_DICTIONARY)
        };
        self.user_objects_named(class_of(ty), schema, name).first().map(|object| object.id).or_else(unaccent)
    }

    /// The same for an unqualified name, among the schemas that the search path has before `pg_catalog`.
    pub(crate) fn search_object_before_built_ins(&self, ty: DataType, name: &str) -> Option<Oid> {
        let mut schemas = self.search_path.iter().take_while(|schema| *schema != "pg_catalog");
        schemas.find_map(|schema| self.search_object_oid(ty, Some(schema), name))
    }

    /// The inverse of [`Self::search_object_oid`]. With `qualified`, the name has its schema in any case.
    pub(crate) fn search_object_name(&self, ty: DataType, oid: Oid, qualified: bool) -> Option<String> {
        if (ty, oid) == (DataType::REGDICTIONARY, UNACCENT_DICTIONARY) {
            return Some(self.name_in(self.extension("unaccent")?.schema, "unaccent"));
        }
        let object = self.user_object(oid).filter(|object| object.class() == class_of(ty))?;
        if qualified {
            return Some(format!("{}.{}", quote_ident(self.schema_name(object.schema)?), quote_ident(&object.name)));
        }
        Some(self.user_object_name(object).join("."))
    }

    /// Any dictionary.
    pub(crate) fn search_dictionary(&self, oid: Oid) -> Option<Dictionary> {
        Dictionary::built_in(oid).or_else(|| match &self.user_object(oid)?.body {
            ObjectBody::Dictionary { template, options } => Dictionary::of_template(*template, options).ok(),
            _ => None,
        })
    }

    /// The dictionaries of a user's configuration.
    pub(crate) fn search_mappings(&self, oid: Oid) -> Option<Mappings> {
        let ObjectBody::Configuration(mappings) = &self.user_object(oid)?.body else { return None };
        let each = mappings.iter().flat_map(|(kind, dictionaries)| dictionaries.iter().map(|dictionary| (*kind, *dictionary)));
        each.map(|(kind, dictionary)| Some((kind, dictionary, self.search_dictionary(dictionary)?))).collect()
    }
}
