//! `kvs ring transactions` and `kvs ring resolve`: the transactions that wait for a bucket without a majority.
//!
//! No command picks an outcome. A replica that is down may hold the decision, and would contradict the choice when it returns. So
//! `resolve` removes those replicas from the ring for good, and the usual recovery then asks the remaining ones.

use std::collections::BTreeMap;
use std::time::Duration;

use kvs::client::Connection;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::status::transactions::{ListedTransaction, TransactionList};
use kvs_terminal::Alignment::{Left, Right};
use kvs_terminal::Output;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::top::age;
use crate::cli::connect::ConnectArgs;

/// How long `resolve` waits for the recovery, and the pause between two looks.
const RECOVERY_MAX: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(200);
/// The number of transactions that a refusal names.
const NAMED_MAX: usize = 10;
const NONE: &str = "no transaction is blocked";

/// The names of members, by their ids.
type Members = BTreeMap<String, String>;

pub(super) async fn list(connect: &ConnectArgs, out: &mut Output) -> Result {
    let overdue = ask(&connect.open_one().await?).await?.overdue;
    if out.is_json() {
        return overdue.iter().try_for_each(|it| out.json(it));
    }
    if overdue.is_empty() {
        return out.plain(NONE);
    }
    let row = |it: &ListedTransaction| {
        let awaited = match it.has_majority {
            true => "recovery".to_owned(),
            false => format!("{} (down)", names(&it.down)),
        };
        [it.id.clone(), age(it.age_seconds), it.home.to_string(), awaited, keys(it)]
    };
    let header = ["TRANSACTION", "AGE", "HOME BUCKET", "WAITS FOR", "LOCKED KEYS"];
    out.columns(Some(header), [Left, Right, Right, Left, Left], overdue.iter().map(row))?;
    if overdue.iter().all(|it| it.has_majority) {
        return Ok(());
    }
    out.plain("\nStart the nodes that are down. If they are lost for good, run `kvs ring resolve`.")
}

pub(super) async fn resolve(connect: &ConnectArgs, accepts_loss: bool, out: &mut Output) -> Result {
    let server = connect.open_one().await?;
    let blocked = ask(&server).await?.overdue;
    if blocked.is_empty() {
        return out.line(format!("{NONE}; nothing was changed"), &json!({ "blocked": 0 }));
    }
    for (id, name) in members_to_remove(&blocked, accepts_loss).map_err(Failure::Refused)? {
        server.remove_member(&id, true).await?;
        let removed = format!("{name} was removed; never restart it with its old data directory");
        out.line(removed, &json!({ "removed": name }))?;
        out.flush()?;
    }
    let (now, mut unfinished) = (await_recovery(&server, &blocked).await?, 0);
    for transaction in &blocked {
        let (id, keys) = (&transaction.id, keys(transaction));
        let (outcome, text) = match now.committed.get(id) {
            _ if is_listed(&now, id) => ("blocked", "is still blocked"),
            Some(true) => ("committed", "has committed"),
            Some(false) => ("aborted", "was aborted"),
            None => ("unknown", "is no longer listed, but no node reports its outcome"),
        };
        unfinished += usize::from(is_listed(&now, id));
        let json = json!({ "id": id, "outcome": outcome, "keys": transaction.keys });
        out.line(format!("transaction {id} {text}: {keys}"), &json)?;
    }
    if unfinished == 0 {
        return Ok(());
    }
    let what = format!(
        "{unfinished} of the transactions are still blocked; `kvs ring status` shows what their buckets wait for"
    );
    Err(Failure::Incomplete { what, source: None })
}

/// Returns the members that keep the homes of `blocked` from answering, or the reason not to remove them.
fn members_to_remove(blocked: &[ListedTransaction], accepts_loss: bool) -> Result<Members, String> {
    let homeless = blocked.iter().filter(|it| !it.has_majority);
    let lost: Members = homeless.clone().flat_map(|it| it.down.clone()).collect();
    let at_risk = homeless.filter(|it| !it.has_all_intents).take(NAMED_MAX);
    let at_risk = Vec::from_iter(at_risk.map(|it| format!("{} ({})", it.id, keys(it))));
    if lost.is_empty() || accepts_loss && at_risk.is_empty() {
        return Ok(lost);
    }
    let way_out = if at_risk.is_empty() {
        "add --accept-loss. That removes them from the ring for good, and loses all data that only they hold, including \
         their part of finished transactions"
            .to_owned()
    } else {
        format!(
            "restore a backup, or run `kvs ring remove` for each, and then check the data. This command doesn't remove them, \
             because another bucket may already have applied its part of these transactions, which could stay incomplete: {}",
            at_risk.join("; ")
        )
    };
    Err(format!(
        "the decisions may be on nodes that are down: {}. Nothing was changed. Start them, and the transactions finish \
         automatically. If they are permanently lost, {way_out}",
        names(&lost)
    ))
}

/// Returns the list once it has the outcomes of all `blocked` transactions, or the time is up.
async fn await_recovery(
    server: &Connection,
    blocked: &[ListedTransaction],
) -> Result<TransactionList> {
    let until = Instant::now() + RECOVERY_MAX;
    loop {
        let now = ask(server).await?;
        // An intent is also missing from the list while its bucket changes owners.
        let is_over = |id| now.committed.contains_key(id) && !is_listed(&now, id);
        if blocked.iter().all(|it| is_over(&it.id)) || Instant::now() >= until {
            return Ok(now);
        }
        sleep(PAUSE).await;
    }
}

async fn ask(server: &Connection) -> Result<TransactionList> {
    let json = server.ring_transactions().await?;
    Ok(serde_json::from_str(&json).map_err(|error| server.strange(false, &error))?)
}

fn is_listed(list: &TransactionList, id: &str) -> bool {
    list.overdue.iter().any(|it| it.id == id)
}

fn names(members: &Members) -> String {
    let mut names = Vec::from_iter(members.values().map(String::as_str));
    names.sort_unstable();
    names.join(", ")
}

fn keys(transaction: &ListedTransaction) -> String {
    let keys = transaction.keys.iter().map(|(database, key)| match database {
        0 => format!("\"{key}\""),
        _ => format!("\"{key}\" in database {database}"),
    });
    Vec::from_iter(keys).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn blocked(down: &str, has_majority: bool, has_all_intents: bool) -> ListedTransaction {
        ListedTransaction {
            id: "07".to_owned(),
            age_seconds: 9,
            home: 3,
            has_majority,
            down: [(format!("id of {down}"), down.to_owned())].into(),
            has_all_intents,
            keys: vec![(0, "wallet".to_owned())],
        }
    }

    #[test]
    fn members_are_removed_only_if_no_blocked_transaction_can_tear() {
        let removed = |blocked: &[_], accepts_loss| {
            members_to_remove(blocked, accepts_loss).map(|it| names(&it))
        };
        let [answers, lost, partial] =
            [blocked("a", true, false), blocked("b", false, true), blocked("b", false, false)];
        assert_eq!(removed(std::slice::from_ref(&answers), true).unwrap(), "");
        assert_eq!(removed(&[answers, lost.clone()], true).unwrap(), "b");
        assert!(
            removed(std::slice::from_ref(&lost), false).unwrap_err().contains("add --accept-loss")
        );
        assert!(
            removed(&[lost, partial], true).unwrap_err().ends_with(r#"incomplete: 07 ("wallet")"#)
        );
    }
}
