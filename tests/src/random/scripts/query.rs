//! Queries: projections, groups, windows, set operations, common table expressions, and the order of a statement's result.

use super::expression::canonical;
use super::generator::{Generator, Scope, Value, WORK_MAX};
use super::schema::Table;
use super::types::Class;
use crate::random::piece::{Piece, all};

/// The prefix of output columns whose sequence is compared (D4).
pub const SORTED: &str = "sorted";
/// Larger results are compared by a checksum.
const TRANSFERRED_ROWS_MAX: u64 = 3_000;

/// A query whose rows, as a multiset, are determined.
pub struct Query {
    pub piece: Piece,
    pub columns: Vec<Value>,
    /// An upper bound of the number of rows.
    pub size: u64,
}

/// An expression with its class.
type Output = (Piece, &'static Class);

/// The number of rows of a query and a checksum of their texts.
pub fn checksum(query: impl Into<Piece>) -> Piece {
    all!["select count(*), sum(('x' || left(md5(whole::text), 7))::bit(28)::int4) from (", query.into(), ") whole"]
}

/// A key that constant folding cannot turn into another key. PostgreSQL 15 confuses such keys in grouping sets (`tests/random/KNOWN.txt`).
fn distinct_when_folded(key: Piece, position: u64) -> Piece {
    let may_fold = ["case ", "coalesce(", " and ", " or "].iter().any(|word| key.text().contains(word));
    if may_fold { all![format!("(case when pg_backend_pid() <> -{position} then "), key, " end)"] } else { key }
}

/// Whether two keys are different outputs of subqueries that select one column. PostgreSQL 15 confuses those in grouping sets too.
fn repeats_a_column(keys: &[String], from: &str) -> bool {
    let words: Vec<&str> = from.split([' ', ',']).collect();
    let source = |key: &str| {
        let mut column = key.replace(['(', ')'], "");
        while let Some([selected, ..]) = words.windows(3).find(|item| item[1] == "as" && column.ends_with(&format!(".{}", item[2]))) {
            column = selected.replace(['(', ')'], "");
        }
        column
    };
    keys.iter().any(|key| keys.iter().any(|other| key != other && source(key) == source(other)))
}

impl Generator<'_> {
    /// A query as a statement.
    pub fn statement(&self, outer: &Scope, depth: u32) -> Piece {
        let (piece, size) = match self.dice.below(20) {
            0..=4 => {
                let (from, scope) = self.relation(outer, depth);
                (self.sorted(from, &scope, outer, depth), 0)
            }
            5 | 6 => {
                let (from, scope) = self.relation(outer, depth);
                let list = if scope.size > TRANSFERRED_ROWS_MAX || self.dice.chance(0.7) { "count(*)" } else { "*" };
                (all!["select ", list, " from ", from, self.filter(&scope.with(outer), depth)], 0)
            }
            9 | 10 => self.unread_partner(outer, depth),
            7 | 8 => {
                let query = self.grouped(outer, depth, true);
                (query.piece, query.size)
            }
            _ => {
                let query = self.query(outer, depth);
                (query.piece, query.size)
            }
        };
        Piece::query(if size > TRANSFERRED_ROWS_MAX { checksum(piece) } else { piece })
    }

    pub fn query(&self, outer: &Scope, depth: u32) -> Query {
        let query = match self.dice.below(20) {
            0..=3 => self.grouped(outer, depth, false),
            4..=6 => self.select(outer, depth, |scope| Some(self.window(scope, depth.min(1)))),
            7 | 8 => self.set_operation(outer, depth),
            9 | 10 => self.first_rows(outer, depth),
            11 => self.select(outer, depth, |scope| Some(self.set_returning(scope))),
            12 if depth > 0 => self.common_table(outer, depth),
            13 => {
                let (from, scope) = self.relation(outer, depth);
                let outputs =
                    self.some(2, || self.comparable_class(&scope)).into_iter().map(|class| (self.expression(class, &scope, 1), class));
                self.canonical_query(self.assemble("select distinct ", outputs.collect(), all![" from ", from], scope.size))
            }
            _ => self.select(outer, depth, |_| None),
        };
        Query { piece: Piece::query(query.piece), ..query }
    }

    fn filter(&self, scope: &Scope, depth: u32) -> Piece {
        self.perhaps(0.4, || all![" where ", self.condition(scope, depth)])
    }

    pub fn outputs(&self, scope: &Scope, depth: u32) -> Vec<Output> {
        self.some(3, || {
            let class = if self.dice.chance(0.25) { Class::named("Text") } else { self.class(scope) };
            (self.expression(class, scope, depth), class)
        })
    }

    fn assemble(&self, start: &str, outputs: Vec<Output>, rest: Piece, size: u64) -> Query {
        let columns: Vec<Value> = outputs.iter().map(|&(_, class)| Value { text: self.name("o"), class, of: None }).collect();
        let items = outputs.into_iter().zip(&columns).map(|((piece, _), column)| all![piece, " as ", column.text.as_str()]).collect();
        Query { piece: all![start, Piece::List(items, ", "), rest], columns, size }
    }

    /// A plain query, perhaps with one special output that sees the query's own relations.
    fn select(&self, outer: &Scope, depth: u32, special: impl FnOnce(&Scope) -> Option<Output>) -> Query {
        let (from, scope) = self.relation(outer, depth);
        let both = scope.with(outer);
        let special = special(&Scope { size: both.size, ..scope.clone() });
        let size = scope.size * if special.is_some() { 3 } else { 1 };
        let outputs = special.into_iter().chain(self.outputs(&both, depth.max(1))).collect();
        self.assemble("select ", outputs, all![" from ", from, self.filter(&both, depth)], size)
    }

    /// A plain query with columns of these classes.
    pub fn select_of(&self, classes: &[&'static Class], outer: &Scope, depth: u32) -> Query {
        let (from, scope) = self.relation(outer, depth);
        let both = scope.with(outer);
        let outputs = classes.iter().map(|&class| (self.expression(class, &both, depth), class)).collect();
        self.assemble("select ", outputs, all![" from ", from, self.filter(&both, depth)], scope.size)
    }

    /// A table's key with computed columns, perhaps sorted and limited: a subquery with a key and an order for the planner to rely on.
    pub fn projection(&self, table: &Table, outer: &Scope) -> (Piece, Scope) {
        let (from, scope) = self.scan(table);
        let (id, integer, direction) = (scope.total_order(), Class::named("Integer"), self.direction());
        let shifted = all!["(", self.expression(integer, &scope, 0), format!(" % 100 + {})", self.dice.below(2))];
        let mut outputs: Vec<Output> = vec![(id.as_str().into(), integer), (shifted, integer)];
        outputs.extend(self.outputs(&scope.with(outer).without_subqueries(), 1).into_iter().take(1));
        let is_sorted = self.dice.chance(0.45);
        let limit = if is_sorted { format!(" order by {id}{direction} limit {}", 2 + self.dice.below(6)) } else { String::new() };
        let (piece, scope) = self.derived(self.assemble("select ", outputs, all![" from ", from, Piece::maybe(limit)], scope.size));
        let key = scope.values[0].clone();
        (piece, Scope { unique: Some(key.text.clone()), sorted_by: is_sorted.then_some((key, direction)), ..scope })
    }

    /// A join or a subquery that decides only whether and how often the other side's rows appear, which a planner may remove or rewrite.
    fn unread_partner(&self, outer: &Scope, depth: u32) -> (Piece, u64) {
        let (from, left) = self.relation(outer, 0);
        let repeated = Scope { size: outer.size * left.size, ..Scope::default() };
        let (partner, right) = match self.table(WORK_MAX / repeated.size) {
            Some(table) if self.dice.chance(0.6) => self.projection(&table, &repeated),
            _ => self.single_relation(&repeated, depth),
        };
        let condition = self.join_condition(&Scope { size: repeated.size, ..left.clone() }, &right, 0);
        let rest = match self.dice.below(4) {
            0 | 1 => all![" left join ", partner, " on ", condition],
            _ => all![self.dice.pick(&[" where ", " where ", " where not "]), "exists (select from ", partner, " where ", condition, ")"],
        };
        (all!["select ", left.values[0].text.as_str(), " from ", from, rest], left.size * right.size)
    }

    /// All columns of a table.
    pub fn all_columns(&self, table: &Table) -> Query {
        let (from, scope) = self.scan(table);
        let outputs = scope.values.iter().map(|value| (value.text.as_str().into(), value.class)).collect();
        self.assemble("select ", outputs, all![" from ", from], scope.size)
    }

    /// The same rows with canonical values (D2).
    fn canonical_query(&self, query: Query) -> Query {
        if query.columns.iter().all(|column| column.class.is_exact()) {
            return query;
        }
        let alias = self.name("x");
        let column = |value: &Value| format!("{alias}.{}", value.text);
        let mut outputs: Vec<Output> = query.columns.iter().map(|value| (canonical(value.class, column(value)), value.class)).collect();
        outputs.push((format!("pg_typeof({})::text", column(&query.columns[0])).into(), Class::named("Text")));
        self.assemble("select ", outputs, all![" from (", query.piece, ") ", alias], query.size)
    }

    /// `GROUP BY`. Constants are keys only in the outermost query: PostgreSQL folds them wrongly into conditions above grouping sets.
    fn grouped(&self, outer: &Scope, depth: u32, constant_keys: bool) -> Query {
        let (from, scope) = self.relation(outer, depth);
        let scope = Scope { size: scope.size.saturating_mul(outer.size), ..scope };
        let (mut items, mut columns, mut keys) = (Vec::new(), Vec::new(), Vec::new());
        let mut grouped = Scope::default().without_subqueries();
        let key_count = self.dice.below(3) + u64::from(constant_keys);
        for position in 0..key_count {
            let (name, value) = (self.name("o"), self.comparable_value(&scope));
            let (piece, class, key) = match self.dice.below(5) {
                0 | 1 if constant_keys => (self.literal(value.class).text.into(), value.class, name.clone()),
                2 => {
                    let expression = self.expression(value.class, &scope.without_subqueries(), 1);
                    (if key_count > 1 { distinct_when_folded(expression, position) } else { expression }, value.class, name.clone())
                }
                _ => {
                    grouped.values.extend(value.class.is_exact().then(|| value.clone()));
                    (Piece::from(value.text.as_str()), value.class, value.text)
                }
            };
            items.push(all![piece, " as ", name.as_str()]);
            columns.push(Value { text: name, class, of: None });
            keys.push(key);
        }
        let mut outputs = self.some(2, || self.aggregate(&scope, depth.min(1)));
        let grouping = self.dice.among(grouped.values.iter()).filter(|_| self.dice.chance(0.2));
        outputs.extend(grouping.map(|key| (format!("grouping({})", key.text).into(), Class::named("Integer"))));
        grouped.values.extend(outputs.iter().map(|(piece, class)| Value { text: format!("({})", piece.text()), class, of: None }));
        outputs.extend(self.outputs(&grouped, 1).into_iter().take(self.dice.below(3) as usize));
        for (piece, class) in outputs {
            let name = self.name("o");
            items.push(all![piece, " as ", name.as_str()]);
            columns.push(Value { text: name, class, of: None });
        }
        let having = self.perhaps(0.2, || all![" having ", self.condition(&grouped, 1)]);
        let filter = self.filter(&scope.with(&Scope { size: 1, ..outer.clone() }), depth);
        let group_by = self.group_by(&keys, repeats_a_column(&keys, &from.text()));
        let piece = all!["select ", Piece::List(items, ", "), " from ", from, filter, group_by, having];
        let size = if keys.is_empty() { 1 } else { 2 * scope.size / outer.size + 1 };
        self.canonical_query(Query { piece, columns, size })
    }

    fn group_by(&self, keys: &[String], without_sets: bool) -> Piece {
        let list = || Piece::List(keys.iter().map(|key| key.as_str().into()).collect(), ", ");
        match (keys, self.dice.below(8)) {
            ([], _) => "".into(),
            _ if without_sets => all![" group by ", list()],
            (_, 0 | 1) => all![" group by rollup (", list(), ")"],
            (_, 2) => all![" group by cube (", list(), ")"],
            ([first, ..], 3) => all![" group by grouping sets ((", list(), format!("), ({first}), ())")],
            ([first, ..], 4) => all![self.dice.pick(&[" group by ", " group by distinct "]), first.as_str(), ", rollup (", list(), ")"],
            _ => all![" group by ", list()],
        }
    }

    fn set_operation(&self, outer: &Scope, depth: u32) -> Query {
        let classes = self.some(2, || self.comparable_class(&Scope::default()));
        let [left, right] = [(); 2].map(|()| self.select_of(&classes, outer, depth.saturating_sub(1)));
        let operator = self.dice.pick(&["union", "union", "union all", "union all", "intersect", "intersect all", "except", "except all"]);
        let piece = all!["(", left.piece, ") ", operator, " (", right.piece, ")"];
        let query = Query { piece, columns: left.columns, size: left.size + right.size };
        if operator == "union all" { query } else { self.canonical_query(query) }
    }

    /// `DISTINCT ON` and `LIMIT` under a total order (D3).
    fn first_rows(&self, outer: &Scope, depth: u32) -> Query {
        let (from, scope) = self.relation(outer, depth);
        let both = scope.with(outer);
        let key = self.comparable_value(&scope).text;
        let mut outputs = self.outputs(&both, 1);
        let is_distinct = self.dice.chance(0.6);
        let start = if is_distinct { format!("select distinct on ({key}) ") } else { "select ".to_owned() };
        outputs.extend(self.dice.chance(0.4).then(|| self.set_returning(&both)));
        let order = format!(" order by {key}{}, {}", self.direction(), scope.total_order());
        let limit = self.perhaps(if is_distinct { 0.2 } else { 1.0 }, || self.limit());
        self.assemble(&start, outputs, all![" from ", from, self.filter(&both, depth), order, limit], scope.size * 3)
    }

    fn limit(&self) -> Piece {
        self.dice.pick(&[" limit 1", " limit 3", " limit 0", " limit 4 offset 2", " offset 1 fetch first 9 rows only"]).into()
    }

    fn common_table(&self, outer: &Scope, depth: u32) -> Query {
        let (name, alias, body) = (self.name("w"), self.name("x"), self.query(outer, depth - 1));
        let mut scope = Scope::of_relation(&alias, &alias, body.columns.clone(), body.size);
        let mut from = Piece::from(format!(" from {name} {alias}"));
        if body.size.saturating_mul(outer.size) < 100 && self.dice.chance(0.5) {
            let second = self.name("x");
            let other = Scope::of_relation(&second, &second, body.columns.clone(), body.size);
            from = all![from, format!(" left join {name} {second} on "), self.join_condition(&scope.without_subqueries(), &other, 0)];
            scope = scope.with(&other);
        }
        let start = match self.dice.below(4) {
            0 => {
                let (round, previous) = (self.name("o"), self.name("x"));
                let columns: String = body.columns.iter().map(|column| format!("{}, ", column.text)).collect();
                let step = format!(") {previous} union all select {columns}{round} + 1 from {name} where {round} < 2) ");
                scope.size *= 2;
                all![format!("with recursive {name} as (select *, 1 as {round} from ("), body.piece, step]
            }
            _ => all!["with ", name, self.dice.pick(&[" as (", " as materialized (", " as not materialized ("]), body.piece, ") "],
        };
        let both = scope.with(outer);
        let query = self.assemble("select ", self.outputs(&both, 1), all![from, self.filter(&both, 1)], scope.size);
        Query { piece: all![start, query.piece], ..query }
    }

    /// A statement with `ORDER BY`, whose keys are also returned (D4).
    pub fn sorted(&self, from: Piece, scope: &Scope, outer: &Scope, depth: u32) -> Piece {
        let mut keys = self.some(2, || self.comparable_value(scope));
        let presorted = scope.sorted_by.clone().filter(|_| self.dice.chance(0.7));
        if let Some((key, _)) = &presorted {
            keys = vec![key.clone()];
        }
        let shown = keys.iter().enumerate().map(|(n, key)| format!("{} as {SORTED}{n}", canonical(key.class, key.text.as_str()).text()));
        let shown = shown.collect::<Vec<_>>().join(", ");
        let term = |key: &Value| match key.class.name {
            "Text" if self.dice.chance(0.15) => format!("{} collate \"de-x-icu\"{}", key.text, self.direction()),
            _ => format!("{}{}", key.text, self.direction()),
        };
        let order = match (keys.as_slice(), &presorted) {
            (_, Some((key, direction))) => format!("{}{direction}", key.text),
            ([first, second], _) if self.dice.chance(0.3) => format!("({}, {})", first.text, second.text),
            _ => keys.iter().map(term).collect::<Vec<_>>().join(", "),
        };
        let both = scope.with(outer);
        let more =
            self.perhaps(0.6, || all![", ", Piece::List(self.outputs(&both, depth).into_iter().map(|output| output.0).collect(), ", ")]);
        let limit = if scope.size > TRANSFERRED_ROWS_MAX {
            format!(", {} limit 50 offset {}", scope.total_order(), self.dice.pick(&[0, 2_000])).into()
        } else {
            self.perhaps(0.25, || all![", ", scope.total_order(), self.limit()])
        };
        all!["select ", shown, more, " from ", from, self.filter(&both, depth), " order by ", order, limit]
    }
}
