//! The jobs of a ring and the states of its databases, as the ring's status lists them.

use std::fmt;

use kvs::Database;
use kvs::cluster::{DatabaseState, DatabaseStates, Layout, Loading};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::backups::BackupStatus;

/// A job that is running or unfinished.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RingJob {
    /// `backup`, `import`, `move`, `restore`, `shipping` or `standby`.
    pub kind: String,
    /// The name of the node that runs the job, if the reporting node knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}

impl fmt::Display for RingJob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.kind)?;
        self.node.as_ref().map_or(Ok(()), |node| write!(f, " on {node}"))
    }
}

/// A database that refuses some commands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RestrictedDatabase {
    /// The database's number.
    pub number: u8,
    /// `following`, `loading`, `moving` or `moved`.
    pub state: String,
    /// The target of the move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<u8>,
}

impl fmt::Display for RestrictedDatabase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.number, self.state)?;
        self.to.map_or(Ok(()), |to| write!(f, " to {to}"))
    }
}

pub(super) fn running(layout: &Layout, backups: BackupStatus) -> Vec<RingJob> {
    let (states, is_restore) = (layout.states(), layout.saver().map(|it| it.is_restore()));
    let backup_node = backups.running.map(|it| it.node);
    let jobs = [
        ("backup", backup_node.is_some() || is_restore == Some(false), backup_node),
        ("import", Database::all().any(|it| states.of(it) == DatabaseState::Following), None),
        ("move", matches!(states.of(Database::ZERO), DatabaseState::Moving { .. }), None),
        ("restore", is_restore == Some(true), None),
        ("shipping", layout.shipping().is_on, backups.continuous.and_then(|it| it.node)),
        ("standby", layout.is_following(), backups.standby.and_then(|it| it.node)),
    ];
    let running = jobs.into_iter().filter(|(_, is_running, _)| *is_running);
    running.map(|(kind, _, node)| RingJob { kind: kind.to_owned(), node }).collect()
}

pub(super) fn restricted(states: &DatabaseStates) -> Vec<RestrictedDatabase> {
    let describe = |database: Database| {
        let is_restored = states.loading().is_some_and(|keys| match keys {
            Loading::Prefix(name) | Loading::Name(name) => Database::of(name) == database,
            _ => true,
        });
        let is_target = states.of(Database::ZERO) == DatabaseState::Moving { to: database };
        let (state, to) = match states.of(database) {
            _ if is_restored || is_target => ("loading", None),
            DatabaseState::Following => ("following", None),
            DatabaseState::Moving { to } => ("moving", Some(to.number())),
            DatabaseState::Moved { to } => ("moved", Some(to.number())),
            _ => return None,
        };
        Some(RestrictedDatabase { number: database.number(), state: state.to_owned(), to })
    };
    Database::all().filter_map(describe).collect()
}
