//! Checks that the top-level modules of `replication` and of `txn` import each other in one direction only.
//!
//! The check follows the `mod` items from `lib.rs`. A module imports another if it has a path that starts at the crate root (`crate::`, or enough `super::`)
//! and goes on with that module, or with a name that the root re-exports from it. Comments, literals and `#[cfg(test)]` modules do not count.

use std::collections::BTreeMap;
use std::path::Path;

/// For each top-level module, the names that it takes from the crate root, each with a file that does.
type Imports = BTreeMap<String, BTreeMap<String, String>>;

/// Reads a file by its path below `src`.
type Sources<'a> = &'a dyn Fn(&str) -> Option<String>;

fn is_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// The length of the comment or literal that `text` begins with.
fn ignored_length(text: &str) -> Option<usize> {
    let through = |from: usize, end: &str| text[from..].find(end).map_or(text.len(), |at| from + at + end.len());
    if text.starts_with("//") {
        return Some(through(2, "\n"));
    }
    if text.starts_with("/*") {
        return Some(through(2, "*/"));
    }
    if let Some(raw) = text.strip_prefix('r').or_else(|| text.strip_prefix("br")) {
        let body = raw.trim_start_matches('#').strip_prefix('"')?;
        return Some(through(text.len() - body.len(), &format!("\"{}", "#".repeat(raw.len() - body.len() - 1))));
    }
    // An apostrophe may also begin a lifetime.
    let is_character = text.starts_with("'\\") || (text.starts_with('\'') && text.chars().nth(2) == Some('\''));
    let quote = text.chars().next().filter(|first| *first == '"' || is_character)?;
    let mut escaped = false;
    text.char_indices().skip(1).find_map(|(at, c)| {
        let ends = c == quote && !escaped;
        escaped = c == '\\' && !escaped;
        ends.then_some(at + 1)
    })
}

/// Words, `::` and single signs.
fn tokenize(mut text: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    while let Some(first) = text.chars().next() {
        if let Some(length) = ignored_length(text) {
            text = &text[length..];
            continue;
        }
        let length = match first {
            _ if is_word(first) => text.find(|c| !is_word(c)).unwrap_or(text.len()),
            _ if text.starts_with("::") => 2,
            _ => first.len_utf8(),
        };
        tokens.extend((!first.is_whitespace()).then_some(&text[..length]));
        text = &text[length..];
    }
    tokens
}

/// The tokens between the brace that `tokens` begins with and its partner.
fn braced<'a>(tokens: &'a [&'a str]) -> &'a [&'a str] {
    let mut depth = 0;
    let end = tokens.iter().position(|token| {
        depth += i32::from(*token == "{") - i32::from(*token == "}");
        depth == 0
    });
    &tokens[1..end.expect("a closing brace")]
}

/// The first segment of a path, or of each path in a group.
fn first_segments<'a>(tokens: &'a [&'a str]) -> Vec<&'a str> {
    if tokens[0] != "{" {
        return vec![tokens[0]];
    }
    let mut depth = 0;
    let paths = braced(tokens).split(|token| {
        depth += i32::from(*token == "{") - i32::from(*token == "}");
        depth == 0 && *token == ","
    });
    paths.filter(|path| !path.is_empty()).flat_map(first_segments).collect()
}

/// Whether the item that follows these tokens has `#[cfg(test)]` among its attributes.
fn is_test_only(before: &[&str]) -> bool {
    let attributes = before.rsplit(|token| [";", "{", "}"].contains(token)).next().unwrap_or_default();
    attributes.windows(5).any(|window| window == ["[", "cfg", "(", "test", ")"])
}

/// Adds the imports of `module`, whose text is `tokens`, and of the modules inside it.
fn collect(sources: Sources<'_>, file: &str, module: &[&str], tokens: &[&str], imports: &mut Imports) {
    let mut at = 0;
    while at < tokens.len() {
        let rest = &tokens[at..];
        let supers = rest.chunks(2).take_while(|pair| *pair == ["super", "::"]).count();
        let from_root = if rest.starts_with(&["crate", "::"]) { Some(2) } else { (supers == module.len()).then_some(2 * supers) };
        if let (Some(top), Some(prefix)) = (module.first(), from_root) {
            let names = first_segments(&rest[prefix..]).into_iter().map(|name| (name.to_string(), file.to_string()));
            imports.entry(top.to_string()).or_default().extend(names);
        }
        if let ["mod", name, after, ..] = rest {
            let (inner, counts) = ([module, &[*name]].concat(), !is_test_only(&tokens[..at]));
            if *after == "{" {
                let body = braced(&rest[2..]);
                if counts {
                    collect(sources, file, &inner, body, imports);
                }
                at += body.len() + 2;
            } else if counts {
                let files = [".rs", "/mod.rs"].map(|ending| inner.join("/") + ending);
                let (file, text) =
                    files.iter().find_map(|file| Some((file, sources(file)?))).unwrap_or_else(|| panic!("none of {files:?}"));
                collect(sources, file, &inner, &tokenize(&text), imports);
            }
        }
        at += (2 * supers).max(1);
    }
}

/// The names in the root's `use` items, each with the module that it comes from.
fn reexports<'a>(root: &[&'a str]) -> BTreeMap<&'a str, &'a str> {
    let mut origins = BTreeMap::new();
    for item in root.split(|token| *token == ";") {
        let mut path = item.iter().skip_while(|token| **token != "use").skip(1).filter(|token| !["crate", "self", "::"].contains(token));
        if let Some(module) = path.next() {
            origins.extend(path.filter(|token| token.starts_with(is_word)).map(|name| (*name, *module)));
        }
    }
    origins
}

