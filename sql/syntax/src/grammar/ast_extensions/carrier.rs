//! The encoding of the typed nodes in sqlparser's tree.
//!
//! A carrier is either marked by a [`Tag`], or has a shape that the grammar builds for nothing else. A tag is an unquoted identifier that
//! no name can equal: the lexer folds unquoted names to lower case and allows no brackets in them.
//!
//! The catalog stores views and expressions as the text that their trees print, so the carriers of queries must not change. Most print
//! as what users write. Those marked * print differently, and the grammar has a rule that reads that text into the typed node.
//!
//! | node | carrier |
//! |---|---|
//! | `ExprNode` | `Expr::Prefixed` with the tag or the operator; `RowKey` is the tag alone |
//! | `RowsFrom` | a function named by the tag; a call with column definitions is a cast to them * |
//! | `FrameEnd` | the frame's end, as `tag end FOLLOWING` * |
//! | `Search`, `Cycle` | settings of the CTE's query * |
//! | `Locking` | a tag before the relation's name * |
//! | `Step` | a function among the parts of the target's name |
//! | `Arbiter` | no columns, and a predicate that is a row of the elements and the real predicate |
//! | `ArbiterKey` | the element; with a class, under COLLATE with the tag before the name of the class |
//! | `Sample` | the quantity is the call; a seed that is not a constant is the call's FILTER * |
//! | `MergeOverriding` | the insert's predicate |
//! | `ReturningAliases` | the first item of the list; `catalog::pinned::changes` prints it without a comma |

use std::borrow::Cow;

use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{
    CastKind, ConflictTarget, DataType, Expr, FunctionArg, FunctionArgExpr, Ident, InsertOverriding, LockClause, LockType, MergeInsertExpr,
    ObjectName, ObjectNamePart, ObjectNamePartFunction, Query, SelectItem, Setting, TableSample, TableSampleModifier, TableSampleQuantity,
    TableSampleSeed, TableSampleSeedModifier, Value, ValueWithSpan, WindowFrame, WindowFrameBound as Bound,
};
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

use super::{
    Arbiter, ArbiterKey, AssignmentPath, Cycle, Exclusion, ExprNode, FrameEnd, Locking, MarkValues, MergeOverriding, ReturnedRow,
    ReturningAliases, RowsFrom, RowsFromFunction, Sample, Search, SearchOrder, Step, Strength,
};
use crate::grammar::CloneTree;
use crate::grammar::call::function;
use crate::grammar::names::{object, object_of};
use crate::grammar::operators::is_operator_char;
use crate::grammar::parser::keyword;

/// Declares [`Tag`] and both directions of its spelling from one list.
macro_rules! tags {
    ($($tag:ident $text:literal,)*) => {
        /// The mark of a carrier.
        #[derive(Clone, Copy, PartialEq, Eq)]
        enum Tag {
            $($tag,)*
        }

        impl Tag {
            fn ident(self, span: Span) -> Ident {
                keyword(match self { $(Tag::$tag => $text,)* }, span)
            }

            fn of(ident: &Ident) -> Option<Tag> {
                match (ident.quote_style, ident.value.as_str()) {
                    $((None, $text) => Some(Tag::$tag),)*
                    _ => None,
                }
            }
        }
    };
}

tags! {
    Symmetric "SYMMETRIC",
    Variadic "VARIADIC",
    Distinct "DISTINCT",
    CurrentOf "CURRENT OF",
    CurrentRowOf "CURRENT ROW OF",
    RowKey "ROW KEY",
    Assigned "ASSIGNED",
    RowsFrom "ROWS FROM",
    ExcludeCurrentRow "EXCLUDE CURRENT ROW",
    ExcludeGroup "EXCLUDE GROUP",
    ExcludeTies "EXCLUDE TIES",
    CurrentRow "CURRENT ROW",
    UnboundedPreceding "UNBOUNDED PRECEDING",
    UnboundedFollowing "UNBOUNDED FOLLOWING",
    Preceding "PRECEDING",
    Following "FOLLOWING",
    SearchBreadth "SEARCH BREADTH",
    SearchDepth "SEARCH DEPTH",
    Cycle "CYCLE",
    KeyShare "KEY SHARE",
    NoKeyUpdate "NO KEY UPDATE",
    Element "[]",
    Slice "[:]",
    OperatorClass "OPERATOR CLASS",
    OverridingSystem "SYSTEM",
    OverridingUser "USER",
    ReturningWith "WITH",
    OldAs "OLD AS",
    NewAs "NEW AS",
}

