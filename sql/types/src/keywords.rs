//! PostgreSQL's keywords, by what they may name.
//!
//! A word that is in none of these lists is an identifier everywhere, unless it is a label without AS ([`needs_as`]).

/// What a word may be used for besides its meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// Everything: it is no keyword, or an unreserved one.
    Free,
    /// Columns and tables, but neither functions nor types.
    Column,
    /// Functions and types, but neither columns nor tables.
    TypeOrFunction,
    /// Nothing but labels after AS.
    Reserved,
}

#[rustfmt::skip]
const RESERVED: &[&str] = &[
    "all", "analyse", "analyze", "and", "any", "array", "as", "asc", "asymmetric", "both", "case", "cast", "check", "collate", "column",
    "constraint", "create", "current_catalog", "current_date", "current_role", "current_time", "current_timestamp", "current_user",
    "default", "deferrable", "desc", "distinct", "do", "else", "end", "except", "false", "fetch", "for", "foreign", "from", "grant",
    "group", "having", "in", "initially", "intersect", "into", "lateral", "leading", "limit", "localtime", "localtimestamp", "not", "null",
    "offset", "on", "only", "or", "order", "placing", "primary", "references", "returning", "select", "session_user", "some", "symmetric",
    "table", "then", "to", "trailing", "true", "union", "unique", "user", "using", "variadic", "when", "where", "window", "with",
];

#[rustfmt::skip]
const TYPE_OR_FUNCTION: &[&str] = &[
    "authorization", "binary", "collation", "concurrently", "cross", "current_schema", "freeze", "full", "ilike", "inner", "is", "isnull",
    "join", "left", "like", "natural", "notnull", "outer", "overlaps", "right", "similar", "tablesample", "verbose",
];

#[rustfmt::skip]
const COLUMN: &[&str] = &[
    "between", "bigint", "bit", "boolean", "char", "character", "coalesce", "dec", "decimal", "exists", "extract", "float", "greatest",
    "grouping", "inout", "int", "integer", "interval", "least", "national", "nchar", "none", "normalize", "nullif", "numeric", "out",
    "overlay", "position", "precision", "real", "row", "setof", "smallint", "substring", "time", "timestamp", "treat", "trim", "values",
    "varchar", "xmlattributes", "xmlconcat", "xmlelement", "xmlexists", "xmlforest", "xmlnamespaces", "xmlparse", "xmlpi", "xmlroot",
    "xmlserialize", "xmltable",
];

#[rustfmt::skip]
const NEED_AS: &[&str] = &[
    "array", "as", "char", "character", "create", "day", "except", "fetch", "filter", "for", "from", "grant", "group", "having", "hour",
    "intersect", "into", "isnull", "limit", "minute", "month", "notnull", "offset", "on", "order", "over", "overlaps", "precision",
    "returning", "second", "to", "union", "varying", "where", "window", "with", "within", "without", "year",
];

fn is_in(list: &[&str], word: &str) -> bool {
    list.binary_search(&word).is_ok()
}

/// The class of an unquoted word in lower case.
pub fn class(word: &str) -> Class {
    if is_in(RESERVED, word) {
        Class::Reserved
    } else if is_in(COLUMN, word) {
        Class::Column
    } else if is_in(TYPE_OR_FUNCTION, word) {
        Class::TypeOrFunction
    } else {
        Class::Free
    }
}

/// Whether the word labels an output column only after AS.
pub fn needs_as(word: &str) -> bool {
    is_in(NEED_AS, word)
}

/// An identifier as SQL text, in double quotes where PostgreSQL's `quote_ident` has them.
pub fn quote_identifier(name: &str) -> String {
    let is_word = name.starts_with(|c: char| c.is_ascii_lowercase() || c == '_')
        && name.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_');
    if is_word && class(name) == Class::Free { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keywords_and_other_characters_are_quoted() {
        let quoted = ["zone", "_a1", "analyse", "left", "values", "A", "1a", "a$", "a\"b", ""].map(quote_identifier).join(" ");
        assert_eq!(quoted, r#"zone _a1 "analyse" "left" "values" "A" "1a" "a$" "a""b" """#);
    }

    #[test]
    fn lists_are_sorted() {
        for list in [RESERVED, TYPE_OR_FUNCTION, COLUMN, NEED_AS] {
            assert!(list.is_sorted());
        }
        assert_eq!(
            (class("select"), class("left"), class("values"), class("zone")),
            (Class::Reserved, Class::TypeOrFunction, Class::Column, Class::Free)
        );
    }
}
