//! How a handler reports its [keyspace events](crate::state::notifications).
//!
//! A handler calls [`Call::events`] where it knows what it has changed, with the names and in the order that Redis uses.
//! That costs nothing unless the settings publish a class of events that the command can have. In that case a [`Recorder`] collects
//! the events, and publishes them once the command is committed.
//!
//! The recorder also adds the events that no handler knows: `new`, `keymiss`, and the `del` of a collection that has become
//! empty. It finds them by reading the key's header, which works wherever the command runs. A transaction answers such a read
//! from its own header writes, if it has any.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::mem;
use std::sync::Arc;

use kvs::Expiry;
use kvs::entities::{Executor, PendingCommits};
use kvs::internal::key_events::Topic;
use parking_lot::Mutex;

use super::context::{Call, Origin};
use super::flag::Flag;
use super::server::Server;
use super::spec::{AsyncHandler, Command};
use crate::state::notifications::Flags;
use crate::wire::{ErrorCode, Request, Response};

/// The letters of the event classes that belong to no data type.
const GENERIC: char = 'g';
const NEW: char = 'n';
const MISS: char = 'm';
/// The class of the commands that Redis lacks, which count as those of a module.
const MODULE: char = 'd';

/// Collects the events of one command.
pub(crate) struct Recorder {
    flags: Flags,
    command: &'static Command,
    /// The stored names of the request's keys.
    names: Vec<Vec<u8>>,
    events: Mutex<Vec<Event>>,
}

struct Event {
    /// The stored name of the key.
    name: Vec<u8>,
    event: &'static str,
    when: When,
}

/// What must be true of a key for its event to apply.
#[derive(Clone, Copy)]
enum When {
    Always,
    /// It didn't exist before the command. Only the first such event applies.
    WasMissing,
    /// It doesn't exist after the command.
    IsGone,
}

impl Recorder {
    /// Returns a recorder if `request` may cause an event that is published.
    pub(crate) fn new(call: &Call, command: &'static Command, request: &Request) -> Option<Self> {
        let flags = call.server.settings.notifications();
        let may_report = || {
            flags.has(NEW) || flags.has(class_of(command)) || has_other_classes(command, request)
        };
        let is_wanted = command.has(Flag::Write) && flags.publishes_writes() && may_report()
            || command.has(Flag::ReadOnly) && flags.publishes("m");
        let is_reported = || {
            command.has_keys() && !command.has(Flag::OnlyDatabase0) && call.origin != Origin::Import
        };
        (is_wanted && is_reported()).then(|| Self {
            flags,
            command,
            names: command.keys(request).map(|key| call.database.qualify(key)).collect(),
            events: Mutex::default(),
        })
    }

    /// Returns whether the events of a write to one key are exact only in a transaction.
    ///
    /// That is so if they depend on a read before or after the write. It also takes a command to another node that owns
    /// the key, which keeps the events of a key in order.
    pub(crate) fn needs_transaction(&self, server: &Server, request: &Request) -> bool {
        let (Self { flags, command, .. }, [name]) = (self, self.names.as_slice()) else {
            return false;
        };
        let reads = (command.may_remove() || command.has_for(Flag::ComparesKey, request))
            && (flags.has(GENERIC) || flags.has(class_of(command)));
        let is_remote = || server.peers.owners.get().is_some_and(|it| !it.region.is_here(name));
        command.has(Flag::Write)
            && !command.is_extension()
            && (reads || flags.has(NEW) || is_remote())
    }

