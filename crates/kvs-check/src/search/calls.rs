//! A history, preprocessed for the search.

use std::collections::HashMap;

use crate::history::{Operation, Outcome};
use crate::model::Model;

/// The operations that may have had an effect.
pub(crate) struct Calls<M: Model> {
    /// The operations with a response, by invocation time.
    pub(crate) answered: Vec<Answered<M>>,
    /// The operations with an unknown outcome, grouped by command.
    pub(crate) kinds: Vec<Kind<M>>,
}

/// An operation with a response.
pub(crate) struct Answered<M: Model> {
    /// The operation's index in the history.
    pub(crate) index: usize,
    pub(crate) invoked: u64,
    pub(crate) returned: u64,
    pub(crate) command: M::Command,
    pub(crate) answer: M::Answer,
    pub(crate) is_read: bool,
}

/// A group of equivalent operations with an unknown outcome.
pub(crate) struct Kind<M: Model> {
    pub(crate) command: M::Command,
    /// Each operation's invocation time and index in the history, earliest first.
    pub(crate) calls: Vec<(u64, usize)>,
}

impl<M: Model> Calls<M> {
    pub(crate) fn new(model: &M, history: &[Operation<M::Command, M::Answer>]) -> Self {
        let mut answered = Vec::new();
        let mut kinds: Vec<Kind<M>> = Vec::new();
        let mut kind_indexes = HashMap::new();
        for (index, operation) in history.iter().enumerate() {
            let Operation { invoked, returned, .. } = *operation;
            let command = model.canonical(&operation.command);
            match &operation.outcome {
                Outcome::NotApplied => {}
                Outcome::Ok(answer) => answered.push(Answered {
                    index,
                    invoked,
                    returned: returned.unwrap_or(u64::MAX),
                    is_read: model.is_read(&command, answer),
                    command,
                    answer: answer.clone(),
                }),
                Outcome::Unknown => {
                    let kind_index = *kind_indexes.entry(command.clone()).or_insert(kinds.len());
                    match kinds.get_mut(kind_index) {
                        Some(kind) => kind.calls.push((invoked, index)),
                        None => kinds.push(Kind { command, calls: vec![(invoked, index)] }),
                    }
                }
            }
        }
        answered.sort_by_key(|call| (call.invoked, call.returned, call.index));
        kinds.iter_mut().for_each(|kind| kind.calls.sort_unstable());
        Self { answered, kinds }
    }
}
