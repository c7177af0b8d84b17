//! Users' functions, procedures and aggregates: their rows in `pg_proc` and `pg_aggregate`, their names, and their definitions.

use std::sync::Arc;

use super::cells::{Row, array, row, vector};
use super::query;
use super::view::{View, split_name};
use crate::catalog::descriptor::Oid;
use crate::catalog::routine::{Body, Language, Mode, Parameter, Routine, RoutineKind};
use crate::deparse::string_constant;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::quote_ident;
use crate::functions::registry::hiding_functions_named;
use crate::plan::bind::variadic_element;
use crate::rights::ObjectKind;
use crate::types::text_io::type_by_name;
use crate::types::{DataType, Datum};

/// OIDs in `pg_language`.
pub(crate) const SQL_LANGUAGE: Oid = 14;
pub(crate) const PLPGSQL_LANGUAGE: Oid = 13_570;
const INTERNAL_LANGUAGE: Oid = 12;

/// The mode of a parameter, as in `pg_proc.proargmodes`.
pub(crate) fn mode_letter(mode: Mode) -> char {
    match mode {
        Mode::In => 'i',
        Mode::Out => 'o',
        Mode::InOut => 'b',
        Mode::Variadic => 'v',
        Mode::Table => 't',
    }
}

impl View {
    /// The routines of this database.
    pub(crate) fn routines(&self) -> impl Iterator<Item = &Routine> {
        self.catalog.all_routines().map(Arc::as_ref).filter(|routine| routine.database == self.database)
    }

    /// One of them.
    pub(crate) fn routine(&self, oid: Oid) -> Option<&Routine> {
        self.catalog.routine(oid).map(Arc::as_ref).filter(|routine| routine.database == self.database)
    }

    /// The routines of a name in the search path, in its order.
    fn routines_in_path<'v>(&'v self, name: &'v str) -> impl Iterator<Item = &'v Routine> {
        let searched = self.search_path.iter().filter(|schema| !schema.starts_with("pg_temp"));
        let schemas = searched.filter_map(|schema| self.catalog.schema_named(self.database, schema));
        schemas.flat_map(move |schema| self.catalog.routines_found(schema, name)).map(Arc::as_ref)
    }

    /// Whether its name and input types find it.
    pub(crate) fn is_routine_visible(&self, routine: &Routine) -> bool {
        let types = routine.input_types();
        let first = self.routines_in_path(&routine.name).find(|other| other.input_types() == types);
        first.is_some_and(|first| first.id == routine.id) && hiding_functions_named(&routine.name).iter().all(|def| def.args != types)
    }

    fn qualified_routine(&self, routine: &Routine) -> String {
        let is_temporary = self.catalog.temporary().schema().is_some_and(|own| own.id == routine.schema);
        let schema = if is_temporary { "pg_temp" } else { self.schema_name(routine.schema).unwrap_or_default() };
        format!("{}.{}", quote_ident(schema), quote_ident(&routine.name))
    }

    /// The name in a call. It has the schema if a built-in function could be meant without.
    pub(crate) fn routine_call_name(&self, routine: &Routine) -> String {
        let is_clear = self.is_routine_visible(routine) && hiding_functions_named(&routine.name).is_empty();
        if is_clear { quote_ident(&routine.name) } else { self.qualified_routine(routine) }
    }

    /// The text of a `regprocedure`.
    pub(crate) fn routine_signature(&self, routine: &Routine) -> String {
        routine.signature(&if self.is_routine_visible(routine) { quote_ident(&routine.name) } else { self.qualified_routine(routine) })
    }

