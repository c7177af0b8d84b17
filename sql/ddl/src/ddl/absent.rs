//! DROP of what is not there: rules, operator classes and their like, but for those that are built in.

use sqlparser::ast;

use super::DdlRun;
use super::names::{display, parts};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{AbsentForm, AbsentKind, AbsentObject, DropAbsent};
use crate::functions::{functions_named, operators_named};
use crate::types::DataType;
use crate::types::casts::cast_rows;

/// What every database has of some kinds.
const BUILT_IN: [(&str, &[&str]); 6] = [
    ("language", &["c", "internal", "plpgsql", "sql"]),
    ("collation", &["C", "POSIX", "default", "ucs_basic"]),
    (
        "text search configuration",
        &[
            "arabic",
            "danish",
            "dutch",
            "english",
            "finnish",
            "french",
            "german",
            "greek",
            "hungarian",
            "italian",
            "norwegian",
            "portuguese",
            "romanian",
            "russian",
            "simple",
            "spanish",
            "swedish",
            "tamil",
            "turkish",
        ],
    ),
    (
        "text search dictionary",
        &[
            "simple",
            "arabic_stem",
            "danish_stem",
            "dutch_stem",
            "english_stem",
            "finnish_stem",
            "french_stem",
            "german_stem",
            "greek_stem",
            "hungarian_stem",
            "italian_stem",
            "norwegian_stem",
            "portuguese_stem",
            "romanian_stem",
            "russian_stem",
            "spanish_stem",
            "swedish_stem",
            "tamil_stem",
            "turkish_stem",
        ],
    ),
    ("text search parser", &["default"]),
    ("text search template", &["ispell", "simple", "snowball", "synonym", "thesaurus"]),
];

impl DdlRun<'_> {
    pub(super) fn drop_absent(&mut self, drop: &DropAbsent) -> Result<()> {
        for object in &drop.objects {
            if drop.kind.noun == "collation" && self.missing_schema(&object.name)?.is_none() && self.drop_collation(&object.name)? {
                continue;
            }
            let missing = match self.what_is_missing(drop.kind, object)? {
                Some(missing) => missing,
                None => {
                    let types = self.types_of(object)?;
                    if let Some(built_in) = built_in(drop.kind, object, types.as_deref())? {
                        let message = format!("cannot drop {built_in} because it is required by the database system");
                        return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message));
                    }
                    absent(drop.kind, object, types.as_deref(), drop.if_exists)
                }
            };
            if !drop.if_exists {
                return Err(missing);
            }
            self.notice(SqlState::SUCCESS, format!("{}, skipping", missing.message));
        }
        Ok(())
    }

    /// The schema, relation or type that is named and not there.
    fn what_is_missing(&self, kind: AbsentKind, object: &AbsentObject) -> Result<Option<SqlError>> {
        let place = object.relation.as_ref().unwrap_or(&object.name);
        if let Some(missing) = self.missing_schema(place)? {
            return Ok(Some(missing));
        }
        if let Some(method) = object.method.as_ref().filter(|method| !is_method(method)) {
            // Nothing is skipped for want of an access method.
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("access method \"{method}\" does not exist")));
        }
        if let Some(relation) = &object.relation
            && kind.form == AbsentForm::OnRelation
            && self.find(relation)?.is_none()
        {
            let message = format!("relation \"{}\" does not exist", display(relation));
            return Ok(Some(SqlError::new(SqlState::UNDEFINED_TABLE, message)));
        }
        for ty in object.types.iter().flatten().flatten() {
            if let Some(missing) = type_name(ty).map(|name| self.missing_schema(name)).transpose()?.flatten() {
                return Ok(Some(missing));
            }
            match self.analyzer.data_type(self.catalog(), ty) {
                Err(error) if error.code == SqlState::UNDEFINED_OBJECT => return Ok(Some(error)),
                other => _ = other?,
            }
        }
        Ok(None)
    }

    fn missing_schema(&self, name: &ast::ObjectName) -> Result<Option<SqlError>> {
        let names = parts(name)?;
        let schema = names.len().checked_sub(2).map(|at| &names[at]);
        let missing = schema.filter(|schema| self.catalog().schema_named(self.database, schema).is_none());
        Ok(missing.map(|schema| SqlError::new(SqlState::INVALID_SCHEMA_NAME, format!("schema \"{schema}\" does not exist"))))
    }

    fn types_of(&self, object: &AbsentObject) -> Result<Option<Vec<Option<DataType>>>> {
        let Some(types) = &object.types else { return Ok(None) };
        let resolved = |ty: &Option<ast::DataType>| match ty {
            Some(ty) => self.analyzer.data_type(self.catalog(), ty).map(|(ty, _)| Some(ty)),
            None => Ok(None),
        };
        types.iter().map(resolved).collect::<Result<Vec<_>>>().map(Some)
    }
}

