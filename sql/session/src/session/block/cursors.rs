//! Cursors of a block: the session's, which SQL can use by their names as long as the transaction lasts.

use std::sync::Arc;

use super::host::{BlockHost, Done, no_cursor, variables_of};
use super::place::in_piece;
use super::sink::{Inner, Wanted};
use crate::error::{Result, SqlError, SqlState};
use crate::front::variables::Variables;
use crate::front::{self, Declare, Fetch, FetchDirection, Parsed, Statement};
use crate::procedural::code::SqlId;
use crate::procedural::frame::{Frame, Typed};
use crate::procedural::host::{Outcome, Ran};
use crate::types::{DataType, Datum};

/// Gives the values of a query's parameters.
type Values<'v> = &'v (dyn Fn() -> Arc<[Datum]> + Send + Sync);

impl BlockHost<'_> {
    /// Opens a cursor for a query in the block's text.
    pub(super) async fn open_piece(&mut self, name: Option<&str>, sql: SqlId, frame: &Frame, scroll: Option<bool>) -> Result<String> {
        let piece = &self.pieces[sql.0].sql;
        let variables = Arc::new(
            variables_of(&self.names, piece.sight, self.conflict, frame)
                .with_transition(self.session.env.routines.transition.clone())
                .with_fixed_release(self.session.env.routines.fixed_release)
                .with_keeps_citext(self.session.env.routines.keeps_citext),
        );
        let query = Parsed { variables: Some(variables.clone()), ..piece.parsed.clone()? };
        let values = || -> Arc<[Datum]> { variables.used().iter().map(|used| frame.used(*used)).collect() };
        let opened = self.open_query(name, query, scroll, &[], &values).await;
        opened.map_err(|error| in_piece(error, &self.pieces[sql.0].sql))
    }

    /// Opens one for a text that the block has made.
    pub(super) async fn open_made(&mut self, name: Option<&str>, text: &str, values: &[Typed], scroll: Option<bool>) -> Result<String> {
        let mut queries = front::parse_in_routine(text)?;
        let (Some(mut query), true) = (queries.pop(), queries.is_empty()) else {
            return Err(SqlError::new(SqlState::INVALID_CURSOR_DEFINITION, "cannot open multi-query plan as cursor"));
        };
        query.variables = self.session.env.routines.transition.clone().map(Variables::of_transition);
        let types: Vec<Option<DataType>> = values.iter().map(|value| Some(value.ty)).collect();
        let given = || -> Arc<[Datum]> { values.iter().map(|value| value.value.clone()).collect() };
        self.open_query(name, query, scroll, &types, &given).await
    }

    async fn open_query(
        &mut self,
        name: Option<&str>,
        query: Parsed,
        scroll: Option<bool>,
        types: &[Option<DataType>],
        values: Values<'_>,
    ) -> Result<String> {
        let text = query.text().to_owned();
        if !matches!(query.statement, Statement::Query { .. }) {
            return Err(no_cursor(&text));
        }
        let name = name.map_or_else(|| self.new_name(), str::to_owned);
        let declare = Declare { name: name.clone(), binary: false, scroll, hold: false, query: Box::new(query) };
        self.session.look_anew();
        self.session.open_cursor(&declare, &text, types, values).await?;
        Ok(name)
    }

    /// A name like PostgreSQL's for cursors that have none.
    fn new_name(&self) -> String {
        let mut number = 1;
        loop {
            let name = format!("<unnamed portal {number}>");
            if !self.session.portals.contains_key(&name) {
                return name;
            }
            number += 1;
        }
    }

    pub(super) async fn fetch_row(&mut self, cursor: &str, direction: FetchDirection, moves: bool) -> Result<Outcome> {
        let fetch = Fetch { cursor: cursor.to_owned(), direction, move_only: moves };
        self.last = self.session.portals.get(cursor).and_then(|portal| Some(portal.planned.as_ref()?.prepared.asked.clone()));
        let mut inner = Inner::new(&mut *self.client, Wanted::First(1));
        self.session.fetch(&fetch, &mut inner).await?;
        Ok(Done::of(inner, Ran::Query, None).outcome())
    }

    pub(super) fn close_cursor(&mut self, cursor: &str) -> Result<()> {
        if !self.session.close_in_statement(cursor) {
            return Err(SqlError::new(SqlState::INVALID_CURSOR_NAME, format!("cursor \"{cursor}\" does not exist")));
        }
        self.session.list_cursors();
        Ok(())
    }
}
