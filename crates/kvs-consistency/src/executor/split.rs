//! Splits a port's transaction by bucket, so that each owner runs its own steps.
//!
//! The steps must not depend on each other's results, and each must stay within one bucket. *Home* is the bucket of the first hot
//! key, or else the one that is locked last anyway. Its owner calls [`Split::begin`], runs home's steps and commits. If anything
//! is refused, the caller drops the transaction and runs an ordinary one, which reports the refusal. All names are stored names.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::codec::Bytes;
use kvs_core::entity::idempotency::IdempotentRequest;
use kvs_core::{CallOptions, Database, Result};
use tokio::time::Instant;

use super::{Executor, Transaction};
use crate::protocol::KeyCommand;
use crate::protocol::branch::Part;
use crate::protocol::transaction::{Watched, bytes, names_of};
use crate::routing::{Entities, PartRunner, Parts};
use crate::transaction::{LockSet, Names, OpenTransaction};

/// Runs the steps that other nodes send to a port.
#[async_trait]
pub trait StepRunner: Send + Sync + 'static {
    /// Runs the encoded `steps`, and returns the result of each. Returns `None` if one is refused. It must not commit.
    async fn run(
        &self,
        steps: &[u8],
        transaction: &Transaction,
        locks: &LockSet,
    ) -> Option<Vec<Bytes>>;
}

/// Makes the node of `entities` run the steps of `port`.
pub fn serve_steps(entities: &Executor, port: &str, runner: impl StepRunner) {
    let Some(node) = entities.cross_bucket() else { return };
    let runner = Arc::new(runner);
    let runner: PartRunner = Arc::new(move |Bytes(steps), open, names| {
        let (runner, (transaction, locks)) = (runner.clone(), handles(open, names));
        Box::pin(async move {
            runner.run(&steps, &transaction, &locks).await.filter(|_| !locks.has_failed())
        })
    });
    node.serve_parts(port, runner);
}

fn handles(open: Arc<dyn OpenTransaction>, names: Names) -> (Transaction, LockSet) {
    let locks = LockSet::new(names);
    (Transaction::new(open, Some(locks.clone()), Database::ZERO), locks)
}

/// A key of a step.
pub struct KeyUse {
    /// The step's index. The keys of a step must be adjacent.
    pub step: usize,
    /// The key's name.
    pub name: Vec<u8>,
    /// Whether the step writes a kind of key that many clients share, such as a board.
    pub is_hot: bool,
}

/// The keys and the steps of one bucket.
#[derive(Default)]
struct Group {
    names: BTreeSet<Vec<u8>>,
    steps: Vec<usize>,
    is_hot: bool,
    unchanged: Vec<(Bytes, Watched)>,
}

impl Group {
    /// Returns the group's part, still without steps. The claim on the transaction's `lowest` name refuses a retry, and
    /// redirects the search for the reply to home. At home, the reply replaces the claim.
    fn part(&self, once: Option<&IdempotentRequest>, lowest: Option<&Vec<u8>>) -> Part {
        let claim = |name, request: &IdempotentRequest| match Some(name) == lowest {
            true => KeyCommand::RedirectReply { request: request.clone() },
            false => KeyCommand::StoreReply { request: request.clone(), reply: None },
        };
        let claims = self.names.iter().filter_map(|name| Some((bytes(name), claim(name, once?))));
        let watched = self.unchanged.iter().map(|(name, _)| name.clone());
        Part {
            names: self.names.iter().map(|name| bytes(name)).chain(watched).collect(),
            unchanged: self.unchanged.clone(),
            claims: claims.collect(),
            ..Part::default()
        }
    }
}

/// A transaction's steps by bucket.
pub struct Split {
    entities: Executor,
    home: Group,
    others: Vec<Group>,
    /// Whether home's bucket is the last.
    is_in_order: bool,
    created: Instant,
}

/// A transaction whose other buckets are prepared.
pub struct Home {
    /// Runs the steps that have no result yet. Its commit is that of the whole transaction.
    pub transaction: Transaction,
    /// Its locks.
    pub locks: LockSet,
    /// The results of the other buckets' steps, by index.
    pub results: BTreeMap<usize, Vec<u8>>,
    /// The names to [store the reply](Transaction::store_reply) at.
    pub reply_names: BTreeSet<Vec<u8>>,
}

