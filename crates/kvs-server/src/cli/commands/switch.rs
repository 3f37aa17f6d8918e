//! `kvs dump switch` moves the writes from a primary to its standby, and `kvs dump resume` cancels that.
//!
//! A switch has three steps: the primary stops its writes and ships the last ones, the standby applies them, and the standby is
//! promoted. The command keeps no state. A repeated call finds out from the two clusters which steps remain.
//!
//! The primary may run a release with an older node protocol, because a switch is one way to upgrade. So this module sends it only
//! plain Redis commands, and reads only its name and the status of its backups.

use std::fs;
use std::time::Duration;

use indicatif::ProgressBar;
use kvs::Outcome;
use kvs::archive::shipping::{Fence, Promotion};
use kvs::client::{Address, Authority, Connection, Servers};
use kvs::env::Env;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message::{note, one_line};
use kvs_frontend::parse::secret;
use kvs_frontend::status::backups::BackupStatus;
use kvs_frontend::status::ring_status::RingStatus;
use kvs_frontend::status::shipping::{StandbyPhase, StandbyStatus, WritesStopped};
use kvs_terminal::{Output, progress};
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::backup_status::{self, lag, old_records, phase_name};
use super::promote::{fence_note, promote};
use super::restore::precise;
use super::ring::{ClusterName, read_status};
use crate::cli::args::promote::{ResumeArgs, SwitchArgs};
use crate::cli::connect::ConnectArgs;
use crate::cli::target::Target;

/// A primary may take 10 s to ship its last writes before it replies.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long the primary may take to say whether its writes are still stopped.
const RECHECK_MAX: Duration = Duration::from_secs(3);

const UNCHANGED: &str = "Nothing was changed";
const REPEAT_OR_CANCEL: &str =
    "Run this command again to finish the switch, or `kvs dump resume` on the primary to cancel it";

/// A cluster, and its state when the command started.
struct Cluster {
    server: Connection,
    name: ClusterName,
    backups: BackupStatus,
}

impl Cluster {
    /// Reading the status of backups needs an admin, so this also checks the login before anything changes.
    async fn open(servers: Servers) -> Result<Self> {
        let server = servers.open_one(REPLY_TIMEOUT).await?;
        let (name, backups) =
            (ClusterName::read(&server).await?, backup_status::read(&server).await?);
        Ok(Self { server, name, backups })
    }

    /// Returns the stop of this cluster's writes, if it is in favour of `successor`.
    fn stop_for(&self, successor: &Self) -> Option<&WritesStopped> {
        self.backups.writes_stopped.as_ref().filter(|it| it.successor == successor.name.id)
    }

    /// Asks again whether the writes are stopped. Returns `None` without an answer.
    async fn is_stopped(&self) -> Option<bool> {
        let status = timeout(RECHECK_MAX, backup_status::read(&self.server)).await.ok()?.ok()?;
        Some(status.writes_stopped.is_some())
    }
}

pub(super) async fn run(args: SwitchArgs, target: &Target, out: &mut Output) -> Result {
    let is_json = out.is_json();
    let servers = standby_servers(&args, &target.connect)?;
    let open_standby = async {
        let standby = Cluster::open(servers).await?;
        Ok::<_, Failure>((read_status(&standby.server).await?, standby))
    };
    let (ring, standby) = open_standby.await.map_err(|error| {
        Failure::Refused(format!(
            "cannot use the standby in --to: {}. {UNCHANGED}. If an earlier switch has stopped the primary's writes, `kvs dump resume` cancels it",
            one_line(&error)
        ))
    })?;
    let primary = match Cluster::open(target.connect.servers()?).await {
        Err(error) if !error.is_retryable() => return Err(error),
        primary => primary,
    };
    let switch =
        Switch { args, standby, ring, spinner: progress::spinner(is_json, "checking"), is_json };
    let (promotion, is_confirmed) = match &primary {
        Ok(primary) => switch.complete(primary).await?,
        Err(error) => (switch.complete_without_primary(error).await?, false),
    };
    let Switch { standby, spinner, .. } = switch;
    drop(spinner);

    let old =
        primary.map_or_else(|_| ClusterName::of_id(promotion.cluster.as_deref()), |it| it.name);
    let (new, time) = (&standby.name, precise(promotion.time_ms));
    let text = match is_confirmed {
        true => {
            format!("switched: {new} accepts writes, and has all writes of {old}, up to {time}")
        }
        false => {
            format!("switched: {new} accepts writes, and has the writes of {old} up to {time}")
        }
    };
    let json = json!({
        "from": old.id,
        "to": new.id,
        "time_ms": promotion.time_ms,
        "is_confirmed": is_confirmed,
        "fence": promotion.fence,
    });
    out.line(text, &json)?;
    out.flush()?;
    let advice = match (is_confirmed, promotion.fence) {
        (false, fence) => format!(
            "WARNING: the old primary is unreachable, so it can't confirm that it accepted no later writes. Also, {}",
            fence_note(fence)
        ),
        (_, Fence::Taken) => fence_note(Fence::Taken).to_owned(),
        (_, Fence::Recorded | Fence::Unconfirmed) => "the old primary refuses writes; point the clients at the new one".to_owned(),
        (_, Fence::Pending | Fence::Skipped) => "the old primary refuses writes; point the clients at the new one. The promotion is not recorded at the backup's location, so other standbys don't follow it".to_owned(),
    };
    note(&advice, is_json);
    if standby.backups.schedule.is_none() {
        note("warning: this node of the new primary takes no backups; see --backup-to", is_json);
    }
    Ok(())
}