    /// The answer of a system function about a user's routine; `None` if its argument is none.
    pub(crate) fn ask_routines(&self, function: &str, args: &[Datum]) -> Option<Result<Datum>> {
        if let ("regprocin" | "regprocedurein", Some(text)) = (function, args.first().and_then(Datum::as_str)) {
            return self.read_routine(text, function == "regprocedurein");
        }
        let routine = self.routine(args.first()?.as_oid()?)?;
        let text = match function {
            "pg_function_is_visible" => return Some(Ok(Datum::Bool(self.is_routine_visible(routine)))),
            "obj_description" if args.get(1).and_then(Datum::as_str).is_none_or(|class| class == "pg_proc") => routine.comment.clone(),
            "pg_get_function_arguments" => Some(self.arguments(routine, true)),
            "pg_get_function_identity_arguments" => Some(self.arguments(routine, false)),
            "pg_get_function_result" => self.result(routine),
            "pg_get_function_sqlbody" => self.sql_body(routine),
            "pg_get_function_arg_default" => {
                let at = args.get(1).and_then(Datum::as_i64).and_then(|number| usize::try_from(number).ok()?.checked_sub(1));
                at.and_then(|at| self.default_of(routine.parameters.get(at)?))
            }
            "regprocout" if self.routines_in_path(&routine.name).count() == 1 => Some(self.routine_call_name(routine)),
            "regprocout" => Some(self.qualified_routine(routine)),
            "regprocedureout" => Some(self.routine_signature(routine)),
            _ => return None,
        };
        Some(Ok(text.map_or(Datum::Null, Datum::text)))
    }

    /// Reads `name`, or `name(types)`.
    fn read_routine(&self, text: &str, has_types: bool) -> Option<Result<Datum>> {
        let (name, types) = if has_types { text.trim_end().strip_suffix(')')?.split_once('(')? } else { (text, "") };
        let types = split_types(types).into_iter().map(|ty| type_by_name(ty.trim())).collect::<Option<Vec<_>>>()?;
        let parts = split_name(name.trim())?;
        let mut found: Vec<&Routine> = match &parts[..] {
            [name] if hiding_functions_named(name).iter().any(|def| !has_types || def.args == types) => return None,
            [name] => self.routines_in_path(name).filter(|routine| self.is_routine_visible(routine)).collect(),
            [.., schema, name] => {
                self.catalog.routines_found(self.catalog.schema_named(self.database, schema)?, name).map(Arc::as_ref).collect()
            }
            [] => return None,
        };
        found.retain(|routine| !has_types || routine.input_types() == types);
        match found[..] {
            [] => None,
            [one] => Some(Ok(Datum::Oid(one.id))),
            _ => Some(Err(SqlError::new(SqlState::AMBIGUOUS_FUNCTION, format!("more than one function named \"{text}\"")))),
        }
    }

    pub(super) fn default_of(&self, parameter: &Parameter) -> Option<String> {
        let text = parameter.default.as_ref()?;
        if text == "NULL" && !parameter.ty.is_pseudo() {
            return Some(format!("NULL::{}", crate::types::format_typed(parameter.ty.base(), crate::types::NO_TYPMOD)));
        }
        Some(self.print(&[], false, |printer| printer.expression(text)))
    }

    fn arguments(&self, routine: &Routine, with_defaults: bool) -> String {
        let argument = |parameter: &Parameter| {
            let mode = match parameter.mode {
                Mode::In if routine.kind == RoutineKind::Procedure => "IN ",
                Mode::In | Mode::Table => "",
                Mode::Out => "OUT ",
                Mode::InOut => "INOUT ",
                Mode::Variadic => "VARIADIC ",
            };
            let default = self.default_of(parameter).filter(|_| with_defaults).map(|value| format!(" DEFAULT {value}"));
            format!("{mode}{}{}", declaration(parameter), default.unwrap_or_default())
        };
        routine.parameters.iter().filter(|parameter| parameter.mode != Mode::Table).map(argument).collect::<Vec<_>>().join(", ")
    }

    fn result(&self, routine: &Routine) -> Option<String> {
        let columns: Vec<String> = routine.parameters.iter().filter(|parameter| parameter.mode == Mode::Table).map(declaration).collect();
        match routine.kind {
            RoutineKind::Procedure => None,
            _ if !columns.is_empty() => Some(format!("TABLE({})", columns.join(", "))),
            _ => Some(format!("{}{}", if routine.returns_set { "SETOF " } else { "" }, routine.returns.name())),
        }
    }

