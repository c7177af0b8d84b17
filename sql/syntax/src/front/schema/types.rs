//! CREATE, ALTER and DROP of types and domains.

use sqlparser::ast;
use sqlparser::tokenizer::Token;

use crate::error::{Result, SqlError, SqlState};
use crate::front::tokens::Reader;
use crate::grammar::ast_extensions::collation_of;

/// What such a statement says.
#[derive(Clone, Debug)]
pub enum TypeStatement {
    /// `CREATE TYPE name AS ENUM (…)`
    CreateEnum {
        /// Name.
        name: ast::ObjectName,
        /// Labels in their order.
        labels: Vec<String>,
    },
    /// `CREATE TYPE name AS (…)`
    CreateComposite {
        /// Name.
        name: ast::ObjectName,
        /// Attributes.
        attributes: Vec<AttributeDefinition>,
    },
    /// `CREATE TYPE name AS RANGE (…)`
    CreateRange {
        /// Name.
        name: ast::ObjectName,
        /// Options by lower-case name; their values are types or names.
        options: Vec<(String, ast::DataType)>,
    },
    /// `CREATE DOMAIN`
    CreateDomain {
        /// Name.
        name: ast::ObjectName,
        /// The type below.
        ty: ast::DataType,
        /// What is demanded, and DEFAULT.
        clauses: Vec<DomainClause>,
    },
    /// `ALTER TYPE`, `ALTER DOMAIN`
    Alter {
        /// DOMAIN.
        domain: bool,
        /// Name.
        name: ast::ObjectName,
        /// What to do.
        action: Box<TypeAction>,
    },
    /// `DROP TYPE`, `DROP DOMAIN`
    Drop {
        /// DOMAIN.
        domain: bool,
        /// IF EXISTS.
        if_exists: bool,
        /// Names.
        names: Vec<ast::ObjectName>,
        /// CASCADE.
        cascade: bool,
    },
}

impl TypeStatement {
    /// What the statement is called.
    pub fn words(&self) -> &'static str {
        match self {
            TypeStatement::CreateEnum { .. } | TypeStatement::CreateComposite { .. } | TypeStatement::CreateRange { .. } => "CREATE TYPE",
            TypeStatement::CreateDomain { .. } => "CREATE DOMAIN",
            TypeStatement::Alter { domain: false, .. } => "ALTER TYPE",
            TypeStatement::Alter { .. } => "ALTER DOMAIN",
            TypeStatement::Drop { domain: false, .. } => "DROP TYPE",
            TypeStatement::Drop { .. } => "DROP DOMAIN",
        }
    }
}

/// An attribute of a composite type.
#[derive(Clone, Debug)]
pub struct AttributeDefinition {
    /// Name.
    pub name: String,
    /// Type. With COLLATE, it is a `TABLE` of one column that has the clause: see [`AttributeDefinition::type_and_collation`].
    pub(crate) ty: ast::DataType,
}

impl AttributeDefinition {
    /// The type, and what COLLATE names.
    pub fn type_and_collation(&self) -> (&ast::DataType, Option<&ast::ObjectName>) {
        match &self.ty {
            ast::DataType::Table(Some(columns)) if let [column] = &columns[..] => (&column.data_type, collation_of(column)),
            ty => (ty, None),
        }
    }
}

/// A clause of CREATE DOMAIN or of ALTER DOMAIN … ADD.
#[derive(Clone, Debug)]
pub enum DomainClause {
    /// DEFAULT
    Default(ast::Expr),
    /// NOT NULL
    NotNull,
    /// NULL
    Null,
    /// `[CONSTRAINT name] CHECK (…) [NOT VALID]`
    Check {
        /// Name.
        name: Option<String>,
        /// The condition.
        condition: ast::Expr,
        /// NOT VALID.
        not_valid: bool,
    },
    /// COLLATE, with a collation that orders by bytes.
    Collation(ast::ObjectName),
}

