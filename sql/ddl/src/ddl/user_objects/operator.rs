//! CREATE OPERATOR and ALTER OPERATOR … SET.

use sqlparser::ast;

use super::{error, name_value};
use crate::catalog::descriptor::Oid;
use crate::catalog::user_objects::{ESTIMATORS, ObjectBody, Operator, UserObject};
use crate::ddl::DdlRun;
use crate::ddl::names::display;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{Attribute, AttributeValue};
use crate::functions::{all_operators, operators_named};
use crate::rights::check::denied;
use crate::types::DataType;

/// The two operators that an operator can name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Link {
    Commutator,
    Negator,
}

impl Link {
    fn named(attribute: &str) -> Option<Link> {
        match attribute {
            "commutator" => Some(Link::Commutator),
            "negator" => Some(Link::Negator),
            _ => None,
        }
    }

    fn word(self) -> &'static str {
        if self == Link::Commutator { "commutator" } else { "negator" }
    }

    fn of(self, operator: &mut Operator) -> &mut Oid {
        if self == Link::Commutator { &mut operator.commutator } else { &mut operator.negator }
    }

    /// A shell with the operands that the linked operator has.
    fn shell_for(self, operator: &Operator) -> Operator {
        match (self, operator.left) {
            (Link::Commutator, Some(left)) => Operator::shell(Some(operator.right), left),
            _ => Operator::shell(operator.left, operator.right),
        }
    }
}

fn flag(attribute: &Attribute) -> Result<bool> {
    let word = match &attribute.value {
        AttributeValue::Absent => return Ok(true),
        AttributeValue::Name(name) => display(name).to_ascii_lowercase(),
        AttributeValue::Number(digits) => digits.clone(),
        AttributeValue::Type(_) => String::new(),
    };
    match word.as_str() {
        "true" | "on" | "1" => Ok(true),
        "false" | "off" | "0" => Ok(false),
        _ => error("42601", format!("{} requires a Boolean value", attribute.name)),
    }
}

/// The function that `RESTRICT` or `JOIN` names.
fn estimator(attribute: &Attribute) -> Result<Oid> {
    let (written, for_joins) = (display(name_value(attribute)?), attribute.name == "join");
    let name = written.strip_prefix("pg_catalog.").unwrap_or(&written);
    let parameters = if for_joins { "internal, oid, internal, smallint, internal" } else { "internal, oid, internal, integer" };
    match ESTIMATORS.iter().find(|known| (known.1, known.2) == (name, for_joins)) {
        Some(known) => Ok(known.0),
        None => error("42883", format!("function {written}({parameters}) does not exist")),
    }
}

/// Refuses hints that make no sense for the operands or the result.
fn check_hints(operator: &Operator, attributes: &[Attribute]) -> Result<()> {
    let has = |name: &str| attributes.iter().any(|attribute| attribute.name == name);
    let (is_binary, is_boolean) = (operator.left.is_some(), operator.result == DataType::BOOL);
    let rules = [
        (has("commutator") && !is_binary, "binary operators can have commutators"),
        (operator.join != 0 && !is_binary, "binary operators can have join selectivity"),
        (operator.merges && !is_binary, "binary operators can merge join"),
        (operator.hashes && !is_binary, "binary operators can hash"),
        (has("negator") && !is_boolean, "boolean operators can have negators"),
        (operator.restrict != 0 && !is_boolean, "boolean operators can have restriction selectivity"),
        (operator.join != 0 && !is_boolean, "boolean operators can have join selectivity"),
        (operator.merges && !is_boolean, "boolean operators can merge join"),
        (operator.hashes && !is_boolean, "boolean operators can hash"),
    ];
    rules.iter().find(|(is_broken, _)| *is_broken).map_or(Ok(()), |(_, rule)| error("42P13", format!("only {rule}")))
}

fn is_symbol(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| "~!@#^&|`?+-*/%<>=".contains(c)) && !name.contains("--") && !name.contains("/*")
}

