//! Runs the steps of a remote transaction at the owner.

use kvs_core::codec::Bytes;
use kvs_core::entity::{Started, Turn};
use kvs_core::env::Env;
use kvs_core::{CallOptions, EntityStore, Result, Value};

use super::open::{Open, Opened};
use crate::protocol::transaction::{StepReply, Together, bytes, names_of, unchanged_of};
use crate::registry::{Command, Failure};
use crate::reply::{Answer, StoredReply};

/// The result of a step.
pub(super) enum Stepped {
    /// The step was the commit.
    Last(Started<Answer>),
    /// More steps follow. The transaction still holds its locks.
    Open(StepReply, Open),
}

impl Stepped {
    /// Releases the locks and returns the reply.
    pub(super) fn unlock(self, store: &dyn EntityStore) -> Started<Answer> {
        match self {
            Self::Last(started) => started,
            Self::Open(seen, open) => (Answer::value(seen), open.discard(store)),
        }
    }
}

/// Runs one step at the owner, and holds no locks afterwards.
pub(crate) async fn start(
    store: &dyn EntityStore,
    step: Together,
    digest: u64,
    options: &CallOptions,
    env: &Env,
) -> Result<Started<Answer>, Failure> {
    Ok(run_step(store, None, step, digest, options, env).await?.unlock(store))
}

/// Runs one step at the owner. It waits for the locks of its entities unless `turn` holds them.
pub(super) async fn run_step(
    store: &dyn EntityStore,
    turn: Option<Turn>,
    step: Together,
    digest: u64,
    options: &CallOptions,
    env: &Env,
) -> Result<Stepped, Failure> {
    let (names, unchanged) = (names_of(&step.names), unchanged_of(&step.unchanged));
    let Together { commands, is_last, .. } = step;
    let first = names.first().cloned().unwrap_or_default();
    let begun = match turn {
        Some(turn) => store.cluster().resume(turn, options).await?,
        None => store.transactions().begin_all(names.clone(), options).await?,
    };
    let mut open = match Open::of(store, begun, names, &unchanged, options).await? {
        Opened::Open(open) => open,
        Opened::Done(result) => {
            let kept = StoredReply::from_bytes(&result)?;
            return Ok(Stepped::Last((kept.reply_to(&first, digest, options)?, None)));
        }
    };
    let mut last = None;
    for (entity, command) in commands {
        let command = Command::from_bytes(&command.0)?;
        last = Some(match command.is_skipped_on_standby(store) {
            true => Answer::value(()),
            false => open.run(store, &entity.0.into(), command, env).await?,
        });
    }
    if is_last {
        let answer = Answer::value(());
        let kept = StoredReply::new(digest, answer.clone()).to_bytes()?;
        return Ok(Stepped::Last((answer, open.submit(store, kept, env).await?)));
    }
    let watched = open.watch(store).await?;
    let watched = watched.iter().map(|(name, watched)| (bytes(name), *watched)).collect();
    let answer = last.map(|answer| Bytes(answer.into_bytes()));
    Ok(Stepped::Open(StepReply { answer, watched }, open))
}
