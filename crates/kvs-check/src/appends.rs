//! Checks that transactions over several keys are strictly serializable.
//!
//! Each key is a list. A transaction reads some lists, and then appends unique values. A read therefore shows the order of all earlier
//! writes to its key, and the dependencies between the transactions follow without a search (Kingsbury and Alvaro, *Elle: Inferring
//! Isolation Anomalies from Experimental Observations*, VLDB 2020). The history is strictly serializable if those dependencies and the
//! real-time order have no cycle.
//!
//! ```
//! use kvs_check::appends::{self, Anomaly};
//! use kvs_check::history::{Operation, Outcome};
//!
//! let call = |invoked, command, reads| {
//!     Operation { client: 0, invoked, returned: Some(invoked + 5), command, outcome: Outcome::Ok(reads) }
//! };
//! let trade = call(0, vec![("ada", 1), ("bob", 1)], vec![]);
//! let audit = |seen_by_bob| call(1, vec![], vec![("ada", vec![1]), ("bob", seen_by_bob)]);
//! assert_eq!(appends::check(&[trade.clone(), audit(vec![1])]), Ok(()));
//! assert_eq!(appends::check(&[trade, audit(vec![])]), Err(Anomaly::Cycle(vec![0, 1])));
//! ```

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Operation, Outcome};

/// A transaction. Its command is the value that it appends to each key, and its answer is each list that it has read before that.
pub type Transaction<K> = Operation<Vec<(K, u64)>, Vec<(K, Vec<u64>)>>;

/// Why a history isn't strictly serializable. The numbers are indexes in the history.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Anomaly {
    /// Two reads of one key disagree about its order.
    #[error(
        "transactions {0} and {1} have read lists of one key of which neither is a prefix of the other"
    )]
    TwoOrders(usize, usize),
    /// A read has a value twice, or one that no transaction has applied.
    #[error(
        "transaction {reader} has read the value {value}, which is repeated or was never applied"
    )]
    WrongValue {
        /// The transaction that has read it.
        reader: usize,
        /// The value.
        value: u64,
    },
    /// Each of these transactions must come before the next, and the last before the first.
    #[error("the transactions {0:?} depend on each other in a cycle")]
    Cycle(Vec<usize>),
}

/// Checks `history`, in O(n log n) of the values that it has read. The [module](self) has an example.
///
/// # Errors
/// The first anomaly that was found.
pub fn check<K: Ord>(history: &[Transaction<K>]) -> Result<(), Anomaly> {
    let lists = lists(history)?;
    let observed = BTreeSet::from_iter(lists.values().flat_map(|list| &list.writers).copied());
    let is_committed = |at: &usize| {
        observed.contains(at) || history.get(*at).is_some_and(|it| it.answer().is_some())
    };
    let mut graph = Graph::default();
    for list in lists.values() {
        // No read has seen these values, so they come after all others.
        let unseen = Vec::from_iter(list.unseen.values().copied().filter(is_committed));
        let readers = list.readers.iter().copied();
        for (length, before) in
            readers.chain(list.writers.iter().copied().zip(1..).map(|(at, n)| (n, at)))
        {
            match list.writers.get(length) {
                Some(next) => graph.add(before, *next),
                None => unseen.iter().for_each(|next| graph.add(before, *next)),
            }
        }
        for (length, reader) in &list.readers {
            let last = length.checked_sub(1).and_then(|last| list.writers.get(last));
            last.inspect(|writer| graph.add(**writer, *reader));
        }
    }
    graph.add_real_time(history);
    let cycle = graph.find_cycle().map(|mut cycle| {
        cycle.retain(|node| *node < history.len());
        Anomaly::Cycle(cycle)
    });
    cycle.map_or(Ok(()), Err)
}

/// What the history shows of one key.
#[derive(Default)]
struct List {
    /// The writer of each value of the longest read.
    writers: Vec<usize>,
    /// The writer of each other value.
    unseen: BTreeMap<u64, usize>,
    /// The length of each read, and its transaction.
    readers: Vec<(usize, usize)>,
}

fn lists<K: Ord>(history: &[Transaction<K>]) -> Result<BTreeMap<&K, List>, Anomaly> {
    let mut lists = BTreeMap::<&K, List>::new();
    let mut longest = BTreeMap::<&K, (usize, &[u64])>::new();
    for (at, transaction) in history.iter().enumerate() {
        if !matches!(transaction.outcome, Outcome::NotApplied) {
            for (key, value) in &transaction.command {
                lists.entry(key).or_default().unseen.insert(*value, at);
            }
        }
        for (key, read) in transaction.answer().into_iter().flatten() {
            lists.entry(key).or_default().readers.push((read.len(), at));
            let (other, known) = longest.entry(key).or_insert((at, read));
            if read.starts_with(known) {
                (*other, *known) = (at, read);
            } else if !known.starts_with(read) {
                return Err(Anomaly::TwoOrders(*other, at));
            }
        }
    }
    for (key, (reader, values)) in longest {
        let list = lists.entry(key).or_default();
        for &value in values {
            let writer = list.unseen.remove(&value).ok_or(Anomaly::WrongValue { reader, value })?;
            list.writers.push(writer);
        }
    }
    Ok(lists)
}

/// The successors of each node. The nodes are the transactions, followed by the times at which they have returned.
#[derive(Default)]
struct Graph(BTreeMap<usize, Vec<usize>>);

impl Graph {
    fn add(&mut self, before: usize, after: usize) {
        if before != after {
            self.0.entry(before).or_default().push(after);
        }
    }

    /// Orders each transaction after those that returned before it began. A chain of times keeps the number of edges linear.
    fn add_real_time<K>(&mut self, history: &[Transaction<K>]) {
        let returns = history.iter().zip(0..).filter(|(it, _)| it.answer().is_some());
        let mut returns = Vec::from_iter(returns.filter_map(|(it, at)| Some((it.returned?, at))));
        returns.sort_unstable();
        for ((_, at), time) in returns.iter().zip(history.len()..) {
            self.add(*at, time);
            self.add(time, time + 1);
        }
        for (at, transaction) in history.iter().enumerate() {
            let earlier = returns.partition_point(|(returned, _)| *returned < transaction.invoked);
            earlier.checked_sub(1).inspect(|last| self.add(history.len() + last, at));
        }
    }

    /// Searches depth first, and removes each edge once it has been followed.
    fn find_cycle(mut self) -> Option<Vec<usize>> {
        while let Some(&start) = self.0.keys().next() {
            let (mut path, mut on_path) = (vec![start], BTreeSet::from([start]));
            while let Some(&node) = path.last() {
                match self.0.get_mut(&node).and_then(Vec::pop) {
                    Some(next) if on_path.insert(next) => path.push(next),
                    Some(next) => {
                        return Some(path.into_iter().skip_while(|it| *it != next).collect());
                    }
                    None => {
                        self.0.remove(&node);
                        on_path.remove(&node);
                        path.pop();
                    }
                }
            }
        }
        None
    }
}