impl Split {
    /// Returns whether a transaction on `names` needs two-phase commit, and this process can coordinate that.
    pub fn is_needed<'a>(
        entities: &Executor,
        mut names: impl Iterator<Item = &'a [u8]> + Clone,
    ) -> bool {
        let Some(node) = entities.cross_bucket() else { return false };
        node.is_needed(names.clone()) && !names.all(|name| node.is_sole_replica(name))
    }

    /// Splits a transaction that writes, and [needs](Self::is_needed) two-phase commit. Returns `None` if a step spans buckets.
    pub fn new(
        entities: &Executor,
        keys: impl IntoIterator<Item = KeyUse>,
        unchanged: &[(Bytes, Watched)],
    ) -> Option<Self> {
        let node = entities.cross_bucket()?;
        let (mut groups, mut first_hot, mut previous) = (BTreeMap::<u32, Group>::new(), None, None);
        for KeyUse { step, name, is_hot } in keys {
            let bucket = node.bucket_of(&name).ok()?;
            let group = groups.entry(bucket).or_default();
            match previous.replace((step, bucket)) {
                Some(earlier) if earlier == (step, bucket) => {}
                Some((earlier, _)) if earlier == step => return None,
                _ => group.steps.push(step),
            }
            group.names.insert(name);
            group.is_hot |= is_hot;
            first_hot = first_hot.or(is_hot.then_some(bucket));
        }
        let home = first_hot.or(groups.keys().next_back().copied())?;
        for watched in unchanged {
            groups
                .entry(node.bucket_of(&watched.0.0).ok()?)
                .or_default()
                .unchanged
                .push(watched.clone());
        }
        let is_in_order = groups.keys().next_back() == Some(&home);
        let home = groups.remove(&home).filter(|_| !groups.is_empty())?;
        Some(Self {
            entities: entities.clone(),
            home,
            others: groups.into_values().collect(),
            is_in_order,
            created: Instant::now(),
        })
    }

    /// Returns a key of home.
    pub fn home_key(&self) -> &[u8] {
        self.home.names.first().map_or(&[], Vec::as_slice)
    }

    /// Returns the `options` for the ordinary transaction. If they have a deadline, this subtracts the time that the attempts have
    /// used, so a node that has forwarded the transaction still gets its error.
    pub fn fallback_options(&self, options: &CallOptions) -> CallOptions {
        let mut options = options.clone();
        options.deadline = options.deadline.map(|it| it.saturating_sub(self.created.elapsed()));
        options
    }

    /// Prepares the other buckets, and locks home. `encode` returns the steps with the given indexes for the [`StepRunner`] of
    /// `port`. With `once`, all keys get that idempotency key.
    ///
    /// Returns `None` if the caller must run an ordinary transaction, for example because this node doesn't own home.
    ///
    /// # Errors
    /// Those of [`Executor::transaction`]. Nothing was changed.
    pub async fn begin(
        &self,
        port: &str,
        encode: &(dyn Fn(&[usize]) -> Result<Vec<u8>> + Sync),
        once: Option<&IdempotentRequest>,
        options: &CallOptions,
    ) -> Result<Option<Home>> {
        let mut options = options.clone();
        options.reports_events |= self.entities.reports_events(&options);
        let Some(node) = self.entities.cross_bucket() else { return Ok(None) };
        let lowest = self.others.iter().chain([&self.home]).filter_map(|it| it.names.first()).min();
        let mut others = Vec::with_capacity(self.others.len());
        for group in &self.others {
            let (port, steps) = (port.to_owned(), Bytes(encode(&group.steps)?));
            others.push(Part { port, steps, ..group.part(once, lowest) });
        }
        let (home, is_contended) =
            (self.home.part(once, lowest), self.others.iter().any(|it| it.is_hot));
        let names = names_of(&home.names);
        let beginning = Box::pin(node.begin_home_last(
            Parts {
                home,
                others,
                is_in_order: self.is_in_order,
                is_home_hot: self.home.is_hot,
                is_contended,
            },
            &options,
        ));
        let Some((open, results)) = beginning.await? else { return Ok(None) };
        let steps = self.others.iter().flat_map(|group| group.steps.iter().copied());
        let results =
            steps.zip(results.into_iter().flatten().map(|Bytes(result)| result)).collect();
        let (transaction, locks) = handles(open, names);
        Ok(Some(Home {
            transaction,
            locks,
            results,
            reply_names: BTreeSet::from([self.home_key().to_vec()]),
        }))
    }
}