pub(super) async fn resume(args: ResumeArgs, target: &Target, out: &mut Output) -> Result {
    let server = target.connect.open_one().await?;
    let cluster = ClusterName::ask(&server).await;
    if backup_status::read(&server).await?.standby.is_some() {
        return Err(Failure::Refused(format!(
            "{cluster} is a standby, which accepts writes only after `kvs dump switch` or `kvs dump promote`. {UNCHANGED}"
        )));
    }
    let is_resumed = server.resume_primary(args.force).await?;
    let text = match is_resumed {
        true => format!("resumed: {cluster} accepts writes again"),
        false => format!("the writes of {cluster} were not stopped"),
    };
    out.line(text, &json!({ "resumed": is_resumed }))
}

/// Returns the nodes in `--to`. Each credential that has no flag of its own is that of the primary.
fn standby_servers(args: &SwitchArgs, connect: &ConnectArgs) -> Result<Servers> {
    let primary = connect.addresses()?.pop();
    let user = args.to_user.as_deref().or(primary.as_ref().and_then(Address::user));
    let authority = match &args.to_ca {
        Some(path) => {
            let what = format!("--to-ca: cannot read {}", path.display());
            Some(Authority(fs::read(path).map_err(|error| Failure::input(what, error))?.into()))
        }
        None => primary.as_ref().and_then(|it| it.authority.clone()),
    };
    let password = match &args.to_password_file {
        Some(path) => Some(secret::password_of(path, "--to-password-file")?),
        None => connect.password()?,
    };
    let addresses = args.to.iter().cloned().map(|mut address| {
        address.authority.clone_from(&authority);
        match user {
            Some(user) => address.with_user(user),
            None => address,
        }
    });
    Ok(Servers::new(Vec::from_iter(addresses), password, Env::system()))
}

struct Switch {
    args: SwitchArgs,
    standby: Cluster,
    /// The status of the standby's ring.
    ring: RingStatus,
    spinner: ProgressBar,
    is_json: bool,
}

