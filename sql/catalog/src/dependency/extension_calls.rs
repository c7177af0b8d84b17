//! Finds the calls of extensions in stored definitions, which have their functions and operators by name.

use std::sync::LazyLock;

use rustc_hash::FxHashMap;

use crate::functions::{all_functions, all_operators, extension_of};

/// For each name of a function and each symbol of an operator, the extension that alone has it.
static OWNERS: LazyLock<FxHashMap<&'static str, Option<&'static str>>> = LazyLock::new(|| {
    let functions = all_functions().map(|function| (function.name, function.oid));
    let mut owners = FxHashMap::default();
    for (name, function) in functions.chain(all_operators().map(|operator| (operator.name, operator.function.oid))) {
        let extension = extension_of(function);
        owners.entry(name).or_insert(extension).take_if(|owner| Some(*owner) != extension);
    }
    owners
});

/// The extensions that a stored definition calls.
pub fn called_extensions(text: &str) -> impl Iterator<Item = &'static str> {
    called_names(text).into_iter().filter_map(|name| *OWNERS.get(name)?)
}

/// The operator symbols of a stored definition, and the names that a parenthesis follows directly.
fn called_names(text: &str) -> Vec<&str> {
    let is_word = |c: char| c.is_alphanumeric() || c == '_' || c == '$';
    let is_symbol = |c: char| "+-*/<>=~!@#%^&|`?".contains(c);
    let (mut names, mut rest, mut previous) = (vec![], text, "");
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '\'' | '"' => quoted_length(rest, first, previous == "E"),
            _ if is_word(first) => rest.find(|c| !is_word(c)).unwrap_or(rest.len()),
            _ if is_symbol(first) => rest.find(|c| !is_symbol(c)).unwrap_or(rest.len()),
            _ => first.len_utf8(),
        };
        (previous, rest) = rest.split_at(length);
        if is_symbol(first) || rest.starts_with('(') {
            names.push(previous.trim_matches('"'));
        }
    }
    names
}

/// The bytes up to and including the closing quote.
fn quoted_length(text: &str, quote: char, has_escapes: bool) -> usize {
    let mut chars = text.char_indices().skip(1);
    while let Some((at, c)) = chars.next() {
        if c == quote {
            return at + 1;
        }
        if c == '\\' && has_escapes {
            chars.next();
        }
    }
    text.len()
}
