//! Implements [`Node`]: the readiness and ring status that the front ends report.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::OnceLock;

use futures_util::future::{BoxFuture, FutureExt, join5};
use kvs::Kvs;
use kvs::archive::shipping::StandbyPhase;
use kvs::cluster::{self, Condition, NodeId, State, Status, StopBlocker, Unready};
use kvs::env::blocking;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::Node;
use super::backups::Backups;
use super::disk::{MemberDisk, unless_stalled};
use super::jobs;
use super::ring_status::{
    EntityStatus, MemberRole, MemberState, MemberStatus, MovingStatus, QuorumStatus, RingState,
    RingStatus,
};
use super::usage::open_files_warning;

/// A node during startup. It delegates to a [`Member`] once it has opened its store and joined the cluster.
#[derive(Default)]
pub struct Startup {
    member: OnceLock<Member>,
    /// The persistent problem that prevents startup, if any.
    obstacle: Mutex<Option<String>>,
}

impl Startup {
    /// Records that the node has joined and is serving.
    pub fn set_member(&self, member: Member) {
        // This is called only once.
        let _ = self.member.set(member);
    }

    /// Records why startup is blocked. Returns whether it was not blocked before.
    pub fn set_obstacle(&self, obstacle: String) -> bool {
        let mut known = self.obstacle.lock();
        known.replace(obstacle).is_none()
    }
}

impl Node for Startup {
    fn ready(&self) -> BoxFuture<'_, Result<(), String>> {
        let Some(member) = self.member.get() else {
            let obstacle = self.obstacle.lock().clone();
            let starting = "the node is starting, or waiting to join its cluster; see the log";
            return ready(Err(obstacle.unwrap_or_else(|| starting.to_owned()))).boxed();
        };
        member.ready()
    }

    fn can_serve(&self) -> BoxFuture<'_, Result<(), String>> {
        self.member.get().map_or_else(|| self.ready(), Member::can_serve)
    }

    fn backups(&self) -> Option<&Backups> {
        self.member.get().and_then(Member::backups)
    }

    fn kvs(&self) -> Option<Kvs> {
        self.member.get().and_then(Member::kvs)
    }

    fn ring(&self) -> BoxFuture<'_, Value> {
        self.member.get().map_or_else(|| ready(Value::Null).boxed(), Member::ring)
    }
}

/// A node that has joined a ring, or an embedded store.
#[derive(Clone)]
pub struct Member(pub Kvs, pub Backups);

impl Member {
    /// Creates a member that runs no scheduled backups.
    pub fn without_schedule(kvs: Kvs) -> Self {
        Self(kvs.clone(), Backups::new(kvs, None))
    }

    /// Returns a message if the cluster is a standby that is loading a base. The load doesn't wait for readiness.
    fn loading_warning(&self) -> Option<String> {
        (self.1.standby()?.status()?.phase == StandbyPhase::Loading).then(|| {
            "the standby is loading a base, so it can't serve reads; see `kvs dump status`"
                .to_owned()
        })
    }

    /// Returns a message if the cluster is a standby without data. It is still ready, so it can be deployed before its primary.
    fn empty_warning(&self) -> Option<String> {
        let status = self.1.standby()?.status()?;
        let is_empty = status.records_ms.or(status.time_ms).is_none();
        is_empty.then(|| "the standby has no base yet; see `kvs dump status`".to_owned())
    }
}

// A standby and a stopped primary pass both checks, because they serve reads. A replaced primary serves nothing, but is still ready,
// because a restart would not help.
impl Node for Member {
    fn ready(&self) -> BoxFuture<'_, Result<(), String>> {
        async {
            let Some(node) = self.0.node() else {
                return self.0.ready().await.map_err(|error| error.to_string());
            };
            let problems = problems(node).await.into_iter().map(|problem| problem.to_string());
            let problems = problems.chain(self.loading_warning());
            let problems: Vec<_> = problems.chain(blocking(open_files_warning).await).collect();
            if problems.is_empty() {
                return Ok(());
            }
            Err(Vec::from_iter(problems.into_iter().chain(node.voter_warning())).join(". Also: "))
        }
        .boxed()
    }

    fn can_serve(&self) -> BoxFuture<'_, Result<(), String>> {
        async {
            let Some(node) = self.0.node() else { return Ok(()) };
            node.can_serve().await.map_err(|problem| problem.to_string())?;
            if node.layout().is_some_and(|layout| layout.is_replaced()) {
                return Err("a standby has replaced this cluster; see `kvs dump status`".to_owned());
            }
            self.loading_warning().or_else(|| self.empty_warning()).map_or(Ok(()), Err)?;
            blocking(open_files_warning).await.map_or(Ok(()), Err)
        }
        .boxed()
    }

    fn backups(&self) -> Option<&Backups> {
        Some(&self.1)
    }

    fn kvs(&self) -> Option<Kvs> {
        Some(self.0.clone())
    }

    fn ring(&self) -> BoxFuture<'_, Value> {
        async {
            let Some(node) = self.0.node() else { return Value::Null };
            let Some(status) = node.status().await else { return Value::Null };
            let entities = Some(EntityStatus::from(node.logs()));
            let (releases, blockers, disks, problems, transactions) = join5(
                node.releases(),
                node.stop_blockers(),
                node.disks(),
                problems(node),
                node.transactions(),
            )
            .await;
            let disks = disks.iter().map(|(id, disk)| (*id, MemberDisk::new(node, disk))).collect();
            let problems =
                problems.iter().map(ToString::to_string).chain(self.loading_warning()).collect();
            let Some(layout) = node.layout() else { return Value::Null };
            let backups = self.1.last_seen();
            json!(RingStatus {
                writes_stopped: backups.writes_stopped.clone(),
                jobs: jobs::running(&layout, backups),
                databases: jobs::restricted(layout.states()),
                entities,
                intents: Some((&transactions).into()),
                problems,
                standby: self.1.is_standby(),
                ..ring(&status, &releases, &disks, &blockers)
            })
        }
        .boxed()
    }
}