impl Switch {
    /// Runs the remaining steps, and checks that the promotion includes all writes of the primary. Also returns whether the
    /// primary has confirmed afterwards that its writes are still stopped.
    async fn complete(&self, primary: &Cluster) -> Result<(Promotion, bool)> {
        let (old, new) = (&primary.name, &self.standby.name);
        let stop = primary.stop_for(&self.standby);
        if old.id == new.id {
            return Err(Failure::Refused(format!(
                "--connect and --to are both {old}. {UNCHANGED}"
            )));
        }
        let mut stopped_ms = match self.following() {
            Some(status) => {
                if let Some(problem) = self.problem(primary, status) {
                    let state = match stop {
                        Some(_) => format!("The primary still refuses writes. {REPEAT_OR_CANCEL}"),
                        None => UNCHANGED.to_owned(),
                    };
                    return Err(Failure::Refused(format!(
                        "cannot switch from {old} to {new}: {problem}. {state}"
                    )));
                }
                Some(self.hand_over(primary).await?)
            }
            None => stop.and_then(|it| it.shipped_ms),
        };
        let promotion = self.promote().await?;
        let (mut is_unaware, mut is_confirmed) = (false, false);
        if (stop.is_some() || stopped_ms.is_some()) && promotion.cluster.as_ref() == Some(&old.id) {
            // The primary also finds out from its backup, unless the standby can't write there.
            let told = timeout(RECHECK_MAX, primary.server.finish_switch(&new.id)).await;
            is_unaware = !matches!(told, Ok(Ok(()))) && promotion.fence != Fence::Recorded;
        }
        // Until the primary knows of the promotion, `kvs dump resume` needs no --force.
        if stopped_ms.is_some()
            && let Ok(status) = backup_status::read(&primary.server).await
        {
            let shipped_ms = status.writes_stopped.and_then(|it| it.shipped_ms).ok_or_else(|| {
                incomplete(format!(
                    "{new} accepts writes, but may lack some: the writes of {old} were resumed during the promotion. Both clusters may be accepting writes; see `kvs dump status`. `kvs dump replay` recovers the old primary's writes from its backup"
                ))
            })?;
            (stopped_ms, is_confirmed) = (stopped_ms.max(Some(shipped_ms)), true);
        }
        if is_unaware {
            note(
                "WARNING: the old primary doesn't know of the promotion, so `kvs dump resume` would create a second primary; run this command again",
                self.is_json,
            );
        }
        let reached_ms = promotion.time_ms.min(promotion.records_ms.unwrap_or(0));
        let time = precise(reached_ms);
        match stopped_ms {
            _ if promotion.cluster.as_ref() != Some(&old.id) => Err(Failure::Refused(format!(
                "{new} in --to is not a standby of {old}. {UNCHANGED}"
            ))),
            Some(ms) if reached_ms >= ms && promotion.is_consistent => {
                Ok((promotion, is_confirmed))
            }
            Some(ms) => Err(incomplete(format!(
                "{new} accepts writes, but may lack some: it was promoted with {}data as of {time}, and {old} accepted writes until {}. The old primary refuses writes now, and `kvs dump replay` recovers them from its backup",
                if promotion.is_consistent { "the " } else { "inconsistent " },
                precise(ms)
            ))),
            None if stop.is_some() => Err(incomplete(format!(
                "{new} accepts writes, but may lack some: it was promoted with the data as of {time}, before {old} had confirmed that all were shipped. The old primary refuses writes now, and `kvs dump replay` recovers them from its backup"
            ))),
            None => Err(Failure::Refused(format!(
                "{new} was promoted without a switch, and lacks the writes of {old} after {time}. Both clusters may be accepting writes; see `kvs dump status`. To switch, start the standby again with empty data directories. {UNCHANGED}"
            ))),
        }
    }

    /// Only the primary knows whether it has shipped all writes, so this starts no promotion.
    async fn complete_without_primary(&self, error: &Failure) -> Result<Promotion> {
        if self.following().is_some() {
            return Err(Failure::Refused(format!(
                "cannot use the primary: {}. {} is still a standby. {UNCHANGED}. If the primary is gone, run `kvs dump promote` on the standby, which then has all writes that were shipped",
                one_line(error),
                self.standby.name
            )));
        }
        let promotion = self.promote().await?;
        if promotion.fence == Fence::Skipped {
            return Err(Failure::Refused(format!(
                "cannot use the primary: {}. {} was promoted without a switch, as in a rehearsal. {UNCHANGED}",
                one_line(error),
                self.standby.name
            )));
        }
        if !promotion.is_consistent {
            return Err(incomplete(format!(
                "{} accepts writes, but was promoted with inconsistent data; `kvs dump promote` shows the details",
                self.standby.name
            )));
        }
        Ok(promotion)
    }

    /// Returns the standby's status, unless a promotion has begun or it is no standby.
    fn following(&self) -> Option<&StandbyStatus> {
        self.standby.backups.standby.as_ref().filter(|it| it.phase != StandbyPhase::Promoting)
    }

    /// Returns why the standby can't take over now.
    fn problem(&self, primary: &Cluster, status: &StandbyStatus) -> Option<String> {
        let (ring, backup) = (&self.ring, primary.backups.continuous.as_ref());
        let chain = backup.and_then(|it| it.chain);
        let problem = if primary.backups.standby.is_some() {
            "--connect names a standby, not a primary".to_owned()
        } else if let Some(other) = status.cluster.as_ref().filter(|it| **it != primary.name.id) {
            format!("the standby follows cluster {other}")
        } else if let Some(fork) = backup.and_then(|it| it.fork.as_ref()).or(status.fork.as_ref()) {
            fork.clone()
        } else if status.delay_ms > 0 {
            "the standby has a delay; restart its nodes without --standby-delay".to_owned()
        } else if let Some((ours, theirs)) = chain.zip(status.chain).filter(|(a, b)| a != b) {
            format!(
                "the primary writes chain {ours}, but the standby is still on chain {theirs}; it needs a base of the new chain"
            )
        } else if primary.stop_for(&self.standby).is_some() {
            // The other problems would only prolong the pause, which has begun already.
            return None;
        } else if ring.label() != "healthy" || ring.voter_warning.is_some() {
            "the standby is not healthy; see `kvs ring status`".to_owned()
        } else if let Some(error) = &status.error {
            format!("the standby is failing: {error}")
        } else if status.phase != StandbyPhase::Following {
            format!("the standby is {}, not following", phase_name(status.phase))
        } else if Duration::from_millis(status.lag_ms) > self.args.max_lag.0 {
            format!(
                "the standby is {} behind; wait until it has caught up, or raise --max-lag",
                lag(status.lag_ms)
            )
        } else {
            let records = old_records(status.records_ms, status.time_ms)?;
            format!(
                "the standby's {records}; just after an upgrade, wait a little. If that lasts, run `kvs dump now` on the primary"
            )
        };
        Some(problem)
    }

