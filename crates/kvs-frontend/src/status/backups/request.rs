//! A backup on request. The request is recorded in the shared state, where the node that runs the schedule finds it.

use std::time::Duration;

use futures_util::StreamExt;
use kvs::DbaError;
use kvs::internal::Service;
use kvs_macros::boxed;

use super::{BackupStatus, Backups, FailedBackup, GoodBackup};

/// The heartbeats of the schedule's job. Only nodes with a schedule serve them, and an empty one has no effect.
const SCHEDULE_JOB: Service = Service { region: "jobs/backup", timeout: Duration::from_secs(2) };

/// Why a backup could not be requested.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// No node could run the backup. Nothing changed.
    #[error(
        "no reachable node has a backup schedule; start the nodes with --backup-to, or use `kvs dump save`"
    )]
    NoSchedule,
    /// A standby runs no backups. Nothing changed.
    #[error("a standby takes no scheduled backups; ask its primary")]
    Standby,
    /// A stopped primary runs no backups. Nothing changed.
    #[error(
        "this cluster takes no scheduled backups while its writes are stopped; ask its successor, or use `kvs dump save`"
    )]
    WritesStopped,
    /// The state could not be changed. It is safe to repeat the request.
    #[error(transparent)]
    Store(#[from] DbaError),
}

impl Backups {
    /// Makes the cluster start a backup now, or after the running one. Returns the time of the request, for
    /// [`BackupStatus::result_of`].
    #[boxed]
    pub async fn request(&self) -> Result<u64, RequestError> {
        if self.shipper().is_some_and(|shipper| shipper.write_stop().is_some()) {
            return Err(RequestError::WritesStopped);
        }
        if self.is_standby() {
            return Err(RequestError::Standby);
        }
        if self.schedule.is_none() && !self.has_scheduling_peer().await {
            return Err(RequestError::NoSchedule);
        }
        Ok(self.update(|state| state.request(self.now_ms())).await?)
    }

    async fn has_scheduling_peer(&self) -> bool {
        let mut replies = SCHEDULE_JOB.call_all(self.kvs.node(), &[]);
        while let Some((_, reply)) = replies.next().await {
            if reply.is_ok() {
                return true;
            }
        }
        false
    }
}

impl BackupStatus {
    /// Returns the result of the [request](Backups::request) with this time, once there is one. An archive that should have become a
    /// base, but has not, counts as a failure.
    pub fn result_of(&self, requested_ms: u64) -> Option<Result<&GoodBackup, &FailedBackup>> {
        if self.requested_ms == Some(requested_ms) {
            return None;
        }
        let good = self.last_good.as_ref().filter(|it| it.started_ms >= requested_ms);
        match self.last_failure.as_ref().filter(|it| it.at_ms >= requested_ms) {
            Some(failure) if good.is_none() || self.failures > 0 => Some(Err(failure)),
            _ => good.map(Ok),
        }
    }
}

#[cfg(test)]
mod tests {
    use kvs::Kvs;

    use super::*;
    use crate::status::backups::BackupSchedule;
    use crate::status::backups::state::tests::good;

    #[tokio::test]
    async fn a_request_needs_a_schedule_and_gets_its_own_result() {
        let refused = Backups::new(Kvs::memory(), None).request().await;
        assert!(matches!(refused, Err(RequestError::NoSchedule)));

        let schedule = BackupSchedule { to: "pipe".to_owned(), every_ms: 1_000, keep: None };
        let backups = Backups::new(Kvs::memory(), Some(schedule));
        let requested_ms = backups.request().await.unwrap();
        let (earlier, own) = (good(requested_ms - 1), good(requested_ms));
        backups.update(|state| state.record_good(&earlier)).await.unwrap();
        assert_eq!(backups.last_seen().result_of(requested_ms), None);
        backups.update(|state| state.record_good(&own)).await.unwrap();
        assert_eq!(backups.last_seen().result_of(requested_ms), Some(Ok(&own)));

        let failure =
            FailedBackup { node: String::new(), at_ms: requested_ms, error: "no base".to_owned() };
        backups.update(|state| state.record_failure(requested_ms, failure.clone())).await.unwrap();
        assert_eq!(backups.last_seen().result_of(requested_ms), Some(Err(&failure)));
    }
}
