//! Job queues with blocking pops.
//!
//! Every node pushes and pops jobs, and drains the queues after the faults. Each acknowledged job must then have been
//! delivered once. As `docs/types/queues.md` states, a pop may lose its job only if it replies `UNKNOWN`, or if its node's process
//! exits first. A move and a consumer group lose none. A job that is being put back may be repeated only if the ring's
//! time jumps past the window of that write's idempotency key.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use futures_util::future::{join, join_all};
use kvs_check::history::Outcome;

use super::client::{Client, Patience, databases};
use super::log::{Call, Log};
use super::resp::{Reply, Request, request};
use crate::random::Draw;
use crate::workloads::{Context, Workload};

/// The start of each job's name.
const JOB: &str = "job";
/// The window of the idempotency key with which a pop is put back.
const WINDOW_MS: u64 = 180_000;

/// The commands of a kind of queue. `JOB` stands for a job, and `SECONDS` and `MS` for a timeout.
struct Queue {
    key: &'static str,
    push: &'static str,
    pop: &'static str,
    /// A read, which may delay a pop that is pipelined behind it.
    length: &'static str,
    /// Returns the jobs that are waiting.
    waiting: &'static str,
    /// Returns the jobs that were taken, if the queue keeps them.
    taken: Option<&'static str>,
}

const QUEUES: [Queue; 4] = [
    Queue {
        key: "redis/list",
        push: "RPUSH redis/list JOB",
        pop: "BLPOP redis/list SECONDS",
        length: "LLEN redis/list",
        waiting: "LRANGE redis/list 0 -1",
        taken: None,
    },
    Queue {
        key: "redis/zset",
        push: "ZADD redis/zset 0 JOB",
        pop: "BZPOPMIN redis/zset SECONDS",
        length: "ZCARD redis/zset",
        waiting: "ZRANGE redis/zset 0 -1",
        taken: None,
    },
    Queue {
        key: "{moves}waiting",
        push: "RPUSH {moves}waiting JOB",
        pop: "BLMOVE {moves}waiting {moves}active LEFT RIGHT SECONDS",
        length: "LLEN {moves}waiting",
        waiting: "LRANGE {moves}waiting 0 -1",
        taken: Some("LRANGE {moves}active 0 -1"),
    },
    Queue {
        key: "redis/stream",
        push: "XADD redis/stream * name JOB",
        pop: "XREADGROUP GROUP workers worker COUNT 2 BLOCK MS STREAMS redis/stream >",
        length: "XLEN redis/stream",
        waiting: "XREADGROUP GROUP workers auditor STREAMS redis/stream >",
        taken: Some("XAUTOCLAIM redis/stream workers auditor 0 0 COUNT 10000"),
    },
];
const CREATE_GROUP: &str = "XGROUP CREATE redis/stream workers 0 MKSTREAM";

#[derive(Debug, Default)]
pub(crate) struct Queues(Log);

impl Queues {
    /// Creates a client for each queue, in the database that the seed selects for it.
    fn clients(&self, context: &Context, role: &str) -> Vec<(&'static Queue, Client)> {
        let [zero, other] = databases(context);
        let client = |queue: &'static Queue| {
            let is_zero = Draw::new(context.world.scenario.seed, queue.key).chance(50);
            let (name, database) =
                (format!("{role} of {}", queue.key), if is_zero { zero } else { other });
            Some((queue, Client::new(context, &self.0, &name, database)?))
        };
        QUEUES.iter().filter_map(client).collect()
    }
}

#[async_trait]
impl Workload for Queues {
    async fn work(&self, context: &Context) {
        let (mut producers, mut workers) = (Vec::new(), Vec::new());
        for (queue, client) in self.clients(context, "producer") {
            producers.push(queue.produce(client));
        }
        for (queue, client) in self.clients(context, "worker") {
            workers.push(queue.consume(client));
        }
        join(join_all(producers), join_all(workers)).await;
    }

    async fn settle(&self, context: &Context) {
        let Some(port) = &context.redis else { return };
        port.until_idle().await;
        for (queue, mut client) in self.clients(context, "worker") {
            while queue.take(&mut client, 1, Patience::Unlimited).await != Some(Reply::Null) {
                client.context.pause(20).await;
            }
        }
    }

    async fn read(&self, context: &Context) {
        for (queue, mut client) in self.clients(context, "auditor") {
            let lines = ["MULTI", queue.waiting].into_iter().chain(queue.taken).chain(["EXEC"]);
            let requests = lines.map(request).collect();
            client.insist(requests).await;
        }
    }

