//! The requests that a standby refuses before they run.

use kvs_frontend::cluster::is_standby;

use super::flag::Flag;
use super::server::Server;
use super::spec::Command;
use crate::wire::Request;

impl Server {
    /// Returns whether the ring is a standby, and `request` writes data. Administration, such as a backup, still works there.
    pub(crate) fn is_refused_by_standby(&self, command: &Command, request: &Request) -> bool {
        command.has(Flag::Write)
            && !command.has(Flag::Admin)
            && !command.has(Flag::TriedOnStandby)
            && is_standby(&self.kvs)
            && !command.is_read_only(request)
    }
}
