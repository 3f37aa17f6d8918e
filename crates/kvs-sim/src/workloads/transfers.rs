//! Transactions, as transfers between accounts.
//!
//! An account is a register with a list of postings, which a transfer reads and writes back. Some transfers stall until
//! their lease has expired, and some are abandoned. An audit reads all accounts in one transaction. Its balances must
//! sum to zero. It must show every transfer that was acknowledged or audited before it, and none that was refused.
//! The reads and the postings of all calls must also be [strictly serializable](appends).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs_check::appends;
use kvs_check::history::{Operation, Outcome};
use kvs_consistency::{Executor, Transaction};
use kvs_core::Result;
use parking_lot::Mutex;
use tokio::time::sleep;

use super::workload::outcome_of;
use super::{Context, Workload};
use crate::retry::eventually;

/// The number of banks. The first is in database 0, where its accounts may share a hash tag. The second is in another database.
const BANKS: usize = 2;
const ACCOUNTS: usize = 4;
/// The longest pause between two transactions, in milliseconds.
const PAUSE_MS_MAX: u64 = 300;
/// Longer than a lease lasts between two commands.
const STALL: Duration = Duration::from_millis(2_200);

/// The id and the amount of each transfer to or from an account.
type Postings = Vec<(u64, i64)>;

#[derive(Debug, Default)]
pub(super) struct Transfers(Mutex<History>);

#[derive(Debug, Default)]
struct History {
    /// The bank and the outcome of each transfer, with the event of its acknowledgement.
    transfers: BTreeMap<u64, (usize, Outcome<u64>)>,
    audits: Vec<Audit>,
    /// The transfers, the audits and the plain reads. A key is a bank and an account.
    calls: Vec<appends::Transaction<(usize, String)>>,
    problems: Vec<String>,
}

#[derive(Debug)]
struct Audit {
    bank: usize,
    invoked: u64,
    /// The number of audits that had finished when this one began.
    earlier: usize,
    /// The postings of all accounts.
    postings: Postings,
}

struct Transfer {
    id: u64,
    from: String,
    to: String,
    amount: i64,
    stalls: bool,
    /// What the last attempt has read.
    seen: Mutex<[Postings; 2]>,
}

fn bank_of(context: &Context, bank: usize) -> Executor {
    context.entities.database(if bank == 0 {
        context.entities.selected()
    } else {
        context.database(bank)
    })
}

fn account(context: &Context, number: usize) -> String {
    context.world.scenario.untag(format!("{{bank}}.{number}"), "bank")
}

async fn postings(entities: &Executor, account: &str) -> Result<Postings> {
    Ok(entities.register::<Postings>(account).get().await?.unwrap_or_default())
}

impl Transfer {
    /// Reads both accounts, which `reader` may do outside the transaction.
    async fn read(&self, reader: &Executor) -> Result<[Postings; 2]> {
        Ok([postings(reader, &self.from).await?, postings(reader, &self.to).await?])
    }

    async fn write(&self, step: &Transaction, [mut from, mut to]: [Postings; 2]) -> Result<()> {
        *self.seen.lock() = [from.clone(), to.clone()];
        from.push((self.id, -self.amount));
        to.push((self.id, self.amount));
        step.register::<Postings>(&*self.from).set(&from).await?;
        if self.stalls {
            sleep(STALL).await;
        }
        step.register::<Postings>(&*self.to).set(&to).await
    }

    async fn run(&self, step: Arc<Transaction>) -> Result<()> {
        let read = self.read(&step).await?;
        self.write(&step, read).await
    }

    /// Begins a transaction in one of three ways, and runs the transfer up to the commit.
    async fn prepare(&self, context: &Context, bank: &Executor) -> Result<Transaction> {
        let (names, options) = ([self.from.clone(), self.to.clone()], context.options());
        let (step, read) = match context.draw.below(3) {
            0 => {
                let mut unchanged = Vec::new();
                for name in names.clone() {
                    let token = bank.watch(name.clone(), &options).await?;
                    unchanged.push((name.into_bytes().into(), token));
                }
                let read = self.read(bank).await?;
                (bank.transaction_if(names, &unchanged, &options).await?, Some(read))
            }
            1 => {
                let first = [self.from.clone()];
                (bank.transaction_on_demand(first, &Vec::new(), &options).await?.0, None)
            }
            _ => (bank.transaction(names, &options).await?, None),
        };
        let read = match read {
            Some(read) => read,
            None => self.read(&step).await?,
        };
        self.write(&step, read).await?;
        Ok(step)
    }

