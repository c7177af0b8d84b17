//! Which partition a row is in, as SQL over the table's columns.
//!
//! Bounds become a tree of comparisons, so that a row among a thousand partitions finds its own with ten:
//!
//! ```text
//!   CASE WHEN at < '2024-06-01' THEN CASE WHEN at < '2024-03-01' THEN … END ELSE CASE … END END
//! ```

use std::cmp::Ordering;

use super::bounds::{ParsedBound, read};
use super::{compare_values, has_collated_keys};
use crate::catalog::descriptor::*;
use crate::functions::{quote_ident, quote_literal};
use crate::types::DataType;

/// Partitions that are compared one after the other; more are halved.
const FEW: usize = 6;
/// Remainders of a hash that are looked up in an array; more are compared.
const REMAINDERS_MAX: i32 = 4096;

/// How the columns of a partition key are called.
pub type Name<'n> = &'n dyn Fn(&ColumnDescriptor) -> String;

/// By their names in the table; what is generated is computed here, since the number comes first.
pub(super) fn stored_name(column: &ColumnDescriptor) -> String {
    match &column.generated {
        Some(text) => format!("({text})"),
        None => quote_ident(&column.name),
    }
}

/// A key column that is called `name`, under the collation in which [`route`] has sorted its bounds and the values of its lists.
pub fn collated_key(table: &TableDescriptor, partitioned: &Partitioned, column: &ColumnDescriptor, name: String) -> String {
    if !has_collated_keys(table) {
        return name;
    }
    let is_text = match column.generated {
        Some(_) => column.ty.base().is_string(),
        None => matches!(column.ty, DataType::TEXT | DataType::VARCHAR),
    };
    let of_ranges = partitioned.levels().into_iter().find_map(|(_, division)| range_collation(division, column));
    with_collation(name, of_ranges.or((is_text && column.bound_order.is_none()).then_some("C")))
}

/// The collation of a column's bounds in a division by range, if that is not the column's own.
fn range_collation<'d>(division: &'d Division, column: &'d ColumnDescriptor) -> Option<&'d str> {
    let place = division.key.iter().position(|id| *id == column.id)? as u32;
    if division.by != PartitionBy::Range || !column.ty.is_collatable() {
        return None;
    }
    let named = division.collations.get(&place).map(String::as_str);
    // A constant of type `name` or of a domain has the collation of its type, which would override or contradict the column's.
    if named.is_none() && (column.ty == DataType::NAME || column.ty.is_domain()) {
        match (&column.bound_order, column.collation.as_deref()) {
            (Some(_), own) => return Some(own.unwrap_or("default")),
            (None, Some(_)) => return Some("C"),
            (None, None) => {}
        }
    }
    let collation = match named {
        _ if column.bound_order.is_some() => named,
        Some("POSIX" | "ucs_basic") => named,
        _ => (named.is_some() || division.classes.contains_key(&place)).then_some("C"),
    };
    collation.filter(|collation| column.collation.as_deref() != Some(collation) || column.ty == DataType::NAME || column.ty.is_domain())
}

fn with_collation(name: String, collation: Option<&str>) -> String {
    match collation {
        Some(collation) => format!("({name} COLLATE {})", quote_ident(collation)),
        None => name,
    }
}

/// A value of a bound as SQL that means it for good.
fn literal(text: &str, ty: DataType) -> String {
    if ty.is_own() { format!("{}::\"@{}\"", quote_literal(text), ty.0) } else { quote_literal(text) }
}

/// A column of a key, and what it is called.
struct Named<'t> {
    column: &'t ColumnDescriptor,
    name: String,
    /// The type of its bounds' constants.
    bound_type: DataType,
}

fn named<'t>(division: &Division, table: &'t TableDescriptor, name: Name<'_>) -> Vec<Named<'t>> {
    division.columns(table).into_iter().map(|column| Named { column, name: name(column), bound_type: column.ty }).collect()
}

