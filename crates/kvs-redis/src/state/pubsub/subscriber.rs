//! The subscriptions of one connection.

use std::collections::BTreeSet;
use std::sync::Arc;

use kvs_frontend::access::users::User;

use super::broker::{Broker, PATTERNS_MAX};
use super::mailbox::Mailbox;
use super::{Kind, Name, PerKind, PubSub, check_name};
use crate::state::client_info::ClientInfo;
use crate::state::memory::{Account, Allocation};
use crate::wire::{ErrorReply, Reply};

/// A connection's subscriptions, which end when this is dropped.
pub(crate) struct Subscriber {
    broker: Arc<Broker>,
    mailbox: Arc<Mailbox>,
    names: PerKind<BTreeSet<Name>>,
    /// The total [`cost`] of `names`.
    memory: Allocation,
    /// Whether the reply to a subscription is still in the pipeline. Messages must not overtake it.
    is_unconfirmed: bool,
    /// Whether the next reply consists of confirmations, also of unsubscribing.
    has_confirmations: bool,
}

/// Returns the approximate memory size of a subscription.
fn cost(name: &[u8]) -> usize {
    256 + name.len()
}

impl Subscriber {
    pub(crate) fn new(pubsub: &PubSub, account: &Account, client: &Arc<ClientInfo>) -> Self {
        Self {
            broker: pubsub.broker.clone(),
            mailbox: Arc::new(Mailbox::new(client.clone())),
            names: PerKind::default(),
            memory: account.allocation(),
            is_unconfirmed: false,
            has_confirmations: false,
        }
    }

    /// Subscribes to all `names` or to none, and writes a confirmation for each.
    pub(crate) fn subscribe(
        &mut self,
        kind: Kind,
        names: &[Vec<u8>],
        reply: &mut Reply,
    ) -> Result<(), ErrorReply> {
        names.iter().try_for_each(|name| check_name(name))?;
        let broker = self.broker.clone();
        let mut subscriptions = broker.write();
        if kind == Kind::Pattern && !subscriptions.has_capacity_for(names) {
            return Err(ErrorReply::new(format!(
                "ERR a node is limited to {PATTERNS_MAX} patterns; nothing was changed"
            )));
        }
        let new = names.iter().filter(|name| !self.names[kind].contains(name.as_slice()));
        self.memory.grow(BTreeSet::from_iter(new).into_iter().map(|name| cost(name)).sum())?;
        for name in names {
            let name = Name::from(name.as_slice());
            if self.names[kind].insert(name.clone()) {
                subscriptions.add(kind, name.clone(), &self.mailbox);
            }
            self.confirm(kind, "subscribe", Some(&name[..]), reply);
        }
        drop(subscriptions);
        self.is_unconfirmed = true;
        self.update();
        Ok(())
    }

    /// Unsubscribes from `names`, or from all names of this kind if there are none, and writes a confirmation for each.
    pub(crate) fn unsubscribe(&mut self, kind: Kind, names: &[Vec<u8>], reply: &mut Reply) {
        let names: Vec<Name> = match names {
            [] => self.names[kind].iter().cloned().collect(),
            names => names.iter().map(|name| Name::from(name.as_slice())).collect(),
        };
        if names.is_empty() {
            self.confirm(kind, "unsubscribe", None, reply);
        }
        for name in names {
            self.remove(kind, &name);
            self.confirm(kind, "unsubscribe", Some(&name[..]), reply);
        }
        self.update();
    }

    /// Returns whether `user` may have all of these subscriptions.
    pub(crate) fn is_permitted(&self, user: &User) -> bool {
        Kind::ALL.into_iter().all(|kind| {
            self.names[kind].iter().all(|name| match kind {
                Kind::Pattern => user.check_channel_pattern(name).is_ok(),
                Kind::Channel | Kind::Shard => user.check_channel(name).is_ok(),
            })
        })
    }

    /// Returns the mailbox, unless messages must wait for a confirmation.
    pub(crate) fn mailbox(&self) -> Option<&Arc<Mailbox>> {
        (!self.is_unconfirmed).then_some(&self.mailbox)
    }

    /// Returns whether the next reply consists of confirmations.
    pub(crate) fn is_confirming(&self) -> bool {
        self.has_confirmations
    }

    /// Records that a reply has been buffered. A subscription starts in an empty pipeline, so the next reply confirms it.
    /// Returns whether the reply consists of confirmations.
    pub(crate) fn finish_reply(&mut self) -> bool {
        self.is_unconfirmed = false;
        std::mem::take(&mut self.has_confirmations)
    }

    fn remove(&mut self, kind: Kind, name: &[u8]) {
        if self.names[kind].remove(name) {
            self.memory.shrink(cost(name));
            self.broker.write().remove(kind, name, self.mailbox.client.id);
        }
    }

    /// Writes a confirmation. Shard channels are counted separately from channels and patterns.
    fn confirm(&mut self, kind: Kind, action: &str, name: Option<&[u8]>, reply: &mut Reply) {
        self.has_confirmations = true;
        let count = match kind {
            Kind::Shard => self.names[Kind::Shard].len(),
            _ => self.names[Kind::Channel].len() + self.names[Kind::Pattern].len(),
        };
        reply.push(3);
        reply.bulk([kind.prefix(), action].concat());
        reply.bulk_or_null(name);
        reply.count(count as u64);
    }

    /// Updates what the broker and `CLIENT LIST` know about this client.
    fn update(&mut self) {
        if self.is_empty() {
            self.broker.write().remove_client(self.mailbox.client.id);
        }
        let mut activity = self.mailbox.client.activity();
        for kind in Kind::ALL {
            activity.subscriptions[kind] = self.names[kind].len();
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.memory.bytes() == 0
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        for kind in Kind::ALL {
            while let Some(name) = self.names[kind].first().cloned() {
                self.remove(kind, &name);
            }
        }
        self.update();
    }
}
