//! The queries whose replies can serve several callers.

use kvs_collections::hash::HashCommand;
use kvs_collections::set::SetCommand;
use kvs_collections::zset::ZSetCommand;

use super::Command;

impl Command {
    /// Returns whether the reply depends only on the command and on the entity's current state.
    pub(crate) fn is_shareable(&self) -> bool {
        match self.untyped() {
            Self::Set(SetCommand::Sample { .. }) | Self::ZSet(ZSetCommand::Sample { .. }) => false,
            Self::Hash(command) => matches!(
                command,
                HashCommand::Get { .. } | HashCommand::Page { .. } | HashCommand::Len
            ),
            Self::Board(_)
            | Self::Feed(_)
            | Self::Leaderboard(_)
            | Self::List(_)
            | Self::Register(_)
            | Self::Set(_)
            | Self::Sorted(_)
            | Self::Stream(_)
            | Self::Table(_)
            | Self::ZSet(_) => self.is_query(),
            _ => false,
        }
    }
}
