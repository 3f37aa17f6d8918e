//! Sends a pipeline's jobs to their owners, in one call for each node.
//!
//! An embedded node doesn't run pipelines. So jobs go to a node individually until it has answered
//! an empty call.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use kvs::cluster::sharding::Cause;
use kvs::entities::Bytes;
use kvs::env::spawn;
use kvs::{Database, DbaError, Outcome};
use tokio::time::Instant;

use super::job::Job;
use crate::call::{Forwarded, Requests, Server, Step};
use crate::connection::admission::Cost;
use crate::wire::{Protocol, Response};

/// How long to remember that a node runs no pipelines.
const ASK_AGAIN: Duration = Duration::from_secs(10);

/// How a job runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    /// Individually, until it is committed.
    Single,
    /// On this node, which seems to be the owner.
    Here,
    /// In a call to this node.
    At([u8; 16]),
}

impl Route {
    /// Chooses the route of the job with this `number`, and adds it to its call. Returns `None` if the job has to wait.
    ///
    /// If it follows an unfinished command, `behind` has the route on which it can do so.
    pub(super) fn of(
        job: &Job,
        behind: Option<Option<Self>>,
        calls: Option<&mut Calls>,
        number: usize,
    ) -> Option<Self> {
        if behind == Some(None) {
            return None;
        }
        let owner =
            calls.filter(|_| job.has_peers).and_then(|calls| Some((other_owner(job)?, calls)));
        let Some((node, calls)) = owner else {
            return behind.is_none_or(|it| it == Some(Self::Here)).then_some(Self::Here);
        };
        if behind.is_none_or(|it| it == Some(Self::At(node)))
            && calls.join(node, job, number, behind.is_some())
        {
            return Some(Self::At(node));
        }
        behind.is_none().then_some(Self::Single)
    }
}

fn other_owner(job: &Job) -> Option<[u8; 16]> {
    job.call.server.peers.owners.get()?.region.other_owner(&job.name())
}

/// The result of each job of a call, by its number.
type Results = Vec<(usize, Result<Response, DbaError>)>;

/// The jobs that will go in the next call to a node.
pub(super) struct Group {
    pub(super) node: [u8; 16],
    pub(super) numbers: Vec<usize>,
    /// The database and the address of the user, which can change between two commands.
    origin: (Database, usize),
    /// The key in database 0, if any, whose reads may have replies of any size.
    guessed: Option<Vec<u8>>,
}

/// The calls of one pipeline.
#[derive(Default)]
pub(super) struct Calls {
    groups: Vec<Group>,
    /// The calls in flight, with their nodes.
    running: Vec<([u8; 16], BoxFuture<'static, Results>)>,
}

impl Calls {
    /// Adds a job to the next call to `node`, and returns whether that is possible. A job that `is_behind` another can join
    /// only the call of that one.
    fn join(&mut self, node: [u8; 16], job: &Job, number: usize, is_behind: bool) -> bool {
        let may_have_left = || self.running.iter().any(|(to, _)| *to == node);
        if matches!(job.cost, Cost::Read(_))
            || job.skipped().is_some()
            || is_behind && may_have_left()
        {
            return false;
        }
        let origin = (job.call.database, Arc::as_ptr(&job.call.user).addr());
        let is_guess = job.cost == Cost::Guess && job.call.database.is_zero();
        let guessed = is_guess.then(|| job.name().into_owned());
        match self.groups.iter_mut().find(|group| group.node == node) {
            // The owner would read different keys concurrently, on a single reservation.
            Some(group) if is_guess && group.guessed.is_some() && group.guessed != guessed => {
                return false;
            }
            Some(group) if group.origin == origin => {
                group.numbers.push(number);
                group.guessed = group.guessed.take().or(guessed);
            }
            None if runs_pipelines(job, node) => {
                self.groups.push(Group { node, numbers: vec![number], origin, guessed });
            }
            _ => return false,
        }
        true
    }

    pub(super) fn take_groups(&mut self) -> Vec<Group> {
        std::mem::take(&mut self.groups)
    }

