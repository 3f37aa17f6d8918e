//! The lock that a command holds on its entity.

use std::any::Any;
use std::sync::Arc;

use crate::command_id::CommandId;

/// The result of [`EntityStore::begin`](super::EntityStore::begin).
pub enum Begun {
    /// The caller holds the entity's lock.
    Turn(Turn),
    /// The command was already applied, with this result.
    Done(Vec<u8>),
}

/// The lock on an entity for one command. Dropping it releases the lock without changing anything.
pub struct Turn {
    pub(super) name: Arc<[u8]>,
    command: Option<CommandId>,
    hold: Box<dyn Any + Send>,
}

impl Turn {
    /// Creates the lock of `command` on the entity `name`. It is released when `hold` is dropped.
    pub fn new(name: Arc<[u8]>, command: Option<CommandId>, hold: impl Any + Send) -> Self {
        Self { name, command, hold: Box::new(hold) }
    }

    /// Returns the name, the command's id and the guard, for the store that created the lock.
    pub fn into_parts(self) -> (Arc<[u8]>, Option<CommandId>, Box<dyn Any + Send>) {
        (self.name, self.command, self.hold)
    }

    /// Returns the store's guard.
    pub fn hold(&self) -> &(dyn Any + Send) {
        &*self.hold
    }

    /// Returns the store's guard, for [adding a lock](super::capability::Transactions::try_extend).
    pub fn hold_mut(&mut self) -> &mut (dyn Any + Send) {
        &mut *self.hold
    }

    /// Returns the entity's name.
    pub fn name(&self) -> &[u8] {
        &self.name
    }

    /// Returns the command's id, if it has one.
    pub fn command(&self) -> Option<CommandId> {
        self.command
    }
}
