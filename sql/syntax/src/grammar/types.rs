//! Data types: `numeric(10,2)`, `timestamp(3) with time zone`, `varchar(20)[]`, `schema.name`.

use sqlparser::ast::{
    ArrayElemTypeDef, CharacterLength, DataType, ExactNumberInfo, GeometricTypeKind, Ident, IntervalFields, TimezoneInfo, TypeModifier,
};
use sqlparser::tokenizer::Token;

use super::keywords::{Class, class};
use super::names::object_of;
use super::parser::Parser;
use crate::error::Result;

impl Parser<'_> {
    /// A type's name, with the brackets of an array.
    pub fn data_type(&mut self) -> Result<DataType> {
        if self.word() == "setof" {
            return self.unsupported(self.span(), "SETOF here");
        }
        let mut ty = self.simple_type()?;
        if self.accept(&["array"]) {
            let size = if self.is(&Token::LBracket) { self.array_size()? } else { None };
            return Ok(DataType::Array(ArrayElemTypeDef::SquareBracket(Box::new(ty), size)));
        }
        while self.is(&Token::LBracket) {
            let size = self.array_size()?;
            ty = DataType::Array(ArrayElemTypeDef::SquareBracket(Box::new(ty), size));
        }
        Ok(ty)
    }

    fn array_size(&mut self) -> Result<Option<u64>> {
        self.expect_token(&Token::LBracket)?;
        let size = if self.is(&Token::RBracket) { None } else { Some(self.number()?) };
        self.expect_token(&Token::RBracket)?;
        Ok(size)
    }

    /// A type that is no array.
    pub(crate) fn simple_type(&mut self) -> Result<DataType> {
        if !matches!(self.peek_at(1), Some(Token::Period))
            && let Some(ty) = self.built_in_type()?
        {
            return Ok(ty);
        }
        let mut parts = vec![self.function_name()?];
        while self.accept_token(&Token::Period) {
            parts.push(self.label()?);
        }
        let modifiers = if self.is(&Token::LParen) { self.parens(Self::type_modifier)? } else { Vec::new() };
        Ok(named(parts, modifiers))
    }

    fn type_modifier(&mut self) -> Result<TypeModifier> {
        if self.at_string() {
            return self.string().map(TypeModifier::String);
        }
        if matches!(self.peek(), Some(Token::Word(_))) {
            return self.label().map(TypeModifier::Identifier);
        }
        let sign = if self.accept_token(&Token::Minus) { "-" } else { "" };
        match self.peek() {
            Some(Token::Number(text, _)) => {
                self.at += 1;
                Ok(TypeModifier::Number(format!("{sign}{text}"), false))
            }
            _ => self.error(),
        }
    }

    /// The types whose names are keywords, and those that sqlparser's tree knows.
    fn built_in_type(&mut self) -> Result<Option<DataType>> {
        let word = self.word();
        match built_in(word) {
            None => self.built_in_with_modifiers(),
            // `date(3)` and the like are errors that the binder words.
            Some(_) if matches!(self.peek_at(1), Some(Token::LParen)) && class(word) == Class::Free => Ok(None),
            simple => {
                self.at += 1;
                Ok(simple)
            }
        }
    }

    fn built_in_with_modifiers(&mut self) -> Result<Option<DataType>> {
        use DataType as D;
        let word = self.word();
        if word == "double" && self.word_at(1) != "precision" {
            return Ok(None);
        }
        if !matches!(
            word,
            "double"
                | "float"
                | "numeric"
                | "decimal"
                | "dec"
                | "bit"
                | "varbit"
                | "varchar"
                | "character"
                | "char"
                | "nchar"
                | "national"
                | "timestamp"
                | "timestamptz"
                | "time"
                | "timetz"
                | "interval"
        ) {
            return Ok(None);
        }
        self.at += 1;
        Ok(Some(match word {
            "double" => {
                self.at += 1;
                D::DoublePrecision
            }
            "float" => D::Float(self.precision()?.map_or(ExactNumberInfo::None, ExactNumberInfo::Precision)),
            "numeric" => D::Numeric(self.exact()?),
            "decimal" => D::Decimal(self.exact()?),
            "dec" => D::Dec(self.exact()?),
            "bit" if self.accept(&["varying"]) => D::BitVarying(self.precision()?),
            "bit" => D::Bit(self.precision()?),
            "varbit" => D::VarBit(self.precision()?),
            "varchar" => D::Varchar(self.length()?),
            "timestamp" => D::Timestamp(self.precision()?, self.time_zone()?),
            "timestamptz" => D::Timestamp(self.precision()?, TimezoneInfo::Tz),
            "time" => D::Time(self.precision()?, self.time_zone()?),
            "timetz" => D::Time(self.precision()?, TimezoneInfo::Tz),
            "interval" => {
                let (fields, precision) = if self.is(&Token::LParen) { (None, self.precision()?) } else { self.interval_fields()? };
                D::Interval { fields, precision }
            }
            // NCHAR and NATIONAL CHARACTER are what CHARACTER is.
            other => {
                if other == "national" && !self.accept(&["character"]) {
                    self.expect(&["char"])?;
                }
                match (self.accept(&["varying"]), other) {
                    (true, "char") => D::CharVarying(self.length()?),
                    (true, _) => D::CharacterVarying(self.length()?),
                    (false, "char") => D::Char(self.length()?),
                    (false, _) => D::Character(self.length()?),
                }
            }
        }))
    }

    /// `(n)`, if it is there.
    pub(super) fn precision(&mut self) -> Result<Option<u64>> {
        if !self.accept_token(&Token::LParen) {
            return Ok(None);
        }
        let number = self.number()?;
        self.expect_token(&Token::RParen)?;
        Ok(Some(number))
    }

    fn length(&mut self) -> Result<Option<CharacterLength>> {
        Ok(self.precision()?.map(|length| CharacterLength::IntegerLength { length, unit: None }))
    }

    fn exact(&mut self) -> Result<ExactNumberInfo> {
        if !self.accept_token(&Token::LParen) {
            return Ok(ExactNumberInfo::None);
        }
        let negative = self.accept_token(&Token::Minus);
        let precision = self.number()?;
        if !self.accept_token(&Token::Comma) {
            self.expect_token(&Token::RParen)?;
            return Ok(ExactNumberInfo::Precision(if negative { 0 } else { precision }));
        }
        let below = self.accept_token(&Token::Minus);
        let scale = i64::try_from(self.number()?).unwrap_or(i64::MAX);
        self.expect_token(&Token::RParen)?;
        Ok(ExactNumberInfo::PrecisionAndScale(if negative { 0 } else { precision }, if below { -scale } else { scale }))
    }

    fn time_zone(&mut self) -> Result<TimezoneInfo> {
        // WITH may begin something else: WITH ORDINALITY, WITH CHECK OPTION.
        Ok(if self.accept(&["with", "time", "zone"]) {
            TimezoneInfo::WithTimeZone
        } else if self.accept(&["without", "time", "zone"]) {
            TimezoneInfo::WithoutTimeZone
        } else {
            TimezoneInfo::None
        })
    }

    /// `DAY TO SECOND(3)`: what an interval keeps.
    pub(super) fn interval_fields(&mut self) -> Result<(Option<IntervalFields>, Option<u64>)> {
        use IntervalFields as F;
        let first = self.word();
        let alone = match first {
            "year" => F::Year,
            "month" => F::Month,
            "day" => F::Day,
            "hour" => F::Hour,
            "minute" => F::Minute,
            "second" => {
                self.at += 1;
                return Ok((Some(F::Second), self.precision()?));
            }
            _ => return Ok((None, None)),
        };
        self.at += 1;
        if !self.accept(&["to"]) {
            return Ok((Some(alone), None));
        }
        let both = match (first, self.word()) {
            ("year", "month") => F::YearToMonth,
            ("day", "hour") => F::DayToHour,
            ("day", "minute") => F::DayToMinute,
            ("day", "second") => F::DayToSecond,
            ("hour", "minute") => F::HourToMinute,
            ("hour", "second") => F::HourToSecond,
            ("minute", "second") => F::MinuteToSecond,
            _ => return self.error(),
        };
        self.at += 1;
        let precision = if matches!(both, F::DayToSecond | F::HourToSecond | F::MinuteToSecond) { self.precision()? } else { None };
        Ok((Some(both), precision))
    }
}