    async fn send(&self, context: &Context, bank: &Executor) -> Outcome<u64> {
        let committed = if !self.stalls && context.draw.chance(30) {
            let (names, options) = ([self.from.clone(), self.to.clone()], context.options());
            bank.transact(names, &options, &context.env, move |step| self.run(step)).await
        } else {
            match self.prepare(context, bank).await {
                Ok(step) if context.draw.chance(90) => step.commit().await,
                _ => return Outcome::NotApplied,
            }
        };
        outcome_of(committed.map(|()| context.world.history.event()))
    }
}

impl Transfers {
    async fn transfer(&self, context: &Context, bank: usize) {
        let (draw, id) = (&context.draw, context.world.next_id());
        let from = draw.index(ACCOUNTS);
        let to = (from + 1 + draw.index(ACCOUNTS - 1)) % ACCOUNTS;
        let amount = draw.between(1, 100).cast_signed();
        let [from, to] = [from, to].map(|number| account(context, number));
        let names = [from.clone(), to.clone()];
        let transfer =
            Transfer { id, from, to, amount, stalls: draw.chance(4), seen: Mutex::default() };
        let call = {
            let mut history = self.0.lock();
            history.transfers.insert(id, (bank, Outcome::Unknown));
            history.begin(context.world.history.event(), bank, &names, Some(id))
        };
        let outcome = transfer.send(context, &bank_of(context, bank)).await;
        let mut history = self.0.lock();
        match outcome {
            Outcome::Ok(event) => history.answer(call, event, bank, &names, &*transfer.seen.lock()),
            Outcome::NotApplied => history.refuse(call),
            Outcome::Unknown => {}
        }
        history.transfers.insert(id, (bank, outcome));
    }

    async fn audit(&self, context: &Context, bank: usize) -> Result<()> {
        let (invoked, earlier) = (context.world.history.event(), self.0.lock().audits.len());
        let names: Vec<_> = (0..ACCOUNTS).map(|number| account(context, number)).collect();
        let step = bank_of(context, bank).transaction(names.clone(), &context.options()).await?;
        let mut seen = Vec::new();
        for name in &names {
            seen.push(postings(&step, name).await?);
        }
        step.commit().await?;
        let mut history = self.0.lock();
        let call = history.begin(invoked, bank, &names, None);
        history.answer(call, context.world.history.event(), bank, &names, &seen);
        history.audits.push(Audit { bank, invoked, earlier, postings: seen.concat() });
        Ok(())
    }

    /// Reads one account outside a transaction.
    async fn look_up(&self, context: &Context, bank: usize) -> Result<()> {
        let (invoked, name) =
            (context.world.history.event(), account(context, context.draw.index(ACCOUNTS)));
        let (seen, names) = ([postings(&bank_of(context, bank), &name).await?], [name]);
        let mut history = self.0.lock();
        let call = history.begin(invoked, bank, &names, None);
        history.answer(call, context.world.history.event(), bank, &names, &seen);
        Ok(())
    }
}

impl History {
    /// Records a call that appends `id` to the accounts `names`, or only reads them. Returns its index.
    fn begin(&mut self, invoked: u64, bank: usize, names: &[String], id: Option<u64>) -> usize {
        let command = names.iter().filter_map(|name| Some(((bank, name.clone()), id?))).collect();
        self.calls.push(Operation {
            client: 0,
            invoked,
            returned: None,
            command,
            outcome: Outcome::Unknown,
        });
        self.calls.len() - 1
    }

    fn answer(
        &mut self,
        call: usize,
        returned: u64,
        bank: usize,
        names: &[String],
        seen: &[Postings],
    ) {
        let ids = seen.iter().map(|postings| postings.iter().map(|(id, _)| *id).collect());
        let reads = names.iter().map(|name| (bank, name.clone())).zip(ids).collect();
        if let Some(call) = self.calls.get_mut(call) {
            (call.returned, call.outcome) = (Some(returned), Outcome::Ok(reads));
        }
    }

    fn refuse(&mut self, call: usize) {
        self.calls.get_mut(call).into_iter().for_each(|call| call.outcome = Outcome::NotApplied);
    }