    /// Starts the call for `jobs`, which have these `numbers`.
    pub(super) fn send(&mut self, node: [u8; 16], numbers: Vec<usize>, jobs: &[&Job]) {
        let Some(Job { call, .. }) = jobs.first() else { return };
        let request = |job: &&Job| {
            let id = job.call.pop_id.map(|id| *id.as_bytes());
            (job.request.iter().cloned().map(Bytes).collect(), id)
        };
        let requests = Requests {
            is_resp3: call.reply.protocol == Protocol::Resp3,
            database: call.database,
            user: Step::user(&call.user),
            requests: jobs.iter().map(request).collect(),
        };
        let cost = jobs.iter().fold(Cost::Free, |cost, job| cost.and(job.cost));
        let name = jobs.first().map(|job| job.name().into_owned()).unwrap_or_default();
        let server = call.server.clone();
        let running = async move {
            let sending = Box::pin(send(&server, node, &name, requests));
            let bytes = |results: &Vec<Result<Response, _>>| {
                results.iter().flatten().map(|reply| reply.len()).sum()
            };
            let results = cost.run(&server, sending, bytes).await.unwrap_or_else(|overloaded| {
                numbers.iter().map(|_| Ok(overloaded.clone().into())).collect()
            });
            numbers.into_iter().zip(results).collect()
        };
        self.running.push((node, Box::pin(running)));
    }

    /// Polls the calls, and returns the results of one that has finished.
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Option<Results> {
        let mut calls = self.running.iter_mut().enumerate();
        let (index, results) = calls.find_map(|(index, (_, call))| {
            let Poll::Ready(results) = call.as_mut().poll(context) else { return None };
            Some((index, results))
        })?;
        drop(self.running.remove(index));
        Some(results)
    }
}

/// Returns whether the owner of `job` is known to run pipelines, and starts to find out if necessary.
fn runs_pipelines(job: &Job, node: [u8; 16]) -> bool {
    let server = &job.call.server;
    let Some(pipelines) = server.peers.pipelines.get() else { return false };
    match pipelines.peers.read().get(&node) {
        Some(None) => return true,
        Some(Some(ask_at)) if *ask_at > Instant::now() => return false,
        _ => {}
    }
    pipelines.peers.write().insert(node, Some(Instant::now() + ASK_AGAIN));
    let (server, name) = (server.clone(), job.name().into_owned());
    spawn(async move { send(&server, node, &name, Requests::default()).await });
    false
}

/// Runs `requests` at the owner of `name`, which seems to be `node`. Returns one result for each.
async fn send(
    server: &Arc<Server>,
    node: [u8; 16],
    name: &[u8],
    requests: Requests,
) -> Vec<Result<Response, DbaError>> {
    let count = requests.requests.len();
    let fail_all = |outcome, reason: &str| {
        (0..count).map(|_| Err(failure(outcome, reason))).collect::<Vec<_>>()
    };
    let pipelines = server.peers.pipelines.get();
    let Some((pipelines, region)) = pipelines.and_then(|it| Some((it, it.region.as_ref()?))) else {
        return fail_all(Outcome::NotApplied, "this server forwards no pipelines");
    };
    let results = match region.send(name, requests).await {
        Ok(results) if results.len() == count => results,
        Ok(_) => return fail_all(Outcome::Unknown, "the owner's reply is invalid"),
        Err(error) => {
            if matches!(error.cause, Cause::UnknownRegion { .. }) {
                pipelines.peers.write().insert(node, Some(Instant::now() + ASK_AGAIN));
            }
            return fail_all(error.cause.outcome(), &error.cause.to_string());
        }
    };
    if count == 0 && region.other_owner(name) == Some(node) {
        pipelines.peers.write().insert(node, None);
    }
    let result = |forwarded| match forwarded {
        Forwarded::Done(reply) => Ok(reply),
        Forwarded::NotApplied => Err(failure(Outcome::NotApplied, "the owner is busy")),
        Forwarded::Unknown => Err(failure(Outcome::Unknown, "the owner sent no reply in time")),
    };
    results.into_iter().map(result).collect()
}

fn failure(outcome: Outcome, reason: &str) -> DbaError {
    DbaError::Ring { operation: "command", reason: reason.to_owned(), outcome, is_retryable: true }
}