/// A built-in type that takes no modifier, by its name.
pub(super) fn built_in(name: &str) -> Option<DataType> {
    use DataType as D;
    Some(match name {
        "int" => D::Int(None),
        "integer" => D::Integer(None),
        "smallint" => D::SmallInt(None),
        "bigint" => D::BigInt(None),
        "int2" => D::Int2(None),
        "int4" => D::Int4(None),
        "int8" => D::Int8(None),
        "real" => D::Real,
        "float4" => D::Float4,
        "float8" => D::Float8,
        "boolean" => D::Boolean,
        "bool" => D::Bool,
        "text" => D::Text,
        "string" => D::String(None),
        "bytea" => D::Bytea,
        "date" => D::Date,
        "uuid" => D::Uuid,
        "json" => D::JSON,
        "jsonb" => D::JSONB,
        "regclass" => D::Regclass,
        "tsvector" => D::TsVector,
        "tsquery" => D::TsQuery,
        "point" => D::GeometricType(GeometricTypeKind::Point),
        "line" => D::GeometricType(GeometricTypeKind::Line),
        "lseg" => D::GeometricType(GeometricTypeKind::LineSegment),
        "box" => D::GeometricType(GeometricTypeKind::GeometricBox),
        "path" => D::GeometricType(GeometricTypeKind::GeometricPath),
        "polygon" => D::GeometricType(GeometricTypeKind::Polygon),
        "circle" => D::GeometricType(GeometricTypeKind::Circle),
        _ => return None,
    })
}

/// A type by its name.
pub(super) fn named(parts: Vec<Ident>, modifiers: Vec<TypeModifier>) -> DataType {
    DataType::Custom(object_of(parts), modifiers)
}
