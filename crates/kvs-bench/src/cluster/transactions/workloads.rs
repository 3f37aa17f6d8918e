//! The requests of the suite, and what each of them adds to the market's totals.

use crate::cluster::pipeline::Protocol;

/// The counters of the buyer and the seller who share a bucket. `{key}` is a placeholder of [`Load`](crate::cluster::pipeline::Load).
/// A buyer's coins also serve as tickets.
pub(super) const COUNTERS: [&str; 4] =
    ["{key}", "{{key}}/items", "{{key}}/seller/coins", "{{key}}/seller/items"];

/// The sum of each of the [`COUNTERS`] over all players, and then the sum of the board's scores.
pub(super) type Totals = [i64; 5];

/// One request that is sent many times.
#[derive(Clone, Copy)]
pub(super) struct Workload {
    pub(super) name: &'static str,
    pub(super) protocol: Protocol,
    pub(super) request: &'static str,
    /// What one request adds to the totals.
    pub(super) effect: Totals,
}

/// A buyer pays one coin for an item of the seller with this hash tag.
macro_rules! trade_with {
    ($seller:literal) => {
        concat!(
            r#"POST /v1/transactions {"steps":[{"check":{"key":"{key}","at_least":1}},"#,
            concat!(r#"{"check":{"key":"{"#, $seller, r#"}/seller/items","at_least":1}},"#),
            r#"{"increment":{"key":"{key}","by":-1}},"#,
            r#"{"increment":{"key":"{{key}}/items","by":1}},"#,
            concat!(r#"{"increment":{"key":"{"#, $seller, r#"}/seller/coins","by":1}},"#),
            concat!(r#"{"increment":{"key":"{"#, $seller, r#"}/seller/items","by":-1}}]}"#),
        )
    };
}

pub(super) const TRADE: Workload = Workload {
    name: "trade over two buckets",
    protocol: Protocol::Http,
    request: trade_with!("{other}"),
    effect: [-1, 1, 1, -1, 0],
};
pub(super) const TAGGED_TRADE: Workload =
    Workload { name: "trade in one bucket", request: trade_with!("{key}"), ..TRADE };

pub(super) const SUBMIT: Workload = Workload {
    name: "plain submit",
    protocol: Protocol::Http,
    request: r#"POST /v1/boards/global/members/{key} {"mode":"add","score":100,"data":null}"#,
    effect: [0, 0, 0, 0, 100],
};
pub(super) const TICKET: Workload = Workload {
    name: "ticket and submit",
    protocol: Protocol::Http,
    request: concat!(
        r#"POST /v1/transactions {"steps":[{"check":{"key":"{key}","at_least":1}},"#,
        r#"{"increment":{"key":"{key}","by":-1}},"#,
        r#"{"submit":{"key":"global","member":"{key}","mode":"add","score":100}}]}"#,
    ),
    effect: [-1, 0, 0, 0, 100],
};

/// The workloads that need no transaction across buckets.
pub(super) const ONE_BUCKET: [Workload; 5] = [
    redis("GET", "GET {key}", 0),
    redis("DECR", "DECR {key}", -1),
    redis("MULTI on one key", "MULTI; DECR {key}; EXEC", -1),
    SUBMIT,
    TAGGED_TRADE,
];

const fn redis(name: &'static str, request: &'static str, coins: i64) -> Workload {
    Workload { name, protocol: Protocol::Redis, request, effect: [coins, 0, 0, 0, 0] }
}

impl Workload {
    /// Fails unless exactly `count` whole requests lead from the totals `before` to those `after`.
    pub(super) fn audit(self, count: u64, before: Totals, after: Totals) -> crate::Result {
        let mut expected = before;
        expected.iter_mut().zip(self.effect).for_each(|(sum, by)| *sum += by * count as i64);
        if after == expected {
            return Ok(());
        }
        let found = format!("{COUNTERS:?} and the scores add up to {after:?}, not {expected:?}");
        Err(format!("the audit failed after {count} requests ({}): {found}", self.name).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_audit_accepts_only_whole_requests_that_count_once() {
        for (what, after, is_ok) in [
            ("two trades", [7, 11, 11, 7, 9], true),
            ("one is lost", [8, 10, 10, 8, 9], false),
            ("one is repeated", [6, 12, 12, 6, 9], false),
            ("one is torn", [7, 11, 10, 8, 9], false),
        ] {
            assert_eq!(TRADE.audit(2, [9; 5], after).is_ok(), is_ok, "{what}");
        }
    }
}
