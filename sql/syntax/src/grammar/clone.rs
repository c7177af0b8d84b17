//! Copies of syntax trees.
//!
//! sqlparser derives `Clone`, which is inlinable, and its types contain each other. So one `clone()` of an expression compiles the copy of the
//! whole tree again in the calling module. [`CloneTree`] calls the one that this module holds.

use sqlparser::ast;

/// `Clone` for the types of a syntax tree that can contain expressions.
pub trait CloneTree {
    /// The same as `clone`.
    #[must_use]
    fn clone_tree(&self) -> Self;
}

macro_rules! compiled_here {
    ($($node:ident)*) => {
        $(impl CloneTree for ast::$node {
            #[inline(never)]
            fn clone_tree(&self) -> Self {
                self.clone()
            }
        })*
    };
}

compiled_here! {
    Statement Query SetExpr Select SelectItem Cte With TableWithJoins TableFactor TableAlias Merge
    Expr Function FunctionArg OrderByExpr WindowSpec WindowFrame DataType AccessExpr TableAliasColumnDef
}

impl<T: CloneTree> CloneTree for Box<T> {
    fn clone_tree(&self) -> Self {
        Box::new(T::clone_tree(self))
    }
}

impl<T: CloneTree> CloneTree for Option<T> {
    fn clone_tree(&self) -> Self {
        self.as_ref().map(T::clone_tree)
    }
}

impl<T: CloneTree> CloneTree for Vec<T> {
    fn clone_tree(&self) -> Self {
        self.iter().map(T::clone_tree).collect()
    }
}
