//! A backend that credits wallets and sells items in transactions, and retries them with their idempotency keys.
//!
//! The backend outlives the nodes, so all nodes share its orders. Each node makes the attempts that go to its own port. When an
//! attempt fails or times out, another node makes the next one, even if the first node is frozen in the middle of the request.
//! Some orders are given up early, which tests `not_applied`, and some are sent again long after their response.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use kvs_core::Database;
use parking_lot::Mutex;

use super::orders::{ACCOUNTS, Audit, COUNTS_PATH, DECLARATIONS, MIRRORED, Order, record_steps};
use super::port::{Port, Request, TIMEOUT_MS};
use super::response::Response;
use super::restored_wallet;
use crate::operations::{MOVE_TARGET, Operation};
use crate::retry::eventually;
use crate::workloads::{Context, Workload};

/// The number of shops. The first starts in database 0, and the second is in another one.
const SHOPS: usize = 2;
/// The longest pause between two requests to a node, in milliseconds.
const PAUSE_MS_MAX: u64 = 150;
/// The range of the clients' exponential backoff.
const BACKOFF_MS_MIN: u64 = 20;
const BACKOFF_MS_MAX: u64 = 1_000;
/// About as many attempts as the clients make by default.
const ATTEMPTS_MAX: usize = 40;
/// How long a node leaves the retry of its own attempt to the other nodes.
const FAILOVER_MS: u64 = 500;
/// The number of orders that each node sends again after the faults.
const LAST_RESENDS: usize = 5;

#[derive(Debug, Default)]
pub(crate) struct Shop(Mutex<Backend>);

#[derive(Debug, Default)]
struct Backend {
    /// The index of an order is its id.
    orders: Vec<Order>,
    /// The orders that need another attempt, unless the running one gets a final response.
    retries: BTreeMap<usize, Retry>,
    /// The shops that have the table, the record and the board of the wallet [`MIRRORED`].
    with_mirrors: BTreeSet<usize>,
    reads: Vec<String>,
    problems: Vec<String>,
}

#[derive(Debug)]
struct Retry {
    due_ms: u64,
    /// The node of the previous attempt.
    node: usize,
}

/// Returns the database for a request. After a move, some requests still go to database 0, which must not start a second shop.
fn database_of(context: &Context, shop: usize) -> Database {
    let world = &context.world;
    if shop > 0 {
        context.database(shop)
    } else if world.operations.has_finished(Operation::Move) && context.draw.chance(80) {
        Database::new(MOVE_TARGET).unwrap_or_default()
    } else {
        Database::ZERO
    }
}

impl Backend {
    /// Records an attempt before it is sent, and returns a copy of its order.
    fn begin(&mut self, context: &Context, id: usize, timeout_ms: u64) -> Option<Order> {
        let order = self.orders.get_mut(id)?;
        order.attempts.push(None);
        if order.attempts.len() >= ATTEMPTS_MAX || context.draw.chance(15) {
            self.retries.remove(&id);
        } else {
            let due_ms = context.world.time.ms() + timeout_ms;
            self.retries.insert(id, Retry { due_ms, node: context.node });
        }
        Some(order.clone())
    }

    /// Records the response to the last attempt of `sent`, unless the client has moved on to a newer attempt.
    fn finish(&mut self, context: &Context, sent: &Order, response: Response) {
        let attempts = sent.attempts.len();
        let order = self.orders.get_mut(sent.id).filter(|it| it.attempts.len() == attempts);
        let Some(order) = order else { return };
        if !response.is_retryable() {
            self.retries.remove(&sent.id);
        } else if let Some(retry) = self.retries.get_mut(&sent.id) {
            let backoff_ms = BACKOFF_MS_MAX.min(BACKOFF_MS_MIN << attempts.min(10));
            retry.due_ms =
                context.world.time.ms() + context.draw.between(backoff_ms / 2, backoff_ms);
        }
        order.is_applied |= response.status == 200;
        order.attempts.pop();
        order.attempts.push(Some(response));
        self.problems.extend(order.check().err());
    }

    fn add_audit(&mut self, audit: &Audit, required: &[usize]) {
        self.problems.extend(audit.check(&self.orders, required).err());
        for order in &mut self.orders {
            if !order.is_applied && audit.counts.contains_key(&order.id) {
                order.is_applied = true;
                self.problems.extend(order.check().err());
            }
        }
        self.reads.push(format!("{audit:?}"));
    }
}

impl Shop {
    fn new_order(&self, context: &Context, shop: usize) -> usize {
        let (draw, mut backend) = (&context.draw, self.0.lock());
        let first = MIRRORED + usize::from(!backend.with_mirrors.contains(&shop));
        let (id, wallet) = (backend.orders.len(), first + draw.index(ACCOUNTS - first));
        // Consecutive orders compete for an item.
        let item = draw.chance(70).then_some(id / 3);
        let amount = draw.between(1, 100).cast_signed();
        let coins = if item.is_some() { -amount } else { amount };
        backend.orders.push(Order { id, shop, wallet, coins, item, ..Order::default() });
        id
    }

    fn has_mirrors(&self, shop: usize) -> bool {
        self.0.lock().with_mirrors.contains(&shop)
    }