impl Tag {
    /// The tag as an expression without an operand.
    fn alone(self, span: Span) -> Expr {
        Expr::Identifier(self.ident(span))
    }

    /// The tag as a prefix of `operand`.
    fn before(self, operand: Expr, span: Span) -> Expr {
        Expr::Prefixed { prefix: self.ident(span), value: Box::new(operand) }
    }
}

/// The inverse of [`Tag::alone`] and [`Tag::before`].
fn tagged(expr: &Expr) -> Option<(Tag, Option<&Expr>)> {
    match expr {
        Expr::Identifier(ident) => Some((Tag::of(ident)?, None)),
        Expr::Prefixed { prefix, value } => Some((Tag::of(prefix)?, Some(value))),
        _ => None,
    }
}

fn as_tuple(expr: &Expr) -> Option<&[Expr]> {
    if let Expr::Tuple(items) = expr { Some(items) } else { None }
}

fn as_ident(expr: &Expr) -> Option<&Ident> {
    if let Expr::Identifier(ident) = expr { Some(ident) } else { None }
}

fn string(text: &str) -> Expr {
    Expr::Value(Value::SingleQuotedString(text.to_owned()).with_empty_span())
}

fn as_string(expr: &Expr) -> Option<&str> {
    if let Expr::Value(ValueWithSpan { value: Value::SingleQuotedString(text), .. }) = expr { Some(text) } else { None }
}

fn name_list(names: Vec<Ident>) -> Expr {
    Expr::Tuple(names.into_iter().map(Expr::Identifier).collect())
}

fn as_name_list(expr: &Expr) -> Option<Vec<Ident>> {
    as_tuple(expr)?.iter().map(|item| as_ident(item).cloned()).collect()
}

fn argument(expr: Expr) -> FunctionArg {
    FunctionArg::Unnamed(FunctionArgExpr::Expr(expr))
}

fn as_argument(argument: &FunctionArg) -> Option<&Expr> {
    if let FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) = argument { Some(expr) } else { None }
}

impl ExprNode<'_, Expr> {
    /// Stores the node in an expression. `span` is the position of its keyword or operator.
    pub fn into_expr(self, span: Span) -> Expr {
        match self {
            ExprNode::PrefixOperator { name, operand } => {
                let prefix = if name.contains('.') { keyword(&format!("OPERATOR({name})"), span) } else { keyword(name, span) };
                Expr::Prefixed { prefix, value: Box::new(operand) }
            }
            ExprNode::SymmetricBound { low } => Tag::Symmetric.before(low, span),
            ExprNode::Variadic { argument } => Tag::Variadic.before(argument, span),
            ExprNode::DistinctGrouping { first } => Tag::Distinct.before(first, span),
            ExprNode::CurrentOf { cursor } => Tag::CurrentOf.before(Expr::Identifier(cursor.clone()), span),
            ExprNode::CurrentRow { cursor, table, key } => {
                let items = [string(cursor), string(&table.to_string())].into_iter().chain(key.into_iter().map(string));
                Tag::CurrentRowOf.before(Expr::Tuple(items.collect()), span)
            }
            ExprNode::RowKey => Tag::RowKey.alone(span),
            ExprNode::Assignment { target, value } => {
                let target = Expr::QualifiedWildcard(target.into_owned(), AttachedToken(TokenWithSpan { token: Token::EOF, span }));
                Tag::Assigned.before(Expr::Tuple(vec![target, value]), span)
            }
        }
    }
}