/// One of several partitions, or of the values that lead to them, in their order.
struct Choice<'t> {
    /// Whether a row is in it.
    within: String,
    target: &'t str,
}

fn linear(choices: &[Choice<'_>], otherwise: &str) -> String {
    let branches: String = choices.iter().flat_map(|choice| [" WHEN ", choice.within.as_str(), " THEN ", choice.target]).collect();
    if branches.is_empty() { otherwise.to_owned() } else { format!("CASE{branches} ELSE {otherwise} END") }
}

/// `before` says whether a row lies before the choice at a position. `first`: the position of the first of `choices`.
fn halved(choices: &[Choice<'_>], first: usize, before: &dyn Fn(usize) -> String, otherwise: &str) -> String {
    if choices.len() <= FEW {
        return linear(choices, otherwise);
    }
    let (left, right) = choices.split_at(choices.len() / 2);
    let middle = first + left.len();
    let (left, right) = (halved(left, first, before, otherwise), halved(right, middle, before, otherwise));
    format!("CASE WHEN {} THEN {left} ELSE {right} END", before(middle))
}

/// Whether SQL orders the values of a type as keys are ordered.
fn is_plain(ty: DataType) -> bool {
    matches!(
        ty,
        DataType::INT2
            | DataType::INT4
            | DataType::INT8
            | DataType::OID
            | DataType::NUMERIC
            | DataType::TEXT
            | DataType::VARCHAR
            | DataType::DATE
            | DataType::TIMESTAMP
            | DataType::TIMESTAMPTZ
            | DataType::UUID
    )
}

/// The number of a row's partition, as SQL over the table's columns; a negative one where there is none for it ([`Partitioned::levels`]).
pub fn route(table: &TableDescriptor, partitioned: &Partitioned, name: Name<'_>) -> String {
    Router { table, name, levels: 0 }.way(&partitioned.division)
}

struct Router<'r> {
    table: &'r TableDescriptor,
    name: Name<'r>,
    levels: i32,
}

impl Router<'_> {
    fn way(&mut self, division: &Division) -> String {
        self.levels += 1;
        let nowhere = format!("-{}", self.levels);
        let mut key = named(division, self.table, self.name);
        // A cast to a domain would check the bound against constraints that the domain has gained since.
        for key in key.iter_mut().filter(|key| key.bound_type.base() != DataType::UNKNOWN) {
            key.bound_type = key.bound_type.base();
        }
        let targets: Vec<(&Part, String)> = division.parts.iter().map(|part| (part, self.target(part))).collect();
        let of_default = targets.iter().find(|(part, _)| part.bound == PartitionBound::Default);
        let otherwise = of_default.map_or(nowhere, |(_, target)| target.clone());
        let Some(first) = key.first() else { return otherwise };
        match division.by {
            PartitionBy::Range => by_range(&key, &targets, &otherwise),
            PartitionBy::List => by_list(first, &targets, &otherwise),
            PartitionBy::Hash => by_hash(&key, &targets, &otherwise),
        }
    }

    fn target(&mut self, part: &Part) -> String {
        match &part.rows {
            PartRows::Numbered(number) => number.to_string(),
            PartRows::Divided(division) => format!("({})", self.way(division)),
        }
    }
}