    /// Runs `handler`, and publishes the events that it reports.
    pub(crate) async fn run(
        self,
        handler: AsyncHandler,
        mut call: Call,
        request: Request,
    ) -> Response {
        let (server, entities) = (call.server.clone(), call.entities().clone());
        let deferred = call.deferred.clone();
        let pending = call.pipelined.as_ref().map(|(pending, _)| pending.clone());
        let mut missing = BTreeSet::new();
        if self.flags.has(NEW) || !self.command.has(Flag::Write) {
            for name in &self.names {
                if !exists(&entities, name).await {
                    missing.insert(name.clone());
                }
            }
        }

        let recorder = call.recorder.insert(Arc::new(self)).clone();
        let reply = handler(call, request).await;
        match reply.error() {
            None => recorder.add_own_events(),
            Some(error) if error.code() == ErrorCode::Partial => {}
            Some(_) => return reply,
        }

        let (recorded, mut events) = (mem::take(&mut *recorder.events.lock()), Vec::new());
        for Event { name, event, when } in recorded {
            let applies = match when {
                When::Always => true,
                When::WasMissing => missing.remove(&name),
                When::IsGone => !exists(&entities, &name).await,
            };
            events.extend(applies.then_some((name, event)));
        }
        match deferred {
            Some(deferred) => deferred.add_events(events),
            None => publish_events(&server, events, pending.as_ref()),
        }
        reply
    }

    /// Adds the events of reads, and those of the commands that Redis lacks, which are named after the command.
    fn add_own_events(&self) {
        for name in &self.names {
            if !self.command.has(Flag::Write) {
                self.add(name, MISS, "keymiss", When::WasMissing);
            } else if self.command.is_extension() {
                self.add(name, MODULE, self.command.name, When::Always);
            }
        }
    }

    fn add(&self, name: &[u8], class: char, event: &'static str, when: When) {
        if self.flags.has(class) {
            self.events.lock().push(Event { name: name.to_vec(), event, when });
        }
    }
}

/// Returns the letter that enables the events of the command's data type.
fn class_of(command: &Command) -> char {
    match command.group {
        "string" | "bitmap" | "hyperloglog" => '$',
        "list" => 'l',
        "set" => 's',
        "hash" => 'h',
        "sorted-set" | "geo" => 'z',
        "stream" => 't',
        _ => GENERIC,
    }
}

/// Returns whether a write may report events besides `new` and those of its [own class](class_of). One with several key specs
/// may store an empty result, which deletes its destination.
fn has_other_classes(command: &Command, request: &Request) -> bool {
    command.may_remove()
        || command.key_specs.len() > 1
        || command.has_for(Flag::SetsTtl, request)
        || command.is_extension()
}

impl Call {
    /// Like [`entities`](Self::entities), for the encoded commands of a typed client. Their owners report their events.
    pub(crate) fn reporting_entities(&self) -> Cow<'_, Executor> {
        if self.transaction.is_some() || !self.server.settings.notifications().publishes_writes() {
            return Cow::Borrowed(self.entities());
        }
        let entities = self.server.reporting.database(self.entities().selected());
        Cow::Owned(match &self.pipelined {
            Some((pending, _)) => entities.pipelined(pending.clone()),
            None => entities,
        })
    }

    /// Returns the reporter for the request's first key.
    pub(crate) fn events(&self) -> Reporter<'_> {
        self.reporter(|recorder| recorder.names.first().map_or(&[][..], Vec::as_slice).into())
    }

    /// Returns the reporter for `key`.
    pub(crate) fn events_of(&self, key: &[u8]) -> Reporter<'_> {
        self.reporter(|_| self.database.qualify(key).into())
    }

    /// Returns the reporter for the key with this stored `name`, which may be in another database.
    pub(crate) fn events_of_stored<'a>(&'a self, name: &'a [u8]) -> Reporter<'a> {
        self.reporter(|_| name.into())
    }

    /// Reports a [change](Reporter::changed) to each of the request's keys.
    pub(crate) fn changed_all(&self, event: &'static str) {
        let names = self.recorder.iter().flat_map(|recorder| &recorder.names);
        names.for_each(|name| self.events_of_stored(name).changed(event));
    }

    /// Discards the reply and the events so far, because the command starts again.
    pub(crate) fn restart(&mut self) {
        drop(self.reply.take());
        self.recorder.iter().for_each(|recorder| recorder.events.lock().clear());
    }

    fn reporter<'a>(&'a self, name: impl FnOnce(&'a Recorder) -> Cow<'a, [u8]>) -> Reporter<'a> {
        let target = |recorder: &'a Recorder| Target {
            call: self,
            recorder,
            name: name(recorder),
            class: class_of(recorder.command),
        };
        Reporter(self.recorder.as_deref().map(target))
    }
}

