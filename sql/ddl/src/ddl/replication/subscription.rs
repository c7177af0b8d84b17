//! CREATE, ALTER and DROP SUBSCRIPTION in the catalog. The session does the [`RemoteWork`] afterwards.

use super::{boolean_option, error, refuse_repeated};
use crate::catalog::replication::{Definitions, Subscription, all_subscriptions};
use crate::connection_string::without_password;
use crate::ddl::DdlRun;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{ListChange, Parameter, SubscriptionChange};
use crate::rights::check::refused;
use crate::subscription_options::{Lsn, SUBSCRIPTIONS_MAX, check_slot_name};

/// What a statement asks of the publisher.
#[derive(Clone, Copy, Debug, Default)]
pub struct RemoteWork {
    /// Fetch the list of tables.
    pub refreshes: bool,
    /// New tables get the rows that they have at the publisher.
    pub copies: bool,
    pub creates_slot: bool,
}

/// The options of CREATE that are not stored.
const OF_CREATE: [&str; 4] = ["connect", "create_slot", "copy_data", "enabled"];

fn option(options: &[Parameter], name: &str) -> Result<Option<bool>> {
    options.iter().find(|(other, _)| other == name).map(|(_, value)| boolean_option(name, value)).transpose()
}

fn unrecognized<T>(name: &str) -> Result<T> {
    error(SqlState::SYNTAX_ERROR, format!("unrecognized subscription parameter: \"{name}\""))
}

impl RemoteWork {
    pub fn of(change: &SubscriptionChange) -> Result<Self> {
        let (options, switch, allowed): (_, _, &[&str]) = match change {
            SubscriptionChange::Create(_, _, options) => (options, "connect", &[]),
            SubscriptionChange::Publications(_, _, options) => (options, "refresh", &["refresh", "copy_data"]),
            SubscriptionChange::Refresh(options) => (options, "refresh", &["copy_data"]),
            _ => return Ok(RemoteWork::default()),
        };
        refuse_repeated(options)?;
        let (is_new, refreshes) = (allowed.is_empty(), option(options, switch)?.unwrap_or(true));
        if let Some((name, _)) = options.iter().find(|(name, _)| !is_new && !allowed.contains(&name.as_str())) {
            return unrecognized(name);
        }
        for name in OF_CREATE.into_iter().filter(|_| is_new && !refreshes) {
            if option(options, name)? == Some(true) {
                return error(SqlState::SYNTAX_ERROR, format!("connect = false and {name} = true are mutually exclusive options"));
            }
        }
        let creates_slot = is_new && option(options, "create_slot")?.unwrap_or(refreshes);
        Ok(RemoteWork { refreshes, copies: option(options, "copy_data")?.unwrap_or(true), creates_slot })
    }
}

fn set_option(subscription: &mut Subscription, name: &str, value: &str) -> Result<()> {
    match (name, value.to_ascii_lowercase().as_str()) {
        ("slot_name", "none") => subscription.slot = None,
        ("slot_name", _) => subscription.slot = Some(check_slot_name(value).map(|()| value.to_owned())?),
        ("disable_on_error", _) => subscription.disables_on_error = boolean_option(name, value)?,
        // Each of these values is what every subscription does. A commit is always durable, which satisfies every level.
        ("binary" | "two_phase" | "failover" | "streaming", "false" | "off" | "0") | ("origin", "any") => {}
        ("run_as_owner", "true" | "on" | "1") | ("synchronous_commit", "on" | "off" | "local" | "remote_write" | "remote_apply") => {}
        // PostgreSQL ignores it for superusers, who are the only owners here.
        ("password_required", _) => _ = boolean_option(name, value)?,
        ("binary" | "two_phase" | "failover" | "streaming" | "origin" | "run_as_owner" | "synchronous_commit", _) => {
            return Err(SqlError::unsupported(format!("a subscription with {name} = {value}")));
        }
        _ => return unrecognized(name),
    }
    Ok(())
}

fn set_connection(subscription: &mut Subscription, connection: &str) {
    (subscription.connection, subscription.shown_connection) = (connection.to_owned(), without_password(connection));
}

fn change_publications(subscription: &mut Subscription, change: ListChange, names: &[String]) -> Result<()> {
    if change == ListChange::Set {
        subscription.publications.clear();
    }
    for name in names {
        match (change == ListChange::Drop, subscription.publications.contains(name)) {
            (false, false) => subscription.publications.push(name.clone()),
            (true, true) => subscription.publications.retain(|other| other != name),
            (false, true) => {
                return error(
                    SqlState::DUPLICATE_OBJECT,
                    format!("publication \"{name}\" is already in subscription \"{}\"", subscription.name),
                );
            }
            (true, false) => {
                let message = format!("publication \"{name}\" is not in subscription \"{}\"", subscription.name);
                return error(SqlState::INVALID_OBJECT_DEFINITION, message);
            }
        }
    }
    if subscription.publications.is_empty() {
        return error(SqlState::INVALID_OBJECT_DEFINITION, "cannot drop all the publications from a subscription");
    }
    Ok(())
}

