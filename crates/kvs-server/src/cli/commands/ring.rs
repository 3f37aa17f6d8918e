//! `kvs ring`: cluster status, membership changes, upgrades, and recovery from the loss of a voter majority.

use std::fmt;
use std::time::Duration;

use kvs::Database;
use kvs::client::Connection;
use kvs::cluster::{self, QuorumSetting};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::status::disk::MemberDisk;
use kvs_frontend::status::ring_plan::{MemberPlan, RingPlan};
use kvs_frontend::status::ring_status::{
    MemberRole, MemberState, MemberStatus, MovingStatus, RingStatus,
};
use kvs_terminal::Alignment::{Left, Right};
use kvs_terminal::store::StoreArgs;
use kvs_terminal::{Output, or_dash};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::backup_status::describe_stop;
use super::top::age;
use super::{scrub, transactions};
use crate::cli::args::ring::{PlaceArgs, PlanCommand, RingCommand};
use crate::cli::connect::ConnectArgs;
use crate::cli::target::Target;

pub(crate) async fn run(command: RingCommand, target: &Target, out: &mut Output) -> Result {
    match command {
        RingCommand::Status => status(&target.connect, out).await,
        RingCommand::Plan(change) => plan(&target.connect, change, out).await,
        RingCommand::Quorum { quorum } => set_quorum(&target.connect, quorum, out).await,
        RingCommand::Leave { node } => leave(&target.connect, &node, out).await,
        RingCommand::Remove { node, accept_loss } => {
            remove(&target.connect, &node, accept_loss, out).await
        }
        RingCommand::Place(change) => set_place(&target.connect, change, out).await,
        RingCommand::RedisDatabase { database, moves } => {
            redis_database(&target.connect, database, moves, out).await
        }
        RingCommand::Cancel => cancel(&target.connect, out).await,
        RingCommand::ResetClock => reset_clock(&target.connect, out).await,
        RingCommand::Scrub { accept_loss } => scrub::run(&target.connect, accept_loss, out).await,
        RingCommand::Transactions => transactions::list(&target.connect, out).await,
        RingCommand::Resolve { accept_loss } => {
            transactions::resolve(&target.connect, &accept_loss, out).await
        }
        RingCommand::RecoverVoters { majority_is_lost_for_good } => {
            recover_voters(&target.store, majority_is_lost_for_good, out).await
        }
    }
}

async fn recover_voters(store: &StoreArgs, is_confirmed: bool, out: &mut Output) -> Result {
    let dir = store.dir();
    let node = cluster::stopped_node(dir, &store.options()).await?;
    let (id, layout) = (node.id(), node.layout());
    let (version, members) = (layout.version(), layout.members().len());
    let name = layout.member(id).map_or("", |member| member.name.as_str());
    let found = format!(
        "{} holds node {name} ({id}) of cluster {} ({}), at layout version {version} \
         with {members} members",
        dir.display(),
        layout.name(),
        layout.cluster()
    );
    if !is_confirmed {
        return Err(Failure::Refused(format!(
            "{found}. Nothing was changed. If a majority of the voters is permanently lost, and no surviving \
             node has a higher layout version, add --majority-is-lost-for-good. This node then becomes \
             the only voter, and the lost voters must never be restarted with their old data directories"
        )));
    }
    node.force_voters().await.map_err(kvs::Error::from)?;
    out.line(
        format!(
            "{found}.\nThis node is now the only voter. Start it first, then the surviving nodes, \
             which become voters again when they contact it.\nNever restart the lost voters with their \
             old data directories. Layout changes that only they had received are lost."
        ),
        &json!({ "node": id.to_string(), "layout_version": version, "members": members }),
    )
}