/// Reports the events of one key. They are discarded if the handler then fails, unless its error is `PARTIAL`.
pub(crate) struct Reporter<'a>(Option<Target<'a>>);

struct Target<'a> {
    call: &'a Call,
    recorder: &'a Recorder,
    /// The stored name of the key.
    name: Cow<'a, [u8]>,
    class: char,
}

impl Reporter<'_> {
    /// Returns whether a [change](Self::changed) is published. A handler that needs another read to find one skips it otherwise.
    pub(crate) fn is_on(&self) -> bool {
        self.0
            .as_ref()
            .is_some_and(|it| it.recorder.flags.has(it.class) || it.recorder.flags.has(NEW))
    }

    /// Replaces the class of the command's data type with this letter.
    pub(crate) fn in_class(self, class: char) -> Self {
        Self(self.0.map(|target| Target { class, ..target }))
    }

    /// Reports a write that may have created the key.
    pub(crate) fn changed(&self, event: &'static str) {
        let Some(Target { recorder, name, class, .. }) = &self.0 else { return };
        recorder.add(name, NEW, "new", When::WasMissing);
        recorder.add(name, *class, event, When::Always);
    }

    /// Reports a write that may have emptied the key, which deletes it.
    pub(crate) fn removed(&self, event: &'static str) {
        let Some(Target { recorder, name, class, .. }) = &self.0 else { return };
        recorder.add(name, *class, event, When::Always);
        recorder.add(name, GENERIC, "del", When::IsGone);
    }

    /// Reports that the key is new, even if it replaces another.
    pub(crate) fn created(&self) {
        self.0.iter().for_each(|it| it.recorder.add(&it.name, NEW, "new", When::Always));
    }

    /// Reports an event that belongs to no data type, such as `del`.
    pub(crate) fn generic(&self, event: &'static str) {
        self.0.iter().for_each(|it| it.recorder.add(&it.name, GENERIC, event, When::Always));
    }

    /// Reports a changed TTL. One that has passed deletes the key.
    pub(crate) fn expiry_changed(&self, expiry: Expiry) {
        let Some(Target { call, .. }) = &self.0 else { return };
        let now_ms = call.server.kvs.now_ms();
        self.generic(match expiry.end_ms(None, || now_ms) {
            None => "persist",
            Some(end_ms) if end_ms <= now_ms => "del",
            Some(_) => "expire",
        });
    }

    /// Reports that a result of this `length` is about to replace the key. An empty result deletes it.
    pub(crate) async fn storing(&self, event: &'static str, length: u64) {
        if length > 0 {
            self.changed(event);
        } else if self.key_exists().await {
            self.generic("del");
        }
    }

    /// Returns whether events are recorded and the key exists.
    pub(crate) async fn key_exists(&self) -> bool {
        let Some(Target { call, name, .. }) = &self.0 else { return false };
        Box::pin(exists(call.entities(), name)).await
    }
}

/// Publishes `events`, each after the stored name of its key, once the `pending` commits have succeeded.
pub(crate) fn publish_events(
    server: &Server,
    events: Vec<(Vec<u8>, &'static str)>,
    pending: Option<&PendingCommits>,
) {
    if events.is_empty() {
        return;
    }
    let key_events = server.messaging.key_events.clone();
    let publish = move || {
        events.iter().for_each(|(name, event)| key_events.publish(Topic::Commands, name, *event))
    };
    match pending {
        Some(pending) => pending.on_success(publish),
        None => publish(),
    }
}

/// After a failure the key counts as existing, so that it is reported as neither new nor deleted.
async fn exists(entities: &Executor, name: &[u8]) -> bool {
    !matches!(entities.all_databases().type_of(name).await, Ok(None))
}
