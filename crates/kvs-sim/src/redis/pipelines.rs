//! Pipelines: replies are in order, and each key is linearizable with its commands in the order of their pipeline.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use futures_util::future::join_all;
use kvs_check::history::{Operation, Outcome};
use kvs_check::model::unique_writes::UniqueWrites;
use kvs_check::model::{Model, counter, register};
use kvs_check::{Text, linearizable};

use super::client::{Client, Patience};
use super::log::{Call, Log};
use super::resp::{Reply, Request, request};
use crate::check::LIMITS;
use crate::workloads::{Context, Workload};

const STRINGS: [&str; 2] = ["redis/left", "redis/right"];
const COUNTER: &str = "redis/counter";
/// The name of both a sorted set and its only member.
const MEMBER: &str = "redis/scores";

#[derive(Debug, Default)]
pub(crate) struct Pipelines(Log);

#[async_trait]
impl Workload for Pipelines {
    async fn work(&self, context: &Context) {
        join_all(Client::for_each_database(context, &self.0).into_iter().map(work)).await;
    }

    async fn read(&self, context: &Context) {
        let [left, right] = STRINGS;
        for mut client in Client::for_each_database(context, &self.0) {
            let reads = [
                format!("MGET {left} {right}"),
                format!("GET {COUNTER}"),
                format!("ZSCORE {MEMBER} {MEMBER}"),
            ];
            client.insist(reads.iter().map(|line| request(line)).collect()).await;
        }
    }

    fn violations(&self) -> Vec<String> {
        self.0.check(check)
    }

    fn acknowledged(&self) -> usize {
        self.0.acknowledged(|word| matches!(word, "SET" | "MSET" | "DEL" | "INCR" | "ZADD"))
    }

    fn history(&self) -> Vec<String> {
        self.0.lines()
    }
}

async fn work(mut client: Client) {
    let context = client.context.clone();
    while context.is_working() {
        let longest = if context.draw.chance(10) { 24 } else { 6 };
        let count = context.draw.between(1, longest);
        let requests = (0..count).map(|_| draw_request(&context)).collect();
        client.send(requests, Patience::draw(&context.draw, 0)).await;
        context.pause(1_500).await;
    }
}

fn draw_request(context: &Context) -> Request {
    let [left, right] = STRINGS;
    let (key, id) = (if context.draw.chance(50) { left } else { right }, context.world.next_id());
    request(&match context.draw.below(15) {
        0..=1 => format!("SET {key} {id}"),
        2..=4 => format!("GET {key}"),
        5 => format!("MSET {left} {id} {right} {id}"),
        6 => format!("MGET {left} {right}"),
        7 => format!("DEL {key}"),
        8..=9 => format!("INCR {COUNTER}"),
        10 => format!("GET {COUNTER}"),
        11 => format!("ZADD {MEMBER} {id} {MEMBER}"),
        12..=13 => format!("ZSCORE {MEMBER} {MEMBER}"),
        _ => format!("ECHO {id}"),
    })
}

fn check(calls: &[Call]) -> Vec<String> {
    let (mut registers, mut counters) = (Histories::default(), Histories::default());
    let mut violations = Vec::new();
    for call in calls {
        if add(call, &mut registers, &mut counters).is_none() {
            violations.push(format!("the reply doesn't fit the request: {call}"));
        }
    }
    violations.extend(registers.violations());
    violations.extend(counters.violations());
    violations
}

/// Adds the operations of `call` to the histories of its keys. Returns `None` if it can't have this reply.
fn add<'a>(
    call: &Call<'a>,
    registers: &mut Histories<'a, UniqueWrites>,
    counters: &mut Histories<'a, counter::Counter>,
) -> Option<()> {
    use register::{Answer, Command, When};
    let set = |value: &str| Command::Set { value: Text::from(value), when: When::Always };
    let ok = |reply: &Reply| (reply.strings() == ["OK"]).then_some(Answer::Done(true));
    let flag = |reply: &Reply| match reply {
        Reply::Integer(count @ 0..=1) => Some(*count == 1),
        _ => None,
    };
    let value = |reply: &Reply| match reply {
        Reply::Text(text) => Some(Answer::Value(Some(text.as_str().into()))),
        Reply::Null => Some(Answer::Value(None)),
        _ => None,
    };
    match *call.words().as_slice() {
        ["GET", key @ COUNTER] => counters.add(call, key, counter::Command::Get, Reply::number),
        ["INCR", key] => counters.add(call, key, counter::Command::Add { by: 1 }, Reply::number),
        ["GET", key] | ["ZSCORE", key, _] => registers.add(call, key, Command::Get, value),
        ["SET", key, new] => registers.add(call, key, set(new), ok),
        ["DEL", key] => registers.add(call, key, Command::Delete, |it| flag(it).map(Answer::Done)),
        ["ZADD", key, score, _] => {
            registers.add(call, key, set(score), |it| flag(it).map(|_| Answer::Done(true)))
        }
        ["MSET", left, first, right, second] => {
            registers.add(call, left, set(first), ok)?;
            registers.add(call, right, set(second), ok)
        }
        ["MGET", left, right] => {
            registers.add(call, left, Command::Get, |it| value(it.elements().first()?))?;
            registers.add(call, right, Command::Get, |it| value(it.elements().get(1)?))
        }
        ["ECHO", text] => call.answer().is_none_or(|it| it.strings() == [text]).then_some(()),
        _ => Some(()),
    }
}

