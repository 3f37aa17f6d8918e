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

/// How long a command waits for all live members to answer, how long `resolve` waits for the recovery, and the pause between
/// two looks.
const ANSWERS_MAX: Duration = Duration::from_secs(5);
const RECOVERY_MAX: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(200);
/// The number of transactions that a refusal names.
const NAMED_MAX: usize = 10;
const NONE: &str = "no transaction is blocked";

/// The names of members, by their ids.
type Members = BTreeMap<String, String>;

pub(super) async fn list(connect: &ConnectArgs, out: &mut Output) -> Result {
    let list = ask_until(&connect.open_one().await?, ANSWERS_MAX, |_| true).await?;
    let complete = check_answers(&list);
    if out.is_json() {
        list.overdue.iter().try_for_each(|it| out.json(it))?;
    } else if !list.overdue.is_empty() {
        print_table(&list.overdue, out)?;
    } else if complete.is_ok() {
        out.plain(NONE)?;
    }
    complete.map_err(incomplete)
}

fn print_table(overdue: &[ListedTransaction], out: &mut Output) -> Result {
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

pub(super) async fn resolve(
    connect: &ConnectArgs,
    accepted: &[String],
    out: &mut Output,
) -> Result {
    let server = connect.open_one().await?;
    let list = ask_until(&server, ANSWERS_MAX, |_| true).await?;
    check_answers(&list).map_err(|it| Failure::Refused(format!("{it}. Nothing was changed")))?;
    let blocked = list.overdue;
    if blocked.is_empty() {
        return out.line(format!("{NONE}; nothing was changed"), &json!({ "blocked": 0 }));
    }
    for (id, name) in members_to_remove(&blocked, accepted).map_err(Failure::Refused)? {
        server.remove_member(&id, true).await?;
        let removed = format!("{name} was removed; never restart it with its old data directory");
        out.line(removed, &json!({ "removed": name }))?;
        out.flush()?;
    }
    // An intent is also missing from the list while its bucket changes owners.
    let now = ask_until(&server, RECOVERY_MAX, |now| check_outcomes(now, &blocked).is_ok()).await?;
    for transaction in &blocked {
        let (id, keys) = (&transaction.id, keys(transaction));
        let (outcome, text) = match now.committed.get(id) {
            _ if is_listed(&now, id) => ("blocked", "is still blocked"),
            Some(true) => ("committed", "has committed"),
            Some(false) => ("aborted", "was aborted"),
            None => ("unknown", "is no longer listed, but no node reports its outcome"),
        };
        let json = json!({ "id": id, "outcome": outcome, "keys": transaction.keys });
        out.line(format!("transaction {id} {text}: {keys}"), &json)?;
    }
    check_answers(&now).and(check_outcomes(&now, &blocked)).map_err(incomplete)
}

/// Fails if `list` lacks the transactions of a live member.
fn check_answers(list: &TransactionList) -> Result<(), String> {
    if list.unanswered.is_empty() {
        return Ok(());
    }
    Err(format!(
        "these nodes seem to be up, but didn't report their transactions: {}; check them with `kvs ring status`, and try again",
        list.unanswered.join(", ")
    ))
}

/// Fails unless all `blocked` transactions are known to have finished.
fn check_outcomes(now: &TransactionList, blocked: &[ListedTransaction]) -> Result<(), String> {
    let is_over = |id: &str| now.committed.contains_key(id) && !is_listed(now, id);
    match blocked.iter().filter(|it| !is_over(&it.id)).count() {
        0 => Ok(()),
        count => Err(format!(
            "{count} of the transactions are still blocked, or their outcome is unknown; `kvs ring status` shows what their \
             buckets wait for"
        )),
    }
}

fn incomplete(what: String) -> Failure {
    Failure::Incomplete { what, source: None }
}

/// Returns the members that keep the `blocked` transactions from finishing, or the reason not to remove them. The operator has `accepted`
/// the loss of the members with these names.
fn members_to_remove(
    blocked: &[ListedTransaction],
    accepted: &[String],
) -> Result<Members, String> {
    let waiting = blocked.iter().filter(|it| !it.has_majority);
    let lost: Members = waiting.clone().flat_map(|it| it.down.clone()).collect();
    let at_risk =
        waiting.filter(|it| !it.has_all_intents || !it.endangered.is_empty()).take(NAMED_MAX);
    let at_risk = Vec::from_iter(at_risk.map(|it| format!("{} ({})", it.id, keys(it))));
    let (lost_names, accepted) = (sorted(lost.values()), sorted(accepted));
    if at_risk.is_empty() && accepted == lost_names {
        return Ok(lost);
    }
    if at_risk.is_empty() && !accepted.is_empty() {
        let awaited =
            if lost.is_empty() { "no node that is down".to_owned() } else { names(&lost) };
        return Err(format!(
            "--accept-loss names {}, but the blocked transactions now wait for {awaited}. Nothing was changed. Run the command \
             again without the flag",
            accepted.join(", ")
        ));
    }
    let way_out = if at_risk.is_empty() {
        format!(
            "add `--accept-loss {}`. That removes them from the ring for good, and loses all data that only they hold, \
             including their part of finished transactions",
            lost_names.join(",")
        )
    } else {
        format!(
            "restore a backup, or run `kvs ring remove` for each, and then check the data. This command doesn't remove them, \
             because another bucket may already have applied its part of these transactions, which could stay incomplete: {}",
            at_risk.join("; ")
        )
    };
    Err(format!(
        "the decisions or intents may be on nodes that are down: {}. Nothing was changed. Start them, and the transactions finish \
         automatically. If they are permanently lost, {way_out}",
        names(&lost)
    ))
}

/// Returns the list once all live members have answered and it `is_final`, or else after `limit`.
async fn ask_until(
    server: &Connection,
    limit: Duration,
    is_final: impl Fn(&TransactionList) -> bool,
) -> Result<TransactionList> {
    let until = Instant::now() + limit;
    loop {
        let json = server.ring_transactions().await?;
        let list: TransactionList =
            serde_json::from_str(&json).map_err(|error| server.strange(false, &error))?;
        if list.unanswered.is_empty() && is_final(&list) || Instant::now() >= until {
            return Ok(list);
        }
        sleep(PAUSE).await;
    }
}

fn is_listed(list: &TransactionList, id: &str) -> bool {
    list.overdue.iter().any(|it| it.id == id)
}

fn names(members: &Members) -> String {
    sorted(members.values()).join(", ")
}

fn sorted<'a>(names: impl IntoIterator<Item = &'a String>) -> Vec<&'a str> {
    let mut names = Vec::from_iter(names.into_iter().map(String::as_str));
    names.sort_unstable();
    names
}

