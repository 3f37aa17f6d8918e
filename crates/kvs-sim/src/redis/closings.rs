//! Closes the seasons of boards in database 0. In a transaction, the closing reaches the board's feed in the background.
//!
//! A *final* is a board that one transaction declares, closes, and deletes or lets expire. Its closing must still list its winner.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use kvs_check::history::Outcome;
use kvs_sort::board::ClosingWithWinners;
use parking_lot::Mutex;

use super::client::{Client, Patience};
use super::log::{Call, Log};
use super::resp::{Reply, Request, request};
use crate::retry::LAST_TRIES;
use crate::workloads::{Context, Workload};

const BOARDS: u64 = 12;
/// The most finals in a run, whose closings fit on one page.
const FINALS_MAX: u64 = 500;

#[derive(Debug, Default)]
pub(crate) struct Closings {
    log: Log,
    /// The last season of each board that a client has seen closed. Clients close only the next one.
    closed: Mutex<BTreeMap<u64, i64>>,
    /// The number of finals that were attempted.
    finals: AtomicU64,
    problems: Mutex<Vec<String>>,
}

impl Closings {
    fn next_season(&self, board: u64) -> i64 {
        self.closed.lock().get(&board).map_or(1, |season| season + 1)
    }

    /// Returns the requests of the next final, if it is time for one.
    fn next_final(&self, context: &Context) -> Option<Vec<Request>> {
        let is_time = context.draw.chance(25);
        let number = is_time.then(|| self.finals.fetch_add(1, Ordering::Relaxed))?;
        let name = (number < FINALS_MAX).then(|| format!("final/{number}"))?;
        let requests = [
            "MULTI".to_owned(),
            format!("BOARD.DECLARE {name} COLUMNS points PERIODS season CLOSINGS finals WINNERS 1"),
            format!("BOARD.MSUBMIT {name} SET ENTRIES loser 1 {name} 2"),
            format!("BOARD.CLOSE {name} 1"),
            match context.draw.chance(50) {
                true => format!("DEL {name}"),
                false => format!("PEXPIRE {name} {}", 1 + context.draw.below(3_000)),
            },
            "EXEC".to_owned(),
        ];
        Some(requests.iter().map(|it| request(it)).collect())
    }

    /// Reads the closings of the finals until they are right, and records what stays wrong.
    async fn audit_finals(&self, client: &mut Client, context: &Context) {
        let mut problems = Vec::new();
        for _ in 0..LAST_TRIES {
            let all = request(&format!("FEED.ALL finals LIMIT {}", 2 * FINALS_MAX));
            let replies = client.send(vec![all], Patience::Unlimited).await.unwrap_or_default();
            let texts = replies.iter().flat_map(Reply::strings);
            let closings = Vec::from_iter(texts.filter_map(|it| serde_json::from_str(it).ok()));
            problems = self.log.check(|calls| {
                calls.iter().filter_map(|call| check_final(call, &closings)).collect()
            });
            if problems.is_empty() {
                break;
            }
            context.pause(500).await;
        }
        self.problems.lock().extend(problems);
    }
}

/// Returns a problem if `call` is a final that has too many or too few closings, or the wrong winner.
fn check_final(call: &Call, closings: &[ClosingWithWinners]) -> Option<String> {
    let name = call.words().into_iter().find(|it| it.starts_with("final/"))?;
    let expected = match call.outcome() {
        Outcome::NotApplied | Outcome::Ok(Reply::Null) => 0..=0,
        Outcome::Ok(reply) if reply.elements().iter().all(|it| it.error_code().is_none()) => 1..=1,
        _ => 0..=1,
    };
    let found = Vec::from_iter(closings.iter().filter(|it| it.closing.board == name));
    let has_winner =
        |it: &&ClosingWithWinners| matches!(&*it.winners, [only] if only.member == name);
    let is_right = expected.contains(&found.len()) && found.iter().all(has_winner);
    (!is_right).then(|| format!("the closings of a final are {found:?}: {call}"))
}

fn declare(board: u64) -> Request {
    request(&format!("BOARD.DECLARE cup/{board} COLUMNS points PERIODS season"))
}

fn close(board: u64, season: i64) -> Request {
    request(&format!("BOARD.CLOSE cup/{board} {season}"))
}

/// Returns whether the reply to `BOARD.CLOSE`, or to a transaction of it, shows that the season is closed.
fn is_closed(reply: &Reply) -> bool {
    match reply {
        Reply::Error(text) => text.contains("is closed"),
        Reply::Array(elements) => {
            matches!(&**elements, [only] if is_closed(only)) || elements.len() > 1
        }
        _ => false,
    }
}

#[async_trait]
impl Workload for Closings {
    async fn work(&self, context: &Context) {
        let Some(mut client) = Client::new(context, &self.log, "client", 0) else { return };
        while context.is_working() {
            if let Some(requests) = self.next_final(context) {
                client.send(requests, Patience::draw(&context.draw, 0)).await;
            }
            let board = context.draw.below(BOARDS);
            let season = self.next_season(board);
            let requests = match (season, context.draw.chance(70)) {
                (1, _) => vec![declare(board), close(board, season)],
                (_, true) => vec![request("MULTI"), close(board, season), request("EXEC")],
                (_, false) => vec![close(board, season)],
            };
            let replies = client.send(requests, Patience::draw(&context.draw, 0)).await;
            let is_closed = replies.is_some_and(|it| it.last().is_some_and(is_closed));
            if is_closed && context.is_working() && self.next_season(board) == season {
                self.closed.lock().insert(board, season);
            }
            context.pause(400).await;
        }
    }

    async fn read(&self, context: &Context) {
        let Some(mut client) = Client::new(context, &self.log, "reader", 0) else { return };
        'boards: for board in 0..BOARDS {
            let season = self.next_season(board);
            // An earlier request may have closed it already.
            let requests = vec![declare(board), close(board, season)];
            while !client
                .send(requests.clone(), Patience::Unlimited)
                .await
                .is_some_and(|it| it.last().is_some_and(is_closed))
            {
                context.pause(500).await;
            }
            let mut found = None;
            for _ in 0..LAST_TRIES {
                let length = request(&format!("FEED.LEN cup/{board}/closings"));
                found = client.send(vec![length], Patience::Unlimited).await;
                if found == Some(vec![Reply::Integer(season)]) {
                    continue 'boards;
                }
                context.pause(500).await;
            }
            let problem =
                format!("cup/{board} has closed {season} seasons, but its closings are {found:?}");
            return self.problems.lock().push(problem);
        }
        if self.finals.load(Ordering::Relaxed) > 0 {
            self.audit_finals(&mut client, context).await;
        }
    }

    fn violations(&self) -> Vec<String> {
        self.log.check(|_| self.problems.lock().clone())
    }

    fn acknowledged(&self) -> usize {
        self.log.acknowledged(|word| word == "BOARD.CLOSE")
    }

    fn history(&self) -> Vec<String> {
        self.log.lines()
    }
}
