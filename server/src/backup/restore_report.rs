//! What a restore tells its user: the instant, what it has paused, and what it has left out.

use meridian_sql::catalog::replication::Definitions;
use meridian_sql::catalog::restore_pauses::tables_with_ttl;
use meridian_sql::error::Result;
use meridian_sql::front::quote_identifier;

use super::progress::Progress;
use super::restore::Restore;
use super::sorted_run::SortedRun;
use super::spans::SpanSet;
use super::time::format_time;

/// A line names at most so many objects.
const NAMES_MAX: usize = 20;

fn list(names: Vec<String>) -> Option<String> {
    let more = names.len().checked_sub(NAMES_MAX).filter(|more| *more > 0).map(|more| format!(" and {more} more"));
    (!names.is_empty()).then(|| format!("{}{}", names[..names.len().min(NAMES_MAX)].join(", "), more.unwrap_or_default()))
}

/// The lines of the result, except for warnings about files.
pub(super) async fn describe(restore: &Restore<'_, '_>, is_newest: bool) -> Result<Vec<String>> {
    let Restore { reader, scope, .. } = restore;
    let restored = reader.database.map(|choice| format!("database \"{}\" ", choice.new_name)).unwrap_or_default();
    let timeline = reader.target.timeline().map(|number| format!(", from timeline {number}")).unwrap_or_default();
    let mut lines = vec![format!("{restored}restored to {}{timeline}", format_time(scope.at))];
    let newest = reader.newest()?;
    if is_newest && scope.at < newest {
        lines.push(format!("warning: some tables lack their later changes; the others reach {}", format_time(newest)));
    }
    let jobs = active_cron_jobs(restore).await?;
    for database in scope.catalog.databases.values().filter(|database| reader.database.is_none_or(|choice| choice.name == database.name)) {
        let name = reader.database.map_or(&database.name, |choice| &choice.new_name);
        let mut note = |text: Option<String>| lines.extend(text.map(|text| format!("database \"{name}\": {text}")));
        let tables = tables_with_ttl(&scope.catalog).filter(|table| table.database == database.id);
        let tables = tables.filter_map(|table| {
            Some(format!("{}.{}", quote_identifier(&scope.catalog.schemas.get(&table.schema)?.name), quote_identifier(&table.name)))
        });
        note(
            list(tables.collect())
                .map(|tables| format!("row TTL is paused on {tables}; for each, ALTER TABLE name RESET (ttl_pause) resumes it")),
        );
        let ids: Vec<String> = jobs.iter().filter(|(of, _)| *of == database.id).map(|(_, id)| id.to_string()).collect();
        let resume = format!("UPDATE cron.job SET active = true WHERE jobid IN ({})", ids.join(", "));
        let renamed =
            if *name == database.name { "" } else { ", and in this copy each also needs cron.alter_job(jobid, database := name)" };
        note((!ids.is_empty()).then(|| format!("scheduled jobs are paused; {resume} resumes them{renamed}")));
        let Definitions { publications, subscriptions, .. } = database.replication.clone();
        let subscriptions = list(subscriptions.into_iter().map(|subscription| subscription.name).collect());
        let publications = list(publications.into_iter().map(|publication| publication.name).collect());
        if reader.database.is_some() {
            note(publications.map(|names| format!("publications were left out: {names}")));
            note(subscriptions.map(|names| format!("subscriptions were left out: {names}")));
        } else {
            note(publications.map(|names| format!("replication slots were left out, so consumers of {names} must start anew")));
            note(subscriptions.map(|names| format!("subscriptions have no positions, and do not run: {names}")));
        }
    }
    Ok(lines)
}

/// The database and the id of each job that is active in the backup.
async fn active_cron_jobs(Restore { reader, scope, chosen, .. }: &Restore<'_, '_>) -> Result<Vec<(u32, i64)>> {
    let (spans, mut jobs) = (scope.cron_tables.iter().map(|table| table.rows.clone()).collect::<SpanSet>(), Vec::new());
    if spans.is_empty() {
        return Ok(jobs);
    }
    let progress = Progress::default();
    let mut rows = SortedRun::open((reader.cluster, reader.target), &chosen.layers, (&spans, scope.at), &progress).await?;
    while let Some((key, row)) = rows.next().await? {
        for table in scope.cron_tables.iter().filter(|table| table.rows.contains(&key)) {
            jobs.extend(table.active_job(&key, &row)?.map(|id| (table.database, id)));
        }
    }
    Ok(jobs)
}
