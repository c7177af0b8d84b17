//! Windows: `(w PARTITION BY a ORDER BY b ROWS BETWEEN 1 PRECEDING AND CURRENT ROW EXCLUDE TIES)`.

use sqlparser::ast::{NamedWindowDefinition, NamedWindowExpr, WindowFrame, WindowFrameBound as Bound, WindowFrameUnits, WindowSpec};
use sqlparser::tokenizer::Token;

use super::ast_extensions::{Exclusion, FrameEnd};
use super::parser::Parser;
use crate::error::{Result, SqlError, SqlState};

impl Parser<'_> {
    /// `WINDOW w AS (…), …`, whose first word has been read.
    pub(super) fn window_clause(&mut self) -> Result<Vec<NamedWindowDefinition>> {
        self.list(|p| {
            let name = p.name()?;
            p.expect(&["as"])?;
            Ok(NamedWindowDefinition(name, NamedWindowExpr::WindowSpec(p.window()?)))
        })
    }

    /// A window in parentheses.
    pub(super) fn window(&mut self) -> Result<WindowSpec> {
        self.expect_token(&Token::LParen)?;
        // These words begin a clause even where they could be a window's name.
        let clause = matches!(self.word(), "partition" | "order" | "range" | "rows" | "groups") || self.is(&Token::RParen);
        let window_name = if clause { None } else { Some(self.name()?) };
        let partition_by = if self.accept(&["partition", "by"]) { self.nested(|p| p.list(Self::expr))? } else { Vec::new() };
        let order_by = if self.word() == "order" { self.nested(Self::order_by)? } else { Vec::new() };
        let units = match self.word() {
            "rows" => Some(WindowFrameUnits::Rows),
            "range" => Some(WindowFrameUnits::Range),
            "groups" => Some(WindowFrameUnits::Groups),
            _ => None,
        };
        let window_frame = match units {
            Some(units) => {
                self.at += 1;
                Some(self.frame(units)?)
            }
            None => None,
        };
        self.expect_token(&Token::RParen)?;
        Ok(WindowSpec { window_name, partition_by, order_by, window_frame })
    }

    fn frame(&mut self, units: WindowFrameUnits) -> Result<WindowFrame> {
        let between = self.accept(&["between"]);
        let span = self.span();
        let start_bound = self.bound()?;
        let (end_bound, end_span) = if between {
            self.expect(&["and"])?;
            let at = self.span();
            if self.word() == "exclude" {
                return Ok(WindowFrame { units, start_bound, end_bound: self.stored_frame_end()?.into_bound() });
            }
            (Some(self.bound()?), at)
        } else {
            (None, span)
        };
        let refusal = match (&start_bound, end_bound.as_ref().unwrap_or(&Bound::CurrentRow)) {
            (Bound::Following(None), _) => Some(("frame start cannot be UNBOUNDED FOLLOWING", span)),
            (_, Bound::Preceding(None)) => Some(("frame end cannot be UNBOUNDED PRECEDING", end_span)),
            (Bound::CurrentRow, Bound::Preceding(_)) => Some(("frame starting from current row cannot have preceding rows", end_span)),
            (Bound::Following(_), Bound::CurrentRow) if !between => {
                Some(("frame starting from following row cannot end with current row", span))
            }
            (Bound::Following(_), Bound::Preceding(_) | Bound::CurrentRow) => {
                Some(("frame starting from following row cannot have preceding rows", end_span))
            }
            _ => None,
        };
        if let Some((message, span)) = refusal {
            return Err(self.source.at(SqlError::new(SqlState::WINDOWING_ERROR, message), span));
        }
        let excludes = self.accept(&["exclude"]) && !self.accept(&["no", "others"]);
        let exclusion = if excludes { Some(self.exclusion()?) } else { None };
        Ok(WindowFrame { units, start_bound, end_bound: FrameEnd { bound: end_bound, exclusion }.into_bound() })
    }

    fn exclusion(&mut self) -> Result<Exclusion> {
        if self.accept(&["current", "row"]) {
            return Ok(Exclusion::CurrentRow);
        }
        self.one_of(&[("group", Exclusion::Group), ("ties", Exclusion::Ties)])
    }

    /// `EXCLUDE TIES PRECEDING 1 FOLLOWING`, as stored texts have the end of a frame.
    fn stored_frame_end(&mut self) -> Result<FrameEnd> {
        self.at += 1;
        let exclusion = self.exclusion()?;
        let end = if self.accept(&["preceding"]) {
            Bound::Preceding(Some(Box::new(self.expr()?)))
        } else if self.accept(&["following"]) {
            Bound::Following(Some(Box::new(self.expr()?)))
        } else {
            self.bound()?
        };
        self.expect(&["following"])?;
        Ok(FrameEnd { bound: Some(end), exclusion: Some(exclusion) })
    }

    fn bound(&mut self) -> Result<Bound> {
        if self.accept(&["current", "row"]) {
            return Ok(Bound::CurrentRow);
        }
        let offset = if self.sees(&["unbounded", "preceding"]) || self.sees(&["unbounded", "following"]) {
            self.at += 1;
            None
        } else {
            Some(Box::new(self.nested(Self::expr)?))
        };
        if self.accept(&["preceding"]) {
            return Ok(Bound::Preceding(offset));
        }
        self.expect(&["following"])?;
        Ok(Bound::Following(offset))
    }
}