fn by_range(key: &[Named<'_>], targets: &[(&Part, String)], otherwise: &str) -> String {
    let columns: Vec<&ColumnDescriptor> = key.iter().map(|k| k.column).collect();
    let mut ranges: Vec<(Option<ParsedBound>, &[RangeBound], &[RangeBound], &String)> = vec![];
    for (part, target) in targets {
        if let PartitionBound::Range { from, to } = &part.bound {
            ranges.push((ParsedBound::new(&columns, from).ok(), from, to, target));
        }
    }
    ranges.sort_by(|a, b| a.0.as_ref().zip(b.0.as_ref()).and_then(|(a, b)| a.compare(b, &columns).ok()).unwrap_or(Ordering::Equal));
    let within = |from, to| match (beyond(key, from, '>'), beyond(key, to, '<')) {
        (Some(lower), Some(upper)) => [lower.as_str(), " AND ", upper.as_str()].concat(),
        (lower, upper) => lower.or(upper).unwrap_or_else(|| format!("{} IS NOT NULL", key[0].name)),
    };
    let choices: Vec<Choice<'_>> = ranges.iter().map(|&(_, from, to, target)| Choice { within: within(from, to), target }).collect();
    let before = |at: usize| beyond(key, ranges[at].1, '<').unwrap_or_else(|| "false".into());
    let chosen = if columns.iter().all(|c| is_plain(c.ty)) { halved(&choices, 0, &before, otherwise) } else { linear(&choices, otherwise) };
    // NULL in one of several columns leads to no range, whatever the others say.
    let nulls: Vec<String> = key.iter().filter(|k| !k.column.not_null).map(|k| format!("{} IS NULL", k.name)).collect();
    if key.len() == 1 || nulls.is_empty() || choices.is_empty() {
        return chosen;
    }
    format!("CASE WHEN {} THEN {otherwise} ELSE {chosen} END", nulls.join(" OR "))
}

fn by_list(key: &Named<'_>, targets: &[(&Part, String)], otherwise: &str) -> String {
    let (mut choices, mut null) = (vec![], None);
    for (part, target) in targets {
        let PartitionBound::List(values) = &part.bound else { continue };
        for value in values {
            let Some(text) = value else {
                null = Some(target);
                continue;
            };
            let sql = literal(text, key.bound_type);
            choices.push((read(text, key.column).ok(), (Choice { within: format!("{} = {sql}", key.name), target }, sql)));
        }
    }
    let sorted = is_plain(key.column.ty) && choices.iter().all(|(value, _)| value.is_some());
    if sorted {
        choices.sort_by(|(a, _), (b, _)| match (a, b) {
            (Some(a), Some(b)) => compare_values(key.column, a, b).unwrap_or(Ordering::Equal),
            _ => Ordering::Equal,
        });
    }
    let (choices, literals): (Vec<Choice<'_>>, Vec<String>) = choices.into_iter().map(|(_, choice)| choice).unzip();
    let before = |at: usize| format!("{} < {}", key.name, literals[at]);
    let chosen = if sorted { halved(&choices, 0, &before, otherwise) } else { linear(&choices, otherwise) };
    match null {
        Some(target) => format!("CASE WHEN {} IS NULL THEN {target} ELSE {chosen} END", key.name),
        None => chosen,
    }
}

fn by_hash(key: &[Named<'_>], targets: &[(&Part, String)], otherwise: &str) -> String {
    let names: Vec<&str> = key.iter().map(|k| k.name.as_str()).collect();
    let names = names.join(", ");
    let hashes: Vec<(i32, i32, &(&Part, String))> = targets
        .iter()
        .filter_map(|to| match to.0.bound {
            PartitionBound::Hash { modulus, remainder } => Some((modulus, remainder, to)),
            _ => None,
        })
        .collect();
    let greatest = hashes.iter().map(|(modulus, ..)| *modulus).max().unwrap_or(0);
    if greatest == 0 || greatest > REMAINDERS_MAX || hashes.iter().any(|(_, _, (part, _))| part.division().is_some()) {
        let choices = hashes.iter().map(|(modulus, remainder, (_, target))| Choice {
            within: format!("hash_remainder({modulus}, {names}) = {remainder}"),
            target,
        });
        return linear(&choices.collect::<Vec<_>>(), otherwise);
    }
    // Every modulus divides the greatest, so that its remainder decides.
    let of = |left: i32| {
        let found = hashes.iter().find(|(modulus, remainder, _)| left % modulus == *remainder);
        found.map_or(otherwise, |(_, _, (_, target))| target.as_str())
    };
    let all: Vec<&str> = (0..greatest).map(of).collect();
    format!("(ARRAY[{}])[hash_remainder({greatest}, {names}) + 1]", all.join(", "))
}

/// That a row is not below its lower bound (`>`), or below its upper one (`<`); `None`: every row is.
///
/// ```text
///   a > 1 OR (a = 1 AND b >= 9)
/// ```
fn beyond(key: &[Named<'_>], bounds: &[RangeBound], sign: char) -> Option<String> {
    if let ([key], [RangeBound::Value(text)]) = (key, bounds) {
        return Some([key.name.as_str(), if sign == '>' { " >= " } else { " < " }, &literal(text, key.bound_type)].concat());
    }
    let mut arms: Vec<String> = vec![];
    let mut equal: Vec<String> = vec![];
    for (at, (key, bound)) in key.iter().zip(bounds).enumerate() {
        let RangeBound::Value(text) = bound else { break };
        let value = literal(text, key.bound_type);
        // Equal rows are within the lower bound and not below the upper one, unless the next column has no bound on the other side.
        let whole = match (sign, bounds.get(at + 1)) {
            ('>', None | Some(RangeBound::Min)) | ('<', Some(RangeBound::Max)) => "=",
            _ => "",
        };
        let last = format!("{} {sign}{whole} {value}", key.name);
        arms.push(if equal.is_empty() { last } else { format!("({} AND {last})", equal.join(" AND ")) });
        equal.push(format!("{} = {value}", key.name));
    }
    match &arms[..] {
        [] => None,
        [one] => Some(one.clone()),
        _ => Some(format!("({})", arms.join(" OR "))),
    }
}

/// The rows within a bound, as SQL over the table's columns; `None`: all rows.
pub fn condition(table: &TableDescriptor, parent: Oid, division: &Division, bound: &PartitionBound) -> Option<String> {
    let terms = terms(table, parent, division, bound);
    (!terms.is_empty()).then(|| terms.join(" AND "))
}

/// The same as terms that must all hold, in the form in which PostgreSQL shows them.
fn terms(table: &TableDescriptor, parent: Oid, division: &Division, bound: &PartitionBound) -> Vec<String> {
    let key = named(division, table, &|column| with_collation(stored_name(column), range_collation(division, column)));
    let present = || key.iter().map(|k| format!("{} IS NOT NULL", stored_name(k.column))).collect::<Vec<_>>();
    match bound {
        PartitionBound::Default if division.by == PartitionBy::List => {
            let values = |part: &Part| if let PartitionBound::List(values) = &part.bound { values.clone() } else { vec![] };
            let others: Vec<Option<String>> = division.parts.iter().flat_map(values).collect();
            if others.is_empty() { vec![] } else { vec![format!("NOT ({})", of_list(&key, &others).join(" AND "))] }
        }
        PartitionBound::Default => {
            let range = |part: &Part| match &part.bound {
                PartitionBound::Range { from, to } => Some(format!("({})", of_range(&key, from, to).join(" AND "))),
                _ => None,
            };
            let others: Vec<String> = division.parts.iter().filter_map(range).collect();
            match &others[..] {
                [] => vec![],
                [one] => vec![format!("NOT ({} AND {one})", present().join(" AND "))],
                many => vec![format!("NOT ({} AND ({}))", present().join(" AND "), many.join(" OR "))],
            }
        }
        PartitionBound::List(values) => of_list(&key, values),
        PartitionBound::Range { from, to } => present().into_iter().chain(of_range(&key, from, to)).collect(),
        PartitionBound::Hash { modulus, remainder } => {
            let names: Vec<&str> = key.iter().map(|k| k.name.as_str()).collect();
            vec![format!("satisfies_hash_partition('{parent}'::oid, {modulus}, {remainder}, {})", names.join(", "))]
        }
    }
}

fn of_list(key: &[Named<'_>], values: &[Option<String>]) -> Vec<String> {
    let Some(key) = key.first() else { return vec![] };
    let present: Vec<String> = values.iter().flatten().map(|text| literal(text, key.bound_type)).collect();
    let equal = match &present[..] {
        [] => None,
        [one] => Some(format!("{} = {one}", key.name)),
        many => Some(format!("{} IN ({})", key.name, many.join(", "))),
    };
    match (values.contains(&None), equal) {
        (true, Some(equal)) => vec![format!("({} IS NULL OR {equal})", key.name)],
        (true, None) => vec![format!("{} IS NULL", key.name)],
        (false, equal) => std::iter::once(format!("{} IS NOT NULL", key.name)).chain(equal).collect(),
    }
}

fn of_range(key: &[Named<'_>], from: &[RangeBound], to: &[RangeBound]) -> Vec<String> {
    // Columns in which both bounds are the same have that value.
    let same = |(a, b): &(&RangeBound, &RangeBound)| matches!((a, b), (RangeBound::Value(a), RangeBound::Value(b)) if a == b);
    let fixed = from.iter().zip(to).take_while(same).count().min(key.len().saturating_sub(1));
    let value = |(key, bound): (&Named<'_>, &RangeBound)| match bound {
        RangeBound::Value(text) => Some(format!("{} = {}", key.name, literal(text, key.bound_type))),
        _ => None,
    };
    let mut all: Vec<String> = key.iter().zip(from).take(fixed).filter_map(value).collect();
    all.extend([beyond(&key[fixed..], &from[fixed..], '>'), beyond(&key[fixed..], &to[fixed..], '<')].into_iter().flatten());
    all
}

/// What the rows of a partition have in common, its own bound and those above it; `None`: nothing.
pub fn constraint(table: &RelationDescriptor, relation: Oid) -> Option<String> {
    let (partitioned, descriptor) = (table.partitioned.as_ref()?, table.table()?);
    let (mut parent, mut all) = (table.id, vec![]);
    for (division, part) in partitioned.path(relation) {
        all.extend(terms(descriptor, parent, division, &part.bound));
        parent = part.relation;
    }
    (!all.is_empty()).then(|| all.join(" AND "))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A column with nothing but number, name and type.
    pub(crate) fn column(id: u32, name: &str, ty: DataType) -> ColumnDescriptor {
        ColumnDescriptor {
            id,
            name: name.into(),
            ty,
            typmod: -1,
            not_null: false,
            default: None,
            identity: None,
            generated: None,
            owned_sequence: None,
            missing_value: None,
            hidden: false,
            comment: None,
            ..ColumnDescriptor::default()
        }
    }

    /// A value of a bound.
    pub(crate) fn value(text: &str) -> RangeBound {
        RangeBound::Value(text.into())
    }

    fn table(columns: Vec<ColumnDescriptor>) -> TableDescriptor {
        let primary = IndexDescriptor {
            id: 1,
            oid: 0,
            name: String::new(),
            unique: true,
            keys: vec![],
            include: vec![],
            predicate: None,
            state: IndexState::Public,
            constraint: None,
            ..IndexDescriptor::default()
        };
        TableDescriptor {
            columns,
            next_column: 9,
            primary,
            indexes: vec![],
            next_index: 2,
            checks: vec![],
            foreign_keys: vec![],
            referenced_by: vec![],
            storage_id: 1,
        }
    }

    fn division(by: PartitionBy, key: &[u32], parts: Vec<(PartitionBound, PartRows)>) -> Division {
        let part = |(n, (bound, rows)): (usize, (PartitionBound, PartRows))| Part {
            relation: 100 + n as Oid,
            bound,
            rows,
            checks: vec![],
            not_null: vec![],
        };
        let (collations, classes) = Default::default();
        Division { by, key: key.to_vec(), collations, classes, parts: parts.into_iter().enumerate().map(part).collect() }
    }

    #[test]
    fn bounds_of_several_columns_are_arms() {
        let table = table(vec![column(1, "a", DataType::INT4), column(2, "b", DataType::INT4)]);
        let key = named(&division(PartitionBy::Range, &[1, 2], vec![]), &table, &stored_name);
        let text = |bounds: &[RangeBound], sign| beyond(&key, bounds, sign).unwrap_or_else(|| "every row".into());
        assert_eq!(text(&[value("1"), value("9")], '>'), "(a > '1' OR (a = '1' AND b >= '9'))");
        assert_eq!(text(&[value("1"), value("9")], '<'), "(a < '1' OR (a = '1' AND b < '9'))");
        assert_eq!(text(&[value("1"), RangeBound::Min], '<'), "a < '1'");
        assert_eq!(text(&[value("1"), RangeBound::Min], '>'), "a >= '1'");
        assert_eq!(text(&[value("1"), RangeBound::Max], '<'), "a <= '1'");
        assert_eq!(text(&[RangeBound::Min, RangeBound::Min], '>'), "every row");
        assert_eq!(of_range(&key, &[value("1"), value("2")], &[value("1"), value("5")]), ["a = '1'", "b >= '2'", "b < '5'"]);
    }

    #[test]
    fn a_partition_of_a_partition_is_found_within_it() {
        let table = table(vec![column(1, "a", DataType::INT4), column(2, "b", DataType::TEXT)]);
        let inner = division(PartitionBy::List, &[2], vec![(PartitionBound::List(vec![Some("x".into()), None]), PartRows::Numbered(2))]);
        let range = |from: &str, to: &str| PartitionBound::Range { from: vec![value(from)], to: vec![value(to)] };
        let outer = vec![(range("0", "10"), PartRows::Numbered(1)), (range("10", "20"), PartRows::Divided(inner))];
        let partitioned = Partitioned { division: division(PartitionBy::Range, &[1], outer), next: 3 };
        assert_eq!(
            route(&table, &partitioned, &stored_name),
            "CASE WHEN a >= '0' AND a < '10' THEN 1 WHEN a >= '10' AND a < '20' THEN \
             (CASE WHEN b IS NULL THEN 2 ELSE CASE WHEN b = 'x' THEN 2 ELSE -2 END END) ELSE -1 END"
        );
        assert_eq!((partitioned.accepted(101), partitioned.accepted(100)), (vec![2, -2], vec![1]));
        assert_eq!(partitioned.levels().into_iter().map(|(relation, _)| relation).collect::<Vec<_>>(), [None, Some(101)]);
    }

    #[test]
    fn many_partitions_are_halved() {
        let table = table(vec![column(1, "a", DataType::INT4)]);
        let range = |n: i32| PartitionBound::Range { from: vec![value(&n.to_string())], to: vec![value(&(n + 1).to_string())] };
        let parts = (0..100).rev().map(|n| (range(n), PartRows::Numbered(n))).collect();
        let text = route(&table, &Partitioned { division: division(PartitionBy::Range, &[1], parts), next: 100 }, &stored_name);
        assert!(text.starts_with("CASE WHEN a < '50' THEN CASE WHEN a < '25' THEN"), "{text}");
    }

    #[test]
    fn remainders_are_looked_up() {
        let table = table(vec![column(1, "a", DataType::INT4)]);
        let hash = |modulus, remainder| PartitionBound::Hash { modulus, remainder };
        let parts = vec![(hash(2, 0), PartRows::Numbered(1)), (hash(4, 3), PartRows::Numbered(2))];
        let text = route(&table, &Partitioned { division: division(PartitionBy::Hash, &[1], parts), next: 3 }, &stored_name);
        assert_eq!(text, "(ARRAY[1, -1, 1, 2])[hash_remainder(4, a) + 1]");
    }
}