impl<'a> ExprNode<'a> {
    /// The node in `expr`; `None` for an ordinary expression.
    pub fn of(expr: &'a Expr) -> Option<Self> {
        if let Expr::Prefixed { prefix, value } = expr
            && let Some(name) = operator_name(prefix)
        {
            return Some(ExprNode::PrefixOperator { name, operand: &**value });
        }
        Some(match tagged(expr)? {
            (Tag::Symmetric, Some(low)) => ExprNode::SymmetricBound { low },
            (Tag::Variadic, Some(argument)) => ExprNode::Variadic { argument },
            (Tag::Distinct, Some(first)) => ExprNode::DistinctGrouping { first },
            (Tag::CurrentOf, Some(cursor)) => ExprNode::CurrentOf { cursor: as_ident(cursor)? },
            (Tag::CurrentRowOf, Some(items)) => {
                let [cursor, table, key @ ..] = as_tuple(items)? else { return None };
                let key = key.iter().map(as_string).collect::<Option<_>>()?;
                ExprNode::CurrentRow { cursor: as_string(cursor)?, table: as_string(table)?.parse().ok()?, key }
            }
            (Tag::RowKey, None) => ExprNode::RowKey,
            (Tag::Assigned, Some(items)) => {
                let [Expr::QualifiedWildcard(target, _), value] = as_tuple(items)? else { return None };
                ExprNode::Assignment { target: Cow::Borrowed(target), value }
            }
            _ => return None,
        })
    }
}

fn operator_name(prefix: &Ident) -> Option<&str> {
    let name = prefix.value.strip_prefix("OPERATOR(").and_then(|name| name.strip_suffix(')')).unwrap_or(&prefix.value);
    (prefix.quote_style.is_none() && name.bytes().last().is_some_and(is_operator_char)).then_some(name)
}

impl RowsFrom<'_, Expr> {
    /// Stores the node as the name and the arguments of a function in FROM.
    pub(in crate::grammar) fn into_call(self, span: Span) -> (ObjectName, Vec<FunctionArg>) {
        let arguments = self.functions.into_iter().map(|RowsFromFunction { call, columns }| {
            if columns.is_empty() {
                return argument(call);
            }
            let data_type = DataType::Table(Some(columns.into_owned()));
            argument(Expr::Cast { kind: CastKind::Cast, expr: Box::new(call), data_type, format: None })
        });
        (object(Tag::RowsFrom.ident(span)), arguments.collect())
    }
}

impl<'a> RowsFrom<'a> {
    /// The node in a function in FROM; `None` for an ordinary function.
    pub fn of(name: &ObjectName, arguments: &'a [FunctionArg]) -> Option<Self> {
        if !matches!(&name.0[..], [ObjectNamePart::Identifier(ident)] if Tag::of(ident) == Some(Tag::RowsFrom)) {
            return None;
        }
        let functions = arguments.iter().filter_map(as_argument).map(|item| match item {
            Expr::Cast { expr, data_type: DataType::Table(Some(columns)), .. } => {
                RowsFromFunction { call: &**expr, columns: Cow::Borrowed(&columns[..]) }
            }
            call => RowsFromFunction { call, columns: Cow::default() },
        });
        Some(RowsFrom { functions: functions.collect() })
    }
}

impl ArbiterKey<'_, Expr> {
    /// Stores the node as an element of a conflict target.
    pub(in crate::grammar) fn into_expr(self, span: Span) -> Expr {
        let Some(class) = self.class else { return self.element };
        Expr::Collate { expr: Box::new(self.element), collation: ObjectName::from(vec![Tag::OperatorClass.ident(span), class.clone()]) }
    }
}

impl<'a> ArbiterKey<'a> {
    /// The node in an element of a conflict target.
    pub fn of(element: &'a Expr) -> Self {
        if let Expr::Collate { expr, collation } = element
            && let [ObjectNamePart::Identifier(tag), ObjectNamePart::Identifier(class)] = &collation.0[..]
            && Tag::of(tag) == Some(Tag::OperatorClass)
        {
            return ArbiterKey { element: expr, class: Some(class) };
        }
        ArbiterKey { element, class: None }
    }
}