    /// A body in standard SQL, with the present names.
    fn sql_body(&self, routine: &Routine) -> Option<String> {
        match &routine.body {
            Body::Return(text) => {
                let value = super::simple_bodies::returned(self, routine, text).or_else(|| query::returned_expression(self, text))?;
                Some(format!("RETURN {value}"))
            }
            Body::Atomic(queries) => {
                let statements = queries.iter().map(|text| {
                    let as_written = || Some(format!(" {}", query::with_present_names(self, text)?));
                    Some(super::simple_bodies::statement(self, routine, text).or_else(as_written)? + ";\n")
                });
                Some(format!("BEGIN ATOMIC\n{}END", statements.collect::<Option<String>>()?))
            }
            Body::Source(_) | Body::Aggregate(_) | Body::MovingAggregate { .. } => None,
        }
    }

    /// `pg_get_functiondef`
    pub(crate) fn routine_definition(&self, routine: &Routine) -> Option<String> {
        let word = routine.kind.word();
        let mut text =
            format!("CREATE OR REPLACE {} {}({})\n", word.to_uppercase(), self.qualified_routine(routine), self.arguments(routine, true));
        text.extend(self.result(routine).map(|result| format!(" RETURNS {result}\n")));
        text += if routine.language == Language::Sql { " LANGUAGE sql\n" } else { " LANGUAGE plpgsql\n" };
        text.extend(Some(attributes(routine)).filter(|line| !line.is_empty()).map(|line| line + "\n"));
        text.extend(
            routine.options.settings.iter().map(|(name, value)| format!(" SET {} TO {}\n", quote_ident(name), setting(name, value))),
        );
        let Body::Source(source) = &routine.body else { return Some(text + &self.sql_body(routine)? + "\n") };
        let mut quote = format!("${word}");
        while source.contains(&quote) {
            quote.push('x');
        }
        Some(format!("{text}AS {quote}${source}{quote}$\n"))
    }

    /// The users' rows of `pg_proc` or `pg_aggregate`.
    pub(crate) fn routine_rows(&self, table: &str, asked: &[crate::system_tables::Asked]) -> Vec<Row> {
        match table {
            "pg_proc" => self.wanted_routines(table, asked).into_iter().map(|routine| self.proc_row(routine)).collect(),
            "pg_aggregate" => self.wanted_routines(table, asked).into_iter().filter_map(aggregate_row).collect(),
            _ => vec![],
        }
    }

    fn proc_row(&self, routine: &Routine) -> Row {
        let (all, options) = (&routine.parameters, &routine.options);
        let (language, kind) = match (routine.language, routine.kind) {
            (Language::Internal, _) => (INTERNAL_LANGUAGE, 'a'),
            (language, kind) => (
                if language == Language::Sql { SQL_LANGUAGE } else { PLPGSQL_LANGUAGE },
                if kind == RoutineKind::Procedure { 'p' } else { 'f' },
            ),
        };
        let variadic = all.iter().find(|p| p.mode == Mode::Variadic).and_then(|p| variadic_element(p.ty)).map_or(0, |ty| ty.0);
        let defaults: Vec<String> = all.iter().filter_map(|parameter| self.default_of(parameter)).collect();
        let has_modes = all.iter().any(|parameter| parameter.mode != Mode::In);
        let has_names = all.iter().any(|parameter| !parameter.name.is_empty());
        let source = match &routine.body {
            Body::Source(text) => text,
            Body::Aggregate(_) | Body::MovingAggregate { .. } => "aggregate_dummy",
            Body::Return(_) | Body::Atomic(_) => "",
        };
        let mut out =
            row![routine.id, &routine.name, routine.schema, routine.owner, language, options.cost, options.rows, variadic, 0_u32, kind];
        out.extend(row![
            options.security_definer,
            options.leakproof,
            options.strict,
            routine.returns_set,
            options.volatility,
            options.parallel
        ]);
        out.extend(row![
            routine.inputs().count() as i16,
            defaults.len() as i16,
            routine.returns,
            vector(DataType::OID, routine.input_types())
        ]);
        out.extend(row![
            has_modes.then(|| array(DataType::OID, all.iter().map(|parameter| parameter.ty))),
            has_modes.then(|| array(DataType::CHAR_INTERNAL, all.iter().map(|parameter| mode_letter(parameter.mode)))),
            has_names.then(|| array(DataType::TEXT, all.iter().map(|parameter| &parameter.name))),
            (!defaults.is_empty()).then(|| defaults.join(", "))
        ]);
        let settings = options.settings.iter().map(|(name, value)| format!("{name}={value}"));
        out.extend(row![(), source, (), self.sql_body(routine), (!options.settings.is_empty()).then(|| array(DataType::TEXT, settings))]);
        out.extend(row![self.shown_acl(&routine.grants, ObjectKind::Function, routine.owner)]);
        out
    }
}

