//! The rows of `JSON_TABLE`.
//!
//! The root path and each nested path has two columns here: the item that it has found and the item's number. The values of PASSING follow.
//! The binder computes the table's columns from these. A nested path is joined to its parent as by LEFT JOIN, and siblings as by UNION ALL.

use super::entries::path;
use super::query::{name_list, names_in, variables};
use super::{Fail, Run, Value};
use crate::error::Result;
use crate::functions::args::{array, boolean, i4, jsonb, one_dimension};
use crate::functions::json::{is_data_error, jb};
use crate::functions::sets::Emit;
use crate::functions::sql_json::definition;
use crate::functions::{EvalContext, FunctionBody, FunctionDef, Volatility};
use crate::types::limits::deeper;
use crate::types::{DataType, Datum, Jsonb};

/// `(document, raises errors, names, parents, paths…, variables…)`
pub static JSON_TABLE: FunctionDef =
    definition("json_table", DataType::RECORD, Volatility::Stable, FunctionBody::Set { rows, columns: &[] });

/// The paths of a table.
pub struct TablePlan {
    /// Each `jsonpath` with the position of its parent, which comes before it. The first is the root, whose parent means nothing.
    pub paths: Vec<(Datum, usize)>,
    /// `ERROR ON ERROR`. Otherwise a path that fails finds nothing.
    pub raises_errors: bool,
}

impl TablePlan {
    /// The arguments of [`JSON_TABLE`] between the document and the variables, with their types.
    pub fn arguments(self, variables: &[&str]) -> Vec<(Datum, DataType)> {
        let parents = one_dimension(DataType::INT4, self.paths.iter().map(|(_, parent)| Datum::Int4(*parent as i32)).collect());
        let fixed = [
            (Datum::Bool(self.raises_errors), DataType::BOOL),
            (name_list(variables.iter().copied()), DataType::JSONB),
            (parents, DataType::INT4.array_of()),
        ];
        fixed.into_iter().chain(self.paths.into_iter().map(|(path, _)| (path, DataType::JSONPATH))).collect()
    }
}

struct Table<'a> {
    context: &'a EvalContext<'a>,
    paths: &'a [Datum],
    /// For each path, those that are nested in it.
    children: Vec<Vec<usize>>,
    passing: &'a [(&'a str, Value<'a>)],
    raises_errors: bool,
}

fn rows(cx: &mut EvalContext<'_>, x: &[Datum], emit: &mut dyn FnMut(Vec<Datum>) -> Result<()>) -> Result<()> {
    if x[0].is_null() {
        return Ok(());
    }
    let parents = &array(&x[3])?.elements;
    let (paths, values) = x[4..].split_at(parents.len());
    let mut children = vec![Vec::new(); paths.len()];
    for (at, parent) in parents.iter().enumerate().skip(1) {
        children[i4(parent)? as usize].push(at);
    }
    let passing = variables(&names_in(&x[2])?, values);
    let table = Table { context: cx, paths, children, passing: &passing, raises_errors: boolean(&x[1])? };
    let mut row = vec![Datum::Null; 2 * paths.len()];
    row.extend_from_slice(values);
    table.scan(0, jsonb(&x[0])?, &mut row, emit).map(drop)
}

impl Table<'_> {
    /// Emits the rows of one path below the ancestors that `row` holds, and answers whether it has any.
    fn scan(&self, at: usize, parent: &Jsonb, row: &mut [Datum], emit: &mut Emit<'_>) -> Result<bool> {
        let path = path(&self.paths[at])?;
        let found = match Run::standard(parent, path, self.passing, self.context)?.all(&path.path) {
            (found, Ok(())) => found,
            (_, Err(Fail::Soft(error))) if !self.raises_errors && is_data_error(&error) => return Ok(false),
            (_, Err(Fail::Soft(error) | Fail::Hard(error))) => return Err(error),
        };
        let has_any = !found.is_empty();
        for (item, number) in found.into_iter().zip(1..) {
            crate::cancel::check()?;
            let item = jb(item.into_json());
            (row[2 * at], row[2 * at + 1]) = (item.clone(), Datum::Int4(number));
            let mut has_nested_rows = false;
            for child in &self.children[at] {
                has_nested_rows |= deeper(|| self.scan(*child, jsonb(&item)?, row, emit))?;
            }
            if !has_nested_rows {
                emit(row.to_vec())?;
            }
        }
        (row[2 * at], row[2 * at + 1]) = (Datum::Null, Datum::Null);
        Ok(has_any)
    }
}