impl FrameEnd {
    /// Stores the node as the `end_bound` of a frame.
    pub(in crate::grammar) fn into_bound(self) -> Option<Bound> {
        let tag = match self.exclusion {
            None => return self.bound,
            Some(Exclusion::CurrentRow) => Tag::ExcludeCurrentRow,
            Some(Exclusion::Group) => Tag::ExcludeGroup,
            Some(Exclusion::Ties) => Tag::ExcludeTies,
        };
        let span = Span::empty();
        let end = match self.bound {
            None | Some(Bound::CurrentRow) => Tag::CurrentRow.alone(span),
            Some(Bound::Preceding(None)) => Tag::UnboundedPreceding.alone(span),
            Some(Bound::Following(None)) => Tag::UnboundedFollowing.alone(span),
            Some(Bound::Preceding(Some(offset))) => Tag::Preceding.before(*offset, span),
            Some(Bound::Following(Some(offset))) => Tag::Following.before(*offset, span),
        };
        Some(Bound::Following(Some(Box::new(tag.before(end, span)))))
    }

    /// The end of `frame`. Use this instead of its `end_bound`.
    pub fn of(frame: &WindowFrame) -> Self {
        Self::with_exclusion(frame).unwrap_or_else(|| FrameEnd { bound: frame.end_bound.clone(), exclusion: None })
    }

    fn with_exclusion(frame: &WindowFrame) -> Option<Self> {
        let Some(Bound::Following(Some(carrier))) = &frame.end_bound else { return None };
        let (exclusion, end) = match tagged(carrier)? {
            (Tag::ExcludeCurrentRow, Some(end)) => (Exclusion::CurrentRow, end),
            (Tag::ExcludeGroup, Some(end)) => (Exclusion::Group, end),
            (Tag::ExcludeTies, Some(end)) => (Exclusion::Ties, end),
            _ => return None,
        };
        let bound = match tagged(end)? {
            (Tag::CurrentRow, None) => Bound::CurrentRow,
            (Tag::UnboundedPreceding, None) => Bound::Preceding(None),
            (Tag::UnboundedFollowing, None) => Bound::Following(None),
            (Tag::Preceding, Some(offset)) => Bound::Preceding(Some(Box::new(offset.clone_tree()))),
            (Tag::Following, Some(offset)) => Bound::Following(Some(Box::new(offset.clone_tree()))),
            _ => return None,
        };
        Some(FrameEnd { bound: Some(bound), exclusion: Some(exclusion) })
    }
}

impl Search {
    /// Stores the clause in the query of its CTE.
    pub(in crate::grammar) fn attach(self, query: &mut Query) {
        let tag = match self.order {
            SearchOrder::BreadthFirst => Tag::SearchBreadth,
            SearchOrder::DepthFirst => Tag::SearchDepth,
        };
        let value = Expr::Tuple(vec![name_list(self.by), Expr::Identifier(self.set)]);
        query.settings.get_or_insert_default().push(Setting { key: tag.ident(self.span), value });
    }

    /// The clause of the CTE with this query.
    pub fn of(query: &Query) -> Option<Self> {
        query.settings.iter().flatten().find_map(|Setting { key, value }| {
            let order = match Tag::of(key)? {
                Tag::SearchBreadth => SearchOrder::BreadthFirst,
                Tag::SearchDepth => SearchOrder::DepthFirst,
                _ => return None,
            };
            let [by, Expr::Identifier(set)] = as_tuple(value)? else { return None };
            Some(Search { order, by: as_name_list(by)?, set: set.clone(), span: key.span })
        })
    }
}

impl Cycle {
    /// Stores the clause in the query of its CTE.
    pub(in crate::grammar) fn attach(self, query: &mut Query) {
        let mut items = vec![name_list(self.columns), Expr::Identifier(self.mark), Expr::Identifier(self.path)];
        if let Some(MarkValues { cycle, default }) = self.values {
            items.extend([cycle, default]);
        }
        query.settings.get_or_insert_default().push(Setting { key: Tag::Cycle.ident(self.span), value: Expr::Tuple(items) });
    }

    /// The clause of the CTE with this query.
    pub fn of(query: &Query) -> Option<Self> {
        let Setting { key, value } = query.settings.iter().flatten().find(|setting| Tag::of(&setting.key) == Some(Tag::Cycle))?;
        let [columns, Expr::Identifier(mark), Expr::Identifier(path), values @ ..] = as_tuple(value)? else { return None };
        let values = if let [cycle, default] = values {
            Some(MarkValues { cycle: cycle.clone_tree(), default: default.clone_tree() })
        } else {
            None
        };
        Some(Cycle { columns: as_name_list(columns)?, mark: mark.clone(), values, path: path.clone(), span: key.span })
    }
}

