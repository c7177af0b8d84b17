//! CREATE and ALTER of text search configurations and dictionaries.

use std::collections::BTreeMap;

use sqlparser::ast;

use super::{duplicate_key, error, name_value};
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::routine::{Body, Routine, pinned_in};
use crate::catalog::user_objects::{ObjectBody, UserObject};
use crate::ddl::DdlRun;
use crate::ddl::names::display;
use crate::dependency::Used;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{Attribute, AttributeValue, MappingChange};
use crate::functions::token_dictionaries;
use crate::types::DataType;
use crate::types::other::language::{self, Dictionary, TOKEN_TYPES};

type Mappings = BTreeMap<i32, Vec<Oid>>;

fn token_type(name: &str) -> Result<i32> {
    let found = (1..).zip(TOKEN_TYPES.split(' ')).find(|(_, known)| *known == name);
    found.map_or_else(|| error("22023", format!("token type \"{name}\" does not exist")), |(number, _)| Ok(number))
}

/// Replaces an option of a dictionary. One without a value is removed.
fn set_option(options: &mut Vec<(String, String, bool)>, option: &Attribute) {
    options.retain(|(name, ..)| *name != option.name);
    options.extend(stored_option(option));
}

fn stored_option(option: &Attribute) -> Option<(String, String, bool)> {
    match &option.value {
        AttributeValue::Absent => None,
        AttributeValue::Name(name) => Some((option.name.clone(), display(name), false)),
        AttributeValue::Type(ty) => Some((option.name.clone(), ty.to_string(), false)),
        AttributeValue::Number(digits) => Some((option.name.clone(), digits.clone(), true)),
    }
}

/// The expressions whose results the indexes and the partition key of a relation hold.
fn key_expressions(relation: &RelationDescriptor) -> impl Iterator<Item = &String> {
    relation.table().into_iter().flat_map(|table| {
        let keys = table.columns.iter().filter(|column| column.hidden).filter_map(|column| column.generated.as_ref());
        keys.chain(table.indexes.iter().filter_map(|index| index.predicate.as_ref()))
    })
}