/// One line for each import of a shortest cycle; empty if the crate has none.
fn find_cycle(sources: Sources<'_>) -> Vec<String> {
    let text = sources("lib.rs").expect("the crate root");
    let (root, mut imports) = (tokenize(&text), Imports::new());
    collect(sources, "lib.rs", &[], &root, &mut imports);
    assert!(!imports.is_empty(), "no import was found");
    let origins = reexports(&root);
    let reaches = |name: &str, module: &str| match name {
        "*" => true,
        _ if imports.contains_key(name) => name == module,
        _ => origins.get(name) == Some(&module),
    };
    // Breadth first from every module: the start, the module reached, and the imports on the way.
    let mut walks: Vec<(&String, &String, Vec<String>)> = imports.keys().map(|module| (module, module, Vec::new())).collect();
    let mut next = 0;
    while let Some((start, from, lines)) = walks.get(next).cloned() {
        for to in imports.keys().filter(|to| *to != from) {
            let Some((name, file)) = imports[from].iter().find(|(name, _)| reaches(name, to)) else { continue };
            let lines = [lines.clone(), vec![format!("{from} -> {to} (crate::{name} in {file})")]].concat();
            if to == start {
                return lines;
            }
            if !walks.iter().any(|walk| (walk.0, walk.1) == (start, to)) {
                walks.push((start, to, lines));
            }
        }
        next += 1;
    }
    Vec::new()
}

fn assert_no_cycle(package: &str) {
    let directory = Path::new("..").join(package).join("src");
    let cycle = find_cycle(&|file| std::fs::read_to_string(directory.join(file)).ok());
    assert!(cycle.is_empty(), "an import cycle in {package}:\n{}", cycle.join("\n"));
}

#[test]
fn replication_has_no_import_cycle() {
    assert_no_cycle("replication");
}

#[test]
fn txn_has_no_import_cycle() {
    assert_no_cycle("txn");
}

/// The cycle in a crate where `high` imports `middle`, that imports `low`, and `low` has this text.
fn cycle_with(low: &str) -> Vec<String> {
    let files = BTreeMap::from([
        ("lib.rs", "mod high; mod low; pub mod middle; pub use high::{Top, inner::Deep as Renamed};"),
        ("high.rs", "use crate::middle::Part;"),
        ("middle/mod.rs", "mod part;"),
        ("middle/part.rs", "use super::super::low;"),
        ("low.rs", low),
    ]);
    find_cycle(&|file| files.get(file).map(|text| text.to_string()))
}

#[test]
fn a_cycle_is_named() {
    let expected = [
        "high -> middle (crate::middle in high.rs)",
        "middle -> low (crate::low in middle/part.rs)",
        "low -> high (crate::high in low.rs)",
    ];
    assert_eq!(cycle_with("use crate::high::Top;"), expected);
}

#[test]
fn every_form_of_import_counts() {
    for low in [
        "use crate::{low::{a, b}, high::Top};",
        "fn f<'a>(_: &'a str) { g('\"', \"//\", crate::high::TOP) }",
        "use super::high;",
        "mod inner { use super::super::high; }",
        "use crate::Top;",
        "use super::{Renamed};",
        "use crate::*;",
        "#[cfg(test)] mod tests; use crate::high;",
        "#[cfg(test)] mod tests { fn f() {} } mod inner { use crate::high; }",
    ] {
        assert!(!cycle_with(low).is_empty(), "{low}");
    }
}

#[test]
fn comments_literals_and_test_modules_do_not_count() {
    for low in [
        "/// [`crate::high`]\n/* crate::high */ fn f() {}",
        r##"const A: [&str; 2] = ["\" crate::high", r#"" crate::high"#];"##,
        "#[cfg(test)] mod tests { fn f() {} use crate::high; }",
        "#[cfg(test)] #[path = \"elsewhere.rs\"] pub(crate) mod tests;",
        "mod inner { use super::high; }",
        "use crate::{low::{a, high}};",
    ] {
        assert_eq!(cycle_with(low), [""; 0], "{low}");
    }
}
