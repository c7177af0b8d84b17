//! Operators: where one ends, and how tokens and syntax trees name it.

use sqlparser::ast::BinaryOperator as Op;
use sqlparser::tokenizer::Token;

/// Whether a character may be part of an operator.
pub(crate) fn is_operator_char(byte: u8) -> bool {
    matches!(byte, b'~' | b'!' | b'@' | b'#' | b'^' | b'&' | b'|' | b'`' | b'?' | b'+' | b'-' | b'*' | b'/' | b'%' | b'<' | b'>' | b'=')
}

/// The length of the operator at the beginning of a text; 0: there is none.
///
/// A comment ends it. An operator of several characters ends in `+` or `-` only if one of `~!@#^&|`?%` is in it, so that `a=-1` reads as it
/// looks.
pub(super) fn length(text: &[u8]) -> usize {
    let mut length = text.iter().position(|b| !is_operator_char(*b)).unwrap_or(text.len());
    if let Some(comment) = text[..length].windows(2).position(|w| w == b"--" || w == b"/*") {
        length = comment;
    }
    let loud = |b: &u8| matches!(b, b'~' | b'!' | b'@' | b'#' | b'^' | b'&' | b'|' | b'`' | b'?' | b'%');
    while length > 1 && matches!(text[length - 1], b'+' | b'-') && !text[..length - 1].iter().any(loud) {
        length -= 1;
    }
    length
}

/// Whether a token is one of the operators with a place of their own among the precedences: they stand before no operand.
pub(super) fn is_math(token: &Token) -> bool {
    use Token as T;
    matches!(token, T::Mul | T::Div | T::Mod | T::Caret | T::Lt | T::Gt | T::Eq | T::LtEq | T::GtEq | T::Neq | T::Plus | T::Minus)
}

macro_rules! operators {
    ($($text:literal $token:ident $op:ident,)*) => {
        /// The token of an operator.
        pub(super) fn token(text: &str) -> Token {
            match text {
                $($text => Token::$token,)*
                "!=" => Token::Neq,
                "=>" => Token::RArrow,
                other => Token::CustomBinaryOperator(other.to_owned()),
            }
        }

        /// The name of an operator's token.
        pub(crate) fn name(token: &Token) -> Option<&str> {
            match token {
                $(Token::$token => Some($text),)*
                Token::CustomBinaryOperator(name) => Some(name),
                _ => None,
            }
        }

        /// The operator between two operands.
        pub(super) fn binary(token: &Token) -> Option<Op> {
            match token {
                $(Token::$token => Some(Op::$op),)*
                Token::CustomBinaryOperator(name) => Some(Op::Custom(name.clone())),
                _ => None,
            }
        }
    };
}

operators! {
    "=" Eq Eq, "<>" Neq NotEq, "<" Lt Lt, ">" Gt Gt, "<=" LtEq LtEq, ">=" GtEq GtEq, "+" Plus Plus, "-" Minus Minus, "*" Mul Multiply,
    "/" Div Divide, "%" Mod Modulo, "^" Caret PGExp, "||" StringConcat StringConcat, "|" Pipe BitwiseOr, "&" Ampersand BitwiseAnd,
    "#" Sharp PGBitwiseXor, "<<" ShiftLeft PGBitwiseShiftLeft, ">>" ShiftRight PGBitwiseShiftRight, "&&" Overlap PGOverlap,
    "^@" CaretAt PGStartsWith, "~" Tilde PGRegexMatch, "~*" TildeAsterisk PGRegexIMatch, "!~" ExclamationMarkTilde PGRegexNotMatch,
    "!~*" ExclamationMarkTildeAsterisk PGRegexNotIMatch, "~~" DoubleTilde PGLikeMatch, "~~*" DoubleTildeAsterisk PGILikeMatch,
    "!~~" ExclamationMarkDoubleTilde PGNotLikeMatch, "!~~*" ExclamationMarkDoubleTildeAsterisk PGNotILikeMatch, "->" Arrow Arrow,
    "->>" LongArrow LongArrow, "#>" HashArrow HashArrow, "#>>" HashLongArrow HashLongArrow, "@>" AtArrow AtArrow, "<@" ArrowAt ArrowAt,
    "#-" HashMinus HashMinus, "@?" AtQuestion AtQuestion, "@@" AtAt AtAt, "?" Question Question, "?&" QuestionAnd QuestionAnd,
    "?|" QuestionPipe QuestionPipe, "##" DoubleSharp DoubleHash, "&<" AmpersandLeftAngleBracket AndLt,
    "&>" AmpersandRightAngleBracket AndGt, "?-" QuestionMarkDash QuestionDash, "&<|" AmpersandLeftAngleBracketVerticalBar AndLtPipe,
    "|&>" VerticalBarAmpersandRightAngleBracket PipeAndGt, "<->" TwoWayArrow LtDashGt, "<^" LeftAngleBracketCaret LtCaret,
    ">^" RightAngleBracketCaret GtCaret, "?#" QuestionMarkSharp QuestionHash, "?||" QuestionMarkDoubleVerticalBar QuestionDoublePipe,
    "?-|" QuestionMarkDashVerticalBar QuestionDashPipe, "~=" TildeEqual TildeEq, "<<|" ShiftLeftVerticalBar LtLtPipe,
    "|>>" VerticalBarShiftRight PipeGtGt, "@" AtSign At,
}
