//! Runs the parts of pipelines that other nodes [forward](super::forward).
//!
//! All replies must fit one response. So writes that return stored data start one after the other, and the commands
//! behind a large reply go back to the sender without having run.

use std::cmp::Reverse;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use kvs::cluster::sharding::{self, Call as Sent, Handled};
use kvs::entities::Bytes;
use kvs::env::uncancelled;
use kvs::limits::VALUE_BYTES_MAX;
use kvs::{CommandId, Outcome};
use kvs_frontend::access::users::User;
use kvs_frontend::port::RedisStrings;
use tokio::time::{Instant, timeout_at};

use super::{COMMANDS_MAX, InFlight, Job, Keys, Pipeline, Stage, Work};
use crate::call::{Call, Forwarded, Origin, Pipelines, Requests, Server, Step};
use crate::commands::runner::Sender;
use crate::connection::admission::Cost;
use crate::connection::latency::Timer;
use crate::wire::{Detail, Protocol, Request, Response};

/// The name of the sharding region.
const REGION: &str = "redis/pipelines";
/// No command starts later than this, so that it has time to finish or fail.
const START_WITHIN: Duration = Duration::from_millis(500);
/// The time that is left for the reply.
const REPLY_TIME: Duration = Duration::from_millis(50);
/// No command starts once the replies exceed this size.
pub(super) const REPLIES_BYTES_ENOUGH: usize = 256 << 10;
/// The size limit of all replies, which is below the region's.
const REPLIES_BYTES_MAX: usize = VALUE_BYTES_MAX + 2 * REPLIES_BYTES_ENOUGH;

/// Lets the pipelines of `server` overlap their commits, and joins the region in which it forwards and receives them.
pub(in crate::connection) fn serve_peers(server: &Arc<Server>) {
    // Strings that are records have no owner.
    let Some(sharding) = server.kvs.sharding().filter(|_| server.strings != RedisStrings::Ring)
    else {
        return;
    };
    let region = sharding.start(REGION, Receiver(Arc::downgrade(server))).ok();
    server.peers.pipelines.get_or_init(|| Pipelines { region, peers: Default::default() });
}

struct Receiver(Weak<Server>);

#[async_trait]
impl sharding::Handler for Receiver {
    type Message = Requests;
    type Reply = Vec<Forwarded>;
    type State = ();

    async fn activate(&self, _key: &[u8]) {}

    /// Messages come from different connections, so the next one needn't wait for this one.
    async fn handle(&self, (): &mut (), message: Requests, sent: &Sent) -> Handled<Self::Reply> {
        let (server, time) = (self.0.upgrade(), sent.options().deadline.unwrap_or(START_WITHIN));
        let deadline = Instant::now() + time.saturating_sub(REPLY_TIME);
        Handled::Later(Box::pin(uncancelled(async move {
            let count = message.requests.len();
            let mut results = match server {
                Some(server) => run(&server, message, deadline).await,
                None => Vec::new(),
            };
            results.resize_with(count, || Forwarded::NotApplied);
            Ok(results)
        })))
    }

    fn keep(&self) -> Duration {
        Duration::ZERO
    }
}

/// Runs the requests up to the first one that this node doesn't know.
async fn run(server: &Arc<Server>, message: Requests, deadline: Instant) -> Vec<Forwarded> {
    let Requests { is_resp3, database, user, requests } = message;
    let protocol = if is_resp3 { Protocol::Resp3 } else { Protocol::Resp2 };
    let user = if let Some(Step::User(user)) = user { user } else { User::full() };
    let mut pipeline = Pipeline { calls: None, ..Pipeline::new(&server.capacity.memory) };
    let time = (deadline - Instant::now()).saturating_sub(START_WITHIN).max(START_WITHIN);
    for (request, pop_id) in requests.into_iter().take(COMMANDS_MAX) {
        let request: Request = request.into_iter().map(|Bytes(argument)| argument).collect();
        let mut call = Call::new(server.clone(), None, protocol, database, user.clone());
        call.origin = Origin::Pipeline;
        let Ok(command) = Sender::of(&call).admit(&request) else { break };
        let keys =
            if database.is_zero() { Keys::of(Some(command), &request) } else { Keys::Ordered };
        call.pop_id = pop_id.map(CommandId::from_bytes);
        call.deadline = Some(time);
        // The sender has admitted the commands, and times them.
        let job = Job::new((command, call, request), Cost::Free, true);
        pipeline.add(keys, 0, Timer::start(None), Work::Job(job));
    }
    let last_start = Instant::now() + START_WITHIN;
    let running = async {
        while pipeline.is_running() {
            pipeline.advance().await;
            pipeline.is_open &= Instant::now() < last_start;
        }
    };
    let _may_time_out = timeout_at(deadline, running).await;
    results(pipeline)
}

/// Returns whether the sender has to run a command individually, which gives it more time.
pub(super) fn needs_more_time(reply: &Response) -> bool {
    reply.error().is_some_and(|error| matches!(error.detail(), Detail::RanTooLong | Detail::Fenced))
}

/// Returns the result of each command. If the replies are too large, it omits those that the sender can get again, the largest
/// first.
fn results(pipeline: Pipeline) -> Vec<Forwarded> {
    let result = |InFlight { stage, must_fit, .. }| match stage {
        Stage::Done(reply, _) if needs_more_time(&reply) => (true, 0, Forwarded::NotApplied),
        Stage::Done(reply, _) => (must_fit, reply.len(), Forwarded::Done(reply)),
        Stage::Queued(Work::Job(job)) if !job.call.is_repeated => (true, 0, Forwarded::NotApplied),
        Stage::Lost(_, Outcome::NotApplied, _) => (true, 0, Forwarded::NotApplied),
        _ => (true, 0, Forwarded::Unknown),
    };
    let (mut results, mut bytes) =
        (Vec::from_iter(pipeline.commands.into_iter().map(result)), pipeline.waiting_bytes);
    while bytes > REPLIES_BYTES_MAX
        && let Some(omitted) =
            results.iter_mut().min_by_key(|(must_fit, bytes, _)| (*must_fit, Reverse(*bytes)))
    {
        bytes -= omitted.1;
        *omitted = (true, 0, Forwarded::Unknown);
    }
    results.into_iter().map(|(.., result)| result).collect()
}
