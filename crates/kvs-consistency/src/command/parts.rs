//! Unwraps the commands that contain other commands, so that a server can check permissions on each.

use kvs_core::DbaError;
use kvs_core::codec::Bytes;
use kvs_core::entity::header;

use crate::protocol::{BuildCommand, KeyCommand, LeaseCommand, WholeCommand};
use crate::registry::Command;

/// The deepest nesting that a handle produces is a write with an idempotency key, inside a transaction.
const DEPTH_MAX: usize = 4;

#[doc(hidden)]
impl Command {
    /// Calls `visit` with each entity that this command uses when it is sent to `name`, and with the command on that entity.
    /// An entity that is only locked, watched or copied gets a [`Watch`](Self::Watch). The name that a transaction or batch
    /// is sent to only selects the node, and isn't visited. Declaring a board with periods counts as a write to its feed.
    ///
    /// # Errors
    /// Returns the first error of `visit`, or fails if a nested command is invalid.
    pub fn try_for_each_part<E: From<DbaError>>(
        &self,
        name: &[u8],
        mut visit: impl FnMut(&[u8], &Self) -> Result<(), E>,
    ) -> Result<(), E> {
        self.visit_parts(name, DEPTH_MAX, &mut visit)
    }

    fn visit_parts<E: From<DbaError>>(
        &self,
        name: &[u8],
        depth_left: usize,
        visit: &mut impl FnMut(&[u8], &Self) -> Result<(), E>,
    ) -> Result<(), E> {
        let nested: Vec<(&[u8], &Bytes)> = match self.untyped() {
            Self::At { query: command, .. } | Self::Key(KeyCommand::Idempotent { command, .. }) => {
                vec![(name, command)]
            }
            Self::Several(batch) => batch.commands.iter().map(|it| (&*it.0.0, &it.1)).collect(),
            Self::Together(step)
            | Self::Lease(LeaseCommand::Acquire(step) | LeaseCommand::Step { step, .. }) => {
                let watched = step.unchanged.iter().map(|(name, _)| name);
                step.names.iter().chain(watched).try_for_each(|it| visit(&it.0, &Self::Watch))?;
                step.commands.iter().map(|it| (&*it.0.0, &it.1)).collect()
            }
            Self::Lease(LeaseCommand::Release { .. }) => Vec::new(),
            command @ Self::Become { other, is_moved } => {
                let on_source = if *is_moved { Self::Key(KeyCommand::Delete) } else { Self::Watch };
                visit(&other.0, &on_source)?;
                return visit(name, command);
            }
            command => {
                if let Some(feed) = command.declared_feed(name) {
                    visit(&feed, &Self::add_to_feed(Bytes::default()))?;
                }
                return visit(name, command);
            }
        };
        let depth_left = descend(depth_left)?;
        nested.into_iter().try_for_each(|(name, Bytes(command))| {
            Self::from_bytes(command)?.visit_parts(name, depth_left, visit)
        })
    }

    /// Replaces the text of each idempotency key in this command and its nested commands.
    ///
    /// # Errors
    /// Fails if a nested command is invalid.
    pub fn map_idempotency_keys(self, map: impl Fn(&[u8]) -> Vec<u8>) -> Result<Self, DbaError> {
        self.map_keys(DEPTH_MAX, &map)
    }

    fn map_keys(self, depth_left: usize, map: &dyn Fn(&[u8]) -> Vec<u8>) -> Result<Self, DbaError> {
        let (mut outer, claim) = self.split_claim();
        let nested: Vec<&mut Bytes> = match &mut outer {
            Self::Key(KeyCommand::Idempotent { request, command }) => {
                request.map_text(map);
                vec![command]
            }
            Self::Key(
                KeyCommand::FindReply { request }
                | KeyCommand::StoreReply { request, .. }
                | KeyCommand::RedirectReply { request },
            ) => {
                request.map_text(map);
                Vec::new()
            }
            Self::At { query, .. } => vec![query],
            Self::Several(batch) => batch.commands.iter_mut().map(|it| &mut it.1).collect(),
            Self::Together(step)
            | Self::Lease(LeaseCommand::Acquire(step) | LeaseCommand::Step { step, .. }) => {
                step.commands.iter_mut().map(|it| &mut it.1).collect()
            }
            _ => Vec::new(),
        };
        for encoded in nested {
            let mapped = Self::from_bytes(&encoded.0)?.map_keys(descend(depth_left)?, map)?;
            encoded.0 = mapped.to_bytes()?;
        }
        Ok(outer.with_claim(claim))
    }

