//! The transactions of a shop, and the checks of their results.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::response::Response;

/// The number of accounts: the till, and the players' wallets.
pub(super) const ACCOUNTS: usize = 4;
/// The account that pays credits and receives prices. Only its balance may be negative.
const TILL: usize = 0;
/// The hash that counts how often each order was applied, and its path.
const COUNTS: &str = "{shop}.orders";
pub(super) const COUNTS_PATH: &str = "/v1/hashes/%7Bshop%7D.orders";
/// The set of sold items.
const SOLD: &str = "{shop}.sold";
/// The wallet whose balance is also the field of a record, and a score. Its conditions read those.
pub(super) const MIRRORED: usize = 1;
/// The highest balance of that wallet.
const BALANCE_MAX: i64 = 150;
const TABLE: &str = "{shop}.players";
const BOARD: &str = "{shop}.richest";

/// The paths and bodies of the requests that declare the table and the board.
pub(super) const DECLARATIONS: [(&str, &str); 2] = [
    ("/v1/tables/%7Bshop%7D.players", "{}"),
    ("/v1/boards/%7Bshop%7D.richest", r#"{"columns":[{"name":"coins","type":"i64"}]}"#),
];

/// Returns the steps that put the record, unless it exists.
pub(super) fn record_steps() -> [Value; 2] {
    [
        json!({ "check": { "exists": false, "key": TABLE, "record": "1" } }),
        json!({ "put_record": { "key": TABLE, "record": "1", "value": {} } }),
    ]
}

fn account(number: usize) -> String {
    format!("{{shop}}.account.{number}")
}

/// A credit to a wallet, or a purchase from it.
#[derive(Clone, Debug, Default)]
pub(super) struct Order {
    pub(super) id: usize,
    pub(super) shop: usize,
    pub(super) wallet: usize,
    /// The change of the wallet's balance.
    pub(super) coins: i64,
    /// The item that a purchase buys. It can be sold once.
    pub(super) item: Option<usize>,
    /// The response to each attempt, if the client has received one.
    pub(super) attempts: Vec<Option<Response>>,
    /// Whether a response or an audit has shown that the order was applied.
    pub(super) is_applied: bool,
}

impl Order {
    /// The conditions follow the first write, which a refusal must discard.
    pub(super) fn steps(&self) -> Vec<Value> {
        let (id, wallet, price) = (self.id.to_string(), account(self.wallet), -self.coins);
        let mut steps = vec![json!({ "increment": { "by": 1, "field": id, "key": COUNTS } })];
        let mut can_pay = json!({ "check": { "at_least": price, "key": wallet } });
        if self.wallet == MIRRORED {
            can_pay = json!({ "check": { "at_least": price, "key": BOARD, "member": "1" } });
        }
        if let Some(item) = self.item.map(|item| item.to_string()) {
            steps.extend([
                can_pay,
                json!({ "check": { "exists": false, "key": SOLD, "member": item } }),
                json!({ "add_member": { "key": SOLD, "member": item } }),
            ]);
        }
        steps.push(json!({ "increment": { "by": self.coins, "key": wallet } }));
        steps.push(json!({ "increment": { "by": price, "key": account(TILL) } }));
        if self.wallet == MIRRORED {
            let (by, field) = (self.coins, "coins");
            steps.extend([
                json!({ "increment": { "by": by, "field": field, "key": TABLE, "record": "1" } }),
                json!({ "check": { "at_most": BALANCE_MAX, "field": field, "key": TABLE, "record": "1" } }),
                json!({ "submit": { "key": BOARD, "member": "1", "mode": "add", "score": by } }),
            ]);
        }
        steps
    }

    pub(super) fn has_status(&self, status: u16) -> bool {
        self.attempts.iter().flatten().any(|it| it.status == status)
    }

    /// Returns whether a client that gives up now reports `not_applied`.
    fn is_refused(&self) -> bool {
        let mut is_refused = true;
        for attempt in &self.attempts {
            match attempt {
                Some(it) if matches!(it.status, 200 | 412) => return it.status == 412,
                Some(it) if it.covers_all_attempts() => is_refused = true,
                Some(it) if !it.is_unknown() => {}
                _ => is_refused = false,
            }
        }
        is_refused
    }

    /// Checks the responses so far.
    pub(super) fn check(&self) -> Result<(), String> {
        let mut stored = self.attempts.iter().flatten().filter(|it| matches!(it.status, 200 | 412));
        let first = stored.next();
        if stored.any(|it| Some(it) != first) || self.has_status(422) {
            return Err(format!("a retry did not get the first response: {self:?}"));
        }
        if self.is_applied && self.is_refused() {
            return Err(format!("an applied order was reported as not applied: {self:?}"));
        }
        Ok(())
    }
}

/// The data of a shop, as one transaction has read it.
#[derive(Debug)]
pub(super) struct Audit {
    balances: Vec<i64>,
    /// The copies of the balance of [`MIRRORED`], if they were read.
    mirrors: Vec<i64>,
    /// How often each order was applied.
    pub(super) counts: BTreeMap<usize, i64>,
}

impl Audit {
    pub(super) fn steps(has_mirrors: bool) -> Vec<Value> {
        let keys = (0..ACCOUNTS).map(account).chain([COUNTS.to_owned()]);
        let mirrors = [
            json!({ "get": { "field": "coins", "key": TABLE, "record": "1" } }),
            json!({ "get": { "column": "coins", "key": BOARD, "member": "1" } }),
        ];
        let values = keys.map(|key| json!({ "get": { "key": key } }));
        values.chain(mirrors.into_iter().filter(|_| has_mirrors)).collect()
    }

    pub(super) fn parse(response: &Response) -> Option<Self> {
        let results = response.json("/results");
        let (accounts, rest) = results.as_array()?.split_at_checked(ACCOUNTS)?;
        let (orders, mirrors) = rest.split_first()?;
        let integers = |results: &[Value]| -> Option<Vec<i64>> {
            results.iter().map(|it| integer(it.get("value")?)).collect()
        };
        let (balances, mirrors) = (integers(accounts)?, integers(mirrors)?);
        let mut audit = Self { balances, mirrors, counts: BTreeMap::new() };
        for (id, count) in orders.get("value")?.as_object().into_iter().flatten() {
            audit.counts.insert(id.parse().ok()?, integer(count)?);
        }
        Some(audit)
    }

    /// Checks the audit against all `orders`. Those in `required` were applied before it began.
    pub(super) fn check(&self, orders: &[Order], required: &[usize]) -> Result<(), String> {
        if let Some(id) = required.iter().find(|id| !self.counts.contains_key(*id)) {
            return Err(format!("an order is lost: {:?}", orders.get(*id)));
        }
        let (mut sums, mut sold) = (BTreeMap::<usize, i64>::new(), BTreeSet::new());
        for (id, count) in &self.counts {
            let order = orders.get(*id).ok_or_else(|| format!("order {id} was never sent"))?;
            if *count != 1 {
                return Err(format!("an order was applied {count} times: {order:?}"));
            }
            if order.item.is_some_and(|item| !sold.insert(item)) {
                return Err(format!("an item was sold twice: {order:?}"));
            }
            *sums.entry(order.wallet).or_default() += order.coins;
            *sums.entry(TILL).or_default() -= order.coins;
        }
        let expected = Vec::from_iter((0..ACCOUNTS).map(|it| sums.get(&it).copied().unwrap_or(0)));
        if self.balances != expected {
            return Err(format!("the orders add up to {expected:?}: {self:?}"));
        }
        if sums.iter().any(|(number, sum)| *number != TILL && *sum < 0) {
            return Err(format!("a wallet is overdrawn: {self:?}"));
        }
        let balance = sums.get(&MIRRORED).copied().unwrap_or(0);
        if balance > BALANCE_MAX {
            return Err(format!("a wallet exceeds its limit: {self:?}"));
        }
        if self.mirrors.iter().any(|it| *it != balance) {
            return Err(format!("a record or a score differs from its wallet: {self:?}"));
        }
        Ok(())
    }
}

/// Parses a stored integer. An absent one is 0.
fn integer(value: &Value) -> Option<i64> {
    if value.is_null() { Some(0) } else { value.as_i64().or_else(|| value.as_str()?.parse().ok()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_responses_to_an_applied_order_are_rejected() {
        let response = |status: u16, body: &str| Some(Response { status, body: body.to_owned() });
        for (attempts, is_correct) in [
            (vec![None, response(503, "")], true),
            (vec![response(500, r#"{"changed":"unknown"}"#), response(400, "")], true),
            (vec![response(503, ""), response(200, "1"), response(200, "1")], true),
            (vec![response(503, "")], false),
            (vec![None, response(409, "")], false),
            (vec![None, response(400, r#"{"step":0}"#)], false),
            (vec![response(412, ""), None], false),
            (vec![response(200, "1"), response(200, "2")], false),
        ] {
            let order = Order { attempts, is_applied: true, ..Order::default() };
            assert_eq!(order.check().is_ok(), is_correct, "{order:?}");
        }
    }

    #[test]
    fn wrong_audits_are_rejected() {
        let orders = [(5, None), (-2, Some(0)), (-2, Some(0)), (-9, Some(1)), (146, None)]
            .map(|(coins, item)| Order { wallet: 1, coins, item, ..Order::default() });
        for (till, wallet, counts, expected) in [
            (-3, 3, vec![(0, 1), (1, 1)], "Ok"),
            (0, 0, vec![], "is lost"),
            (-10, 10, vec![(0, 2)], "2 times"),
            (-1, 1, vec![(0, 1), (1, 1), (2, 1)], "sold twice"),
            (-5, 3, vec![(0, 1), (1, 1)], "add up to"),
            (4, -4, vec![(0, 1), (3, 1)], "overdrawn"),
            (-151, 151, vec![(0, 1), (4, 1)], "exceeds its limit"),
            (-5, 5, vec![(0, 1)], "differs from its wallet"),
        ] {
            let (balances, mirrors) = (vec![till, wallet, 0, 0], vec![3, 3]);
            let audit = Audit { balances, mirrors, counts: counts.into_iter().collect() };
            let found = format!("{:?}", audit.check(&orders, &[0]));
            assert!(found.contains(expected), "{found}");
        }
    }
}
