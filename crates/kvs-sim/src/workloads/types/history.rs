//! The calls on one key, and their check.

use std::marker::PhantomData;

use kvs_check::history::{Operation, Outcome};
use kvs_check::model::Model;
use kvs_check::{Verdict, linearizable};
use kvs_core::CommandId;

use super::{DataType, Reply, reply};
use crate::check::LIMITS;

/// An operation of the type, or one that works on any type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Command<Op> {
    Read(Op),
    Write(Op),
    Delete,
    /// Sets an expiry time in the past.
    Expire,
}

/// A command with all its attempts.
#[derive(Clone, Debug)]
pub(super) struct Call<Op> {
    pub(super) command: Command<Op>,
    pub(super) id: Option<CommandId>,
    invoked: u64,
    /// The number of attempts that are in flight or have an unknown outcome.
    unknown: usize,
    /// Each reply, with the event at which it arrived.
    replies: Vec<(u64, Reply)>,
}

impl<Op: Copy> Call<Op> {
    pub(super) fn new(command: Command<Op>, id: Option<CommandId>, invoked: u64) -> Self {
        Self { command, id, invoked, unknown: 0, replies: Vec::new() }
    }

    /// Records the start of an attempt.
    pub(super) fn begin(&mut self) {
        self.unknown += 1;
    }

    /// Records the end of an attempt.
    pub(super) fn end(&mut self, event: u64, outcome: Outcome<Reply>) {
        self.unknown -= usize::from(outcome != Outcome::Unknown);
        if let Outcome::Ok(reply) = outcome {
            self.replies.push((event, reply));
        }
    }

    /// Returns whether this is a write that may or may not take effect.
    pub(super) fn is_open(&self) -> bool {
        self.is_write() && self.replies.is_empty() && self.unknown > 0
    }

    pub(super) fn is_acknowledged(&self) -> bool {
        self.is_write() && !self.replies.is_empty()
    }

    fn is_write(&self) -> bool {
        !matches!(self.command, Command::Read(_))
    }

    fn operation(&self) -> Operation<Command<Op>, Reply> {
        let (returned, outcome) = match self.replies.first() {
            Some((event, reply)) => (Some(*event), Outcome::Ok(reply.clone())),
            None if self.is_open() => (None, Outcome::Unknown),
            None => (None, Outcome::NotApplied),
        };
        Operation { client: 0, invoked: self.invoked, returned, command: self.command, outcome }
    }
}

/// Checks that the calls are linearizable, and that all attempts of a command got the same reply.
pub(super) fn violations<T: DataType>(calls: &[Call<T::Op>]) -> Vec<String> {
    let differs = |call: &&Call<T::Op>| !call.replies.is_sorted_by(|a, b| a.1 == b.1);
    let twice = calls.iter().filter(differs).map(|call| format!("two replies: {call:?}"));
    let operations: Vec<_> = calls.iter().map(Call::operation).collect();
    let stuck = match linearizable(Sequential::<T>(PhantomData), &operations, LIMITS) {
        Verdict::Holds { .. } => None,
        Verdict::Violated(stuck) => {
            let next: Vec<_> = stuck.next.iter().filter_map(|index| calls.get(*index)).collect();
            Some(format!(
                "not linearizable: in state {}, none of these fits: {next:?}",
                stuck.state
            ))
        }
        _ => Some("the linearizability check is undecided".to_owned()),
    };
    twice.chain(stuck).collect()
}

/// Adapts a [`DataType`] to the checker.
struct Sequential<T>(PhantomData<T>);

impl<T: DataType> Model for Sequential<T> {
    type State = T;
    type Command = Command<T::Op>;
    type Answer = Reply;

    fn initial(&self) -> T {
        T::default()
    }

    fn step(&self, state: &T, command: &Self::Command, answer: Option<&Reply>) -> Option<T> {
        let (state, expected) = match *command {
            Command::Read(op) | Command::Write(op) => {
                let mut state = state.clone();
                let expected = state.apply(op);
                (state, expected)
            }
            Command::Delete | Command::Expire => (T::default(), reply(())),
        };
        answer.is_none_or(|answer| *answer == expected).then_some(state)
    }

    fn is_read(&self, command: &Self::Command, _: &Reply) -> bool {
        matches!(command, Command::Read(_))
    }
}

#[cfg(test)]
mod tests {
    use super::super::list::{List, Op};
    use super::*;

    /// Checks sequential calls, each with the outcomes of its attempts.
    fn is_correct(calls: &[(Command<Op>, &[Outcome<Reply>])]) -> bool {
        let calls = (0..).step_by(2).zip(calls).map(|(event, (command, outcomes))| {
            let mut call = Call::new(*command, None, event);
            for outcome in *outcomes {
                call.begin();
                call.end(event + 1, outcome.clone());
            }
            call
        });
        violations::<List>(&calls.collect::<Vec<_>>()).is_empty()
    }

    #[test]
    fn wrong_histories_are_rejected() {
        let (push, all) = (Command::Write(Op::PushBack(7)), Command::Read(Op::All));
        let len = |len: u64| Outcome::Ok(reply(len));
        let shows = |elements: &[&str]| [Outcome::Ok(reply(elements))];
        let (none, once, twice) = (shows(&[]), shows(&["7"]), shows(&["7", "7"]));
        let (unknown, refused) = (|| Outcome::Unknown, || Outcome::NotApplied);

        assert!(is_correct(&[(push, &[unknown(), len(1), len(1)]), (all, &once)]));
        assert!(is_correct(&[(push, &[unknown(), refused()]), (all, &none), (all, &once)]));
        assert!(!is_correct(&[(push, &[len(1)]), (all, &none)]), "lost");
        assert!(!is_correct(&[(push, &[refused()]), (all, &once)]), "refused");
        assert!(!is_correct(&[(push, &[unknown(), unknown()]), (all, &twice)]), "applied twice");
        assert!(!is_correct(&[(push, &[len(1), len(2)])]), "two replies");
        let done = [Outcome::Ok(reply(()))];
        assert!(!is_correct(&[(push, &[len(1)]), (Command::Delete, &done), (all, &once)]));
    }
}
