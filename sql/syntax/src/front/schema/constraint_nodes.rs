//! Syntax nodes of the constraints of columns and tables.

use sqlparser::ast;

use super::nodes::{ForeignClauses, IndexElement, Parameter};

/// A constraint of a column or a table.
#[derive(Clone, Debug)]
pub struct ConstraintDefinition {
    /// CONSTRAINT name.
    pub name: Option<String>,
    /// What it demands.
    pub rule: Rule,
    /// DEFERRABLE (or INITIALLY DEFERRED, which implies it); `None`: nothing said.
    pub deferrable: Option<bool>,
    /// INITIALLY DEFERRED.
    pub initially_deferred: bool,
    /// NOT VALID.
    pub not_valid: bool,
    /// NO INHERIT.
    pub no_inherit: bool,
}

/// What a constraint demands.
#[derive(Clone, Debug)]
pub enum Rule {
    /// PRIMARY KEY or UNIQUE.
    Key(KeyDefinition),
    /// PRIMARY KEY or UNIQUE USING INDEX.
    UsingIndex {
        /// PRIMARY KEY.
        primary: bool,
        /// The index.
        index: String,
    },
    /// CHECK.
    Check(Box<ast::Expr>),
    /// FOREIGN KEY.
    Foreign(ForeignDefinition),
    /// EXCLUDE.
    Exclude(Box<ExclusionDefinition>),
    /// `NOT NULL column`, or a column's NOT NULL with a name or with NO INHERIT.
    NotNull {
        /// The column.
        column: String,
        /// It stands by itself, and not behind the column.
        is_table_constraint: bool,
    },
    /// A key whose last column has WITHOUT OVERLAPS.
    TemporalKey(KeyDefinition),
    /// `CHECK (…) NOT ENFORCED`
    UnenforcedCheck(Box<ast::Expr>),
    /// A foreign key with PERIOD or NOT ENFORCED.
    ForeignWith(ForeignDefinition, ForeignClauses),
}

/// PRIMARY KEY or UNIQUE.
#[derive(Clone, Debug, Default)]
pub struct KeyDefinition {
    /// PRIMARY KEY.
    pub primary: bool,
    /// NULLS NOT DISTINCT.
    pub nulls_not_distinct: bool,
    /// Columns.
    pub columns: Vec<String>,
    /// INCLUDE.
    pub include: Vec<String>,
    /// `WITH (…)`
    pub with: Vec<Parameter>,
    /// USING INDEX TABLESPACE.
    pub tablespace: Option<String>,
}

/// EXCLUDE.
#[derive(Clone, Debug)]
pub struct ExclusionDefinition {
    /// USING.
    pub method: Option<String>,
    /// What is compared, each with the operator behind its WITH.
    pub elements: Vec<(IndexElement, String)>,
    /// INCLUDE.
    pub include: Vec<String>,
    /// `WITH (…)`
    pub with: Vec<Parameter>,
    /// USING INDEX TABLESPACE.
    pub tablespace: Option<String>,
    /// WHERE.
    pub predicate: Option<Box<ast::Expr>>,
}

/// FOREIGN KEY.
#[derive(Clone, Debug)]
pub struct ForeignDefinition {
    /// Referencing columns.
    pub columns: Vec<String>,
    /// Referenced table.
    pub target: ast::ObjectName,
    /// Referenced columns; none: its primary key.
    pub referenced: Vec<String>,
    /// MATCH FULL.
    pub match_full: bool,
    /// ON DELETE.
    pub on_delete: ast::ReferentialAction,
    /// The columns that ON DELETE sets; none: all of them.
    pub set_on_delete: Vec<String>,
    /// ON UPDATE.
    pub on_update: ast::ReferentialAction,
}
