//! Changes the ring's [`RedisSettings`], and keeps each node's copy up to date.
//!
//! They are a [`SharedRegister`](kvs::internal::SharedRegister). A node replies to a refresh or a fetch with its confirmed copy.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::StreamExt;
use kvs::cluster::{DatabaseState, OwnerCallError, Unready};
use kvs::env::Background;
use kvs::internal::key_events::{Subscription, Topic};
use kvs::internal::states::{self, StoredSettings};
use kvs::internal::{MovePhase, REDIS_SETTINGS, RedisSettings};
use kvs::{CallOptions, Consistency, Database, DbaError, Raw};
use kvs_frontend::cluster::may_exist;
use kvs_frontend::port::RedisStrings;
use kvs_transfer::rdb::follow::destinations;
use tokio::time::{Instant, sleep, timeout};

use super::ordering;
use super::server::Server;
use crate::state::notifications::{self, Flags};
use crate::wire::{CommandResult, ErrorReply};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The same while the node has no confirmed settings.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// How long a starting node that reaches a majority waits for a quorum, before it uses its local replica.
const QUORUM_WAIT: Duration = Duration::from_secs(5);
/// How long a starting node waits for each source of the settings.
const FETCH_TIMEOUT: Duration = REDIS_SETTINGS.fetch_timeout;
/// How long a connection may take to finish its commands in database 0 before it is closed.
const DRAIN_MAX: Duration = Duration::from_secs(3);
const DRAIN_INTERVAL: Duration = Duration::from_millis(5);
/// How often a change is tried when other nodes make changes concurrently.
const ATTEMPTS_MAX: usize = 10;

impl Server {
    /// Returns the database that the ring serves as database 0.
    pub(crate) fn database_0(&self) -> Database {
        self.settings.get().unwrap_or_default().database
    }

    /// Keeps the settings up to date until the result is dropped. Call this before clients can connect.
    pub(crate) fn follow_settings(self: &Arc<Self>) -> Option<Background> {
        if self.strings == RedisStrings::Ring {
            return None;
        }
        REDIS_SETTINGS.serve(&self.kvs, self, Self::on_refresh, Self::on_fetch);
        self.settings.set(None);
        let server = self.clone();
        Some(Background::run(async move {
            let first_read = async {
                while server.refresh_settings().await.is_err() {
                    sleep(FETCH_TIMEOUT / 20).await;
                }
            };
            let _may_time_out = timeout(FETCH_TIMEOUT, first_read).await;
            let started = Instant::now();
            loop {
                if server.settings.confirmed().is_none() {
                    server.fetch_settings(started.elapsed() > QUORUM_WAIT).await;
                }
                let is_confirmed = server.settings.confirmed().is_some();
                sleep(if is_confirmed { POLL_INTERVAL } else { RETRY_INTERVAL }).await;
                if let Err(error) = server.refresh_settings().await {
                    tracing::debug!(%error, "cannot read the Redis settings");
                } else if let Err(error) = server.reconcile_states().await {
                    tracing::debug!(%error, "cannot update the state of a database");
                }
            }
        }))
    }

    /// Makes the layout agree with the stored data, which a standby or an interrupted restore changes without a job's help.
    async fn reconcile_states(&self) -> Result<(), DbaError> {
        if !self.database_0().is_zero()
            || states::of(&self.kvs, Database::ZERO) != DatabaseState::Open
        {
            states::apply_stored(&self.kvs).await?;
        }
        if !states::following(&self.kvs).is_empty() && destinations(&self.kvs).await?.is_empty() {
            states::set_following(&self.kvs, &[]).await?;
        }
        Ok(())
    }

    /// Applies `edit` to the stored settings atomically. Returns once the reachable nodes use the result.
    pub(crate) async fn change_settings(
        self: &Arc<Self>,
        operation: &'static str,
        edit: impl Fn(&mut StoredSettings) -> CommandResult + Sync,
    ) -> CommandResult {
        if self.strings == RedisStrings::Ring {
            return Err(ordering::unavailable(operation));
        }
        for attempt in 1.. {
            match self.store_settings(&edit).await {
                Err(error) if error.is_conflict() && attempt < ATTEMPTS_MAX => {}
                stored => {
                    stored??;
                    break;
                }
            }
        }
        self.refresh_all().await;
        Ok(())
    }