impl<'a> Locking<'a> {
    /// Stores the node in a locking clause.
    pub(in crate::grammar) fn into_clause(self, span: Span) -> LockClause {
        let (lock_type, tag) = match self.strength {
            Strength::KeyShare => (LockType::Share, Some(Tag::KeyShare)),
            Strength::Share => (LockType::Share, None),
            Strength::NoKeyUpdate => (LockType::Update, Some(Tag::NoKeyUpdate)),
            Strength::Update => (LockType::Update, None),
        };
        let parts: Vec<Ident> = tag.map(|tag| tag.ident(span)).into_iter().chain(self.relation.cloned()).collect();
        LockClause { lock_type, of: (!parts.is_empty()).then(|| object_of(parts)), nonblock: self.nonblock }
    }

    /// The node in `clause`. Use this instead of its fields.
    pub fn of(clause: &'a LockClause) -> Self {
        let mut parts = clause.of.iter().flat_map(|name| &name.0).filter_map(ObjectNamePart::as_ident);
        let first = parts.next();
        let (strength, relation) = match (first.and_then(Tag::of), clause.lock_type) {
            (Some(Tag::KeyShare), _) => (Strength::KeyShare, parts.next()),
            (Some(Tag::NoKeyUpdate), _) => (Strength::NoKeyUpdate, parts.next()),
            (_, LockType::Share) => (Strength::Share, first),
            (_, LockType::Update) => (Strength::Update, first),
        };
        Locking { strength, relation, nonblock: clause.nonblock }
    }
}

impl Step<'_, Expr> {
    /// Stores the step as a part of its target's name.
    pub(in crate::grammar) fn into_part(self, span: Span) -> ObjectNamePart {
        let bound = |bound: Option<Expr>| bound.map_or(FunctionArg::Unnamed(FunctionArgExpr::Wildcard), argument);
        let (tag, args) = match self {
            Step::Field { name } => return ObjectNamePart::Identifier(name.clone()),
            Step::Element { index } => (Tag::Element, vec![argument(index)]),
            Step::Slice { lower, upper } => (Tag::Slice, vec![bound(lower), bound(upper)]),
        };
        ObjectNamePart::Function(ObjectNamePartFunction { name: tag.ident(span), args })
    }
}

impl<'a> AssignmentPath<'a> {
    /// The node in a name that [`Parser::assigned_name`](crate::grammar::Parser::assigned_name) returned.
    pub fn of(target: &'a ObjectName) -> Option<Self> {
        let (name, rest) = target.0.split_first()?;
        let steps = rest.iter().map(|part| match part {
            ObjectNamePart::Identifier(name) => Some(Step::Field { name }),
            ObjectNamePart::Function(subscript) => match (Tag::of(&subscript.name)?, &subscript.args[..]) {
                (Tag::Element, [index]) => Some(Step::Element { index: as_argument(index)? }),
                (Tag::Slice, [lower, upper]) => Some(Step::Slice { lower: as_argument(lower), upper: as_argument(upper) }),
                _ => None,
            },
        });
        Some(AssignmentPath { name: name.as_ident()?, steps: steps.collect::<Option<_>>()? })
    }
}

impl Arbiter<'_, Expr> {
    /// Stores the node in a conflict target.
    pub(in crate::grammar) fn into_target(self) -> ConflictTarget {
        match self {
            Arbiter::Constraint { name } => ConflictTarget::OnConstraint(name.clone()),
            Arbiter::Index { elements, predicate } => {
                if let Some(columns) = elements.iter().map(|element| as_ident(element).cloned()).collect() {
                    return ConflictTarget::Columns { columns, predicate };
                }
                let items = std::iter::once(Expr::Tuple(elements.into_owned())).chain(predicate);
                ConflictTarget::Columns { columns: Vec::new(), predicate: Some(Expr::Tuple(items.collect())) }
            }
        }
    }
}

