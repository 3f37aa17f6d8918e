//! `kvs ring scrub`: starts a scrub on every member, and follows it until any damage is repaired.

use std::time::Duration;

use indicatif::HumanBytes;
use kvs::client::Connection;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::status::disk::{MemberDisk, MemberScrub, ScrubReport};
use kvs_terminal::Output;
use kvs_terminal::progress::{self, Unit};
use serde::Serialize;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::cli::connect::ConnectArgs;

const POLL: Duration = Duration::from_millis(250);
/// How long the command waits for a member that is silent or stalled, or whose repair is blocked.
const PATIENCE: Duration = Duration::from_secs(10);
/// To accept a loss, the node copies its whole store.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

pub(super) async fn run(connect: &ConnectArgs, accepts_loss: bool, out: &mut Output) -> Result {
    let server = connect.open_one().await?;
    let mut members = start(&server).await?;
    follow(&server, &mut members, out.is_json()).await?;
    members.iter().try_for_each(|member| member.print(out))?;
    out.flush()?;
    if accepts_loss {
        accept_loss(connect, &mut members, out).await?;
    }
    let failures = members.iter().filter_map(|member| match member.verdict() {
        Verdict::Intact | Verdict::Repaired => None,
        Verdict::Damaged => Some(format!("{} is still damaged", member.latest.name)),
        Verdict::NotScrubbed => Some(format!("{} was not scrubbed", member.latest.name)),
    });
    let failures = Vec::from_iter(failures);
    if failures.is_empty() { Ok(()) } else { Err(Failure::Refused(failures.join("; "))) }
}

async fn ask(server: &Connection, keyword: Option<&str>) -> Result<ScrubReport> {
    let json = server.ring_scrub(keyword).await?;
    Ok(serde_json::from_str(&json).map_err(|error| server.strange(false, &error))?)
}

/// Requests the scrub, and again when a silent member answers. That member may have been busy, or reconnecting.
async fn start(server: &Connection) -> Result<Vec<Member>> {
    let mut members = Vec::from_iter(ask(server, None).await?.members.into_iter().map(Member::new));
    let deadline = Instant::now() + PATIENCE;
    while members.iter().any(|it| it.before.is_none()) && Instant::now() < deadline {
        sleep(POLL).await;
        let report = ask(server, Some("STATUS")).await?;
        members.iter_mut().for_each(|it| it.update(&report));
        if !members.iter().any(|it| it.before.is_none() && it.latest.disk.is_some()) {
            continue;
        }
        let report = ask(server, None).await?;
        for member in &mut members {
            member.update(&report);
            member.before = member.before.take().or_else(|| member.latest.disk.clone());
        }
    }
    Ok(members)
}

/// Waits until each member has finished, or is not expected to.
async fn follow(server: &Connection, members: &mut [Member], is_hidden: bool) -> Result {
    let bar = progress::bar(is_hidden, "scrubbing", Unit::Bytes, None);
    let has_peers = members.len() > 1;
    while members.iter().any(|member| member.is_awaited(has_peers)) {
        sleep(POLL).await;
        let report = ask(server, Some("STATUS")).await?;
        members.iter_mut().filter(|it| it.is_awaited(has_peers)).for_each(|it| it.update(&report));
        let is_repairing = has_peers && members.iter().any(|it| it.verdict() == Verdict::Damaged);
        bar.set_message(if is_repairing { "repairing" } else { "scrubbing" });
        bar.set_position(members.iter().map(Member::verified_bytes).sum());
    }
    Ok(())
}