async fn plan(connect: &ConnectArgs, change: PlanCommand, out: &mut Output) -> Result {
    let change = match change {
        PlanCommand::Leave { node } => vec!["LEAVE".to_owned(), node],
        PlanCommand::Quorum { quorum } => vec!["QUORUM".to_owned(), quorum.to_string()],
        PlanCommand::Join { weight, zone } => {
            [vec!["JOIN".to_owned()], placement(weight, zone)].concat()
        }
        PlanCommand::Place(PlaceArgs { node, weight, zone }) => {
            [vec!["PLACE".to_owned(), node], placement(weight, zone)].concat()
        }
    };
    let server = connect.open_one().await?;
    let json = server.ring_plan(&change).await?;
    let json: Value = serde_json::from_str(&json).map_err(|error| server.strange(false, &error))?;
    if out.is_json() {
        return out.json(&json);
    }
    let RingPlan { moving, buckets, copies, bytes, mut members, .. } = decode(&json, &server)?;
    let mib = bytes
        .filter(|_| copies > 0)
        .map(|bytes| format!(", about {} MiB in total", bytes.div_ceil(1 << 20)));
    out.plain(format!(
        "{moving} of {buckets} buckets would change. The rebalance would transfer {copies} {}{}. Nothing was \
         changed.\n",
        if copies == 1 { "replica" } else { "replicas" },
        mib.unwrap_or_default()
    ))?;
    members.sort_by(|a, b| a.name.cmp(&b.name));
    let row = |MemberPlan { name, buckets, then, gets, .. }: &MemberPlan| {
        [name.clone(), buckets.to_string(), then.to_string(), gets.to_string()]
    };
    let header = ["NAME", "BUCKETS", "AFTER", "TO RECEIVE"];
    out.columns(Some(header), [Left, Right, Right, Right], members.iter().map(row))
}

fn placement(weight: Option<u32>, zone: Option<String>) -> Vec<String> {
    let weight = weight.map(|weight| ["WEIGHT".to_owned(), weight.to_string()]);
    weight.into_iter().chain(zone.map(|zone| ["ZONE".to_owned(), zone])).flatten().collect()
}

async fn redis_database(
    connect: &ConnectArgs,
    wanted: Option<Database>,
    moves: bool,
    out: &mut Output,
) -> Result {
    let server = connect.open_one().await?;
    let (mut database, mut is_moving) = server.redis_database(wanted, moves).await?;
    if moves && is_moving && !out.is_json() {
        out.plain("moving the keys; the ring continues if this command is interrupted, and logs any key that can't move")?;
        out.flush()?;
    }
    while moves && is_moving {
        sleep(Duration::from_millis(200)).await;
        (database, is_moving) = server.redis_database(None, false).await?;
    }
    if wanted.is_some_and(|wanted| wanted != database) {
        return Err(Failure::Refused("the move was cancelled because a member didn't respond, or was still running a pop; nothing was changed. Check that `kvs ring status` shows all members up, and try again".to_owned()));
    }
    let detail = match (is_moving, wanted) {
        (true, _) => "; keys are still moving there".to_owned(),
        _ if moves => format!(
            "; the keys have moved, and other clients reach them with --db {database} or db={database}"
        ),
        (_, Some(_)) => "; this command moved no keys".to_owned(),
        (_, None) => String::new(),
    };
    out.line(
        format!("the Redis port serves database {database} as database 0{detail}"),
        &json!({ "database": database, "moving": is_moving }),
    )
}

async fn set_quorum(connect: &ConnectArgs, quorum: QuorumSetting, out: &mut Output) -> Result {
    connect.open_one().await?.set_quorum(&quorum.to_string()).await?;
    let json = match quorum {
        QuorumSetting::Automatic => json!(quorum.to_string()),
        QuorumSetting::Fixed(quorum) => json!(quorum),
    };
    out.line(
        format!(
            "the quorum is changing to {quorum}; `kvs ring status` shows the rebalance progress"
        ),
        &json!({ "quorum": json }),
    )
}

async fn leave(connect: &ConnectArgs, node: &str, out: &mut Output) -> Result {
    connect.open_one().await?.leave_ring(node).await?;
    out.line(
        format!("{node} is leaving; stop it once `kvs ring status` no longer lists it"),
        &json!({ "leaving": node }),
    )
}

async fn remove(connect: &ConnectArgs, node: &str, accepts_loss: bool, out: &mut Output) -> Result {
    connect.open_one().await?.remove_member(node, accepts_loss).await?;
    out.line(
        format!(
            "{node} was removed; `kvs ring status` shows the progress of rebuilding its replicas. Never restart it \
             with its old data directory"
        ),
        &json!({ "removed": node }),
    )
}

