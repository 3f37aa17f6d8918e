//! Reading a snapshot from its replicas: bucket by bucket, first entities and then records.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::{DbaError, Key, RecordRow, Result, RowKind, SnapshotPage, StoredRow};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::message::{Request, Rows};
use super::verdicts::{Summary, Verdicts};
use super::{Snapshots, members, unavailable};
use crate::bytes::Bytes;
use crate::coordinator::Coordinator;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::log::Position;
use crate::log::shipping::Offsets;
use crate::log::tails::{Tail, lowest_complete, voters};
use crate::node::methods;
use crate::peers::Layouts;
use crate::replica::{Item, Replica};
use crate::version::Versions;

/// How long a replica has to answer before another one is asked.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout for a replica that has failed before. It is asked only if the others are not enough.
const LAST_TIMEOUT: Duration = Duration::from_secs(15);
/// How long one call skips empty buckets before it returns an empty page.
const SKIP_MAX: Duration = Duration::from_millis(200);
const CURSOR: &str = "cursor of a snapshot";

/// A reader's complete state. The reader keeps it between calls, so it can resume at any node.
#[derive(Default, Serialize, Deserialize)]
struct Cursor {
    bucket: u32,
    step: Step,
    /// The stored key of the last row that this step returned.
    after: Option<Bytes>,
    /// Nodes whose last request failed. They are asked last.
    suspects: BTreeSet<NodeId>,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
enum Step {
    #[default]
    ChoosePosition,
    Entities(Position),
    Records,
}

struct Reader<'a> {
    snapshots: &'a Snapshots,
    id: u64,
    layout: &'a Layout,
    cursor: Cursor,
    verdicts: Verdicts,
    /// The log positions that this call has chosen.
    chosen: Offsets,
}

impl Snapshots {
    /// See [`Node::read_snapshot`](crate::node::Node::read_snapshot).
    pub(super) async fn read(&self, id: u64, cursor: &[u8]) -> Result<(SnapshotPage, Offsets)> {
        let decoded = match cursor {
            [] => Ok(Default::default()),
            bytes => methods::decode::<(Cursor, Verdicts)>(bytes),
        };
        let (cursor, verdicts) = decoded.map_err(|error| DbaError::decode(CURSOR, error))?;
        let (layout, chosen) = (self.layout_of(id).await?, Offsets::default());
        let mut reader = Reader { snapshots: self, id, layout: &layout, cursor, verdicts, chosen };
        let (mut page, until) = (SnapshotPage::default(), Instant::now() + SKIP_MAX);
        while reader.cursor.bucket < layout.hashing().buckets() {
            if !page.rows.is_empty() || Instant::now() >= until {
                page.next = Some(reader.encode_cursor()?);
                break;
            }
            page.bucket = reader.cursor.bucket;
            page.rows = reader.step().await?;
        }
        Ok((page, reader.chosen))
    }

    /// Returns the layout under which a snapshot was taken. If this node has no part of the snapshot, it asks the
    /// others.
    async fn layout_of(&self, id: u64) -> Result<Arc<Layout>> {
        if let Ok(part) = self.registry.renew(id) {
            return Ok(part.layout.clone());
        }
        let mut problems = Vec::new();
        if let Some(layout) = self.layouts.current() {
            for node in members(&layout).into_iter().filter(|node| self.seems_up(*node)) {
                match self.ask(&layout, node, &Request::Layout { id }, TIMEOUT).await {
                    Ok(Bytes(bytes)) => {
                        let layout = Layout::decode(&bytes).map(Arc::new);
                        return layout.map_err(|error| DbaError::decode("layout", error));
                    }
                    Err(problem) => problems.push(problem),
                }
            }
        }
        Err(unavailable("no node has the snapshot; start the backup again", &problems))
    }

    fn seems_up(&self, node: NodeId) -> bool {
        node == self.node || self.client.address(node).is_some()
    }
}

