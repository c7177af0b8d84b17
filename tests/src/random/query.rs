//! Queries that have one right answer: what is sorted is sorted by all of it, what is chosen is chosen by an order without ties.

use rand::Rng as _;

use super::maker::{Maker, Scope, Visible};
use super::piece::{Kind, Piece, all};
use super::types::Type;

/// How deep the expressions of a query are.
const DEPTH: u32 = 2;

impl Maker<'_> {
    /// A statement that reads.
    pub fn statement(&mut self) -> Piece {
        let exact = self.chance(0.6);
        let types = self.types(exact);
        let depth = self.rng.random_range(0..=2);
        self.query(&types, &Scope::default(), depth)
    }

    /// A query that gives columns of these types and sees what is around it.
    pub(super) fn query(&mut self, types: &[Type], outer: &Scope, depth: u32) -> Piece {
        let exact = types.iter().all(|of| of.exact());
        Piece::query(match self.rng.random_range(0..14) {
            0 | 1 if exact && depth > 0 => self.set_operation(types, outer, depth - 1),
            2 | 3 if depth > 0 => self.with(types, outer, depth - 1),
            4..=6 => self.grouped(types, outer, depth),
            7 | 8 => self.windowed(types, outer, depth),
            9 => self.distinct_on(types, outer, depth),
            _ => self.plain(types, outer, depth),
        })
    }

    fn columns(&mut self, types: &[Type], scope: &Scope) -> Piece {
        Piece::Columns(types.iter().map(|of| self.value(*of, scope, DEPTH)).collect())
    }

    fn condition_of(&mut self, word: &str, scope: &Scope) -> Piece {
        self.perhaps(0.6, |maker| all![word, maker.value(Type::Bool, scope, DEPTH)])
    }

    /// ORDER BY all columns, and perhaps LIMIT.
    fn order(&mut self, types: &[Type]) -> Piece {
        if !types.iter().all(|of| of.exact()) || self.chance(0.4) {
            return Piece::All(Vec::new());
        }
        let directions = types.iter().map(|_| *self.pick(&["", "", " desc", " nulls first", " desc nulls last"])).collect();
        let limit = self.perhaps(0.5, |maker| {
            let (rows, first) = (maker.rng.random_range(0..8), maker.rng.random_range(1..4));
            all![format!(" limit {rows}"), maker.perhaps(0.3, |_| format!(" offset {first}").into())]
        });
        Piece::maybe(all![" order by ", Piece::Positions(directions), limit])
    }

    fn plain(&mut self, types: &[Type], outer: &Scope, depth: u32) -> Piece {
        let (from, inner) = self.relation(depth);
        let scope = inner.inside(outer);
        let distinct = if types.iter().all(|of| of.exact()) { self.perhaps(0.2, |_| "distinct ".into()) } else { "".into() };
        let columns = self.columns(types, &scope);
        all!["select ", distinct, columns, " from ", from, self.condition_of(" where ", &scope), self.order(types)]
    }

    fn grouped(&mut self, types: &[Type], outer: &Scope, depth: u32) -> Piece {
        let (from, inner) = self.relation(depth);
        let condition = self.condition_of(" where ", &inner.inside(outer));
        let mut keys: Vec<Visible> = Vec::new();
        for _ in 0..self.rng.random_range(0..=2) {
            let there = inner.exact();
            if !there.is_empty() {
                let key = (*self.pick(&there)).clone();
                if keys.iter().all(|other| other.piece.text() != key.piece.text()) {
                    keys.push(key);
                }
            }
        }
        let names = |keys: &[Visible]| Piece::List(keys.iter().map(|key| key.piece.clone()).collect(), ", ");
        let group = match (keys.len(), self.rng.random_range(0..6)) {
            (0, _) => Piece::All(Vec::new()),
            (_, 0) => all![" group by rollup (", names(&keys), ")"],
            (2, 1) => all![" group by cube (", names(&keys), ")"],
            (2, 2) => all![" group by grouping sets ((", names(&keys), "), (", names(&keys[..1]), "), ())"],
            _ => all![" group by ", names(&keys)],
        };
        // Behind GROUP BY, keys and aggregates are what can be seen.
        let mut values = keys;
        for of in types.iter().copied().chain([Type::Int8]) {
            values.extend(self.aggregate(of, &inner).map(|piece| Visible { piece, of }));
        }
        let scope = Scope { values, keys: None, closed: true };
        let columns = Piece::Columns(types.iter().map(|of| self.value(*of, &scope, 1)).collect());
        let having = self.perhaps(0.2, |maker| all![" having ", maker.value(Type::Bool, &scope, 1)]);
        all!["select ", columns, " from ", from, condition, group, having, self.order(types)]
    }

    fn windowed(&mut self, types: &[Type], outer: &Scope, depth: u32) -> Piece {
        let (from, inner) = self.relation(depth);
        let condition = self.condition_of(" where ", &inner.inside(outer));
        let mut scope = Scope { closed: true, ..inner.clone() };
        for of in types.iter().copied().chain([Type::Int8]) {
            let piece = self.window(of, &inner);
            scope.values.extend(piece.map(|piece| Visible { piece, of }));
        }
        // The window functions come last, and are to be seen.
        let chosen = |maker: &mut Self, of: Type| match scope.values.iter().rev().find(|value| value.of == of) {
            Some(value) if maker.chance(0.7) => value.piece.clone(),
            _ => maker.value(of, &scope, 1),
        };
        let columns = Piece::Columns(types.iter().map(|of| chosen(self, *of)).collect());
        all!["select ", columns, " from ", from, condition, self.order(types)]
    }

    /// A window function that gives a type.
    fn window(&mut self, of: Type, scope: &Scope) -> Option<Piece> {
        let closed = Scope { closed: true, ..scope.clone() };
        let exact: Vec<Piece> = scope.exact().iter().map(|value| value.piece.clone()).collect();
        let partition = match exact.as_slice() {
            [] => Piece::All(Vec::new()),
            there => {
                let key = self.pick(there).clone();
                self.perhaps(0.4, |_| all!["partition by ", key, " "])
            }
        };
        let Some(keys) = scope.keys.clone() else {
            // Rows that are alike cannot be told apart: what counts is the whole partition, or rows up to the last that is alike.
            let order = if exact.is_empty() { Piece::All(Vec::new()) } else { all!["order by ", self.pick(&exact).clone()] };
            let function = if of == Type::Int8 { *self.pick(&["rank()", "dense_rank()", "count(*)"]) } else { "" };
            let function = if function.is_empty() { self.aggregate(of, &closed).filter(plain_aggregate)? } else { function.into() };
            return Some(Piece::value(of, all![function, " over (", partition, order, ")"]));
        };
        let value = self.value(of, &closed, 1);
        let function: Piece = match (of, self.rng.random_range(0..8)) {
            (Type::Int8, 0..=3) => (*self.pick(&["row_number()", "rank()", "dense_rank()", "count(*)"])).into(),
            (Type::Int4, 0..=1) => "ntile(3)".into(),
            (Type::Float8, 0..=3) => (*self.pick(&["percent_rank()", "cume_dist()"])).into(),
            (_, 0 | 1 | 4) => all![*self.pick(&["lag(", "lead("]), value, self.perhaps(0.4, |_| ", 2".into()), ")"],
            (_, 2 | 5) => all![*self.pick(&["first_value(", "last_value("]), value, ")"],
            (_, 3) => all!["nth_value(", value, ", 2)"],
            _ => self.aggregate(of, &closed).filter(plain_aggregate)?,
        };
        let first =
            if exact.is_empty() { Piece::All(Vec::new()) } else { self.perhaps(0.4, |maker| all![maker.pick(&exact).clone(), ", "]) };
        let frames = [
            " rows between 1 preceding and 1 following",
            " rows between unbounded preceding and unbounded following",
            " rows 2 preceding",
            " groups between 1 preceding and current row",
            " range between unbounded preceding and current row",
            " rows between 2 following and 3 following",
        ];
        let frame = self.perhaps(0.4, |maker| (*maker.pick(&frames)).into());
        Some(Piece::value(of, all![function, " over (", partition, "order by ", first, together(&keys), frame, ")"]))
    }

    fn distinct_on(&mut self, types: &[Type], outer: &Scope, depth: u32) -> Piece {
        let (from, inner) = self.relation(depth);
        let (Some(keys), false) = (inner.keys.clone(), inner.exact().is_empty()) else { return self.plain(types, outer, depth) };
        let first = self.pick(&inner.exact()).piece.clone();
        let scope = inner.inside(outer);
        let (columns, condition) = (self.columns(types, &scope), self.condition_of(" where ", &scope));
        let limit = self.perhaps(0.3, |_| " limit 3".into());
        all!["select distinct on (", &first, ") ", columns, " from ", from, condition, " order by ", &first, ", ", together(&keys), limit]
    }

    fn set_operation(&mut self, types: &[Type], outer: &Scope, depth: u32) -> Piece {
        let words = [") union (", ") union all (", ") intersect (", ") except (", ") intersect all (", ") except all ("];
        let word = *self.pick(&words);
        all!["(", self.query(types, outer, depth), word, self.query(types, outer, depth), ")", self.order(types)]
    }

    fn with(&mut self, types: &[Type], outer: &Scope, depth: u32) -> Piece {
        let name = self.name();
        let (definition, of) = if self.chance(0.2) {
            let last = self.rng.random_range(2..7);
            let recursive = format!("with recursive {name} (c1) as (select 1 union all select c1 + 1 from {name} where c1 < {last}) ");
            (Piece::from(recursive), vec![Type::Int4])
        } else {
            let of = self.types(false);
            let how = *self.pick(&["as (", "as (", "as materialized (", "as not materialized ("]);
            // In a list, so that its columns are not taken for those of the query that uses it.
            let definition = Piece::List(vec![self.query(&of, &Scope::default(), depth)], "");
            (all!["with ", format!("{name} ({}) {how}", numbered(&of)), definition, ") "], of)
        };
        self.ctes.push((name, of));
        let body = self.query(types, outer, depth);
        self.ctes.pop();
        // PostgreSQL takes no WITH directly within another one.
        all![definition, "select * from (", body, format!(") {}", self.name())]
    }

    /// What stands behind FROM, with the columns that it brings.
    pub(super) fn relation(&mut self, depth: u32) -> (Piece, Scope) {
        let (piece, scope) = match self.rng.random_range(0..12) {
            0..=4 if depth > 0 => self.join(depth - 1),
            5 if depth > 0 => {
                let types = self.types(false);
                let query = self.query(&types, &Scope::default(), depth - 1);
                self.named_columns(all!["(", query, ")"], &types)
            }
            6 if depth > 0 => {
                let types = self.types(false);
                let row = |maker: &mut Self| {
                    let values = types.iter().map(|of| Piece::from(maker.literal(of.values(), *of))).collect();
                    all!["(", Piece::List(values, ", "), ")"]
                };
                let rows = (0..self.rng.random_range(1..=4)).map(|_| row(self)).collect();
                self.named_columns(all!["(values ", Piece::List(rows, ", "), ")"], &types)
            }
            7 if depth > 0 => {
                let last = self.rng.random_range(0..6);
                self.named_columns(format!("generate_series(1, {last})").into(), &[Type::Int4])
            }
            8..=11 if !self.ctes.is_empty() => {
                let ctes = self.ctes.clone();
                let (name, types) = self.pick(&ctes);
                self.named_columns(name.as_str().into(), types)
            }
            _ => self.table(),
        };
        (Piece::Whole(Kind::Relation, Box::new(piece)), scope)
    }

    /// A table under a new name.
    pub(super) fn table(&mut self) -> (Piece, Scope) {
        let (scene, name) = (self.scene, self.name());
        let table = self.pick(&scene.tables);
        let column = |column: &super::scene::Column| Visible { piece: format!("{name}.{}", column.name).into(), of: column.of };
        let scope =
            Scope { values: table.columns.iter().map(column).collect(), keys: Some(vec![format!("{name}.id").into()]), closed: false };
        (format!("{} {name}", table.name).into(), scope)
    }

    fn named_columns(&mut self, body: Piece, types: &[Type]) -> (Piece, Scope) {
        let name = self.name();
        let values = types.iter().enumerate().map(|(n, of)| Visible { piece: format!("{name}.c{}", n + 1).into(), of: *of }).collect();
        (all![body, format!(" {name} ({})", numbered(types))], Scope { values, keys: None, closed: false })
    }

    fn join(&mut self, depth: u32) -> (Piece, Scope) {
        let (left, left_scope) = self.relation(depth);
        if self.chance(0.12) {
            // What stands on the right sees the left.
            let types = self.types(false);
            let query = self.query(&types, &left_scope, 0);
            let (right, right_scope) = self.named_columns(all!["(", query, ")"], &types);
            let word = *self.pick(&[" join lateral ", " left join lateral "]);
            return (all!["(", left, word, right, " on true)"], left_scope.beside(right_scope));
        }
        let (right, right_scope) = self.relation(0);
        let link = self.link(&left_scope, &right_scope);
        let scope = left_scope.beside(right_scope);
        let Some(link) = link else { return (all!["(", left, " cross join ", right, ")"], scope) };
        let word = *self.pick(&[" join ", " join ", " left join ", " left join ", " right join ", " full join "]);
        // PostgreSQL joins fully by equalities only.
        let more = if word == " full join " {
            Piece::All(Vec::new())
        } else {
            self.perhaps(0.3, |maker| all![" and ", maker.value(Type::Bool, &scope, 1)])
        };
        (all!["(", left, word, right, " on ", link, more, ")"], scope)
    }

    /// An equality between two relations, if they have anything of the same type.
    pub(super) fn link(&mut self, left: &Scope, right: &Scope) -> Option<Piece> {
        let pair = |left: &Visible| right.of(left.of).into_iter().map(|right| all![&left.piece, " = ", right]).collect::<Vec<_>>();
        let pairs: Vec<Piece> = left.exact().into_iter().flat_map(pair).collect();
        (!pairs.is_empty()).then(|| self.pick(&pairs).clone())
    }
}

/// `c1, c2, c3`
fn numbered(types: &[Type]) -> String {
    (1..=types.len()).map(|n| format!("c{n}")).collect::<Vec<_>>().join(", ")
}

/// An order without ties, of which nothing can be left out.
fn together(keys: &[Piece]) -> String {
    keys.iter().map(Piece::text).collect::<Vec<_>>().join(", ")
}

/// Whether an aggregate can be a window function: not with DISTINCT or an order of its own.
fn plain_aggregate(aggregate: &Piece) -> bool {
    let text = aggregate.text();
    !text.contains("(distinct ") && !text.contains(" order by ")
}
