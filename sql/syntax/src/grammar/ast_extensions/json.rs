//! The typed node of the SQL/JSON functions, and its carrier.
//!
//! The carrier is an ordinary call whose name is quoted and begins with `@`, like the names in pinned text. Operands are its positional
//! arguments and clauses are named ones, so stored text needs no grammar of its own:
//!
//! | written | stored |
//! |---|---|
//! | `JSON_OBJECT('a': b FORMAT JSON ABSENT ON NULL)` | `"@json_object"('a', b, format => '', on_null => 'ABSENT')` |
//! | `JSON_VALUE(j, '$x' PASSING 1 AS x RETURNING int)` | `"@json_value"(j, '$x', passing => 1, alias => 'x', result => NULL::INT)` |
//! | `COLUMNS (n FOR ORDINALITY)` | `entry => "@ordinality"(label => 'n')` |
//!
//! ORDER BY, FILTER and OVER of an aggregate are those of the call.

use sqlparser::ast::{
    CastKind, DataType, Expr, FunctionArg, FunctionArgExpr, FunctionArgOperator, FunctionArgumentList, FunctionArguments, Ident,
    ObjectName, ObjectNamePart, Value,
};
use sqlparser::tokenizer::{Span, Token};

use crate::grammar::CloneTree;
use crate::grammar::call::function;
use crate::grammar::names::object;
use crate::grammar::parser::keyword;
use crate::grammar::primary::constant;

/// Declares an enum and both directions of its spelling from one list.
macro_rules! spelled {
    ($(#[$doc:meta])* $name:ident { $($variant:ident $text:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name {
            $(#[doc = concat!("`", $text, "`")] $variant,)*
        }

        impl $name {
            /// Its spelling, which is part of the stored form.
            pub fn words(self) -> &'static str {
                match self { $($name::$variant => $text,)* }
            }

            /// The inverse of [`Self::words`].
            pub(crate) fn from_words(words: &str) -> Option<Self> {
                match words { $($text => Some($name::$variant),)* _ => None }
            }
        }
    };
}

spelled! {
    /// Which function a node is, or which kind of column of `JSON_TABLE`.
    JsonForm {
        Parse "json",
        Scalar "json_scalar",
        Serialize "json_serialize",
        Object "json_object",
        Array "json_array",
        ObjectAgg "json_objectagg",
        ArrayAgg "json_arrayagg",
        Exists "json_exists",
        Query "json_query",
        Value "json_value",
        Table "json_table",
        OrdinalityColumn "ordinality",
        ValueColumn "value_column",
        ExistsColumn "exists_column",
        NestedPath "nested_path",
    }
}

spelled! {
    /// The encoding after `FORMAT JSON`.
    JsonEncoding { Default "", Utf8 "UTF8", Utf16 "UTF16", Utf32 "UTF32", }
}

spelled! {
    /// What stands before `ON NULL`.
    OnNull { Null "NULL", Absent "ABSENT", }
}

spelled! {
    /// What stands before `WRAPPER`.
    JsonWrapper { Without "WITHOUT", Conditional "WITH CONDITIONAL", Unconditional "WITH UNCONDITIONAL", }
}

spelled! {
    /// What stands before `QUOTES`.
    JsonQuotes { Keep "KEEP", Omit "OMIT", }
}

spelled! {
    /// What stands before `ON EMPTY` or `ON ERROR`.
    BehaviorKind {
        Error "ERROR",
        Null "NULL",
        True "TRUE",
        False "FALSE",
        Unknown "UNKNOWN",
        EmptyArray "EMPTY ARRAY",
        EmptyObject "EMPTY OBJECT",
        Default "DEFAULT",
    }
}

impl JsonForm {
    /// The form of the carrier with this name.
    pub fn of(name: &ObjectName) -> Option<JsonForm> {
        let [ObjectNamePart::Identifier(name)] = &name.0[..] else { return None };
        JsonForm::from_words(name.value.strip_prefix('@')?)
    }

    /// Whether it is `JSON_OBJECTAGG` or `JSON_ARRAYAGG`.
    pub fn is_aggregate(self) -> bool {
        matches!(self, JsonForm::ObjectAgg | JsonForm::ArrayAgg)
    }

    /// Whether it stands in a `COLUMNS` list.
    pub fn is_column(self) -> bool {
        matches!(self, JsonForm::OrdinalityColumn | JsonForm::ValueColumn | JsonForm::ExistsColumn | JsonForm::NestedPath)
    }