impl DdlRun<'_> {
    pub(super) async fn create_operator(&mut self, name: &ast::ObjectName, attributes: &[Attribute]) -> Result<()> {
        let mut object = self.new_user_object(name, ObjectBody::Operator(Operator::shell(None, DataType(0)))).await?;
        let mut operator = self.defined_operator(attributes)?;
        check_hints(&operator, attributes)?;
        object.body = ObjectBody::Operator(operator.clone());
        if let Some(existing) = self.rival_of(&object) {
            if existing.function() != 0 {
                return error("42723", format!("operator {} already exists", object.name));
            }
            self.must_own_user_object(&existing)?;
            if let Some(shell) = existing.operator() {
                if shell.negator != 0 && operator.result != DataType::BOOL {
                    return error("42P13", "only boolean operators can have negators");
                }
                self.check_result(&object, Link::Commutator, shell.commutator)?;
            }
            (object.id, object.comment) = (existing.id, existing.comment);
        }
        self.put_user_object(object.clone());
        for attribute in attributes {
            let Some(link) = Link::named(&attribute.name) else { continue };
            let (name, shell) = (name_value(attribute)?, link.shell_for(&operator));
            let other = match self.linked_operator(name, &shell)? {
                Some(other) => other,
                None => self.create_shell(name, shell).await?,
            };
            self.check_result(&object, link, other)?;
            self.check_unpaired(object.id, link, other)?;
            self.link(object.id, link, other)?;
            *link.of(&mut operator) = other;
        }
        self.put_user_object(UserObject { body: ObjectBody::Operator(operator), ..object });
        Ok(())
    }

    /// The operator that a definition describes, without its commutator and negator.
    fn defined_operator(&mut self, attributes: &[Attribute]) -> Result<Operator> {
        let (mut operator, mut right, mut function) = (Operator::shell(None, DataType(0)), None, None);
        for attribute in attributes {
            match (attribute.name.as_str(), &attribute.value) {
                ("leftarg", AttributeValue::Type(ty)) => operator.left = Some(self.analyzer.data_type(self.catalog(), ty)?.0),
                ("rightarg", AttributeValue::Type(ty)) => right = Some(self.analyzer.data_type(self.catalog(), ty)?.0),
                ("function" | "procedure", _) => function = Some(name_value(attribute)?),
                ("leftarg" | "rightarg" | "commutator" | "negator", _) => _ = name_value(attribute)?,
                ("restrict", _) => operator.restrict = estimator(attribute)?,
                ("join", _) => operator.join = estimator(attribute)?,
                ("hashes", _) => operator.hashes = flag(attribute)?,
                ("merges", _) => operator.merges = flag(attribute)?,
                ("sort1" | "sort2" | "ltcmp" | "gtcmp", _) => operator.merges = true,
                (other, _) => {
                    let warning = SqlError::new(SqlState::SYNTAX_ERROR, format!("operator attribute \"{other}\" not recognized"));
                    self.notices.push(("WARNING", warning));
                }
            }
        }
        let Some(name) = function else { return error("42P13", "operator function must be specified") };
        operator.right = match (operator.left, right) {
            (_, Some(right)) => right,
            (None, None) => return error("42P13", "operator argument types must be specified"),
            (Some(_), None) => {
                let error = SqlError::new(SqlState::of("42P13"), "operator right argument type must be specified");
                return Err(error.detail("Postfix operators are not supported."));
            }
        };
        operator.operands().into_iter().try_for_each(|ty| self.check_type_usage(ty))?;
        let function = self.exact_function(name, Some(&operator.operands()))?;
        if !function.is_plain {
            return Err(SqlError::unsupported("an operator with an aggregate or a window function"));
        }
        if !self.rights().on_function(function.oid) {
            return Err(denied("function", &display(name)));
        }
        self.check_type_usage(function.returns)?;
        Ok(Operator { function: function.oid, result: function.returns, ..operator })
    }

    /// The operator with this name and the operands of `shell`.
    fn linked_operator(&self, name: &ast::ObjectName, shell: &Operator) -> Result<Option<Oid>> {
        let fits = |object: &UserObject| object.operator().is_some_and(|operator| operator.operands() == shell.operands());
        let (schema, symbol) = self.split_name(name)?;
        let built_in = operators_named(&symbol).iter().find(|operator| (operator.left, operator.right) == (shell.left, shell.right));
        let built_in = built_in.filter(|_| schema.is_none_or(|schema| schema == "pg_catalog")).map(|operator| operator.oid);
        Ok(built_in.or(self.named_user_object(name, fits)?.map(|object| object.id)))
    }

    async fn create_shell(&mut self, name: &ast::ObjectName, shell: Operator) -> Result<Oid> {
        let object = self.new_user_object(name, ObjectBody::Operator(shell)).await?;
        if !is_symbol(&object.name) {
            return error("42602", format!("\"{}\" is not a valid operator name", object.name));
        }
        if let Some(existing) = self.rival_of(&object) {
            return Ok(existing.id);
        }
        let id = object.id;
        self.put_user_object(object);
        Ok(id)
    }

    /// An operator and its commutator or negator must return the same type. `other` may be a shell, or 0.
    fn check_result(&self, object: &UserObject, link: Link, other: Oid) -> Result<()> {
        let of_user = self.catalog().user_object(self.database, other).filter(|other| other.function() != 0);
        let of_user = of_user.and_then(|other| Some((other.name.as_str(), other.operator()?.result)));
        let found =
            of_user.or_else(|| all_operators().find(|operator| operator.oid == other).map(|operator| (operator.name, operator.result)));
        match found.zip(object.operator()) {
            Some(((name, result), operator)) if result != operator.result => {
                let message = format!("{} operator {name} does not return the same data type as operator {}", link.word(), object.name);
                error("42P13", message)
            }
            _ => Ok(()),
        }
    }

    /// Operator `other` must not be paired with any but operator `id`, which is not its own negator.
    fn check_unpaired(&self, id: Oid, link: Link, other: Oid) -> Result<()> {
        if other == id && link == Link::Negator {
            return error("42P13", "operator cannot be its own negator");
        }
        let word = link.word();
        let of_user = |oid: Oid| self.catalog().user_object(self.database, oid);
        let built_in = |oid: Oid| all_operators().find(|operator| operator.oid == oid);
        let name_of = |oid: Oid| of_user(oid).map(|object| object.name.as_str()).or_else(|| Some(built_in(oid)?.name));
        let partner = match of_user(other).and_then(|object| object.operator().cloned()) {
            Some(mut operator) => Some(*link.of(&mut operator)).filter(|partner| *partner != id).and_then(name_of),
            None => built_in(other).and_then(|operator| if link == Link::Commutator { operator.commutator } else { operator.negator }),
        };
        let Some((name, partner)) = name_of(other).zip(partner) else { return Ok(()) };
        error("42P13", format!("{word} operator {name} is already the {word} of operator {partner}"))
    }

    /// Makes operator `other` refer back to operator `id`, unless it refers to one already.
    fn link(&mut self, id: Oid, link: Link, other: Oid) -> Result<()> {
        let Some(mut object) = self.user_objects_where(|object| object.id == other).pop() else { return Ok(()) };
        self.must_own_user_object(&object)?;
        if let ObjectBody::Operator(operator) = &mut object.body
            && *link.of(operator) == 0
        {
            *link.of(operator) = id;
            self.put_user_object(object);
        }
        Ok(())
    }

    pub(super) fn alter_operator(&mut self, object: UserObject, attributes: &[Attribute]) -> Result<()> {
        let Some(mut operator) = object.operator().cloned() else { return Ok(()) };
        for attribute in attributes {
            let name = attribute.name.as_str();
            let is_none = name_value(attribute).ok().is_none_or(|value| value.to_string() == "none");
            let is_fixed = || error("42P13", format!("operator attribute \"{name}\" cannot be changed if it has already been set"));
            match (name, Link::named(name)) {
                ("restrict", _) => operator.restrict = if is_none { 0 } else { estimator(attribute)? },
                ("join", _) => operator.join = if is_none { 0 } else { estimator(attribute)? },
                ("hashes", _) if operator.hashes && !flag(attribute)? => return is_fixed(),
                ("merges", _) if operator.merges && !flag(attribute)? => return is_fixed(),
                ("hashes", _) => operator.hashes = flag(attribute)?,
                ("merges", _) => operator.merges = flag(attribute)?,
                (_, Some(link)) => {
                    let other = self.defined_link(name_value(attribute)?, &link.shell_for(&operator))?;
                    if ![0, other].contains(link.of(&mut operator)) {
                        return is_fixed();
                    }
                    self.check_result(&object, link, other)?;
                    self.check_unpaired(object.id, link, other)?;
                    self.link(object.id, link, other)?;
                    *link.of(&mut operator) = other;
                }
                ("leftarg" | "rightarg" | "function" | "procedure", _) => {
                    return error("42601", format!("operator attribute \"{name}\" cannot be changed"));
                }
                _ => return error("42601", format!("operator attribute \"{name}\" not recognized")),
            }
        }
        check_hints(&operator, attributes)?;
        self.put_user_object(UserObject { body: ObjectBody::Operator(operator), ..object });
        Ok(())
    }

    /// [`Self::linked_operator`] for ALTER, which creates no shell and accepts none.
    fn defined_link(&self, name: &ast::ObjectName, shell: &Operator) -> Result<Oid> {
        let left = shell.left.map(|left| format!("{} ", left.name())).unwrap_or_default();
        let shown = format!("{left}{} {}", display(name), shell.right.name());
        match self.linked_operator(name, shell)? {
            None => error("42883", format!("operator does not exist: {shown}")),
            Some(id) if self.catalog().user_object(self.database, id).is_some_and(|other| other.function() == 0) => {
                error("42883", format!("operator is only a shell: {shown}"))
            }
            Some(id) => Ok(id),
        }
    }
}