/// What ALTER TYPE or ALTER DOMAIN does.
#[derive(Clone, Debug)]
pub enum TypeAction {
    /// `ADD VALUE [IF NOT EXISTS] label [BEFORE | AFTER label]`
    AddValue {
        /// The label.
        label: String,
        /// IF NOT EXISTS.
        if_not_exists: bool,
        /// The neighbour, and whether the new label comes before it.
        place: Option<(String, bool)>,
    },
    /// RENAME VALUE.
    RenameValue {
        /// The label.
        from: String,
        /// Its new text.
        to: String,
    },
    /// RENAME TO.
    Rename(String),
    /// SET SCHEMA.
    SetSchema(String),
    /// OWNER TO.
    Owner(String),
    /// RENAME ATTRIBUTE.
    RenameAttribute {
        /// The attribute.
        from: String,
        /// Its new name.
        to: String,
    },
    /// ADD, DROP and ALTER ATTRIBUTE.
    Attributes(Vec<AttributeAction>),
    /// SET DEFAULT; DROP DEFAULT is `None`.
    SetDefault(Option<ast::Expr>),
    /// SET NOT NULL (true), DROP NOT NULL.
    SetNotNull(bool),
    /// ADD a constraint.
    AddConstraint(DomainClause),
    /// DROP CONSTRAINT.
    DropConstraint {
        /// Name.
        name: String,
        /// IF EXISTS.
        if_exists: bool,
    },
    /// RENAME CONSTRAINT.
    RenameConstraint {
        /// The constraint.
        from: String,
        /// Its new name.
        to: String,
    },
    /// VALIDATE CONSTRAINT.
    ValidateConstraint(String),
    /// A change of attributes with CASCADE, which also changes the tables of the type.
    Cascaded(Box<TypeAction>),
}

impl TypeAction {
    /// What it does to the type itself.
    pub fn without_cascade(&self) -> &TypeAction {
        if let TypeAction::Cascaded(action) = self { action } else { self }
    }

    fn cascaded_if(self, cascade: bool) -> TypeAction {
        if cascade { TypeAction::Cascaded(Box::new(self)) } else { self }
    }
}

/// What ALTER TYPE does to one attribute.
#[derive(Clone, Debug)]
pub enum AttributeAction {
    /// ADD ATTRIBUTE.
    Add(AttributeDefinition),
    /// DROP ATTRIBUTE.
    Drop {
        /// Name.
        name: String,
        /// IF EXISTS.
        if_exists: bool,
        /// CASCADE.
        cascade: bool,
    },
    /// ALTER ATTRIBUTE … TYPE.
    Retype(AttributeDefinition),
}

/// A statement that begins with CREATE, ALTER or DROP and TYPE or DOMAIN.
pub(super) fn statement(r: &mut Reader<'_>) -> Result<TypeStatement> {
    let (verb, domain) = (r.word().unwrap_or(""), r.word_at(1) == Some("domain"));
    r.at += 2;
    match verb {
        "create" if domain => create_domain(r),
        "create" => create_type(r),
        "alter" => {
            let name = r.object_name()?;
            let action = if domain { alter_domain(r)? } else { alter_type(r)? };
            Ok(TypeStatement::Alter { domain, name, action: Box::new(action) })
        }
        _ => {
            let if_exists = r.accept(&["if", "exists"]);
            let names = r.object_names()?;
            let cascade = r.accept(&["cascade"]);
            if !cascade {
                r.accept(&["restrict"]);
            }
            Ok(TypeStatement::Drop { domain, if_exists, names, cascade })
        }
    }
}

/// Elements between parentheses, with commas.
fn list<T>(r: &mut Reader<'_>, mut element: impl FnMut(&mut Reader<'_>) -> Result<T>) -> Result<Vec<T>> {
    r.expect_token(&Token::LParen)?;
    let mut out = vec![];
    if r.accept_token(&Token::RParen) {
        return Ok(out);
    }
    loop {
        out.push(element(r)?);
        if r.accept_token(&Token::RParen) {
            return Ok(out);
        }
        r.expect_token(&Token::Comma)?;
    }
}

fn attribute(r: &mut Reader<'_>) -> Result<AttributeDefinition> {
    let name = r.name()?;
    attribute_type(r, name)
}

fn attribute_type(r: &mut Reader<'_>, name: String) -> Result<AttributeDefinition> {
    let ty = r.data_type()?;
    if !r.accept(&["collate"]) {
        return Ok(AttributeDefinition { name, ty });
    }
    let options = vec![ast::ColumnOptionDef { name: None, option: ast::ColumnOption::Collation(collation(r)?) }];
    let column = ast::ColumnDef { name: ast::Ident::new(&name), data_type: ty, options };
    Ok(AttributeDefinition { name, ty: ast::DataType::Table(Some(vec![column])) })
}

fn create_type(r: &mut Reader<'_>) -> Result<TypeStatement> {
    let name = r.object_name()?;
    if !r.accept(&["as"]) {
        // Shell types, and types by functions of their own in C.
        return Err(SqlError::unsupported("CREATE TYPE of a new base type"));
    }
    if r.accept(&["enum"]) {
        return Ok(TypeStatement::CreateEnum { name, labels: list(r, |r| r.string())? });
    }
    if r.accept(&["range"]) {
        let option = |r: &mut Reader<'_>| {
            let option = r.name()?;
            r.expect_token(&Token::Eq)?;
            Ok((option, r.data_type()?))
        };
        return Ok(TypeStatement::CreateRange { name, options: list(r, option)? });
    }
    Ok(TypeStatement::CreateComposite { name, attributes: list(r, attribute)? })
}

