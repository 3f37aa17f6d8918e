//! Closes the seasons of boards in database 0. In a transaction, the closing reaches the board's feed in the background.

use std::collections::BTreeMap;

use async_trait::async_trait;
use parking_lot::Mutex;

use super::client::{Client, Patience};
use super::log::Log;
use super::resp::{Reply, Request, request};
use crate::retry::LAST_TRIES;
use crate::workloads::{Context, Workload};

const BOARDS: u64 = 12;

#[derive(Debug, Default)]
pub(crate) struct Closings {
    log: Log,
    /// The last season of each board that a client has seen closed. Clients close only the next one.
    closed: Mutex<BTreeMap<u64, i64>>,
    problems: Mutex<Vec<String>>,
}

impl Closings {
    fn next_season(&self, board: u64) -> i64 {
        self.closed.lock().get(&board).map_or(1, |season| season + 1)
    }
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
