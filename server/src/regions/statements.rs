//! Finds the table accesses of a statement in its plan, as `meridian_statement_statistics` shows it.
//!
//! The plan has resolved views and aliases, and has no select list, so the limit on its length rarely cuts a condition off. It names tables
//! without their schema and columns without their table.

use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub(super) struct Statement {
    pub calls: i64,
    pub rows: i64,
    pub accesses: Vec<Access>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Access {
    /// Without schema and quotes.
    pub table: String,
    pub kind: AccessKind,
    /// The columns that a read compares with constants or parameters.
    pub fixed: BTreeSet<String>,
    /// The columns that it may compare with those of other tables.
    pub joined: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AccessKind {
    Read,
    LockingRead,
    Insert,
    Update,
    Delete,
}

const WRITES: [(&str, AccessKind); 4] = [
    ("Insert on ", AccessKind::Insert),
    ("Update on ", AccessKind::Update),
    ("Merge on ", AccessKind::Update),
    ("Delete on ", AccessKind::Delete),
];
const SCANS: [&str; 4] = ["Seq Scan ", "Index Scan ", "Index Only Scan ", "Bitmap Heap Scan "];

pub(super) fn accesses(plan: &str) -> Vec<Access> {
    let (mut accesses, mut joined) = (Vec::<Access>::new(), BTreeSet::new());
    // Whether the properties that follow are those of the last access.
    let mut is_in_access = false;
    for line in plan.lines().map(str::trim_start) {
        let node = line.strip_prefix("->  ").or_else(|| line.strip_prefix("Lookup: "));
        if let Some((kind, table)) = access_of(node.unwrap_or(line)) {
            accesses.push(Access { table: table.to_owned(), kind, fixed: BTreeSet::new(), joined: BTreeSet::new() });
            is_in_access = true;
            continue;
        }
        is_in_access &= node.is_none();
        match (line.split_once(": "), accesses.last_mut().filter(|_| is_in_access)) {
            (Some(("Hash Cond" | "Merge Cond" | "Join Filter", condition)), _) => {
                joined.extend(equalities(condition).into_iter().flat_map(|(column, other)| [Some(column), other]).flatten());
            }
            (Some(("Index Cond" | "Recheck Cond" | "Filter" | "Lookup Cond" | "Lookup Filter", condition)), Some(access)) => {
                for (column, other) in equalities(condition) {
                    let columns = if other.is_none() { &mut access.fixed } else { &mut access.joined };
                    columns.insert(column.to_owned());
                }
            }
            (Some(("Lock" | "Lookup Lock", _)), Some(access)) => access.kind = AccessKind::LockingRead,
            _ => {}
        }
    }
    for access in &mut accesses {
        access.joined.extend(joined.iter().map(|column| (*column).to_owned()));
    }
    accesses
}

fn access_of(title: &str) -> Option<(AccessKind, &str)> {
    let write = WRITES.iter().find_map(|(prefix, kind)| Some((*kind, title.strip_prefix(prefix)?)));
    let scan = || title.rsplit_once(" on ").filter(|_| SCANS.iter().any(|prefix| title.starts_with(prefix)));
    write.or_else(|| Some((AccessKind::Read, scan()?.1)))
}

/// The equalities that every row passing `condition` satisfies: a column, and the other column unless it is compared with a constant.
fn equalities(condition: &str) -> BTreeSet<(&str, Option<&str>)> {
    if let alternatives @ [_, _, ..] = &split_outside_parentheses(condition, " OR ")[..] {
        return alternatives.iter().map(|part| equalities(part)).reduce(|common, other| &common & &other).unwrap_or_default();
    }
    if let conjuncts @ [_, _, ..] = &split_outside_parentheses(condition, " AND ")[..] {
        return conjuncts.iter().flat_map(|part| equalities(part)).collect();
    }
    if let [left, right] = split_outside_parentheses(condition, " = ")[..] {
        let (left, right) = (column_of(left), column_of(right.trim_start_matches("ANY ")));
        return left.map(|left| (left, right)).or(right.map(|right| (right, None))).into_iter().collect();
    }
    condition.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')).map(equalities).unwrap_or_default()
}

/// An operand without its parentheses and casts. `None`: it is a constant or a parameter.
fn column_of(operand: &str) -> Option<&str> {
    let name = operand.trim_start_matches('(').split([')', ':']).next()?;
    (name != "_" && !name.starts_with(['$', '\'']) && !name.starts_with("ARRAY[")).then_some(name)
}

fn split_outside_parentheses<'t>(text: &'t str, separator: &str) -> Vec<&'t str> {
    let (mut parts, mut start, mut depth) = (Vec::new(), 0, 0_i32);
    for (at, character) in text.char_indices() {
        depth += i32::from(character == '(') - i32::from(character == ')');
        if depth == 0 && at >= start && text[at..].starts_with(separator) {
            parts.push(&text[start..at]);
            start = at + separator.len();
        }
    }
    parts.push(&text[start..]);
    parts
}