async fn set_place(connect: &ConnectArgs, change: PlaceArgs, out: &mut Output) -> Result {
    let PlaceArgs { node, weight, zone } = change;
    let server = connect.open_one().await?;
    server.place_member(&node, weight, zone.as_deref()).await?;
    out.line(
        format!(
            "{node} has its new weight or zone; `kvs ring status` shows the rebalance progress"
        ),
        &json!({ "node": node, "weight": weight, "zone": zone }),
    )
}

async fn cancel(connect: &ConnectArgs, out: &mut Output) -> Result {
    let server = connect.open_one().await?;
    server.cancel_moving().await?;
    let status = ask_status(&server).await?;
    let moving = status.get("moving").filter(|moving| !moving.is_null());
    let text = match moving {
        None => "the rebalance is cancelled",
        Some(_) => "the rebalance is being rolled back; `kvs ring status` shows the progress",
    };
    out.line(text, &json!({ "moving": moving }))
}

async fn reset_clock(connect: &ConnectArgs, out: &mut Output) -> Result {
    let nodes = connect.open_one().await?.reset_clock().await?;
    out.line(format!("nodes whose time was reset: {nodes}"), &json!({ "nodes": nodes }))
}

async fn ask_status(server: &Connection) -> Result<Value> {
    let json = server.ring_status().await?;
    Ok(serde_json::from_str(&json).map_err(|error| server.strange(false, &error))?)
}

fn decode<T: DeserializeOwned>(reply: &Value, server: &Connection) -> Result<T> {
    server.check_protocol()?;
    let advise = |error: serde_json::Error| format!("{error}; use --json to see the raw reply");
    Ok(T::deserialize(reply).map_err(|error| server.strange(false, &advise(error)))?)
}

pub(super) async fn read_status(server: &Connection) -> Result<RingStatus> {
    server.check_protocol()?;
    let json = server.ring_status().await?;
    Ok(serde_json::from_str(&json).map_err(|error| server.strange(false, &error))?)
}

/// How messages name a cluster. It is displayed as `cluster NAME (ID)`, as far as those are known.
pub(super) struct ClusterName {
    name: Option<String>,
    /// The start of the cluster's id, as backups record it. It is empty if unknown.
    pub(super) id: String,
}

impl ClusterName {
    const ID_DIGITS: usize = 12;

    /// Asks a server of any release, because a switch may start at a primary with another node protocol.
    pub(super) async fn read(server: &Connection) -> Result<Self> {
        let json = server.ring_status().await?;
        let status: Value =
            serde_json::from_str(&json).map_err(|error| server.strange(false, &error))?;
        let field = |name| status.get(name).and_then(Value::as_str);
        let name = field("cluster_name").map(str::to_owned);
        Ok(Self { name, ..Self::of_id(field("cluster_id")) })
    }

    pub(super) fn of_id(id: Option<&str>) -> Self {
        let digits = id.unwrap_or_default().chars().filter(|c| *c != '-');
        Self { name: None, id: digits.take(Self::ID_DIGITS).collect() }
    }

    /// Asks the server. The name stays unknown after an error, because a user may lack the permission.
    pub(super) async fn ask(server: &Connection) -> Self {
        Self::read(server).await.unwrap_or_else(|_| Self::of_id(None))
    }

    /// Returns `NAME (ID)`, or only the id.
    pub(super) fn label(&self) -> Option<String> {
        let id = Some(&self.id).filter(|id| !id.is_empty())?;
        Some(self.name.as_ref().map_or_else(|| id.clone(), |name| format!("{name} ({id})")))
    }
}

impl fmt::Display for ClusterName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.label() {
            Some(label) => write!(f, "cluster {label}"),
            None => f.write_str("the cluster"),
        }
    }
}

async fn status(connect: &ConnectArgs, out: &mut Output) -> Result {
    let server = connect.open_one().await?;
    let json = ask_status(&server).await?;
    if out.is_json() {
        return out.json(&json);
    }
    let mut status: RingStatus = decode(&json, &server)?;
    status.members.sort_by(|a, b| a.name.cmp(&b.name));
    out.columns(None, [Left, Left], summary(&status))?;
    out.plain("")?;
    let header = [
        "NAME", "ID", "ADDRESS", "ZONE", "WEIGHT", "STATE", "ROLE", "BUCKETS", "SHARE", "HINTS",
        "VERSION", "DISK", "SYNCED", "SCRUBBED",
    ];
    let alignments =
        [Left, Left, Left, Left, Right, Left, Left, Right, Right, Right, Left, Left, Right, Right];
    out.columns(Some(header), alignments, status.members.iter().map(row))
}