fn is_method(name: &str) -> bool {
    matches!(name, "btree" | "hash" | "gist" | "gin" | "spgist" | "brin")
}

/// The name of a type that is not a word of the grammar.
fn type_name(ty: &ast::DataType) -> Option<&ast::ObjectName> {
    match ty {
        ast::DataType::Custom(name, _) => Some(name),
        ast::DataType::Array(ast::ArrayElemTypeDef::SquareBracket(inner, _)) => type_name(inner),
        _ => None,
    }
}

fn names(types: &[Option<DataType>], between: &str) -> String {
    types.iter().map(|ty| ty.map_or_else(|| "-".to_owned(), DataType::name)).collect::<Vec<_>>().join(between)
}

/// The object, if the database system itself has it.
fn built_in(kind: AbsentKind, object: &AbsentObject, types: Option<&[Option<DataType>]>) -> Result<Option<String>> {
    let names_given = parts(&object.name)?;
    if let [.., schema, function] = &names_given[..]
        && schema != "pg_catalog"
        && !crate::catalog::extension::has_function(schema, function)
    {
        return Ok(None);
    }
    let name = names_given.last().map_or("", String::as_str);
    Ok(match (kind.form, types) {
        (AbsentForm::Routine, types) if kind.words != "procedure" => {
            let takes = |args: &[DataType]| types.is_none_or(|types| types.iter().copied().eq(args.iter().map(|ty| Some(*ty))));
            let mut all = functions_named(name).iter().filter(|function| takes(function.args));
            match (all.next(), all.next()) {
                (Some(_), Some(_)) => return Err(not_unique(kind, name)),
                (Some(function), None) => {
                    let args: Vec<Option<DataType>> = function.args.iter().map(|ty| Some(*ty)).collect();
                    Some(format!("function {name}({})", names(&args, ",")))
                }
                _ => None,
            }
        }
        (AbsentForm::Operator, Some([left, right])) => {
            let found = operators_named(name).iter().any(|operator| {
                operator.left == *left && Some(operator.right) == *right && crate::functions::registry::is_installed(operator.function.oid)
            });
            found.then(|| format!("operator {name}({})", names(&[*left, *right], ",")))
        }
        (AbsentForm::Cast, Some([Some(from), Some(to)])) => {
            cast_rows().any(|cast| (cast.0, cast.1) == (*from, *to)).then(|| format!("cast from {} to {}", from.name(), to.name()))
        }
        (AbsentForm::Plain, _) => {
            let known = BUILT_IN.iter().find(|known| known.0 == kind.words).is_some_and(|known| known.1.contains(&name));
            known.then(|| format!("{} {name}", kind.noun))
        }
        _ => None,
    })
}

fn not_unique(kind: AbsentKind, name: &str) -> SqlError {
    SqlError::new(SqlState::AMBIGUOUS_FUNCTION, format!("{} name \"{name}\" is not unique", kind.noun))
        .hint(format!("Specify the argument list to select the {} unambiguously.", kind.noun))
}

