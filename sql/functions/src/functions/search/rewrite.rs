//! `ts_rewrite`: a part of a query replaced by another. `&` and `|` are seen as lists whose order does not matter, so that `a & c` is found in `a & b & c`.

use std::cmp::Ordering;

use crate::cancel;
use crate::error::Result;
use crate::types::json::MAX_DEPTH;
use crate::types::limits;
use crate::types::other::tsquery::{Query, Term};

#[derive(Clone)]
enum Node {
    Term(Term),
    Not(Box<Tree>),
    And(Vec<Tree>),
    Or(Vec<Tree>),
    Phrase(Box<[Tree; 2]>, u16),
    /// What was put in, where nothing more is replaced.
    New(Query),
}

#[derive(Clone)]
struct Tree(Node);

impl Tree {
    fn of(query: &Query) -> Tree {
        Tree(match query {
            Query::Term(t) => Node::Term(t.clone()),
            Query::Not(q) => Node::Not(Box::new(Tree::of(q))),
            Query::Phrase(p, n) => Node::Phrase(Box::new([Tree::of(&p.0), Tree::of(&p.1)]), *n),
            Query::And(p) | Query::Or(p) => {
                let mut parts = Vec::new();
                for side in [Tree::of(&p.0), Tree::of(&p.1)] {
                    match (query, side.0) {
                        (Query::And(_), Node::And(inner)) | (Query::Or(_), Node::Or(inner)) => parts.extend(inner),
                        (_, other) => parts.push(Tree(other)),
                    }
                }
                cancel::check_or_unwind();
                parts.sort_by(Tree::order);
                if matches!(query, Query::And(_)) { Node::And(parts) } else { Node::Or(parts) }
            }
        })
    }

    fn into_query(self) -> Query {
        let joined = |mut parts: Vec<Tree>, join: fn(Box<(Query, Query)>) -> Query| {
            // PostgreSQL joins the first two, the second one in front, then the last with that, and so on; so its answers are written.
            let mut whole = parts.remove(0).into_query();
            while !parts.is_empty() {
                whole = join(Box::new((parts.swap_remove(0).into_query(), whole)));
            }
            whole
        };
        match self.0 {
            Node::Term(t) => Query::Term(t),
            Node::Not(t) => Query::Not(Box::new(t.into_query())),
            Node::And(parts) => joined(parts, Query::And),
            Node::Or(parts) => joined(parts, Query::Or),
            Node::Phrase(p, n) => {
                let [a, b] = *p;
                Query::Phrase(Box::new((a.into_query(), b.into_query())), n)
            }
            Node::New(q) => q,
        }
    }

    fn parts(&self) -> &[Tree] {
        match &self.0 {
            Node::Term(_) | Node::New(_) => &[],
            Node::Not(t) => std::slice::from_ref(t),
            Node::And(parts) | Node::Or(parts) => parts,
            Node::Phrase(p, _) => &p[..],
        }
    }

    /// PostgreSQL's order of the parts, which shows in what it writes.
    fn order(a: &Tree, b: &Tree) -> Ordering {
        let kind = |t: &Tree| match &t.0 {
            Node::New(q) => q.kind_rank(),
            Node::Phrase(..) => 0,
            Node::Or(_) => 1,
            Node::And(_) => 2,
            Node::Not(_) => 3,
            Node::Term(_) => 4,
        };
        let by_kind = kind(a).cmp(&kind(b));
        if by_kind.is_ne() {
            return by_kind;
        }
        match (&a.0, &b.0) {
            (Node::New(q), _) => Tree::order(&Tree::of(q), b),
            (_, Node::New(q)) => Tree::order(a, &Tree::of(q)),
            (Node::Term(s), Node::Term(t)) => s.order(t),
            _ => {
                let (p, q) = (a.parts(), b.parts());
                let mut each: Vec<Ordering> = p.iter().zip(q).map(|(x, y)| Tree::order(x, y)).collect();
                if matches!(a.0, Node::Phrase(..)) {
                    each.reverse();
                }
                let parts = || each.iter().copied().find(|o| o.is_ne()).unwrap_or(Ordering::Equal);
                q.len().cmp(&p.len()).then_with(parts).then_with(|| match (&a.0, &b.0) {
                    (Node::Phrase(_, m), Node::Phrase(_, n)) => n.cmp(m),
                    _ => Ordering::Equal,
                })
            }
        }
    }

    /// The tree with `target` replaced by `with`; None if nothing is left.
    fn replaced(self, target: &Tree, with: Option<&Query>) -> Option<Tree> {
        if matches!(self.0, Node::New(_)) {
            return Some(self);
        }
        if Tree::order(&self, target).is_eq() {
            return with.map(|q| Tree(Node::New(q.clone())));
        }
        let many = |mut parts: Vec<Tree>, sought: Option<&Vec<Tree>>, make: fn(Vec<Tree>) -> Node| {
            if let Some(sought) = sought.filter(|s| s.len() < parts.len()) {
                let mut rest = parts.clone();
                let found = sought.iter().all(|s| {
                    let at = rest.iter().position(|p| Tree::order(p, s).is_eq());
                    at.map(|i| rest.remove(i)).is_some()
                });
                if found {
                    parts = rest;
                    parts.extend(with.map(|q| Tree(Node::New(q.clone()))));
                    parts.sort_by(Tree::order);
                }
            }
            let mut parts: Vec<Tree> = parts.into_iter().filter_map(|p| p.replaced(target, with)).collect();
            if parts.len() < 2 { parts.pop() } else { Some(Tree(make(parts))) }
        };
        match self.0 {
            Node::And(parts) => many(parts, if let Node::And(s) = &target.0 { Some(s) } else { None }, Node::And),
            Node::Or(parts) => many(parts, if let Node::Or(s) = &target.0 { Some(s) } else { None }, Node::Or),
            Node::Not(inner) => inner.replaced(target, with).map(|t| Tree(Node::Not(Box::new(t)))),
            Node::Phrase(p, n) => {
                let [a, b] = *p;
                match (a.replaced(target, with), b.replaced(target, with)) {
                    (Some(a), Some(b)) => Some(Tree(Node::Phrase(Box::new([a, b]), n))),
                    (a, b) => a.or(b),
                }
            }
            node => Some(Tree(node)),
        }
    }
}

/// The query with its operands in PostgreSQL's order, as the form of `ts_rewrite` with a query of rules returns it.
pub(super) fn sorted(query: &Query) -> Result<Query> {
    if query.depth() > MAX_DEPTH {
        return Err(limits::too_deep("tsquery", MAX_DEPTH));
    }
    cancel::catch(|| Tree::of(query).into_query())
}

/// `ts_rewrite(query, target, substitute)`
pub(super) fn rewrite(query: &Query, target: &Query, with: Option<&Query>) -> Result<Option<Query>> {
    // Rewriting recurses without growing the stack, and stored queries may be deeper than the limit.
    if query.depth().max(target.depth()) > MAX_DEPTH {
        return Err(limits::too_deep("tsquery", MAX_DEPTH));
    }
    cancel::catch(|| Tree::of(query).replaced(&Tree::of(target), with).map(Tree::into_query))
}