    /// Returns the first thing that is wrong with an audit.
    fn check(&self, audit: &Audit) -> Option<String> {
        let sum: i64 = audit.postings.iter().map(|(_, amount)| amount).sum();
        let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
        audit.postings.iter().for_each(|(id, _)| *counts.entry(*id).or_default() += 1);
        let earlier = self.audits.iter().take(audit.earlier);
        let audited: BTreeSet<u64> =
            earlier.flat_map(|it| &it.postings).map(|(id, _)| *id).collect();
        let wrong = self.transfers.iter().find_map(|(id, (bank, outcome))| {
            let count = counts.get(id).copied().unwrap_or(0);
            let is_right = match outcome {
                _ if *bank != audit.bank => count == 0,
                Outcome::NotApplied => count == 0,
                Outcome::Ok(event) if *event < audit.invoked => count == 2,
                _ if audited.contains(id) => count == 2,
                _ => count == 0 || count == 2,
            };
            (!is_right).then(|| format!("transfer {id} ({outcome:?}) has {count} postings"))
        });
        let wrong = wrong.or_else(|| (sum != 0).then(|| format!("the sum is {sum}")))?;
        Some(format!("in the audit of bank {} at event {}, {wrong}", audit.bank, audit.invoked))
    }
}

#[async_trait]
impl Workload for Transfers {
    async fn work(&self, context: &Context) {
        while context.is_working() {
            // The second bank has only one bucket.
            let is_untagged = context.world.scenario.is_untagged();
            let bank = if is_untagged { 0 } else { context.draw.index(BANKS) };
            if context.draw.chance(20) {
                drop(self.audit(context, bank).await);
            } else {
                self.transfer(context, bank).await;
            }
            if is_untagged {
                drop(self.look_up(context, bank).await);
            }
            context.pause(PAUSE_MS_MAX).await;
        }
    }

    async fn read(&self, context: &Context) {
        for bank in 0..BANKS {
            if let Err(error) = eventually(|| self.audit(context, bank)).await {
                self.0.lock().problems.push(format!("the final audit failed: {error}"));
            }
        }
    }

    fn violations(&self) -> Vec<String> {
        let history = self.0.lock();
        let wrong = history.audits.iter().filter_map(|audit| history.check(audit));
        let anomaly = appends::check(&history.calls).err().map(|anomaly| anomaly.to_string());
        anomaly.into_iter().chain(wrong).chain(history.problems.clone()).collect()
    }

    fn acknowledged(&self) -> usize {
        self.0.lock().transfers.values().filter(|it| matches!(it.1, Outcome::Ok(_))).count()
    }

    fn history(&self) -> Vec<String> {
        let history = self.0.lock();
        let transfers = history.transfers.iter().map(|(id, it)| format!("transfer {id}: {it:?}"));
        let calls = history.calls.iter().zip(0..).map(|(call, index)| format!("{index}: {call:?}"));
        transfers.chain(calls).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_correct(outcome: Outcome<u64>, postings: &[(u64, i64)]) -> bool {
        let history = History { transfers: [(7, (0, outcome))].into(), ..History::default() };
        history.check(&audit(0, postings)).is_none()
    }

    fn audit(earlier: usize, postings: &[(u64, i64)]) -> Audit {
        Audit { bank: 0, invoked: 10, earlier, postings: postings.to_vec() }
    }

    #[test]
    fn an_audited_transfer_must_stay() {
        let transfers = [(7, (0, Outcome::Unknown))].into();
        let audits = vec![audit(0, &[(7, -5), (7, 5)])];
        let history = History { transfers, audits, ..History::default() };
        assert!(history.check(&audit(0, &[])).is_none(), "concurrent");
        assert!(history.check(&audit(1, &[])).is_some(), "later");
    }

    #[test]
    fn wrong_audits_are_rejected() {
        let both = [(7, -5), (7, 5)];
        assert!(is_correct(Outcome::Ok(9), &both) && is_correct(Outcome::Ok(11), &[]));
        assert!(is_correct(Outcome::Unknown, &both) && is_correct(Outcome::Unknown, &[]));
        assert!(!is_correct(Outcome::Ok(9), &[]), "lost");
        assert!(!is_correct(Outcome::NotApplied, &both), "refused");
        assert!(!is_correct(Outcome::Unknown, &both[..1]), "half applied");
        assert!(!is_correct(Outcome::Unknown, &[both, both].concat()), "applied twice");
        assert!(!is_correct(Outcome::Unknown, &[(7, -5), (7, 6)]), "unbalanced");
    }
}