    async fn store_settings(
        &self,
        edit: &(impl Fn(&mut StoredSettings) -> CommandResult + Sync),
    ) -> Result<CommandResult, DbaError> {
        let transaction = self
            .kvs
            .entities()
            .transaction([RedisSettings::NAME.to_vec()], &CallOptions::default())
            .await?;
        let register = transaction.register::<Raw>(RedisSettings::NAME);
        let mut settings = StoredSettings::decode(register.get().await?.as_ref())?;
        if let Err(refusal) = edit(&mut settings) {
            return Ok(Err(refusal));
        }
        register.set(&settings.encode()?).await?;
        transaction.commit().await.map(Ok)
    }

    /// Makes all nodes apply the stored settings, and returns whether they have. A port that opens later reads them first.
    pub(crate) async fn refresh_all(self: &Arc<Self>) -> bool {
        let others = REDIS_SETTINGS.refresh_peers(&self.kvs).collect::<Vec<_>>();
        let (own, others) = futures_util::future::join(self.refresh_settings(), others).await;
        let has_same_database = |stored: Vec<u8>| {
            RedisSettings::decode(Some(&Raw(stored)))
                .is_ok_and(|it| it.database == self.database_0())
        };
        own.is_ok_and(|is_drained| is_drained)
            && others.into_iter().all(|(_, reply)| match reply {
                Ok(stored) => has_same_database(stored),
                Err(error) => matches!(error, OwnerCallError::NoRegion { .. }),
            })
    }

    /// Reads the stored settings, and applies them on this node. Returns `false` if a move must wait for a running pop.
    pub(crate) async fn refresh_settings(self: &Arc<Self>) -> Result<bool, DbaError> {
        let mut delivery = self.settings.delivery.lock().await;
        let is_default = self.settings.get().unwrap_or_default() == RedisSettings::default();
        let settings = match !is_default || may_exist(&self.kvs, RedisSettings::NAME).await? {
            true => self.kvs.redis_settings().await?,
            false => RedisSettings::default(),
        };
        Ok(self.install(&mut delivery, settings).await)
    }

    async fn on_refresh(self: Arc<Self>) -> Option<Vec<u8>> {
        let is_drained = self.refresh_settings().await.ok()?;
        self.on_fetch().filter(|_| is_drained)
    }

    fn on_fetch(&self) -> Option<Vec<u8>> {
        Some(self.settings.confirmed()?.encode().ok()?.0)
    }

    /// Takes the settings from another node, because their bucket has no quorum.
    ///
    /// If no node has them, the local replica's copy serves session reads. It may have missed a move, so other commands wait.
    async fn fetch_settings(self: &Arc<Self>, is_overdue: bool) -> Option<()> {
        let copies: Vec<_> = REDIS_SETTINGS.fetch(&self.kvs).collect().await;
        let mut stored = copies.into_iter().next().map(|(_, copy)| Raw(copy));
        let is_local = stored.is_none();
        if is_local {
            if !is_overdue && self.kvs.node()?.reaches_entities().await {
                return None;
            }
            stored = self.stored_settings(Consistency::Eventual).await.ok()?;
        }
        let settings = RedisSettings::decode(stored.as_ref()).ok()?;
        let mut delivery = self.settings.delivery.lock().await;
        match self.settings.confirmed() {
            Some(_) => {}
            None if is_local => self.settings.assume(settings),
            None => _ = self.install(&mut delivery, settings).await,
        }
        Some(())
    }

    async fn stored_settings(&self, consistency: Consistency) -> Result<Option<Raw>, DbaError> {
        let options = CallOptions::default().consistency(consistency).deadline(FETCH_TIMEOUT);
        self.kvs.entities().register(RedisSettings::NAME).with(options).get().await
    }