    /// Whether it takes this many operands.
    pub(in crate::grammar) fn takes(self, count: usize) -> bool {
        use JsonForm as F;
        match self {
            F::Array => true,
            F::Object => count.is_multiple_of(2),
            F::OrdinalityColumn => count == 0,
            F::ValueColumn | F::ExistsColumn => count <= 1,
            F::Parse | F::Scalar | F::Serialize | F::ArrayAgg | F::NestedPath => count == 1,
            F::ObjectAgg | F::Exists | F::Query | F::Value | F::Table => count == 2,
        }
    }
}

/// `FORMAT JSON [ENCODING name]`
#[derive(Clone, Copy, Debug)]
pub struct JsonFormat {
    pub encoding: JsonEncoding,
    pub span: Span,
}

/// `value [FORMAT JSON] [AS name]`
#[derive(Clone, Debug)]
pub struct JsonOperand<E> {
    pub value: E,
    pub format: Option<JsonFormat>,
    /// Only an argument of PASSING has one.
    pub name: String,
}

impl<E> JsonOperand<E> {
    /// An operand without clauses.
    pub fn plain(value: E) -> Self {
        JsonOperand { value, format: None, name: String::new() }
    }
}

/// An `ON EMPTY` or `ON ERROR` clause.
#[derive(Clone, Debug)]
pub struct JsonBehavior<E> {
    pub kind: BehaviorKind,
    /// The expression after DEFAULT.
    pub value: Option<E>,
    pub span: Span,
}

/// An SQL/JSON function, or a column of `JSON_TABLE`. `E` is `Expr` in a node that is being built, `&Expr` in one that is read.
#[derive(Clone, Debug)]
pub struct JsonNode<E> {
    pub form: JsonForm,
    pub span: Span,
    /// The keys and values, the elements, or the document and the path. A column has only its path.
    pub operands: Vec<JsonOperand<E>>,
    pub passing: Vec<JsonOperand<E>>,
    /// The name of a column, or of the path of `JSON_TABLE` and NESTED.
    pub name: Option<Ident>,
    /// The type after RETURNING, or that of a column.
    pub returning: Option<DataType>,
    pub returning_format: Option<JsonFormat>,
    pub on_null: Option<OnNull>,
    pub has_unique_keys: bool,
    /// It is the `JSON_ARRAYAGG` that `JSON_ARRAY(query)` stands for.
    pub is_of_query: bool,
    pub wrapper: Option<JsonWrapper>,
    pub quotes: Option<JsonQuotes>,
    pub on_empty: Option<JsonBehavior<E>>,
    pub on_error: Option<JsonBehavior<E>>,
    pub columns: Vec<JsonNode<E>>,
}

impl<E> JsonNode<E> {
    /// A node without operands and clauses.
    pub fn new(form: JsonForm, span: Span) -> Self {
        JsonNode {
            form,
            span,
            operands: Vec::new(),
            passing: Vec::new(),
            name: None,
            returning: None,
            returning_format: None,
            on_null: None,
            has_unique_keys: false,
            is_of_query: false,
            wrapper: None,
            quotes: None,
            on_empty: None,
            on_error: None,
            columns: Vec::new(),
        }
    }

    /// Whether NULL values are left out. That is the default of arrays.
    pub fn skips_nulls(&self) -> bool {
        self.on_null.map_or(matches!(self.form, JsonForm::Array | JsonForm::ArrayAgg), |written| written == OnNull::Absent)
    }
}

/// The arguments of a carrier, while they are written.
struct Arguments(Vec<FunctionArg>);

impl Arguments {
    fn clause(&mut self, name: &str, value: Expr, span: Span) {
        let (name, arg) = (keyword(name, span), FunctionArgExpr::Expr(value));
        self.0.push(FunctionArg::Named { name, arg, operator: FunctionArgOperator::RightArrow });
    }

    fn text(&mut self, name: &str, text: Option<&str>, span: Span) {
        if let Some(value) = text.and_then(|text| constant(&Token::SingleQuotedString(text.to_owned()))) {
            self.clause(name, Expr::Value(value.with_empty_span()), span);
        }
    }

    fn format(&mut self, name: &str, format: Option<JsonFormat>) {
        if let Some(format) = format {
            self.text(name, Some(format.encoding.words()), format.span);
        }
    }

    fn behavior(&mut self, name: &str, behavior: Option<JsonBehavior<Expr>>) {
        let Some(JsonBehavior { kind, value, span }) = behavior else { return };
        self.text(name, Some(kind.words()), span);
        if let Some(value) = value {
            self.clause("fallback", value, span);
        }
    }
}

