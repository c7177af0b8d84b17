//! Statements as trees that know what can be left out of them, so that one small search makes every kind of statement smaller.
//!
//! A piece offers everything that is one step smaller than itself. Most of it is no statement any more (a table is gone whose columns are still
//! named); the servers say so, and the search goes on with the next one. So the trees need to know nothing about SQL.

use super::types::Type;

/// What can stand for each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// An expression of a type.
    Value(Type),
    /// An expression of a class of types, known by the class's simplest expression.
    Class(&'static str),
    /// A query.
    Query,
    /// What stands behind FROM.
    Relation,
}

/// A part of a statement.
#[derive(Clone, Debug)]
pub enum Piece {
    /// Words as they are.
    Text(String),
    /// One after the other.
    All(Vec<Piece>),
    /// What can be left out.
    Maybe(Box<Piece>),
    /// A list of which anything can be left out, as long as something stays.
    List(Vec<Piece>, &'static str),
    /// The columns of a query, which [`Piece::Positions`] counts.
    Columns(Vec<Piece>),
    /// `1, 2 desc, 3`: each column of the query by its position. The words behind them go round.
    Positions(Vec<&'static str>),
    /// Something of a kind. What is of the same kind within can stand for it.
    Whole(Kind, Box<Piece>),
}

impl From<&str> for Piece {
    fn from(text: &str) -> Self {
        Piece::Text(text.to_owned())
    }
}

impl From<String> for Piece {
    fn from(text: String) -> Self {
        Piece::Text(text)
    }
}

impl From<&Piece> for Piece {
    fn from(piece: &Piece) -> Self {
        piece.clone()
    }
}

/// Pieces and texts, one after the other.
macro_rules! all {
    ($($part:expr),* $(,)?) => { $crate::random::piece::Piece::All(vec![$($crate::random::piece::Piece::from($part)),*]) };
}
pub(super) use all;

impl Piece {
    /// An expression of a type.
    pub fn value(of: Type, body: impl Into<Piece>) -> Piece {
        Piece::Whole(Kind::Value(of), Box::new(body.into()))
    }

    /// A query.
    pub fn query(body: impl Into<Piece>) -> Piece {
        Piece::Whole(Kind::Query, Box::new(body.into()))
    }

    /// What can be left out.
    pub fn maybe(body: impl Into<Piece>) -> Piece {
        Piece::Maybe(Box::new(body.into()))
    }

    /// Its text.
    pub fn text(&self) -> String {
        let mut text = String::new();
        self.write(&mut text, &mut 0);
        text
    }

    /// `columns` is how many the query around it has, as far as it is written; 0 before its list.
    fn write(&self, text: &mut String, columns: &mut usize) {
        match self {
            Piece::Text(words) => text.push_str(words),
            Piece::All(parts) => parts.iter().for_each(|part| part.write(text, columns)),
            Piece::Maybe(part) => part.write(text, columns),
            Piece::List(parts, between) => write_list(parts, between, text),
            Piece::Columns(parts) => {
                *columns = parts.len();
                write_list(parts, ", ", text);
            }
            Piece::Positions(words) => {
                let position = |n: usize| format!("{n}{}", words.get(n % words.len().max(1)).unwrap_or(&""));
                text.push_str(&(1..=*columns).map(position).collect::<Vec<_>>().join(", "));
            }
            Piece::Whole(Kind::Query, body) => {
                let mut own = 0;
                body.write(text, &mut own);
                // The columns of UNION are those of its first query.
                if *columns == 0 {
                    *columns = own;
                }
            }
            Piece::Whole(_, body) => body.write(text, columns),
        }
    }

    /// Everything that is one step smaller: large steps first.
    pub fn smaller(&self) -> Vec<Piece> {
        match self {
            Piece::Text(_) | Piece::Positions(_) => Vec::new(),
            Piece::All(parts) => one_smaller(parts).map(Piece::All).collect(),
            Piece::Maybe(part) => {
                let without = matches!(**part, Piece::All(ref parts) if parts.is_empty());
                let gone = (!without).then(|| Piece::maybe(Piece::All(Vec::new())));
                gone.into_iter().chain(part.smaller().into_iter().map(Piece::maybe)).collect()
            }
            Piece::List(parts, between) => fewer(parts).chain(one_smaller(parts)).map(|parts| Piece::List(parts, between)).collect(),
            Piece::Columns(parts) => fewer(parts).chain(one_smaller(parts)).map(Piece::Columns).collect(),
            Piece::Whole(kind, body) => {
                let mut found = Vec::new();
                if let Kind::Value(of) = kind {
                    let simplest = of.simplest();
                    if !matches!(**body, Piece::Text(ref text) if *text == simplest) {
                        found.push(Piece::value(*of, simplest));
                    }
                }
                if let Kind::Class(simplest) = kind {
                    found.push(Piece::Whole(*kind, Box::new((*simplest).into())));
                }
                body.within(*kind, &mut found);
                found.extend(body.smaller().into_iter().map(|body| Piece::Whole(*kind, Box::new(body))));
                found
            }
        }
    }

    /// The same with `$1`, `$2`, … in the places of literals, which are found in that order.
    pub fn with_parameters(&self, found: &mut Vec<(Type, String)>) -> Piece {
        let mut each = |parts: &[Piece]| parts.iter().map(|part| part.with_parameters(found)).collect::<Vec<_>>();
        match self {
            Piece::Text(_) | Piece::Positions(_) => self.clone(),
            Piece::All(parts) => Piece::All(each(parts)),
            Piece::List(parts, between) => Piece::List(each(parts), between),
            Piece::Columns(parts) => Piece::Columns(each(parts)),
            Piece::Maybe(part) => Piece::maybe(part.with_parameters(found)),
            Piece::Whole(kind, body) => match (kind, &**body) {
                (Kind::Value(of), Piece::Text(text)) if of.is_literal(text) => {
                    found.push((*of, text.clone()));
                    format!("${}", found.len()).into()
                }
                _ => Piece::Whole(*kind, Box::new(body.with_parameters(found))),
            },
        }
    }

    /// Everything of a kind that stands within.
    fn within(&self, kind: Kind, found: &mut Vec<Piece>) {
        match self {
            Piece::Text(_) | Piece::Positions(_) => {}
            Piece::All(parts) | Piece::List(parts, _) | Piece::Columns(parts) => parts.iter().for_each(|part| part.within(kind, found)),
            Piece::Maybe(part) => part.within(kind, found),
            Piece::Whole(own, body) => {
                if *own == kind {
                    found.push(self.clone());
                }
                body.within(kind, found);
            }
        }
    }
}

fn write_list(parts: &[Piece], between: &str, text: &mut String) {
    for (n, part) in parts.iter().enumerate() {
        if n > 0 {
            text.push_str(between);
        }
        part.write(text, &mut 0);
    }
}

/// The list with one of its parts one step smaller.
fn one_smaller(parts: &[Piece]) -> impl Iterator<Item = Vec<Piece>> + '_ {
    parts.iter().enumerate().flat_map(move |(n, part)| {
        part.smaller().into_iter().map(move |smaller| {
            let mut parts = parts.to_vec();
            parts[n] = smaller;
            parts
        })
    })
}

/// The list without one half, without the other, and without each of its parts.
pub(super) fn fewer<T: Clone>(parts: &[T]) -> impl Iterator<Item = Vec<T>> + '_ {
    let half = parts.len() / 2;
    let halves = if parts.len() > 3 { vec![parts[..half].to_vec(), parts[half..].to_vec()] } else { Vec::new() };
    let singles = (0..parts.len()).filter(move |_| parts.len() > 1).map(move |gone| {
        let mut parts = parts.to_vec();
        parts.remove(gone);
        parts
    });
    halves.into_iter().chain(singles)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sum() -> Piece {
        Piece::value(Type::Int4, all!["(", Piece::value(Type::Int4, "x.a"), " + ", Piece::value(Type::Int4, "7"), ")"])
    }