    /// Returns the types of the headers that the command stores exactly as its sender encoded them.
    ///
    /// # Errors
    /// Fails if such a header is invalid, or if a complete entity has none: its rows would join the existing header.
    pub fn raw_header_types(&self) -> Result<Vec<String>, DbaError> {
        match self.untyped() {
            Self::Key(KeyCommand::Overwrite { header, .. }) => Ok(vec![header::kind(&header.0)?]),
            Self::Whole(WholeCommand::Replace { rows })
                if rows.iter().all(|(clustering, _)| !clustering.0.is_empty()) =>
            {
                Err(DbaError::decode("command", "the entity has no header"))
            }
            Self::Whole(
                WholeCommand::Write { rows }
                | WholeCommand::Put { rows }
                | WholeCommand::Add { rows, .. }
                | WholeCommand::Replace { rows },
            )
            | Self::Build(BuildCommand::Add { rows, .. }) => {
                let headers = rows.iter().filter(|(clustering, _)| clustering.0.is_empty());
                headers.map(|(_, value)| header::kind(&value.0)).collect()
            }
            _ => Ok(Vec::new()),
        }
    }
}

/// Returns the nesting depth that is left one level down.
fn descend(depth_left: usize) -> Result<usize, DbaError> {
    depth_left.checked_sub(1).ok_or_else(|| DbaError::decode("command", "it is nested too deeply"))
}

#[cfg(test)]
mod tests {
    use kvs_sort::board::{BoardCommand, Cycle, Rules};

    use super::*;
    use crate::protocol::Together;

    fn bytes(text: &str) -> Bytes {
        Bytes(text.into())
    }

    fn encoded(command: &Command) -> Bytes {
        Bytes(command.to_bytes().unwrap())
    }

    /// Returns each visited name, and whether it is only read.
    fn parts(command: &Command) -> Result<Vec<(String, bool)>, DbaError> {
        let mut parts = Vec::new();
        let visited = command.try_for_each_part(b"address", |name, part| {
            parts.push((name.escape_ascii().to_string(), part.is_query()));
            Ok(())
        });
        visited.map(|()| parts)
    }

    #[test]
    fn a_transaction_reveals_every_entity_that_it_uses() {
        let rename = Command::Become { other: bytes("from"), is_moved: true };
        let commands = vec![(bytes("to"), encoded(&rename))];
        let step = Together { names: vec![bytes("locked")], commands, ..Together::default() };
        let found = parts(&Command::Lease(LeaseCommand::Step { id: 1, step })).unwrap();
        let expected = [("locked", true), ("from", false), ("to", false)];
        assert_eq!(found, expected.map(|(name, is_query)| (name.to_owned(), is_query)));
    }

    #[test]
    fn a_board_with_periods_writes_its_feed() {
        let mut rules = Rules::default();
        let declare =
            |rules: &Rules| Command::Board(BoardCommand::Declare { rules: rules.clone() });
        assert_eq!(parts(&declare(&rules)).unwrap().len(), 1);
        rules.periods = vec![Cycle::Season];
        assert_eq!(parts(&declare(&rules)).unwrap()[0], ("address/closings".to_owned(), false));
    }

    #[test]
    fn nesting_is_limited() {
        let nested = |depth| {
            let wrap = |query, _| Command::At { moment: 0, query: encoded(&query) };
            (0..depth).fold(Command::TypeOf, wrap)
        };
        assert_eq!(parts(&nested(DEPTH_MAX)).unwrap(), [("address".to_owned(), true)]);
        assert!(parts(&nested(DEPTH_MAX + 1)).is_err());
    }
}