type History<M> = Vec<Operation<Step<<M as Model>::Command>, <M as Model>::Answer>>;

/// The history of each key, by database and name.
#[derive(Default)]
struct Histories<'a, M: Model>(BTreeMap<(u64, &'a str), History<M>>);

impl<'a, M: Model + Default> Histories<'a, M> {
    /// Adds `command`, whose answer `read` finds in the reply. Returns `None` if it finds none.
    fn add(
        &mut self,
        call: &Call,
        key: &'a str,
        command: M::Command,
        read: impl FnOnce(&Reply) -> Option<M::Answer>,
    ) -> Option<()> {
        let outcome = match call.outcome() {
            Outcome::Ok(reply) => Outcome::Ok(read(reply)?),
            Outcome::Unknown => Outcome::Unknown,
            Outcome::NotApplied => return Some(()),
        };
        let (exchange, mut after) = (call.exchange, None);
        let history = self.0.entry((exchange.database, key)).or_default();
        // A command with an unknown outcome may be applied after later ones.
        if call.answer().is_some() {
            let earlier = history.iter_mut().enumerate().rev();
            let mut earlier = earlier.take_while(|(_, it)| it.invoked == exchange.invoked);
            if let Some((index, previous)) = earlier.find(|(_, it)| it.answer().is_some()) {
                (previous.command.id, after) = (Some(index), Some(index));
            }
        }
        history.push(Operation {
            client: exchange.connection,
            invoked: exchange.invoked,
            returned: call.returned,
            command: Step { command, after, id: None },
            outcome,
        });
        Some(())
    }

    fn violations(&self) -> Vec<String> {
        let wrong = self.0.iter().filter_map(|((database, key), history)| {
            let verdict = linearizable(InOrder(M::default()), history, LIMITS);
            let problem = if verdict.is_violated() { "is not" } else { "may not be" };
            (!verdict.holds())
                .then(|| format!("{key} in database {database} {problem} linearizable"))
        });
        wrong.collect()
    }
}

/// A command and its position in its pipeline.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Step<C> {
    command: C,
    /// The id of the step that must come first.
    after: Option<usize>,
    /// Set if another step must follow this one.
    id: Option<usize>,
}

/// A model that accepts the steps of a pipeline only in their order.
struct InOrder<M>(M);

impl<M: Model> Model for InOrder<M> {
    /// The inner state, and the latest step of each unfinished pipeline.
    type State = (M::State, BTreeSet<usize>);
    type Command = Step<M::Command>;
    type Answer = M::Answer;

    const PREFERS_RESPONSE_ORDER: bool = M::PREFERS_RESPONSE_ORDER;

    fn initial(&self) -> Self::State {
        (self.0.initial(), BTreeSet::new())
    }

    fn step(
        &self,
        (state, latest): &Self::State,
        step: &Self::Command,
        answer: Option<&M::Answer>,
    ) -> Option<Self::State> {
        let (state, mut latest) = (self.0.step(state, &step.command, answer)?, latest.clone());
        if step.after.is_some_and(|after| !latest.remove(&after)) {
            return None;
        }
        latest.extend(step.id);
        Some((state, latest))
    }

    /// A read changes the state only by letting the next step of its pipeline run.
    fn is_read(&self, step: &Self::Command, answer: &M::Answer) -> bool {
        self.0.is_read(&step.command, answer)
    }

    fn may_serve(
        &self,
        first: &Self::Command,
        next: &Self::Command,
        answer: Option<&M::Answer>,
    ) -> bool {
        self.0.may_serve(&first.command, &next.command, answer)
    }

    fn learn(&mut self, step: &Self::Command, answer: Option<&M::Answer>) {
        self.0.learn(&step.command, answer);
    }

    fn canonical(&self, step: &Self::Command) -> Self::Command {
        Step { command: self.0.canonical(&step.command), after: step.after, id: step.id }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holds(exchanges: &[(&str, &str)]) -> bool {
        Pipelines(Log::of(exchanges)).violations().is_empty()
    }

    #[test]
    fn a_pipeline_must_run_and_reply_in_order() {
        assert!(holds(&[("SET a 1; SET a 2; ECHO 3", "+OK +OK +3"), ("GET a", "+2")]));
        assert!(!holds(&[("SET a 1; SET a 2; ECHO 3", "+OK +OK +3"), ("GET a", "+1")]));
        assert!(!holds(&[("SET a 1; ECHO 3", "+3 +OK")]));
        assert!(holds(&[("INCR n; INCR n", ":1 :2")]));
        assert!(!holds(&[("INCR n; INCR n", ":2 :1")]));
    }

    #[test]
    fn an_error_must_mean_what_its_code_says() {
        let is_allowed =
            |error| holds(&[("MSET a 1 b 1; SET a 2", error), ("MGET a b", "*2 +1 $-1")]);
        assert!(is_allowed("-UNKNOWN +OK"));
        assert!(is_allowed("-PARTIAL -UNAVAILABLE"));
        assert!(!is_allowed("-UNAVAILABLE -UNAVAILABLE"));
        assert!(!is_allowed("+OK -UNAVAILABLE"));
        assert!(!holds(&[("GET a", "-WRONGTYPE")]));
    }
}