    /// Applies `settings`, and returns the result of the [drain](Self::drain).
    async fn install(
        self: &Arc<Self>,
        delivery: &mut (Vec<Topic>, Vec<Background>),
        settings: RedisSettings,
    ) -> bool {
        let has_new_database = self.database_0() != settings.database;
        let was_moving = self.is_moving();
        self.settings.set(Some(settings));
        // A key that has expired doesn't move, and from now on its event belongs to the real database 0.
        let flags = Flags(settings.notifications);
        if was_moving && settings.phase == MovePhase::Idle && flags.publishes("x") {
            notifications::report_gap(&self.messaging.pubsub.broker);
        }
        self.messaging.key_events.set_classes(flags.write_classes());
        let must_drain = has_new_database || settings.phase == MovePhase::Draining;
        let is_drained = !must_drain || self.drain(settings).await;
        let topics = [(Topic::Commands, notifications::LETTERS), (Topic::Expiries, "x")];
        let topics =
            Vec::from_iter(topics.into_iter().filter(|it| flags.publishes(it.1)).map(|it| it.0));
        if topics.is_empty() {
            *delivery = Default::default();
        } else if topics != delivery.0 {
            // Stop the delivery first. The old subscription keeps the expiry timers until the new one exists.
            delivery.0.clear();
            delivery.1.truncate(1);
            let (events, following) = self.kvs.follow_keys(&topics).await;
            *delivery =
                (topics, vec![following, Background::run(deliver(Arc::downgrade(self), events))]);
        }
        is_drained
    }

    /// Waits until all connections use the database 0 of `settings`. Their blocked commands time out.
    ///
    /// It closes those that stay busy. While a move can still be cancelled, it spares a running pop instead, and returns `false`.
    async fn drain(&self, settings: RedisSettings) -> bool {
        let (database, can_cancel) = (settings.database, settings.phase == MovePhase::Draining);
        let started = Instant::now();
        loop {
            let mut clients = Vec::from_iter(self.clients().values().cloned());
            clients.retain(|client| client.activity().uses_other_database_0(database));
            if clients.is_empty() || started.elapsed() > DRAIN_MAX {
                let (popping, others): (Vec<_>, Vec<_>) = clients
                    .into_iter()
                    .partition(|client| can_cancel && client.activity().is_popping);
                others.iter().for_each(|client| client.kill());
                return popping.is_empty();
            }
            for client in clients {
                client.wake.notify_one();
                client
                    .activity()
                    .blocking
                    .upgrade()
                    .inspect(|blocking| _ = blocking.unblock(false));
            }
            sleep(DRAIN_INTERVAL).await;
        }
    }

    /// Returns the settings, or the error of a command that needs them.
    pub(crate) fn known_settings(&self) -> Result<RedisSettings, ErrorReply> {
        self.settings.confirmed().ok_or_else(|| {
            ErrorReply::unavailable("this node hasn't read the ring's settings yet; retry when a majority of their replicas is up")
        })
    }

    /// Fails with the cause if the settings are not confirmed.
    pub(crate) async fn check_settings(&self) -> CommandResult {
        if self.settings.confirmed().is_none()
            && let Err(cause) = self.stored_settings(Consistency::Linearizable).await
        {
            // If the read's last attempt ran out of time, its error doesn't name the upgrade.
            let cause = match self.kvs.node().and_then(|node| node.layout()) {
                Some(layout) if !layout.is_served() => Unready::Upgrading.to_string(),
                _ => cause.to_string(),
            };
            let down = self.members_down().join(", ");
            let awaited = if down.is_empty() { down } else { format!(" (waiting for {down})") };
            return Err(ErrorReply::unavailable(format_args!(
                "this node can't read the ring's settings{awaited}: {cause}"
            )));
        }
        self.known_settings().map(drop)
    }

    fn members_down(&self) -> Vec<String> {
        let Some(node) = self.kvs.node() else { return Vec::new() };
        let Some(layout) = node.layout() else { return Vec::new() };
        let others = layout.members().values().filter(|it| it.id != node.id());
        others.filter(|it| !node.logs().is_up(it.id)).map(|it| it.name.clone()).collect()
    }
}

async fn deliver(server: Weak<Server>, events: Arc<Subscription>) {
    while let (page, Some(server)) = (events.next().await, server.upgrade()) {
        let settings = server.settings.get().unwrap_or_default();
        notifications::deliver(page, settings, &server.messaging.pubsub.broker, &server.users);
    }
}
