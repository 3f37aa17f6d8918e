//! What a leaderboard knows of itself, and where its rows are.

use kvs_core::codec::Initial;
use kvs_core::entity::header;
use kvs_core::{Result, Schema, Value, Versioned};
use serde::{Deserialize, Serialize};

use super::lines::Lines;
use super::order::Order;
use super::standing::key;
use crate::generation::Generation;
use crate::rows::Rows;
use crate::skip_list::{Shape, SkipList};

/// What follows the generation in the key of a member's row; the member follows.
const MEMBERS: u8 = 0x00;
/// What follows the generation in the keys of the skip list's rows.
const NODES: u8 = 0x01;
/// What follows the generation in the key of a line's row; the line follows.
const LINES: u8 = 0x02;
/// The bytes that tell them apart.
pub(super) const KIND_BYTES: usize = 1;

/// What a leaderboard knows of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct State {
    pub(super) generation: Generation,
    pub(super) table: Table,
}

/// How the lines of the table are stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Table {
    /// In the nodes of a skip list, which tell the ranks.
    Nodes(Shape),
    /// Each as a row of its own, of which the store keeps count.
    Lines {
        /// How many there are.
        len: u64,
        /// Whether nodes are left of the time before.
        has_nodes: bool,
    },
    /// In nodes, and those up to this key also as rows: each change takes the next ones along.
    Moving(Shape, Vec<u8>),
    /// Not at all: there are so few that the store makes them of the scores when it counts.
    Scores {
        /// How many there are.
        len: u64,
        /// Whether nodes are left of the time before.
        has_nodes: bool,
    },
}

/// The most lines that are not stored when a change begins.
const FEW: u64 = 1_000;

impl Table {
    /// An empty table of which the store keeps count.
    pub(super) const COUNTED: Self = Self::Scores { len: 0, has_nodes: false };

    /// How many lines there are.
    pub(super) fn len(&self) -> u64 {
        match self {
            Self::Nodes(shape) | Self::Moving(shape, _) => shape.len(),
            Self::Lines { len, .. } | Self::Scores { len, .. } => *len,
        }
    }

    /// Whether it has left its nodes behind.
    pub(super) fn has_nodes(&self) -> bool {
        let (Self::Lines { has_nodes, .. } | Self::Scores { has_nodes, .. }) = self else {
            return false;
        };
        *has_nodes
    }

    /// Says that the nodes are deleted.
    pub(super) fn forget_nodes(&mut self) {
        if let Self::Lines { has_nodes, .. } | Self::Scores { has_nodes, .. } = self {
            *has_nodes = false;
        }
    }
}

/// What is stored of a table in nodes, also for releases that know no other.
#[derive(Serialize, Deserialize)]
pub(super) struct StateV1 {
    generation: Generation,
    table: Shape,
}

impl Schema for StateV1 {
    const VERSION: u32 = 1;
    type Previous = Initial;

    fn migrate(previous: Initial) -> Self {
        match previous {}
    }
}

/// The same fields as today, of a table without stored counts.
#[derive(Serialize, Deserialize)]
pub(super) struct StateV2(State);

impl Schema for StateV2 {
    const VERSION: u32 = 2;
    type Previous = StateV1;

    fn migrate(StateV1 { generation, table }: StateV1) -> Self {
        Self(State { generation, table: Table::Nodes(table) })
    }
}

impl Schema for State {
    const VERSION: u32 = 3;
    type Previous = StateV2;

    fn migrate(StateV2(state): StateV2) -> Self {
        state
    }
}

impl State {
    /// The header of an entity of type `kind` with this state.
    pub(super) fn header(&self, kind: &'static str) -> Result<Vec<u8>> {
        match self.table {
            Table::Nodes(table) => {
                header::encode(kind, &StateV1 { generation: self.generation.clone(), table })
            }
            Table::Lines { .. } => header::encode(kind, &Versioned(self.clone())),
            _ => header::encode(kind, &Versioned(StateV2(self.clone()))),
        }
    }

    /// What the keys of one kind of rows begin with.
    fn prefix(&self, kind: u8) -> Vec<u8> {
        let mut prefix = self.generation.prefix();
        prefix.push(kind);
        prefix
    }

    /// What the keys of the skip list's rows begin with.
    pub(super) fn nodes(&self) -> Vec<u8> {
        self.prefix(NODES)
    }

    /// The key of a member's row.
    pub(super) fn row(&self, member: &[u8]) -> Vec<u8> {
        [&self.prefix(MEMBERS), member].concat()
    }

    /// Whether there is nothing to know of the leaderboard any more.
    pub(super) fn is_void(&self) -> bool {
        self.table.len() == 0 && !self.table.has_nodes() && self.generation.is_swept()
    }

    /// The lines of the table.
    pub(super) fn order<'a>(&self, rows: &'a Rows) -> Order<'a> {
        let nodes = |shape| SkipList::new(rows, self.nodes(), shape);
        match &self.table {
            Table::Nodes(shape) => Order::Nodes(nodes(*shape)),
            Table::Lines { len, has_nodes } => {
                Order::Lines { lines: self.lines(rows, *len), has_nodes: *has_nodes }
            }
            Table::Scores { len, has_nodes } => {
                let lines = Lines::new(rows, self.prefix(MEMBERS), Some(line), *len);
                Order::Scores { lines, has_nodes: *has_nodes }
            }
            Table::Moving(shape, moved) => Order::Moving {
                nodes: nodes(*shape),
                lines: self.lines(rows, 0),
                moved: moved.clone(),
            },
        }
    }

    /// The same for a writer where the store keeps count: a long table that is stored otherwise becomes rows.
    pub(super) async fn moving<'a>(&self, rows: &'a Rows) -> Result<Order<'a>> {
        let len = self.table.len();
        let table = match &self.table {
            Table::Nodes(_) if len <= FEW => Table::Scores { len, has_nodes: len > 0 },
            Table::Nodes(shape) => Table::Moving(*shape, Vec::new()),
            table => table.clone(),
        };
        match (Self { table, ..self.clone() }).order(rows) {
            Order::Scores { lines: scores, has_nodes } if len > FEW => {
                let mut lines = self.lines(rows, 0);
                scores.all().await?.iter().for_each(|line| lines.insert(line));
                Ok(Order::Lines { lines, has_nodes })
            }
            order => order.move_on(len).await,
        }
    }

    /// The same for a writer where nobody keeps count, as the board was loaded from elsewhere: a table that isn't stored
    /// gets nodes, which tell the ranks.
    pub(super) async fn telling<'a>(&self, rows: &'a Rows, random: u64) -> Result<Order<'a>> {
        match self.order(rows) {
            Order::Scores { lines, has_nodes: false } => {
                let mut nodes = Order::Nodes(SkipList::new(rows, self.nodes(), Shape::new(random)));
                for line in lines.all().await? {
                    nodes.insert(&line).await?;
                }
                Ok(nodes)
            }
            order => Ok(order),
        }
    }

    fn lines<'a>(&self, rows: &'a Rows, len: u64) -> Lines<'a> {
        Lines::new(rows, self.prefix(LINES), None, len)
    }
}

/// The line of a member, from the member's row.
fn line(member: &[u8], score: &[u8]) -> Result<Vec<u8>> {
    key(f64::from_bytes(score)?, member)
}
