//! A register that is faster to check if most values are written only once.

use std::collections::HashMap;

use super::Model;
use super::register::{Answer, Command, Register};
use crate::text::Text;

/// Accepts the same histories as [`Register`].
///
/// A value that is written only once can't return, so this model doesn't overwrite it before all of its reads. That spares
/// the search most orders of concurrent writes.
#[derive(Clone, Debug, Default)]
pub struct UniqueWrites {
    register: Register,
    uses: HashMap<Text, Uses>,
}

/// How often a history may write a value, and how often it reads it.
#[derive(Clone, Copy, Debug, Default)]
struct Uses {
    writes: usize,
    reads: usize,
}

impl Model for UniqueWrites {
    /// The value, and the number of reads that must come before it changes.
    type State = (Option<Text>, usize);
    type Command = Command;
    type Answer = Answer;

    const PREFERS_RESPONSE_ORDER: bool = true;

    fn initial(&self) -> Self::State {
        (self.register.initial(), 0)
    }

    fn step(
        &self,
        (before, reads_left): &Self::State,
        command: &Command,
        answer: Option<&Answer>,
    ) -> Option<Self::State> {
        let after = self.register.step(before, command, answer)?;
        if after == *before {
            let is_read = *command == Command::Get && answer.is_some();
            return Some((after, reads_left.saturating_sub(usize::from(is_read))));
        }
        if *reads_left > 0 {
            return None;
        }
        let uses = after.as_ref().and_then(|value| self.uses.get(value));
        Some((after, uses.filter(|it| it.writes == 1).map_or(0, |it| it.reads)))
    }

    fn is_read(&self, command: &Command, answer: &Answer) -> bool {
        self.register.is_read(command, answer)
    }

    fn may_serve(&self, first: &Command, next: &Command, answer: Option<&Answer>) -> bool {
        self.register.may_serve(first, next, answer)
    }

    fn learn(&mut self, command: &Command, answer: Option<&Answer>) {
        self.register.learn(command, answer);
        match (command, answer) {
            (Command::Set { value, .. } | Command::CompareAndSet { value, .. }, _) => {
                self.uses.entry(value.clone()).or_default().writes += 1;
            }
            (Command::Get, Some(Answer::Value(Some(value)))) => {
                self.uses.entry(value.clone()).or_default().reads += 1;
            }
            _ => {}
        }
    }

    fn canonical(&self, command: &Command) -> Command {
        self.register.canonical(command)
    }
}