/// Has the connected node delete its unreadable data, provided that a complete scrub has named that data.
async fn accept_loss(connect: &ConnectArgs, members: &mut [Member], out: &mut Output) -> Result {
    let server = connect.servers()?.open_one(ACCEPT_TIMEOUT).await?;
    let connected = ask(&server, Some("STATUS")).await?.node;
    let member = members.iter_mut().find(|member| member.latest.id == connected);
    let Some(member) = member.filter(|it| it.is_scrubbed() && it.verdict() == Verdict::Damaged)
    else {
        return out.line("nothing was deleted", &json!({ "deleted": [] }));
    };
    let spinner = progress::spinner(out.is_json(), "copying the readable data");
    let report = ask(&server, Some("ACCEPT-LOSS")).await?;
    drop(spinner);
    let MemberScrub { name, unreadable, .. } = member.latest.clone();
    member.update(&report);
    out.line(
        format!("{name}: deleted what was unreadable"),
        &json!({ "name": name, "deleted": unreadable }),
    )
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Verdict {
    Intact,
    Repaired,
    Damaged,
    NotScrubbed,
}

/// What the command knows about one member's scrub.
struct Member {
    /// The member's disk when it accepted the request, if it did.
    before: Option<MemberDisk>,
    latest: MemberScrub,
    /// When the member was last seen working on its scrub or its repair.
    active_at: Instant,
}

impl Member {
    fn new(latest: MemberScrub) -> Self {
        Self { before: latest.disk.clone(), latest, active_at: Instant::now() }
    }

    fn update(&mut self, report: &ScrubReport) {
        match report.members.iter().find(|member| member.id == self.latest.id) {
            Some(latest) => self.latest = latest.clone(),
            None => self.latest.disk = None,
        }
        let is_active =
            |it: &MemberDisk| it.stall.is_none() && (it.scrub_pending || !it.repair_blocked);
        if self.latest.disk.as_ref().is_some_and(is_active) {
            self.active_at = Instant::now();
        }
    }

    /// Returns the disk's state before the scrub, and now.
    fn disks(&self) -> Option<(&MemberDisk, &MemberDisk)> {
        self.before.as_ref().zip(self.latest.disk.as_ref())
    }

    fn is_awaited(&self, has_peers: bool) -> bool {
        // Only a peer can unblock a repair.
        let is_busy = |it: &MemberDisk| {
            it.scrub_pending || (it.damage.is_some() && (has_peers || !it.repair_blocked))
        };
        self.before.is_some()
            && self.latest.disk.as_ref().is_none_or(is_busy)
            && self.active_at.elapsed() < PATIENCE
    }

    fn is_scrubbed(&self) -> bool {
        self.disks().is_some_and(|(before, now)| {
            // A member that restarts forgets the request.
            let expected = before.scrubs + u64::from(before.scrub_pending);
            !now.scrub_pending && now.scrub_error.is_none() && now.scrubs >= expected
        })
    }

    fn verified_bytes(&self) -> u64 {
        self.disks()
            .map_or(0, |(before, now)| now.scrubbed_bytes.saturating_sub(before.scrubbed_bytes))
    }

    fn verdict(&self) -> Verdict {
        match self.disks() {
            Some((_, now)) if now.damage.is_some() => Verdict::Damaged,
            _ if !self.is_scrubbed() => Verdict::NotScrubbed,
            Some((before, now))
                if before.damage.is_some() || now.damage_found > before.damage_found =>
            {
                Verdict::Repaired
            }
            _ => Verdict::Intact,
        }
    }

    fn print(&self, out: &mut Output) -> Result {
        let MemberScrub { name, id, disk, unreadable } = &self.latest;
        let (verdict, bytes) = (self.verdict(), self.verified_bytes());
        let problems = Vec::from_iter(disk.iter().flat_map(MemberDisk::problems));
        let summary = match verdict {
            Verdict::Intact => format!("no damage in {}", HumanBytes(bytes)),
            Verdict::Repaired => "found damage, and repaired it; check the disk".to_owned(),
            Verdict::Damaged => "found damage that is not repaired".to_owned(),
            Verdict::NotScrubbed if disk.is_some() => "the scrub did not finish".to_owned(),
            Verdict::NotScrubbed => "does not answer".to_owned(),
        };
        let mut lines = vec![format!("{name}: {summary}")];
        lines.extend(problems.iter().map(|problem| format!("  {problem}")));
        lines.extend(unreadable.iter().map(|data| format!("  unreadable: {data}")));
        let json = json!({
            "name": name, "id": id, "result": verdict, "verified_bytes": bytes, "problems": problems, "unreadable": unreadable,
        });
        out.line(lines.join("\n"), &json)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_scrub_vouches_for_a_member() {
        let restarted = MemberDisk::default;
        let pending = || MemberDisk { scrubs: 2, scrub_pending: true, ..restarted() };
        let done = || MemberDisk { scrubs: 3, ..restarted() };
        for (disk, verdict, is_awaited) in [
            (None, Verdict::NotScrubbed, true),
            (Some(pending()), Verdict::NotScrubbed, true),
            (Some(restarted()), Verdict::NotScrubbed, false),
            (
                Some(MemberDisk { scrub_error: Some(String::new()), ..done() }),
                Verdict::NotScrubbed,
                false,
            ),
            (Some(MemberDisk { damage: Some(String::new()), ..done() }), Verdict::Damaged, true),
            (Some(MemberDisk { damage_found: 1, ..done() }), Verdict::Repaired, false),
            (Some(done()), Verdict::Intact, false),
        ] {
            let member = Member {
                before: Some(pending()),
                ..Member::new(MemberScrub { disk, ..MemberScrub::default() })
            };
            assert_eq!(
                (member.verdict(), member.is_awaited(true)),
                (verdict, is_awaited),
                "{:?}",
                member.latest
            );
        }
    }
}