impl JsonNode<Expr> {
    /// Stores the node in a call.
    pub(in crate::grammar) fn into_call(self) -> sqlparser::ast::Function {
        let (mut out, span) = (Arguments(Vec::new()), self.span);
        for operand in self.operands {
            out.0.push(FunctionArg::Unnamed(FunctionArgExpr::Expr(operand.value)));
            out.format("format", operand.format);
        }
        for argument in self.passing {
            out.clause("passing", argument.value, span);
            out.format("format", argument.format);
            out.text("alias", Some(&argument.name), span);
        }
        if let Some(name) = &self.name {
            out.text("label", Some(&name.value), name.span);
        }
        if let Some(data_type) = self.returning {
            // Stored definitions find and pin the types of casts.
            let expr = Box::new(Expr::Value(Value::Null.with_empty_span()));
            out.clause("result", Expr::Cast { kind: CastKind::DoubleColon, expr, data_type, format: None }, span);
        }
        out.format("result_format", self.returning_format);
        out.text("on_null", self.on_null.map(OnNull::words), span);
        out.text("unique_keys", self.has_unique_keys.then_some(""), span);
        out.text("of_query", self.is_of_query.then_some(""), span);
        out.text("wrapper", self.wrapper.map(JsonWrapper::words), span);
        out.text("quotes", self.quotes.map(JsonQuotes::words), span);
        out.behavior("on_empty", self.on_empty);
        out.behavior("on_error", self.on_error);
        for column in self.columns {
            out.clause("entry", Expr::Function(column.into_call()), span);
        }
        let name = Ident { value: format!("@{}", self.form.words()), quote_style: Some('"'), span };
        function(object(name), FunctionArguments::List(FunctionArgumentList { duplicate_treatment: None, args: out.0, clauses: vec![] }))
    }
}

/// The text of a string literal.
pub fn literal_text(expr: &Expr) -> Option<&str> {
    let Expr::Value(literal) = expr else { return None };
    match &literal.value {
        Value::SingleQuotedString(text) | Value::EscapedStringLiteral(text) | Value::UnicodeStringLiteral(text) => Some(text),
        Value::DollarQuotedString(quoted) => Some(&quoted.value),
        _ => None,
    }
}

impl<'a> JsonNode<&'a Expr> {
    /// The node in a call; `None` for an ordinary call.
    pub fn of_call(call: &'a sqlparser::ast::Function) -> Option<Self> {
        let FunctionArguments::List(list) = &call.args else { return None };
        Self::of(&call.name, &list.args)
    }

    /// The same from the name and the arguments, which is all that a function in FROM has.
    pub fn of(name: &ObjectName, arguments: &'a [FunctionArg]) -> Option<Self> {
        let mut node = JsonNode::new(JsonForm::of(name)?, name.0.first()?.as_ident()?.span);
        for argument in arguments {
            match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => node.operands.push(JsonOperand::plain(value)),
                FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. } => node.read_clause(name, value)?,
                _ => return None,
            }
        }
        node.form.takes(node.operands.len()).then_some(node)
    }

    fn read_clause(&mut self, name: &Ident, value: &'a Expr) -> Option<()> {
        let (text, span) = (literal_text(value), name.span);
        let format = || Some(JsonFormat { encoding: JsonEncoding::from_words(text?)?, span });
        let behavior = || Some(JsonBehavior { kind: BehaviorKind::from_words(text?)?, value: None, span });
        match (name.value.as_str(), value) {
            ("format", _) => self.passing.last_mut().or(self.operands.last_mut())?.format = Some(format()?),
            ("passing", _) => self.passing.push(JsonOperand::plain(value)),
            ("alias", _) => self.passing.last_mut()?.name = text?.to_owned(),
            ("label", _) => self.name = Some(keyword(text?, span)),
            ("result", Expr::Cast { data_type, .. }) => self.returning = Some(data_type.clone_tree()),
            ("result_format", _) => self.returning_format = Some(format()?),
            ("on_null", _) => self.on_null = Some(OnNull::from_words(text?)?),
            ("unique_keys", _) => self.has_unique_keys = true,
            ("of_query", _) => self.is_of_query = true,
            ("wrapper", _) => self.wrapper = Some(JsonWrapper::from_words(text?)?),
            ("quotes", _) => self.quotes = Some(JsonQuotes::from_words(text?)?),
            ("on_empty", _) => self.on_empty = Some(behavior()?),
            ("on_error", _) => self.on_error = Some(behavior()?),
            ("fallback", _) => self.on_error.as_mut().or(self.on_empty.as_mut())?.value = Some(value),
            ("entry", Expr::Function(call)) => self.columns.push(stacker::maybe_grow(64 << 10, 1 << 20, || Self::of_call(call))?),
            _ => return None,
        }
        Some(())
    }
}