/// Returns why the node is not ready, even if its disk begins to hang during the checks.
async fn problems(node: &cluster::Node) -> Vec<Unready> {
    let problems = unless_stalled(node, node.problems()).await;
    problems.unwrap_or_else(|stall| vec![Unready::DiskStalled(stall)])
}

/// Returns whether the reporting node's data is out of date or damaged.
fn is_recovering_data(status: &Status) -> bool {
    status.condition != Condition::Clean || status.logs_in_doubt > 0
}

fn ring(
    status: &Status,
    releases: &BTreeMap<NodeId, String>,
    disks: &BTreeMap<NodeId, MemberDisk>,
    blockers: &[StopBlocker],
) -> RingStatus {
    let copies: u32 = status.members.iter().map(|member| member.share.replicas).sum();
    RingStatus {
        node: Some(status.node.to_string()),
        cluster_name: Some(status.cluster_name.clone()),
        cluster_id: Some(status.cluster.to_string()),
        layout_version: Some(status.layout_version),
        quorum: QuorumStatus {
            n: status.quorum.n.into(),
            w: status.quorum.w.into(),
            r: status.quorum.r.into(),
        },
        state: match status.state {
            cluster::RingState::NoQuorum => RingState::NoQuorum,
            cluster::RingState::ReadOnly => RingState::Readonly,
            cluster::RingState::Healthy => RingState::Healthy,
        },
        unavailable_buckets: status.unavailable_buckets.iter().map(|bucket| bucket.0).collect(),
        intents: None,
        problems: Vec::new(),
        voter_warning: status.voter_warning.clone(),
        safe_to_stop: Some(blockers.is_empty()),
        stop_blockers: blockers.iter().map(ToString::to_string).collect(),
        moving: moving(status),
        saved_by: status.saver.as_ref().filter(|it| !it.is_restore()).map(|it| it.name.clone()),
        restore: status.saver.as_ref().filter(|it| it.is_restore()).map(ToString::to_string),
        warning: status.warning.map(str::to_owned).or_else(|| status.zone_warning.clone()),
        standby: false,
        writes_stopped: None,
        jobs: Vec::new(),
        databases: Vec::new(),
        buckets: Some(status.buckets),
        groups: Some(status.has_groups),
        members: status
            .members
            .iter()
            .map(|it| member(status, it, copies, releases.get(&it.id), disks.get(&it.id)))
            .collect(),
        entities: None,
    }
}

/// Returns the progress of the rebalance. The remaining time is extrapolated from the buckets moved so far.
fn moving(status: &Status) -> Option<MovingStatus> {
    let (moving, seconds) = (status.moving?, status.moving_for.as_secs());
    let left = u64::from(moving.moving - moving.settled);
    let is_awaited = |member: &&cluster::MemberStatus| status.moving_waits_for.contains(&member.id);
    let waits_for = status.members.iter().filter(is_awaited).map(|member| member.name.clone());
    let waits_for: Vec<_> = waits_for.collect();
    let seconds_left = seconds.saturating_mul(left).checked_div(moving.settled.into());
    Some(MovingStatus {
        buckets: moving.moving,
        arrived: moving.settled,
        seconds,
        seconds_left: seconds_left.filter(|_| waits_for.is_empty()),
        waits_for,
    })
}

fn member(
    status: &Status,
    member: &cluster::MemberStatus,
    copies: u32,
    release: Option<&String>,
    disk: Option<&MemberDisk>,
) -> MemberStatus {
    let is_recovering = member.id == status.node && is_recovering_data(status);
    let state = match member.state {
        _ if is_recovering => MemberState::Recovering,
        Some(State::Up) => MemberState::Up,
        Some(State::Suspect) => MemberState::Suspect,
        None => MemberState::Down,
    };
    let role = match (status.leader == Some(member.id), member.votes) {
        (true, _) => MemberRole::Leader,
        (false, true) => MemberRole::Voter,
        (false, false) => MemberRole::Learner,
    };
    MemberStatus {
        name: member.name.clone(),
        id: Some(member.id.to_string()),
        address: Some(member.address.to_string()),
        zone: member.zone.clone(),
        weight: Some(member.weight),
        state: Some(state),
        leaving: member.is_leaving,
        role: Some(role),
        buckets: Some(member.share.replicas),
        share: Some(f64::from(member.share.replicas) / f64::from(copies.max(1))),
        hints: Some(member.hints),
        version: release.cloned(),
        disk: disk.cloned(),
    }
}