fn keys(transaction: &ListedTransaction) -> String {
    let keys = transaction.keys.iter().map(|(database, key)| match database {
        0 => format!("\"{key}\""),
        _ => format!("\"{key}\" in database {database}"),
    });
    let unknown = transaction.endangered.iter().map(|bucket| format!("keys of bucket {bucket}"));
    Vec::from_iter(keys.chain(unknown)).join(", ")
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
            endangered: Vec::new(),
            has_all_intents,
            keys: vec![(0, "wallet".to_owned())],
        }
    }

    #[test]
    fn a_missing_answer_or_outcome_is_a_failure() {
        let (blocked, unanswered) = ([blocked("b", false, true)], vec!["c".to_owned()]);
        let mut now =
            TransactionList { overdue: Vec::new(), committed: BTreeMap::new(), unanswered };
        assert!(check_answers(&now).unwrap_err().contains("their transactions: c;"));
        assert!(check_outcomes(&now, &blocked).is_err());
        now.committed.insert("07".to_owned(), false);
        assert_eq!(check_outcomes(&now, &blocked), Ok(()));
        now.overdue = blocked.to_vec();
        assert!(check_outcomes(&now, &blocked).is_err());
    }

    fn removed(blocked: &[ListedTransaction], accepted: &[&str]) -> Result<String, String> {
        let accepted = Vec::from_iter(accepted.iter().map(|it| (*it).to_owned()));
        members_to_remove(blocked, &accepted).map(|it| names(&it))
    }

    #[test]
    fn members_are_removed_only_if_no_blocked_transaction_can_tear() {
        let [answers, lost, partial] =
            [blocked("a", true, false), blocked("b", false, true), blocked("b", false, false)];
        assert_eq!(removed(std::slice::from_ref(&answers), &[]).unwrap(), "");
        assert_eq!(removed(&[answers, lost.clone()], &["b"]).unwrap(), "b");
        assert!(
            removed(&[lost, partial], &["b"])
                .unwrap_err()
                .ends_with(r#"incomplete: 07 ("wallet")"#)
        );
    }

    #[test]
    fn no_member_is_removed_that_may_have_the_intent_of_a_decided_transaction() {
        let decided = ListedTransaction {
            endangered: vec![5],
            keys: Vec::new(),
            ..blocked("b", false, true)
        };
        assert!(removed(&[decided], &["b"]).unwrap_err().ends_with("07 (keys of bucket 5)"));
    }

    #[test]
    fn members_are_removed_only_if_the_operator_names_exactly_those() {
        let lost = [blocked("b", false, true), blocked("c", false, true)];
        assert!(removed(&lost, &[]).unwrap_err().contains("add `--accept-loss b,c`"));
        assert_eq!(removed(&lost, &["c", "b"]).unwrap(), "b, c");
        for accepted in [&["b"][..], &["b", "d"], &["b", "c", "d"]] {
            assert!(removed(&lost, accepted).unwrap_err().contains("now wait for b, c."));
        }
        assert!(removed(&[blocked("b", true, true)], &["b"]).unwrap_err().contains("for no node"));
    }
}
