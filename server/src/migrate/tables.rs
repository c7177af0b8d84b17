//! Publishes the source's tables, and follows the tables and partitions that come and go.
//!
//! The publication lists each table with rows. `FOR ALL TABLES` needs a superuser, and would make the application's updates fail on every new
//! table without a primary key.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};

use super::Migration;
use super::schema::{dump, run_together, waits_for_rows, without_comments};
use super::source_tables::{SourceTable, source_tables};
use super::state::State;
use super::table_changes::{TableChanges, target_tables};

impl Migration {
    /// Gives the target, the publication and the subscription the tables that the source has now.
    pub(super) async fn follow_tables(&self) -> Result<()> {
        let (tables, mut state) = (source_tables(&self.source).await?, self.state().await?);
        self.record_copies(&tables, &mut state).await?;
        let target = target_tables(&self.target).await?;
        let changes = TableChanges::new(&tables, &target, &state.copies);
        let is_restructured = !changes.statements().is_empty();
        if is_restructured || tables.iter().any(|table| !state.copies.contains_key(&table.oid)) {
            let before = self.target_hashes().await;
            if is_restructured {
                self.skip_last_changes(&changes).await?;
                self.restructure(&tables, &mut state).await?;
            }
            self.create_missing(&tables).await?;
            self.restructure(&tables, &mut state).await?;
            if let Some(before) = before {
                self.record_followed(&mut state, &before).await?;
                self.store_state(&state).await?;
            }
        }
        self.publish(&tables, &state).await?;
        if self.published().await? == self.subscribed().await? { Ok(()) } else { self.refresh().await }
    }

    /// The stream names a table as it was called at each change. So dropped and renamed tables leave the subscription, and keep their names until
    /// the stream has passed their last changes.
    async fn skip_last_changes(&self, changes: &TableChanges<'_>) -> Result<()> {
        let published = self.published().await?;
        for (table, copy) in changes.renamed().filter(|(table, _)| published.contains(&table.name)) {
            let outcome = self.source.run(&format!("ALTER PUBLICATION {} DROP TABLE ONLY {}", self.name, table.name)).await;
            outcome.with_context(|| format!("{} is now called {}; rename it in Meridian", copy.name, table.name))?;
        }
        self.refresh().await?;
        run_together(&self.target, changes.create_placeholders().iter()).await?;
        self.catch_up().await
    }

    /// Drops, renames, detaches and attaches the copies. Emptying one must not cascade to other tables.
    async fn restructure(&self, tables: &[SourceTable], state: &mut State) -> Result<()> {
        self.record_copies(tables, state).await?;
        let statements = TableChanges::new(tables, &target_tables(&self.target).await?, &state.copies).statements();
        let as_replica = ["SET LOCAL session_replication_role = replica".to_owned()];
        run_together(&self.target, as_replica.iter().chain(&statements)).await.context("following the source's tables")?;
        statements.iter().for_each(|statement| println!("followed in Meridian: {statement}"));
        Ok(())
    }

    /// A table of the target that is no copy yet becomes that of the source's table of its name, also if the operator has created it.
    async fn record_copies(&self, tables: &[SourceTable], state: &mut State) -> Result<()> {
        let (target, before) = (target_tables(&self.target).await?, state.copies.clone());
        let existing: BTreeSet<u32> = target.iter().map(|table| table.oid).collect();
        state.copies.retain(|_, copy| existing.contains(copy));
        let taken: BTreeSet<u32> = state.copies.values().copied().collect();
        let free: BTreeMap<&String, u32> =
            target.iter().filter(|table| !taken.contains(&table.oid)).map(|table| (&table.name, table.oid)).collect();
        for (table, copy) in tables.iter().filter_map(|table| Some((table, free.get(&table.name)?))) {
            state.copies.entry(table.oid).or_insert(*copy);
        }
        if state.copies == before { Ok(()) } else { self.store_state(state).await }
    }

    async fn refresh(&self) -> Result<()> {
        self.target.run(&format!("ALTER SUBSCRIPTION {} REFRESH PUBLICATION", self.name)).await
    }