fn create_domain(r: &mut Reader<'_>) -> Result<TypeStatement> {
    let name = r.object_name()?;
    r.accept(&["as"]);
    let ty = r.data_type()?;
    let mut clauses = vec![];
    while !r.done() {
        if r.accept(&["collate"]) {
            clauses.push(DomainClause::Collation(collation(r)?));
            continue;
        }
        clauses.push(clause(r)?);
    }
    Ok(TypeStatement::CreateDomain { name, ty, clauses })
}

fn collation(r: &mut Reader<'_>) -> Result<ast::ObjectName> {
    let name = r.object_name()?;
    match name.0.last().map(|part| part.to_string()).unwrap_or_default().trim_matches('"') {
        "C" | "POSIX" | "default" | "ucs_basic" => Ok(name),
        other => Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("collation \"{other}\" is not supported"))),
    }
}

fn clause(r: &mut Reader<'_>) -> Result<DomainClause> {
    let name = if r.accept(&["constraint"]) { Some(r.name()?) } else { None };
    if r.accept(&["not", "null"]) {
        return Ok(DomainClause::NotNull);
    }
    if r.accept(&["null"]) {
        return Ok(DomainClause::Null);
    }
    if r.accept(&["check"]) {
        r.expect_token(&Token::LParen)?;
        let condition = r.expr()?;
        r.expect_token(&Token::RParen)?;
        return Ok(DomainClause::Check { name, condition, not_valid: r.accept(&["not", "valid"]) });
    }
    if name.is_none() && r.accept(&["default"]) {
        return Ok(DomainClause::Default(default_value(r)?));
    }
    let constraint = match r.word() {
        Some("unique") => "unique",
        Some("primary") => "primary key",
        Some("references" | "foreign") => "foreign key",
        Some("exclude") => "exclusion",
        _ => return r.error(),
    };
    Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("{constraint} constraints not possible for domains")))
}

/// An expression that ends where the next clause begins: `DEFAULT 5 NOT NULL`.
fn default_value(r: &mut Reader<'_>) -> Result<ast::Expr> {
    let (rest, mut depth) = (r.rest(), 0_i64);
    let end = (0..rest.len()).find(|n| {
        match rest[*n].token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket => depth -= 1,
            _ => {}
        }
        let clause = match r.word_at(*n) {
            Some("constraint" | "check" | "default" | "collate") => true,
            Some("not") => r.word_at(n + 1) == Some("null") && (*n == 0 || r.word_at(n - 1) != Some("is")),
            Some("null") => *n > 0 && !matches!(r.word_at(n - 1), Some("is" | "not")),
            _ => false,
        };
        depth == 0 && clause
    });
    let tokens = &rest[..end.unwrap_or(rest.len())];
    let mut inner = Reader::new(r.source, tokens);
    let value = inner.expr()?;
    inner.end()?;
    r.at += tokens.len();
    Ok(value)
}

/// RENAME TO, SET SCHEMA, OWNER TO.
fn alter_name(r: &mut Reader<'_>) -> Result<Option<TypeAction>> {
    Ok(if r.accept(&["rename", "to"]) {
        Some(TypeAction::Rename(r.name()?))
    } else if r.accept(&["set", "schema"]) {
        Some(TypeAction::SetSchema(r.name()?))
    } else if r.accept(&["owner", "to"]) {
        Some(TypeAction::Owner(r.name()?))
    } else {
        None
    })
}

fn behaviour(r: &mut Reader<'_>) -> bool {
    let cascade = r.accept(&["cascade"]);
    if !cascade {
        r.accept(&["restrict"]);
    }
    cascade
}