impl<'a> Arbiter<'a> {
    /// The node in `target`. Use this instead of its fields.
    pub fn of(target: &'a ConflictTarget) -> Self {
        let (columns, predicate) = match target {
            ConflictTarget::OnConstraint(name) => return Arbiter::Constraint { name },
            ConflictTarget::Columns { columns, predicate } => (columns, predicate.as_ref()),
        };
        match predicate.and_then(as_tuple) {
            Some([Expr::Tuple(elements), predicate @ ..]) if columns.is_empty() => {
                Arbiter::Index { elements: Cow::Borrowed(elements), predicate: predicate.first() }
            }
            _ => Arbiter::Index { elements: columns.iter().cloned().map(Expr::Identifier).collect(), predicate },
        }
    }
}

impl<'a> Sample<'a> {
    /// Stores the node in a table sample.
    pub(in crate::grammar) fn into_sample(self) -> TableSample {
        let mut call = function(self.method.clone(), self.arguments.into_owned());
        let seed = match self.seed.map(Cow::into_owned) {
            Some(Expr::Value(value)) => Some(TableSampleSeed { modifier: TableSampleSeedModifier::Repeatable, value }),
            other => {
                call.filter = other.map(Box::new);
                None
            }
        };
        let quantity = TableSampleQuantity { parenthesized: false, value: Expr::Function(call), unit: None };
        TableSample { modifier: TableSampleModifier::TableSample, name: None, quantity: Some(quantity), seed, bucket: None, offset: None }
    }

    /// The node in `sample`; `None` if the grammar did not build it.
    pub fn of(sample: &'a TableSample) -> Option<Self> {
        let Expr::Function(call) = &sample.quantity.as_ref()?.value else { return None };
        let constant = sample.seed.as_ref().map(|seed| Cow::Owned(Expr::Value(seed.value.clone())));
        let seed = constant.or(call.filter.as_deref().map(Cow::Borrowed));
        Some(Sample { method: &call.name, arguments: Cow::Borrowed(&call.args), seed })
    }
}

impl MergeOverriding {
    /// Stores the clause in its INSERT action.
    pub(in crate::grammar) fn attach(self, insert: &mut MergeInsertExpr) {
        let tag = match self.kind {
            InsertOverriding::System => Tag::OverridingSystem,
            InsertOverriding::User => Tag::OverridingUser,
        };
        insert.insert_predicate = Some(tag.alone(Span::empty()));
    }

    /// The clause of `insert`.
    pub fn of(insert: &MergeInsertExpr) -> Option<Self> {
        match tagged(insert.insert_predicate.as_ref()?)? {
            (Tag::OverridingSystem, None) => Some(MergeOverriding { kind: InsertOverriding::System }),
            (Tag::OverridingUser, None) => Some(MergeOverriding { kind: InsertOverriding::User }),
            _ => None,
        }
    }
}

impl ReturningAliases {
    /// The item that stands before the list.
    pub(in crate::grammar) fn into_item(self, span: Span) -> SelectItem {
        let alias = |(row, name): (ReturnedRow, Ident)| {
            let (tag, span) = (if row == ReturnedRow::Old { Tag::OldAs } else { Tag::NewAs }, name.span);
            tag.before(Expr::Identifier(name), span)
        };
        SelectItem::UnnamedExpr(Tag::ReturningWith.before(Expr::Tuple(self.aliases.into_iter().map(alias).collect()), span))
    }

    /// The clause, if `item` is one.
    pub fn of(item: &SelectItem) -> Option<Self> {
        let SelectItem::UnnamedExpr(expr) = item else { return None };
        let (Tag::ReturningWith, Some(Expr::Tuple(aliases))) = tagged(expr)? else { return None };
        let alias = |alias: &Expr| match tagged(alias)? {
            (Tag::OldAs, Some(Expr::Identifier(name))) => Some((ReturnedRow::Old, name.clone())),
            (Tag::NewAs, Some(Expr::Identifier(name))) => Some((ReturnedRow::New, name.clone())),
            _ => None,
        };
        Some(ReturningAliases { aliases: aliases.iter().map(alias).collect::<Option<_>>()? })
    }
}