impl DdlRun<'_> {
    pub(super) async fn create_configuration(&mut self, name: &ast::ObjectName, attributes: &[Attribute]) -> Result<()> {
        let (mut has_parser, mut copied) = (false, None);
        for attribute in attributes {
            match attribute.name.as_str() {
                "copy" => copied = Some(self.mappings_of(name_value(attribute)?)?),
                "parser" => match display(name_value(attribute)?).as_str() {
                    "default" | "pg_catalog.default" => has_parser = true,
                    other => return error("42704", format!("text search parser \"{other}\" does not exist")),
                },
                other => return error("42601", format!("text search configuration parameter \"{other}\" not recognized")),
            }
        }
        match (has_parser, copied) {
            (true, Some(_)) => error("42601", "cannot specify both PARSER and COPY options"),
            (false, None) => error("42P17", "text search parser is required"),
            (_, copied) => {
                self.create_search_object(name, ObjectBody::Configuration(copied.unwrap_or_default()), "pg_ts_config_cfgname_index").await
            }
        }
    }

    pub(super) async fn create_dictionary(&mut self, name: &ast::ObjectName, attributes: &[Attribute]) -> Result<()> {
        let Some(template) = attributes.iter().rfind(|attribute| attribute.name == "template") else {
            return error("42P17", "text search template is required");
        };
        let template = self.template(name_value(template)?)?;
        let option =
            |option: &Attribute| stored_option(option).map_or_else(|| error("42601", format!("{} requires a parameter", option.name)), Ok);
        let options = attributes.iter().filter(|attribute| attribute.name != "template").map(option).collect::<Result<Vec<_>>>()?;
        Dictionary::of_template(template, &options)?;
        self.create_search_object(name, ObjectBody::Dictionary { template, options }, "pg_ts_dict_dictname_index").await
    }

    async fn create_search_object(&mut self, name: &ast::ObjectName, body: ObjectBody, index: &str) -> Result<()> {
        let object = self.new_user_object(name, body).await?;
        let is_unaccent = object.class() == "pg_ts_dict" && object.name == "unaccent" && self.unaccent_schema() == Some(object.schema);
        if is_unaccent || self.rival_of(&object).is_some() {
            return Err(duplicate_key(index));
        }
        self.put_user_object(object);
        Ok(())
    }

    fn unaccent_schema(&self) -> Option<Oid> {
        Some(self.catalog().databases.get(&self.database)?.extensions.iter().find(|extension| extension.name == "unaccent")?.schema)
    }

    /// Whether a name means the dictionary or the template of the extension `unaccent`.
    fn is_unaccent(&self, name: &ast::ObjectName) -> Result<bool> {
        let (schemas, last) = self.schemas_to_search(name)?;
        Ok(last == "unaccent" && self.unaccent_schema().is_some_and(|schema| schemas.contains(&schema)))
    }

    fn template(&self, name: &ast::ObjectName) -> Result<Oid> {
        let written = display(name);
        match written.strip_prefix("pg_catalog.").unwrap_or(&written) {
            "simple" => Ok(language::SIMPLE_TEMPLATE),
            "snowball" => Ok(language::SNOWBALL_TEMPLATE),
            known @ ("ispell" | "synonym" | "thesaurus") => {
                Err(SqlError::unsupported(format!("text search template {known}")).detail("Its dictionaries are files of the server."))
            }
            _ if self.is_unaccent(name)? => Ok(language::UNACCENT_TEMPLATE),
            _ => error("42704", format!("text search template \"{written}\" does not exist")),
        }
    }

    /// The built-in configuration or dictionary that a name means.
    fn built_in_search_object(&self, ty: DataType, name: &ast::ObjectName) -> Result<Option<Oid>> {
        let (schema, last) = self.split_name(name)?;
        let is_meant = schema.map_or_else(|| language::hiding_object(ty, &last).is_none(), |schema| schema == "pg_catalog");
        Ok(language::built_in_oid(ty, &last).filter(|_| is_meant))
    }

    fn mappings_of(&self, name: &ast::ObjectName) -> Result<Mappings> {
        if let Some(built_in) = self.built_in_search_object(DataType::REGCONFIG, name)? {
            let mapping = |(kind, name)| (kind, language::built_in_oid(DataType::REGDICTIONARY, name).into_iter().collect());
            return Ok(token_dictionaries(built_in).into_iter().map(mapping).collect());
        }
        match self.named_user_object(name, |object| object.class() == "pg_ts_config")?.map(|object| object.body) {
            Some(ObjectBody::Configuration(mappings)) => Ok(mappings),
            _ => error("42704", format!("text search configuration \"{}\" does not exist", display(name))),
        }
    }

    fn dictionary_oid(&self, name: &ast::ObjectName) -> Result<Oid> {
        if let Some(built_in) = self.built_in_search_object(DataType::REGDICTIONARY, name)? {
            return Ok(built_in);
        }
        match self.named_user_object(name, |object| object.class() == "pg_ts_dict")? {
            Some(object) => Ok(object.id),
            None if self.is_unaccent(name)? => Ok(language::UNACCENT_DICTIONARY),
            None => error("42704", format!("text search dictionary \"{}\" does not exist", display(name))),
        }
    }

    pub(super) fn alter_dictionary(&self, object: &mut UserObject, changes: &[Attribute]) -> Result<()> {
        let before = object.clone();
        if let ObjectBody::Dictionary { template, options } = &mut object.body {
            changes.iter().for_each(|option| set_option(options, option));
            Dictionary::of_template(*template, options)?;
        }
        if before == *object { Ok(()) } else { self.keep_index_keys(object) }
    }

    pub(super) fn alter_mappings(&mut self, object: &mut UserObject, tokens: &[String], change: &MappingChange) -> Result<()> {
        let ObjectBody::Configuration(before) = &object.body else { return Ok(()) };
        let mut mappings = before.clone();
        let kinds = tokens.iter().map(|name| token_type(name)).collect::<Result<Vec<_>>>()?;
        match change {
            MappingChange::Add(names) | MappingChange::Alter(names) => {
                let dictionaries = names.iter().map(|name| self.dictionary_oid(name)).collect::<Result<Vec<_>>>()?;
                if matches!(change, MappingChange::Add(_)) && kinds.iter().any(|kind| mappings.contains_key(kind)) {
                    return Err(duplicate_key("pg_ts_config_map_index"));
                }
                mappings.extend(kinds.iter().map(|kind| (*kind, dictionaries.clone())));
            }
            MappingChange::Replace(old, new) => {
                let (old, new) = (self.dictionary_oid(old)?, self.dictionary_oid(new)?);
                let lists = mappings.iter_mut().filter(|(kind, _)| kinds.is_empty() || kinds.contains(kind));
                lists.flat_map(|(_, list)| list).filter(|dictionary| **dictionary == old).for_each(|dictionary| *dictionary = new);
            }
            MappingChange::Drop(if_exists) => {
                for (_, name) in kinds.iter().zip(tokens).filter(|(kind, _)| !before.contains_key(kind)) {
                    if !if_exists {
                        return error("42704", format!("mapping for token type \"{name}\" does not exist"));
                    }
                    self.notice(SqlState::SUCCESS, format!("mapping for token type \"{name}\" does not exist, skipping"));
                }
                mappings.retain(|kind, _| !kinds.contains(kind));
            }
        }
        if mappings != *before {
            self.keep_index_keys(object)?;
        }
        object.body = ObjectBody::Configuration(mappings);
        Ok(())
    }

    /// Refuses a change of an object that index keys depend on: a write finds a row's old entries by computing their keys again.
    fn keep_index_keys(&self, changed: &UserObject) -> Result<()> {
        let objects = self.user_objects_where(|object| object.id == changed.id || object.search_parts().contains(&changed.id));
        let names = |routine: &Routine| match &routine.body {
            Body::Source(text) => objects.iter().any(|object| text.to_lowercase().contains(&object.name.to_lowercase())),
            _ => routine.definitions().any(|text| objects.iter().any(|object| object.is_used_in(text))),
        };
        let mut used: Vec<_> = objects.iter().flat_map(|object| [Used::Object(object.id), Used::Name(&object.name)]).collect();
        let routines: Vec<Oid> = self.routines_using(&used, names).iter().flat_map(|routine| self.with_callers(routine.id)).collect();
        let uses = |text: &String| objects.iter().any(|object| object.is_used_in(text)) || pinned_in(text).any(|id| routines.contains(&id));
        used.extend(routines.iter().copied().map(Used::Object));
        let Some(table) = self.relations_using(&used).find(|relation| key_expressions(relation).any(uses)) else { return Ok(()) };
        let error = SqlError::unsupported(format!("a change of {}, whose results are stored,", self.shown_user_object(changed)));
        let detail = format!("An index or the partition key of table {} uses it.", self.shown(table));
        Err(error.detail(detail).hint("Drop the index, make the change, and create the index again."))
    }
}