/// Returns the label and value of each line that describes the ring as a whole.
fn summary(status: &RingStatus) -> Vec<[String; 2]> {
    let quorum = status.quorum;
    let cluster = match (&status.cluster_name, &status.cluster_id) {
        (Some(name), Some(id)) => Some(format!("{name} ({id})")),
        (name, id) => name.clone().or(id.clone()),
    };
    let layout = status.layout_version.map(|version| format!("version {version}"));
    let safe_to_stop = status.safe_to_stop.map(|is_safe| match is_safe {
        true => "yes, any one node".to_owned(),
        false => format!("no: {}", status.stop_blockers.join("; ")),
    });
    let intents = status.intents.filter(|it| it.count > 0).map(|it| {
        let advice = if it.overdue > 0 { "; see `kvs ring transactions`" } else { "" };
        format!("{}, the oldest for {}{advice}", it.count, age(it.oldest_age_ms / 1_000))
    });
    let standby = "refuses writes until `kvs dump promote`; `kvs dump status` shows its lag";
    let is_standby = status.standby && status.writes_stopped.is_none();
    let lines = [
        ("cluster", cluster),
        ("layout", layout),
        ("buckets", status.buckets.map(|buckets| buckets.to_string())),
        ("hash tags", status.groups.map(|groups| if groups { "yes" } else { "no" }.to_owned())),
        ("quorum", Some(format!("{},{},{} (N,W,R)", quorum.n, quorum.w, quorum.r))),
        ("state", Some(format!("{} ({})", status.label(), status.state.name()))),
        ("standby", is_standby.then(|| standby.to_owned())),
        ("writes", status.writes_stopped.as_ref().map(describe_stop)),
        ("unavailable", status.unavailable()),
        ("intents", intents),
        ("not ready", Some(status.problems.join(". Also: ")).filter(|text| !text.is_empty())),
        ("voters", status.voter_warning.clone()),
        ("safe to stop", safe_to_stop),
        ("rebalance", status.moving.as_ref().map(MovingStatus::to_string)),
        (
            "writes",
            status
                .saved_by
                .as_ref()
                .map(|saver| format!("blocked while {saver} backs up the cluster")),
        ),
        ("restore", status.restore.clone()),
        ("jobs", listed(&status.jobs)),
        ("databases", listed(&status.databases)),
        ("WARNING", status.warning.clone()),
    ];
    let disks = status.members.iter().flat_map(|member| {
        let problems = member.disk.iter().flat_map(MemberDisk::problems);
        problems.map(|problem| [format!("disk of {}", member.name), problem])
    });
    let lines = lines.into_iter().filter_map(|(name, value)| Some([name.to_owned(), value?]));
    lines.chain(disks).collect()
}

/// Joins `items` with commas, unless there are none.
fn listed(items: &[impl ToString]) -> Option<String> {
    (!items.is_empty()).then(|| Vec::from_iter(items.iter().map(ToString::to_string)).join(", "))
}

fn row(member: &MemberStatus) -> [String; 14] {
    let disk = member.disk.as_ref();
    let ago = |seconds: Option<u64>| or_dash(seconds.map(|it| format!("{} ago", age(it))));
    let text = |text: Option<&str>| or_dash(text.filter(|text| !text.is_empty()));
    [
        text(Some(&member.name)),
        text(member.id.as_deref()),
        text(member.address.as_deref()),
        text(Some(&member.zone)),
        or_dash(member.weight),
        text(if member.leaving { Some("leaving") } else { member.state.map(MemberState::name) }),
        text(member.role.map(MemberRole::name)),
        or_dash(member.buckets),
        or_dash(member.share.map(|share| format!("{:.1}%", 100.0 * share))),
        or_dash(member.hints),
        text(member.version.as_deref()),
        text(disk.map(MemberDisk::label)),
        ago(disk.map(|disk| disk.last_sync_age_seconds)),
        ago(disk.and_then(|disk| disk.last_scrub_age_seconds)),
    ]
}