    /// Stops the primary's writes, and waits until the standby has them all. Returns a time that includes them.
    async fn hand_over(&self, primary: &Cluster) -> Result<u64> {
        let stopped = |problem: String| {
            incomplete(format!(
                "{problem}. The primary refuses writes, and the standby is not promoted. {REPEAT_OR_CANCEL}"
            ))
        };

        self.spinner.set_message("stopping writes, and shipping the last ones");
        let until_ms = match primary.server.begin_switch(&self.standby.name.id).await {
            Ok(until_ms) => until_ms,
            Err(error) => {
                let error = Failure::from(error);
                let is_unapplied = error.outcome() == Outcome::NotApplied;
                let is_for_other = primary.backups.writes_stopped.is_some()
                    && primary.stop_for(&self.standby).is_none();
                return Err(match primary.is_stopped().await {
                    Some(is_stopped) if is_unapplied && (!is_stopped || is_for_other) => error,
                    Some(true) => stopped(one_line(&error)),
                    _ => incomplete(format!(
                        "{}. The primary may be refusing writes, and the standby is not promoted. {REPEAT_OR_CANCEL}",
                        one_line(&error)
                    )),
                });
            }
        };

        // The standby may read a replica of the location, so a promotion to its latest time could miss the last writes.
        self.spinner.set_message("waiting for the standby to apply the last writes");
        self.catch_up(until_ms).await.map_err(stopped)?;
        if primary.is_stopped().await == Some(false) {
            return Err(incomplete(
                "the switch was cancelled by `kvs dump resume`. The primary accepts writes, and the standby is not promoted".to_owned(),
            ));
        }
        Ok(until_ms)
    }

    /// Waits until the standby has reached `until_ms`, or else returns the problem.
    async fn catch_up(&self, until_ms: u64) -> Result<(), String> {
        let mut last_error = None;
        let wait = async {
            while let Some(status) = backup_status::read(&self.standby.server).await?.standby
                && status.time_ms.min(status.records_ms) < Some(until_ms)
            {
                last_error = status.error;
                sleep(POLL_INTERVAL).await;
            }
            Ok::<_, Failure>(())
        };
        let waited = timeout(self.args.timeout.0, wait).await;
        match waited {
            Ok(reached) => reached.map_err(|error| one_line(&error)),
            Err(_elapsed) => Err(format!(
                "the standby has not reached {} within --timeout{}",
                precise(until_ms),
                last_error.map(|error| format!(": {error}")).unwrap_or_default()
            )),
        }
    }

    /// Promotes the standby, or waits for the promotion that has begun, or returns the result of a finished one.
    async fn promote(&self) -> Result<Promotion> {
        let Cluster { server, name, backups, .. } = &self.standby;
        let options = ["LATEST", "STOPPED"].map(str::to_owned);
        let promoting = promote(server, &options, &self.spinner, self.is_json);
        let problem = match timeout(self.args.timeout.0, promoting).await {
            Ok(Ok(promotion)) => return Ok(promotion),
            Ok(Err(error)) if backups.standby.is_none() => {
                return Err(Failure::Refused(format!(
                    "cannot switch to {name}: {}. {UNCHANGED}",
                    one_line(&error)
                )));
            }
            Ok(Err(error)) => one_line(&error),
            Err(_elapsed) => "the promotion is not done within --timeout".to_owned(),
        };
        Err(incomplete(format!(
            "{problem}. The standby may not accept writes yet, and a promotion that has begun continues. Run this command again to finish the switch"
        )))
    }
}

fn incomplete(what: String) -> Failure {
    Failure::Incomplete { what, source: None }
}