    /// Makes one attempt to create the mirrors of a shop.
    async fn create_mirrors(&self, context: &Context, port: &Port, shop: usize) {
        let database = database_of(context, shop);
        let declarations = DECLARATIONS.map(|(path, body)| Request::put(database, path, body));
        let record = Request::transaction(database, None, &record_steps());
        for request in declarations.iter().chain([&record]) {
            let response = port.send(request, TIMEOUT_MS).await;
            if !response.is_some_and(|it| matches!(it.status, 200..300 | 412)) {
                return;
            }
        }
        self.0.lock().with_mirrors.insert(shop);
    }

    fn any_order(&self, context: &Context) -> usize {
        context.draw.index(self.0.lock().orders.len())
    }

    /// Returns an order that this node should retry now.
    fn due_order(&self, context: &Context) -> Option<usize> {
        let is_due = |retry: &Retry| {
            let delay_ms = if retry.node == context.node { FAILOVER_MS } else { 0 };
            retry.due_ms + delay_ms <= context.world.time.ms()
        };
        self.0.lock().retries.iter().find(|(_, retry)| is_due(retry)).map(|(id, _)| *id)
    }

    fn applied_orders(&self, shop: usize) -> Vec<usize> {
        let backend = self.0.lock();
        backend
            .orders
            .iter()
            .filter(|it| it.shop == shop && it.is_applied)
            .map(|it| it.id)
            .collect()
    }

    async fn attempt(&self, context: &Context, port: &Port, id: usize) {
        let draw = &context.draw;
        let timeout_ms = draw.pick([draw.between(1, 60), 1_000, 3_000, TIMEOUT_MS]);
        let order = self.0.lock().begin(context, id, timeout_ms);
        let Some(order) = order else { return };
        let (database, key) = (database_of(context, order.shop), format!("order-{id}"));
        let request = Request::transaction(database, Some(key.as_str()), &order.steps());
        if let Some(response) = port.send(&request, timeout_ms).await {
            self.0.lock().finish(context, &order, response);
        }
    }

    async fn audit(&self, context: &Context, port: &Port, shop: usize) -> Result<(), String> {
        let required = self.applied_orders(shop);
        let steps = Audit::steps(self.has_mirrors(shop));
        let request = Request::transaction(database_of(context, shop), None, &steps);
        let response = port.send(&request, TIMEOUT_MS).await;
        let audit =
            response.as_ref().and_then(Audit::parse).ok_or_else(|| format!("{response:?}"))?;
        self.0.lock().add_audit(&audit, &required);
        Ok(())
    }

    /// Reads the count of the newest applied order, outside a transaction.
    async fn look_up(&self, context: &Context, port: &Port, shop: usize) {
        let Some(id) = self.applied_orders(shop).pop() else { return };
        let request = Request::get(database_of(context, shop), &format!("{COUNTS_PATH}/{id}"));
        let Some(response) = port.send(&request, TIMEOUT_MS).await else { return };
        let line = format!("the count of the applied order {id}: {response:?}");
        let mut backend = self.0.lock();
        if matches!(response.status, 200 | 404) && response.body != "1" {
            backend.problems.push(line.clone());
        }
        backend.reads.push(line);
    }
}

#[async_trait]
impl Workload for Shop {
    async fn work(&self, context: &Context) {
        let Some(port) = &context.http else { return };
        while context.is_working() {
            let shop = context.draw.index(SHOPS);
            if !self.has_mirrors(shop) {
                self.create_mirrors(context, port, shop).await;
            }
            match (context.draw.below(10), self.due_order(context)) {
                (0, _) => drop(self.audit(context, port, shop).await),
                (1, _) => self.look_up(context, port, shop).await,
                (_, Some(id)) => self.attempt(context, port, id).await,
                (2 | 3, None) => self.attempt(context, port, self.any_order(context)).await,
                (_, None) => self.attempt(context, port, self.new_order(context, shop)).await,
            }
            let problem = restored_wallet::find_problem(context).await;
            self.0.lock().problems.extend(problem);
            context.pause(PAUSE_MS_MAX).await;
        }
    }

    async fn settle(&self, context: &Context) {
        let Some(port) = &context.http else { return };
        while let Some(id) = self.due_order(context) {
            self.attempt(context, port, id).await;
        }
        for _ in 0..LAST_RESENDS {
            self.attempt(context, port, self.any_order(context)).await;
        }
    }

    async fn read(&self, context: &Context) {
        let Some(port) = &context.http else { return };
        for shop in 0..SHOPS {
            if let Err(error) = eventually(|| self.audit(context, port, shop)).await {
                self.0.lock().problems.push(format!("the final audit failed: {error}"));
            }
        }
    }

    fn violations(&self) -> Vec<String> {
        self.0.lock().problems.clone()
    }

    fn acknowledged(&self) -> usize {
        self.0.lock().orders.iter().filter(|it| it.has_status(200)).count()
    }

    fn history(&self) -> Vec<String> {
        let backend = self.0.lock();
        backend.orders.iter().map(|it| format!("{it:?}")).chain(backend.reads.clone()).collect()
    }
}