    fn violations(&self) -> Vec<String> {
        self.0.check(|calls| QUEUES.iter().flat_map(|queue| queue.check(calls)).collect())
    }

    fn acknowledged(&self) -> usize {
        self.0.acknowledged(|word| word.starts_with(JOB))
    }

    fn history(&self) -> Vec<String> {
        self.0.lines()
    }
}

impl Queue {
    async fn produce(&self, mut client: Client) {
        let context = client.context.clone();
        // Some queues have a backlog, and others have blocked workers.
        let pause_ms = Draw::new(context.world.scenario.seed, self.push).between(1_500, 5_000);
        while context.is_working() {
            let push = self.push.replace("JOB", &format!("{JOB}{}", context.world.next_id()));
            client.send(vec![request(&push)], Patience::draw(&context.draw, 0)).await;
            context.pause(pause_ms).await;
        }
    }

    async fn consume(&self, mut client: Client) {
        let context = client.context.clone();
        while context.is_working() {
            let ms_max = if context.draw.chance(20) { 4_000 } else { 300 };
            let ms = context.draw.between(1, ms_max);
            self.take(&mut client, ms, Patience::draw(&context.draw, ms)).await;
            context.pause(1_500).await;
        }
    }

    /// Pops with a timeout of `ms`, and returns the reply.
    async fn take(&self, client: &mut Client, ms: u64, patience: Patience) -> Option<Reply> {
        let seconds = format!("{}.{:03}", ms / 1_000, ms % 1_000);
        let word = |word: &str| match word {
            "SECONDS" => seconds.clone(),
            "MS" => ms.to_string(),
            word => word.to_owned(),
        };
        let pop: Request = self.pop.split(' ').map(word).collect();
        let mut requests =
            Vec::from_iter(client.context.draw.chance(20).then(|| request(self.length)));
        requests.push(pop);
        let reply = client.send(requests, patience).await?.pop()?;
        if reply.error_code() == Some("NOGROUP") {
            client.send(vec![request(CREATE_GROUP)], Patience::Unlimited).await;
        }
        Some(reply)
    }

    fn check(&self, calls: &[Call]) -> BTreeSet<String> {
        let key = self.key;
        let calls: Vec<_> = calls.iter().filter(|call| call.words().contains(&key)).collect();
        let (mut pushed, mut losses_allowed) = (BTreeMap::new(), 0);
        let mut delivered: Vec<&str> = Vec::new();
        // The job of each pop that may have been put back twice. A withheld reply doesn't name it.
        let mut repeatable: Vec<Option<&str>> = Vec::new();
        for call in &calls {
            let (words, exchange) = (call.words(), call.exchange);
            if let Some(job) = words.iter().find(|word| word.starts_with(JOB)) {
                pushed.insert(*job, call.outcome());
            } else if words.first().copied() == self.pop.split(' ').next() {
                delivered.extend(jobs(call.answer().filter(|_| !exchange.has_hung_up)));
                let is_unknown = call.reply.and_then(Reply::error_code) == Some("UNKNOWN");
                let has_exited =
                    !exchange.is_closed && (exchange.has_hung_up || call.reply.is_none());
                losses_allowed += usize::from(self.taken.is_none() && (is_unknown || has_exited));
                if self.taken.is_none()
                    && exchange.has_hung_up
                    && exchange.closed_after_ms > WINDOW_MS
                {
                    repeatable.extend(jobs(call.answer()).into_iter().map(Some));
                    repeatable.extend(is_withheld(call).then_some(None));
                }
            }
        }
        let audits =
            calls.iter().filter(|call| call.exchange.is_final).filter_map(|it| it.answer());
        let mut violations = BTreeSet::new();
        let mut report = |jobs: Vec<&str>, problem: &str| {
            violations.extend((!jobs.is_empty()).then(|| format!("{key}: {problem}: {jobs:?}")));
        };
        report(repeated(&delivered, &repeatable), "jobs were delivered twice");
        for audit in audits {
            let waiting = jobs(audit.elements().first());
            let taken = self.taken.map_or(delivered.clone(), |_| jobs(audit.elements().last()));
            let found = [waiting.as_slice(), taken.as_slice()].concat();
            report(waiting, "no pop returned these jobs");
            report(repeated(&found, &repeatable), "jobs exist twice");
            let forgotten = delivered.iter().filter(|job| !taken.contains(job));
            report(forgotten.copied().collect(), "delivered jobs were not kept");
            let is_refused =
                |job: &&str| matches!(pushed.get(job), None | Some(Outcome::NotApplied));
            report(found.iter().copied().filter(is_refused).collect(), "refused jobs exist");
            let acknowledged = pushed.iter().filter(|(_, push)| matches!(push, Outcome::Ok(_)));
            let lost: Vec<_> =
                acknowledged.map(|(job, _)| *job).filter(|job| !found.contains(job)).collect();
            if lost.len() > losses_allowed {
                report(lost, &format!("jobs were lost, and the pops explain {losses_allowed}"));
            }
        }
        violations
    }
}