fn aggregate_row(routine: &Routine) -> Option<Row> {
    let aggregate = routine.body.aggregate()?;
    let (moving, inverse) =
        if let Body::MovingAggregate { moving, inverse, .. } = &routine.body { (Some(moving), *inverse) } else { (None, 0) };
    let mut out = row![routine.id, 'n', 0_i16, aggregate.transition, aggregate.finisher.unwrap_or(0), aggregate.combiner.unwrap_or(0)];
    out.extend(row![0_u32, 0_u32, moving.map_or(0, |own| own.transition), inverse, moving.and_then(|own| own.finisher).unwrap_or(0)]);
    out.extend(row![aggregate.finisher_takes_arguments, moving.is_some_and(|own| own.finisher_takes_arguments), 'r', 'r', 0_u32]);
    out.extend(row![aggregate.state, aggregate.state_bytes, moving.map_or(0, |own| own.state.0), moving.map_or(0, |own| own.state_bytes)]);
    out.extend(row![aggregate.initial.as_ref(), moving.and_then(|own| own.initial.as_ref())]);
    Some(out)
}

/// `name type`
fn declaration(parameter: &Parameter) -> String {
    if parameter.name.is_empty() { parameter.ty.name() } else { format!("{} {}", quote_ident(&parameter.name), parameter.ty.name()) }
}

/// The attributes that differ from their defaults.
fn attributes(routine: &Routine) -> String {
    let options = &routine.options;
    let words = [
        (options.volatility == 'i', " IMMUTABLE".to_owned()),
        (options.volatility == 's', " STABLE".into()),
        (options.parallel == 's', " PARALLEL SAFE".into()),
        (options.parallel == 'r', " PARALLEL RESTRICTED".into()),
        (options.strict, " STRICT".into()),
        (options.security_definer, " SECURITY DEFINER".into()),
        (options.leakproof, " LEAKPROOF".into()),
        (options.cost != 100.0, format!(" COST {}", options.cost)),
        (options.rows != 0.0 && options.rows != 1000.0, format!(" ROWS {}", options.rows)),
    ];
    words.into_iter().filter(|(applies, _)| *applies).map(|(_, word)| word).collect()
}

/// The value of a setting as SET takes it. Each schema of a search path is a literal of its own.
fn setting(name: &str, value: &str) -> String {
    if name != "search_path" {
        return string_constant(value);
    }
    let item = |text: &str| {
        string_constant(&split_name(text.trim()).map_or_else(|| text.trim().trim_matches('"').to_owned(), |parts| parts.join(".")))
    };
    split_types(value).into_iter().map(item).collect::<Vec<_>>().join(", ")
}

/// Splits a list at the commas outside of quotes and parentheses.
fn split_types(list: &str) -> Vec<&str> {
    let (mut depth, mut is_quoted) = (0, false);
    let is_separator = |c: char| {
        is_quoted ^= c == '"';
        depth += i32::from(c == '(' && !is_quoted) - i32::from(c == ')' && !is_quoted);
        c == ',' && depth == 0 && !is_quoted
    };
    if list.trim().is_empty() { vec![] } else { list.split(is_separator).collect() }
}