/// The error or notice that there is no such object, in PostgreSQL's words. The words of the notice differ a little.
fn absent(kind: AbsentKind, object: &AbsentObject, types: Option<&[Option<DataType>]>, skipped: bool) -> SqlError {
    let (noun, name) = (kind.noun, display(&object.name));
    let undefined = |message: String| SqlError::new(SqlState::UNDEFINED_OBJECT, message);
    match (kind.form, types) {
        (AbsentForm::Routine, _) => {
            let written = object.types.iter().flatten().flatten().map(written).collect::<Vec<_>>().join(",");
            let message = match types {
                _ if skipped => format!("{noun} {name}({written}) does not exist"),
                None => format!("could not find {} {noun} named \"{name}\"", if noun == "aggregate" { "an" } else { "a" }),
                Some(_) if object.star => format!("{noun} {name}(*) does not exist"),
                Some(types) => format!("{noun} {name}({}) does not exist", names(types, ", ")),
            };
            SqlError::new(SqlState::UNDEFINED_FUNCTION, message)
        }
        (AbsentForm::Operator, _) if skipped => undefined(format!("operator {name} does not exist")),
        (AbsentForm::Operator, Some([left, Some(right)])) => {
            let left = left.map_or(String::new(), |left| format!("{} ", left.name()));
            let message = format!("operator does not exist: {left}{name} {}", right.name());
            SqlError::new(SqlState::UNDEFINED_FUNCTION, message)
        }
        (AbsentForm::Cast, _) if skipped => {
            let types: Vec<String> = object.types.iter().flatten().flatten().map(written).collect();
            undefined(format!("cast from type {} does not exist", types.join(" to type ")))
        }
        (AbsentForm::Cast, Some([Some(from), Some(to)])) => {
            undefined(format!("cast from type {} to type {} does not exist", from.name(), to.name()))
        }
        (AbsentForm::OnRelation, _) => {
            let relation = object.relation.as_ref().map(display).unwrap_or_default();
            undefined(format!("{noun} \"{name}\" for relation \"{relation}\" does not exist"))
        }
        (AbsentForm::Using, _) => {
            let method = object.method.as_deref().unwrap_or_default();
            undefined(format!("{noun} \"{name}\" does not exist for access method \"{method}\""))
        }
        _ if noun == "collation" && !skipped => undefined(format!("collation \"{name}\" for encoding \"UTF8\" does not exist")),
        _ => undefined(format!("{noun} \"{name}\" does not exist")),
    }
}

/// A type as it is written, but that words of the grammar stand for types of the system catalog.
fn written(ty: &ast::DataType) -> String {
    use ast::DataType as A;
    let word = match ty {
        A::Array(ast::ArrayElemTypeDef::SquareBracket(inner, _)) => return format!("{}[]", written(inner)),
        A::SmallInt(_) => "int2",
        A::Int(_) | A::Integer(_) => "int4",
        A::BigInt(_) => "int8",
        A::Real => "float4",
        A::DoublePrecision | A::Float(_) => "float8",
        A::Numeric(_) | A::Decimal(_) | A::Dec(_) => "numeric",
        A::Boolean => "bool",
        A::Char(_) | A::Character(_) => "bpchar",
        A::Varchar(_) | A::CharacterVarying(_) | A::CharVarying(_) => "varchar",
        A::Bit(_) => "bit",
        A::BitVarying(_) => "varbit",
        A::Time(_, ast::TimezoneInfo::WithTimeZone) => "timetz",
        A::Time(..) => "time",
        A::Timestamp(_, ast::TimezoneInfo::WithTimeZone) => "timestamptz",
        A::Timestamp(_, ast::TimezoneInfo::Tz) => return "timestamptz".into(),
        A::Timestamp(..) => "timestamp",
        A::Interval { .. } => "interval",
        other => return other.to_string().to_lowercase(),
    };
    format!("pg_catalog.{word}")
}
