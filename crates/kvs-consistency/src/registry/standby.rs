//! The writes that readers send, which a standby must not refuse outright.

use kvs_core::{DbaError, EntityStore};
use kvs_sort::board::BoardCommand;
use kvs_sort::table::TableCommand;

use super::Command;
use crate::protocol::LeaseCommand;

impl Command {
    /// Returns whether `store` is a standby, and this write may turn out to change nothing. The owner then decides. The command
    /// must run without its id, because storing the id would be a write. It is safe to repeat.
    pub(crate) fn is_tried_on_standby(&self, store: &dyn EntityStore) -> bool {
        match self.untyped() {
            Self::Together(step) | Self::Lease(LeaseCommand::Step { step, .. }) => {
                is_standby(store)
                    && step.commands.iter().all(|(_, command)| {
                        Self::from_bytes(&command.0)
                            .is_ok_and(|it| it.is_declaration() || it.is_rollover())
                    })
            }
            command => command.is_declaration() && is_standby(store),
        }
    }

    /// Returns whether `store` is a standby, and this is the rollover that a read of a board requests. A transaction skips it, or
    /// its commit would be refused.
    pub(crate) fn is_skipped_on_standby(&self, store: &dyn EntityStore) -> bool {
        self.is_rollover() && is_standby(store)
    }

    fn is_declaration(&self) -> bool {
        matches!(
            self.untyped(),
            Self::Board(BoardCommand::Declare { .. })
                | Self::Table(
                    TableCommand::Declare { .. }
                        | TableCommand::DeclareColumns { .. }
                        | TableCommand::CheckColumns { .. }
                )
        )
    }

    fn is_rollover(&self) -> bool {
        matches!(self, Self::Board(BoardCommand::Roll))
    }
}

fn is_standby(store: &dyn EntityStore) -> bool {
    matches!(store.check_writable(), Err(DbaError::Standby))
}