    async fn published(&self) -> Result<BTreeSet<String>> {
        let query = format!("SELECT relid::regclass FROM pg_get_publication_tables('{}')", self.name);
        Ok(self.source.column(&query).await?.into_iter().collect())
    }

    async fn subscribed(&self) -> Result<BTreeSet<String>> {
        let query = "SELECT srrelid::regclass FROM pg_subscription_rel JOIN pg_subscription s ON s.oid = srsubid";
        Ok(self.target.column(&format!("{query} WHERE subname = '{}'", self.name)).await?.into_iter().collect())
    }

    /// Adds each table in a transaction of its own, so that the command holds one lock at a time and causes no deadlock.
    async fn publish(&self, tables: &[SourceTable], state: &State) -> Result<()> {
        let (published, mut script) = (self.published().await?, String::new());
        for table in
            tables.iter().filter(|table| table.has_rows && !published.contains(&table.name) && state.copies.contains_key(&table.oid))
        {
            match &table.obstacle {
                Some(obstacle) => println!("not followed: {obstacle}"),
                None => script += &format!("BEGIN; ALTER PUBLICATION {} ADD TABLE ONLY {}; COMMIT;", self.name, table.name),
            }
        }
        self.source.run(&script).await
    }

    /// Creates the tables that the target lacks. If one of them fails, the others are still created.
    async fn create_missing(&self, tables: &[SourceTable]) -> Result<()> {
        let existing: BTreeSet<String> = target_tables(&self.target).await?.into_iter().map(|table| table.name).collect();
        let missing: Vec<&str> = tables.iter().map(|table| table.name.as_str()).filter(|name| !existing.contains(*name)).collect();
        if missing.len() > 1 && self.create(&missing).await.is_ok() {
            return Ok(());
        }
        for name in missing {
            if let Err(error) = self.create(&[name]).await {
                println!("not followed: {name} cannot be created: {error}");
            }
        }
        Ok(())
    }

    /// Creates tables with their indexes and rights.
    async fn create(&self, names: &[&str]) -> Result<()> {
        let begins = |statement: &str, words: &str| without_comments(statement).starts_with(words);
        let is_attach = |statement: &str, kind: &str| begins(statement, kind) && statement.contains(" ATTACH PARTITION ");
        let mut statements = dump(&self.source, &self.pg_dump, names).await?;
        // A partition is attached after its indexes exist, and the parent's indexes then adopt them.
        statements.retain(|statement| !waits_for_rows(statement) && !is_attach(statement, "ALTER INDEX "));
        statements.sort_by_key(|statement| is_attach(statement, "ALTER TABLE "));
        let (rights, definitions): (Vec<String>, Vec<String>) =
            statements.into_iter().partition(|statement| begins(statement, "GRANT ") || begins(statement, "REVOKE "));
        let reset = self.revoke_default_privileges().await?;
        run_together(&self.target, definitions.iter().chain(&reset).chain(&rights)).await?;
        names.iter().for_each(|name| println!("created in Meridian: {name}"));
        Ok(())
    }

    /// A statement that takes from new relations what the default privileges of the command's own role have granted. `None`: it has none.
    async fn revoke_default_privileges(&self) -> Result<Option<String>> {
        let query = "SELECT (SELECT coalesce(array_agg(oid), '{}') FROM pg_class WHERE relacl IS NOT NULL) FROM pg_default_acl \
            WHERE pg_get_userbyid(defaclrole) = current_user LIMIT 1";
        let statement = |known: String| {
            format!(
                "DO $$DECLARE s text; BEGIN FOR s IN SELECT DISTINCT format('REVOKE ALL ON TABLE %s FROM %s', oid::regclass, \
                CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END) FROM pg_class, aclexplode(relacl) \
                WHERE oid <> ALL ('{known}'::oid[]) AND grantee <> relowner LOOP EXECUTE s; END LOOP; END$$"
            )
        };
        Ok(self.target.column(query).await?.pop().map(statement))
    }
}