/// Returns the jobs in a reply.
fn jobs(reply: Option<&Reply>) -> Vec<&str> {
    reply.into_iter().flat_map(Reply::strings).filter(|text| text.starts_with(JOB)).collect()
}

/// Returns whether the server has put the pop's job back instead of sending it.
fn is_withheld(pop: &Call) -> bool {
    matches!(pop.reply, Some(Reply::Error(text)) if text.ends_with("put back"))
}

/// Returns the repetitions in `jobs`. Each of `allowed` excuses one of its job, or one of any job if it is `None`.
fn repeated<'a>(jobs: &[&'a str], allowed: &[Option<&'a str>]) -> Vec<&'a str> {
    let (mut seen, mut allowed) = (BTreeSet::new(), allowed.to_vec());
    let mut excuse = |job| {
        let find = |wanted| allowed.iter().position(|it| *it == wanted);
        let index = find(Some(job)).or_else(|| find(None));
        index.map(|index| allowed.swap_remove(index)).is_some()
    };
    jobs.iter().copied().filter(|job| !seen.insert(*job) && !excuse(*job)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the log of a push, two pops and an audit with these replies.
    fn log(key: &str, pop: &str, replies: [&str; 4]) -> Log {
        let (push, pop) = (format!("RPUSH {key} job1"), format!("{pop} {key}"));
        let audit = format!("MULTI; LRANGE {key}; EXEC");
        let [pushed, first, second, found] = replies;
        let found = format!("+OK +QUEUED {found}");
        Log::of(&[(&*push, pushed), (&*pop, first), (&*pop, second), (&*audit, &*found)])
    }

    fn holds(log: Log) -> bool {
        Queues(log).violations().is_empty()
    }

    #[test]
    fn a_job_must_be_delivered_once() {
        let list = |replies| log("redis/list", "BLPOP", replies);
        assert!(holds(list([":1", "+job1", "*-1", "*1 *0"])));
        assert!(holds(list([":1", "-UNKNOWN", "*-1", "*1 *0"])));
        assert!(!holds(list([":1", "-UNAVAILABLE", "*-1", "*1 *0"])), "lost");
        assert!(!holds(list([":1", "+job1", "+job1", "*1 *0"])), "repeated");
        assert!(!holds(list([":1", "*-1", "*-1", "*1 *1 +job1"])), "stuck");
        assert!(!holds(list(["-UNAVAILABLE", "+job1", "*-1", "*1 *0"])), "refused");
    }

    #[test]
    fn a_hang_up_may_lose_a_job_only_if_the_node_exits() {
        for is_closed in [false, true] {
            let log = log("redis/list", "BLPOP", [":1", "+job1", "*-1", "*1 *0"]);
            log.update(1, |pop| (pop.has_hung_up, pop.is_closed) = (true, is_closed));
            assert_eq!(holds(log), !is_closed);
        }
    }

    #[test]
    fn a_job_may_be_put_back_twice_only_after_its_window() {
        let (pop, audit) = (("BLPOP redis/list", "+job1"), "MULTI; LRANGE redis/list; EXEC");
        for closed_after_ms in [WINDOW_MS, WINDOW_MS + 1] {
            let push = ("RPUSH redis/list job1", ":1");
            let log = Log::of(&[push, pop, pop, pop, (audit, "+OK +QUEUED *1 *0")]);
            log.update(1, |pop| (pop.has_hung_up, pop.closed_after_ms) = (true, closed_after_ms));
            assert_eq!(holds(log), closed_after_ms > WINDOW_MS);
        }
    }

    #[test]
    fn a_move_must_lose_nothing() {
        let moves = |replies| log("{moves}waiting", "BLMOVE", replies);
        assert!(holds(moves([":1", "-UNKNOWN", "*-1", "*2 *0 *1 +job1"])));
        assert!(!holds(moves([":1", "-UNKNOWN", "*-1", "*2 *0 *0"])), "lost");
        assert!(!holds(moves([":1", "+job1", "*-1", "*2 *0 *2 +job1 +job1"])), "copied");
    }
}