fn alter_type(r: &mut Reader<'_>) -> Result<TypeAction> {
    if let Some(action) = alter_name(r)? {
        return Ok(action);
    }
    if r.accept(&["add", "value"]) {
        let if_not_exists = r.accept(&["if", "not", "exists"]);
        let label = r.string()?;
        let place = match (r.accept(&["before"]), r.accept(&["after"])) {
            (false, false) => None,
            (before, _) => Some((r.string()?, before)),
        };
        return Ok(TypeAction::AddValue { label, if_not_exists, place });
    }
    if r.accept(&["rename", "value"]) {
        let from = r.string()?;
        r.expect(&["to"])?;
        return Ok(TypeAction::RenameValue { from, to: r.string()? });
    }
    if r.accept(&["rename", "attribute"]) {
        let from = r.name()?;
        r.expect(&["to"])?;
        let to = r.name()?;
        return Ok(TypeAction::RenameAttribute { from, to }.cascaded_if(behaviour(r)));
    }
    let (mut actions, mut cascade) = (vec![], true);
    loop {
        actions.push(if r.accept(&["add", "attribute"]) {
            AttributeAction::Add(attribute(r)?)
        } else if r.accept(&["drop", "attribute"]) {
            let if_exists = r.accept(&["if", "exists"]);
            AttributeAction::Drop { name: r.name()?, if_exists, cascade: r.accept(&["cascade"]) }
        } else {
            r.expect(&["alter", "attribute"])?;
            let name = r.name()?;
            r.accept(&["set", "data"]);
            r.expect(&["type"])?;
            AttributeAction::Retype(attribute_type(r, name)?)
        });
        cascade &= matches!(actions.last(), Some(AttributeAction::Drop { cascade: true, .. })) || behaviour(r);
        if !r.accept_token(&Token::Comma) {
            return Ok(TypeAction::Attributes(actions).cascaded_if(cascade));
        }
    }
}

fn alter_domain(r: &mut Reader<'_>) -> Result<TypeAction> {
    if let Some(action) = alter_name(r)? {
        return Ok(action);
    }
    if r.accept(&["set", "default"]) {
        return Ok(TypeAction::SetDefault(Some(r.expr()?)));
    }
    if r.accept(&["drop", "default"]) {
        return Ok(TypeAction::SetDefault(None));
    }
    if r.accept(&["set", "not", "null"]) {
        return Ok(TypeAction::SetNotNull(true));
    }
    if r.accept(&["drop", "not", "null"]) {
        return Ok(TypeAction::SetNotNull(false));
    }
    if r.accept(&["add"]) {
        return Ok(TypeAction::AddConstraint(clause(r)?));
    }
    if r.accept(&["drop", "constraint"]) {
        let if_exists = r.accept(&["if", "exists"]);
        let name = r.name()?;
        behaviour(r);
        return Ok(TypeAction::DropConstraint { name, if_exists });
    }
    if r.accept(&["rename", "constraint"]) {
        let from = r.name()?;
        r.expect(&["to"])?;
        return Ok(TypeAction::RenameConstraint { from, to: r.name()? });
    }
    r.expect(&["validate", "constraint"])?;
    Ok(TypeAction::ValidateConstraint(r.name()?))
}

#[cfg(test)]
mod tests {
    use crate::front::{Ddl, Statement, parse_one};

    fn shown(sql: &str) -> String {
        match parse_one(sql) {
            Ok(Some(parsed)) => match parsed.statement {
                Statement::Ddl(ddl) => match &*ddl {
                    Ddl::Types(statement) => format!("{statement:?}"),
                    other => format!("{other:?}"),
                },
                other => format!("{other:?}"),
            },
            Ok(None) => "nothing".into(),
            Err(error) => format!("{} {}", error.code.as_str(), error.message),
        }
    }

    #[test]
    fn clauses_of_domains_end_where_the_next_begins() {
        let domain =
            shown("create domain d as numeric(5,2) default 1 + 2 not null constraint positive check (value > 0) check (value < 9)");
        assert!(domain.contains("NotNull") && domain.contains("Some(\"positive\")") && domain.matches("Check {").count() == 2, "{domain}");
        assert!(shown("create domain d int default null check (value is not null)").contains("Default("));
        assert_eq!(shown("create domain d int unique"), "42601 unique constraints not possible for domains");
    }

    #[test]
    fn types_in_all_forms() {
        assert!(shown("create type s.mood as enum ('a', 'b''c')").contains("labels: [\"a\", \"b'c\"]"));
        assert!(shown("create type e as enum ()").contains("labels: []"));
        assert!(shown("create type addr as (street text, \"No\" varchar(5))").contains("\"No\""));
        assert!(shown("create type fr as range (subtype = float8, subtype_diff = float8mi)").contains("subtype_diff"));
        assert!(shown("alter type mood add value if not exists 'x' before 'a'").contains("place: Some((\"a\", true))"));
        assert!(shown("alter type addr add attribute zip text cascade, drop attribute if exists street").contains("if_exists: true"));
        assert!(shown("drop type if exists a, s.b cascade").contains("cascade: true"));
    }
}