fn skipped_lsn(options: &[Parameter]) -> Result<Option<u64>> {
    refuse_repeated(options)?;
    match (options.iter().find(|(name, _)| name != "lsn"), options.first()) {
        (Some((name, _)), _) => unrecognized(name),
        (None, Some((_, value))) if !value.eq_ignore_ascii_case("none") => Ok(Some(value.parse::<Lsn>()?.0)),
        _ => Ok(None),
    }
}

fn must_be_new(all: &Definitions, name: &str) -> Result<()> {
    match all.subscription(name) {
        Ok(_) => error(SqlState::DUPLICATE_OBJECT, format!("subscription \"{name}\" already exists")),
        Err(_) => Ok(()),
    }
}

impl DdlRun<'_> {
    pub(super) async fn change_subscription(&mut self, all: &mut Definitions, name: &str, change: &SubscriptionChange) -> Result<()> {
        if let (SubscriptionChange::Drop(true), Err(missing)) = (change, all.subscription(name)) {
            self.notice(SqlState::SUCCESS, format!("{}, skipping", missing.message));
            return Ok(());
        }
        // The statement makes the node connect to a host of the user's choice.
        if !self.rights().is_superuser() {
            return Err(refused("must be superuser to create, alter or drop subscriptions"));
        }
        let work = RemoteWork::of(change)?;
        let mut subscription = match change {
            SubscriptionChange::Create(..) => self.new_subscription(all, name).await?,
            _ => all.subscription(name)?.clone(),
        };
        subscription.revision += 1;
        self.edit_subscription(&mut subscription, all, change, work)?;
        if subscription.slot.is_none() && (subscription.is_enabled || work.creates_slot) {
            return error(
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "a subscription without a slot name must be disabled and create no slot",
            );
        }
        all.subscriptions.retain(|other| other.id != subscription.id);
        all.subscriptions.extend((!matches!(change, SubscriptionChange::Drop(_))).then_some(subscription));
        all.subscriptions.sort_by_key(|subscription| subscription.id);
        Ok(())
    }

    async fn new_subscription(&self, all: &Definitions, name: &str) -> Result<Subscription> {
        must_be_new(all, name)?;
        if all_subscriptions(self.catalog()).len() >= SUBSCRIPTIONS_MAX {
            return error(SqlState::CONFIGURATION_LIMIT_EXCEEDED, format!("a cluster can have {SUBSCRIPTIONS_MAX} subscriptions at most"));
        }
        let mut subscription = Subscription::default();
        (subscription.id, subscription.name, subscription.owner) = (self.store.allocate_oid().await?, name.to_owned(), self.role);
        subscription.slot = Some(name.to_owned());
        Ok(subscription)
    }

    fn edit_subscription(
        &self,
        subscription: &mut Subscription,
        all: &Definitions,
        change: &SubscriptionChange,
        work: RemoteWork,
    ) -> Result<()> {
        match change {
            SubscriptionChange::Create(connection, publications, options) => {
                set_connection(subscription, connection);
                change_publications(subscription, ListChange::Set, publications)?;
                subscription.is_enabled = option(options, "enabled")?.unwrap_or(work.refreshes);
                let mut stored = options.iter().filter(|(name, _)| !OF_CREATE.contains(&name.as_str()));
                stored.try_for_each(|(name, value)| set_option(subscription, name, value))?;
                subscription.slot.as_deref().map(check_slot_name).transpose()?;
            }
            SubscriptionChange::Connection(connection) => set_connection(subscription, connection),
            SubscriptionChange::Publications(change, names, _) => change_publications(subscription, *change, names)?,
            SubscriptionChange::Enable(is_enabled) => subscription.is_enabled = *is_enabled,
            SubscriptionChange::Options(options) => {
                refuse_repeated(options)?;
                options.iter().try_for_each(|(name, value)| set_option(subscription, name, value))?;
            }
            SubscriptionChange::Skip(options) => subscription.skip = skipped_lsn(options)?,
            SubscriptionChange::Rename(name) => subscription.name = must_be_new(all, name).map(|()| name.clone())?,
            SubscriptionChange::Owner(owner) => {
                subscription.owner = self.role_oid(owner)?;
                self.must_be_superuser_to_own(subscription.owner, "subscription", &subscription.name)?;
            }
            _ => {}
        }
        Ok(())
    }
}