    #[test]
    fn positions_follow_the_columns_of_their_own_query() {
        let inner = Piece::query(all!["select ", Piece::Columns(vec!["a".into(), "b".into(), "c".into()])]);
        let list = Piece::Columns(vec![all!["(", &inner, ")"], "d".into()]);
        let outer = Piece::query(all!["select ", list, " order by ", Piece::Positions(vec!["", " desc"])]);
        assert_eq!(outer.text(), "select (select a, b, c), d order by 1 desc, 2");
        let union = Piece::query(all!["(", &inner, ") union (", &inner, ") order by ", Piece::Positions(vec![""])]);
        assert_eq!(union.text(), "(select a, b, c) union (select a, b, c) order by 1, 2, 3");
    }

    #[test]
    fn a_sum_shrinks_to_a_literal_and_to_its_operands() {
        let texts: Vec<_> = sum().smaller().iter().map(Piece::text).collect();
        assert_eq!(texts, ["1", "x.a", "7", "(1 + 7)", "(x.a + 1)"]);
    }

    #[test]
    fn literals_become_parameters() {
        let mut found = Vec::new();
        assert_eq!(sum().with_parameters(&mut found).text(), "(x.a + $1)");
        assert_eq!(found, [(Type::Int4, "7".to_owned())]);
    }

    #[test]
    fn clauses_and_items_can_go() {
        let query = all!["select ", Piece::List(vec!["a".into(), "b".into()], ", "), Piece::maybe(" where c")];
        let texts: Vec<_> = query.smaller().iter().map(Piece::text).collect();
        assert_eq!(texts, ["select b where c", "select a where c", "select a, b"]);
    }
}
