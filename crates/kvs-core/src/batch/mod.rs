//! Atomic batches of writes to one partition.

mod priority;

pub use priority::Priority;

/// One write to a row of the batch's partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Sets the row to a value.
    Put {
        /// The row's clustering key.
        clustering: Vec<u8>,
        /// The new value.
        value: Vec<u8>,
    },
    /// Removes the row if it exists.
    Delete {
        /// The row's clustering key.
        clustering: Vec<u8>,
    },
}

impl Op {
    /// Returns the row's clustering key.
    pub fn clustering(&self) -> &[u8] {
        match self {
            Self::Put { clustering, .. } | Self::Delete { clustering } => clustering,
        }
    }

    /// Returns the new value, or `None` for a delete.
    pub fn value(&self) -> Option<&[u8]> {
        match self {
            Self::Put { value, .. } => Some(value),
            Self::Delete { .. } => None,
        }
    }
}

/// Writes to rows of one partition, applied in order and atomically.
///
/// At most 10,000 operations and 16 MiB of clustering keys and values.
///
/// ```
/// use kvs_core::Batch;
///
/// let batch = Batch::new().put("a", "1").put("b", "2").delete("c");
/// assert_eq!(batch.len(), 3);
/// assert!(batch.is_change() && !batch.invisible().is_change());
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    ops: Vec<Op>,
    bytes: usize,
    makes_room: bool,
    is_folded: bool,
    is_invisible: bool,
    keeps_due_time: bool,
}

impl Batch {
    /// Creates an empty batch.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a put of `value` to the row `clustering`.
    #[must_use]
    pub fn put(mut self, clustering: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Self {
        self.push(Op::Put { clustering: clustering.into(), value: value.into() });
        self
    }

    /// Adds a delete of the row `clustering`.
    #[must_use]
    pub fn delete(mut self, clustering: impl Into<Vec<u8>>) -> Self {
        self.push(Op::Delete { clustering: clustering.into() });
        self
    }

    /// Marks the batch as freeing disk space now or later, as a small deletion marker for a large entity does. On a
    /// nearly full disk, such batches are the last to be refused.
    ///
    /// The writes of a command free space only if all of its batches do. So also mark a batch that merely accompanies others,
    /// such as a stored reply, and one that a read depends on.
    #[must_use]
    pub fn making_room(self) -> Self {
        Self { makes_room: true, ..self }
    }

    /// Returns whether the batch only deletes, or is [marked](Self::making_room) as freeing disk space.
    pub fn makes_room(&self) -> bool {
        self.makes_room || (!self.is_empty() && self.ops.iter().all(|op| op.value().is_none()))
    }

    /// Returns how much of the disk reserve the batch may use. [`Priority`] has an example.
    pub fn priority(&self) -> Priority {
        Priority::of(self.makes_room(), self.ops.iter().filter_map(Op::value))
    }

    /// Marks that no reader sees these writes, because they only stage rows or delete garbage. They don't count as a change
    /// of a watched entity.
    /// See [`Batch`] for an example.
    pub fn invisible(self) -> Self {
        Self { is_invisible: true, ..self }
    }

    /// Marks that these writes don't change when the entity's outbox is due, which saves decoding its old and its new header.
    /// Adding a write removes the mark.
    #[doc(hidden)]
    pub fn keeping_due_time(self) -> Self {
        Self { keeps_due_time: true, ..self }
    }

    /// Returns whether the batch is marked as [keeping the due time](Self::keeping_due_time).
    #[doc(hidden)]
    pub fn keeps_due_time(&self) -> bool {
        self.keeps_due_time
    }

    /// Returns whether the batch has writes that aren't [invisible](Self::invisible).
    /// See [`Batch`] for an example.
    pub fn is_change(&self) -> bool {
        !self.is_invisible && !self.is_empty()
    }

    /// Marks that a put and a delete of one row were collapsed into the last one. A put may then hit an existing row, and a
    /// delete a missing one.
    #[doc(hidden)]
    pub fn folded(self) -> Self {
        Self { is_folded: true, ..self }
    }

    /// Returns whether writes were [collapsed](Self::folded).
    pub(crate) fn is_folded(&self) -> bool {
        self.is_folded
    }

    /// Replaces the value of each put of the row `key`. Returns whether the batch puts or deletes that row.
    pub(crate) fn edit(&mut self, key: &[u8], edit: impl Fn(&[u8]) -> Vec<u8>) -> bool {
        let mut is_found = false;
        for op in self.ops.iter_mut().filter(|op| op.clustering() == key) {
            is_found = true;
            if let Op::Put { value, .. } = op {
                let edited = edit(value);
                self.bytes = self.bytes - value.len() + edited.len();
                *value = edited;
            }
        }
        is_found
    }

    /// Adds `op`.
    pub fn push(&mut self, op: Op) {
        self.bytes += op.clustering().len() + op.value().map_or(0, <[u8]>::len);
        self.keeps_due_time = false;
        self.ops.push(op);
    }

    /// Returns the operations in order.
    pub fn ops(&self) -> &[Op] {
        &self.ops
    }

    /// Returns the number of operations.
    pub fn len(&self) -> usize {
        self.ops.len()
    }

    /// Returns whether the batch is empty.
    pub fn is_empty(&self) -> bool {
        self.ops.is_empty()
    }

    /// Returns the total size of the clustering keys and values in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

impl IntoIterator for Batch {
    type Item = Op;
    type IntoIter = std::vec::IntoIter<Op>;

    fn into_iter(self) -> Self::IntoIter {
        self.ops.into_iter()
    }
}

impl Extend<Op> for Batch {
    fn extend<I: IntoIterator<Item = Op>>(&mut self, ops: I) {
        for op in ops {
            self.push(op);
        }
    }
}