impl Reader<'_> {
    /// Executes the cursor's step, and advances the cursor.
    async fn step(&mut self) -> Result<Vec<StoredRow>> {
        let (id, bucket) = (self.id, Bucket(self.cursor.bucket));
        let after = self.cursor.after.take();
        match self.cursor.step {
            Step::ChoosePosition => {
                let upto = self.position_of(bucket).await?;
                self.read_decisions(bucket, upto).await?;
                self.cursor.step = Step::Entities(upto);
                self.chosen.set(bucket, upto.into());
                Ok(Vec::new())
            }
            Step::Entities(upto) => {
                let committed = self.verdicts.committed_in(bucket);
                let request = Request::Entities { id, bucket, upto, after, committed };
                let Rows { rows, end } = self.ask_any(bucket, &request).await?;
                self.cursor.after = end;
                if self.cursor.after.is_none() {
                    self.cursor.step = Step::Records;
                    self.verdicts.forget_through(bucket);
                }
                Ok(stored(rows).collect())
            }
            Step::Records => {
                let (records, end) = self.records(bucket, after).await?;
                self.cursor.after = end.map(|key| Bytes(plain_key(&key)));
                if self.cursor.after.is_none() {
                    (self.cursor.bucket, self.cursor.step) = (bucket.0 + 1, Step::ChoosePosition);
                }
                let row = |RecordRow { key, value, expires_at_ms }| StoredRow {
                    key: plain_key(&key),
                    value: Envelope { expires_at_ms, payload: &value }.encode(),
                };
                Ok(records.into_iter().map(row).collect())
            }
        }
    }

    fn encode_cursor(&self) -> Result<Vec<u8>> {
        let encoded = methods::encode(&(&self.cursor, &self.verdicts));
        encoded.map_err(|fault| DbaError::encode(CURSOR, fault.message))
    }

    /// Returns the position at which to read a bucket's log.
    async fn position_of(&mut self, bucket: Bucket) -> Result<Position> {
        if let Some(chosen) = self.verdicts.positions.get(&bucket) {
            return Ok(*chosen);
        }
        let (layout, request) = (self.layout, Request::Tail { id: self.id, bucket });
        let choose = |tails: &[(NodeId, Tail)]| lowest_complete(layout, bucket, tails);
        // With more replies, a position can be chosen that more replicas hold.
        Ok(self.gather(bucket, &request, |_| false, choose).await?.1)
    }

    /// Learns the decisions of `bucket`, and those in later buckets that its intents depend on.
    async fn read_decisions(&mut self, bucket: Bucket, upto: Position) -> Result<()> {
        let id = self.id;
        let own: Summary = self.ask_any(bucket, &Request::TwoPhase { id, bucket, upto }).await?;
        self.verdicts.decided.extend(own.decided);
        for home in own.homes {
            if home > bucket && !self.verdicts.positions.contains_key(&home) {
                let upto = self.position_of(home).await?;
                let request = Request::TwoPhase { id, bucket: home, upto };
                let Summary { decided, .. } = self.ask_any(home, &request).await?;
                self.verdicts.decided.extend(decided);
                self.verdicts.positions.insert(home, upto);
            }
        }
        Ok(())
    }

    /// Returns the reply of the first replica of `bucket` that can serve `request`.
    async fn ask_any<T: DeserializeOwned>(
        &mut self,
        bucket: Bucket,
        request: &Request,
    ) -> Result<T> {
        let any = |replies: &[(NodeId, T)]| (!replies.is_empty()).then_some(());
        let (replies, ()) = self.gather(bucket, request, |nodes| !nodes.is_empty(), any).await?;
        let first = replies.into_iter().next().map(|(_, reply)| reply);
        first.ok_or_else(|| unavailable("no replica has replied", &[]))
    }

    /// Reads a page of records, merged from a read quorum.
    async fn records(
        &mut self,
        bucket: Bucket,
        after: Option<Bytes>,
    ) -> Result<(Vec<RecordRow>, Option<Key>)> {
        let (layout, request) = (self.layout, Request::Records { id: self.id, bucket, after });
        let needed = layout.needed_to_read(bucket);
        let is_quorum = |nodes: &[NodeId]| needed.are_met(|node| nodes.contains(&node));
        let has_quorum = |pages: &[(NodeId, Rows)]| {
            needed.are_met(|node| pages.iter().any(|(from, _)| *from == node)).then_some(())
        };
        let (pages, ()) = self.gather(bucket, &request, is_quorum, has_quorum).await?;
        let item = |row: StoredRow| -> Result<Item> {
            let mut item = Replica::decode(&row)?;
            if layout.collection().is_some_and(|gc| gc.covers(bucket, &item.versions)) {
                item.versions = Versions::default();
            }
            Ok(item)
        };
        let mut decoded = Vec::with_capacity(pages.len());
        for (node, Rows { rows, end }) in pages {
            decoded.push((node, (stored(rows).map(item).collect::<Result<_>>()?, end.is_some())));
        }
        let now_ms = self.snapshots.env.clock.agreed_ms();
        Ok(Coordinator::merge_records(decoded, &*self.snapshots.resolver, now_ms))
    }

    /// Asks replicas of `bucket` until `conclude` accepts their replies.
    ///
    /// Each round asks just enough replicas for `is_enough`. A replica that fails becomes a suspect. Suspects get one
    /// more try each, after all other replicas.
    async fn gather<T: DeserializeOwned, C>(
        &mut self,
        bucket: Bucket,
        request: &Request,
        is_enough: impl Fn(&[NodeId]) -> bool,
        conclude: impl Fn(&[(NodeId, T)]) -> Option<C>,
    ) -> Result<(Vec<(NodeId, T)>, C)> {
        let (snapshots, layout) = (self.snapshots, self.layout);
        let mut replicas = Vec::from_iter(voters(layout, bucket));
        replicas.sort_by_key(|node| *node != snapshots.node);
        let (mut trusted, mut suspects): (VecDeque<NodeId>, VecDeque<NodeId>) = replicas
            .into_iter()
            .partition(|node| snapshots.seems_up(*node) && !self.cursor.suspects.contains(node));
        let (mut replies, mut problems) = (Vec::<(NodeId, T)>::new(), Vec::new());
        loop {
            if let Some(conclusion) = conclude(&replies) {
                return Ok((replies, conclusion));
            }
            let is_last_try = trusted.is_empty();
            let mut nodes: Vec<NodeId> = replies.iter().map(|(node, _)| *node).collect();
            if is_last_try {
                nodes.extend(suspects.pop_front());
            }
            while !is_enough(&nodes)
                && let Some(node) = trusted.pop_front()
            {
                nodes.push(node);
            }
            let round = nodes.split_off(replies.len());
            if round.is_empty() {
                let what = format!("too few replicas can read bucket {bucket} of the snapshot");
                return Err(unavailable(&what, &problems));
            }
            let timeout = if is_last_try { LAST_TIMEOUT } else { TIMEOUT };
            let asked = round.iter().map(|node| snapshots.ask(layout, *node, request, timeout));
            let answers = join_all(asked).await;
            for (node, answer) in round.into_iter().zip(answers) {
                match answer {
                    Ok(reply) => {
                        self.cursor.suspects.remove(&node);
                        replies.push((node, reply));
                    }
                    Err(problem) if is_last_try => problems.push(problem),
                    Err(_) => {
                        self.cursor.suspects.insert(node);
                        suspects.push_back(node);
                    }
                }
            }
        }
    }
}

fn stored(rows: Vec<(Bytes, Bytes)>) -> impl Iterator<Item = StoredRow> {
    rows.into_iter().map(|(Bytes(key), Bytes(value))| StoredRow { key, value })
}

fn plain_key(key: &Key) -> Vec<u8> {
    stored_key::encode(RowKind::Plain, key.partition(), key.clustering())
}
