//! Writes that are appended to the log, but not yet applied to the stored rows.

use std::collections::{BTreeMap, HashMap, VecDeque};

use kvs_core::scan::is_empty;
use kvs_core::{Order, Range, Result};

use crate::log::disk::writes::{Writes, Written};

/// The owner's unapplied writes. Commands read through it, so each sees the writes of the previous one.
///
/// Writes are added and [dropped](Self::drop_to) in log order. All are dropped when the owner is deposed.
#[derive(Default)]
pub(crate) struct Overlay {
    entities: HashMap<Vec<u8>, Rows>,
    /// The writes in log order.
    order: VecDeque<(u64, Writes)>,
}

/// An entity's rows, each with the last seq that wrote it.
type Rows = BTreeMap<Vec<u8>, (u64, Option<Vec<u8>>)>;

impl Overlay {
    /// Adds the writes of entry `seq`.
    pub(crate) fn add(&mut self, seq: u64, writes: &Writes) -> Result<()> {
        for part in writes.parts() {
            let entity = part.entity()?;
            let rows = match self.entities.get_mut(entity) {
                Some(rows) => rows,
                None => self.entities.entry(entity.to_vec()).or_default(),
            };
            part.for_each(|clustering, value| {
                rows.insert(clustering.to_vec(), (seq, value.map(<[u8]>::to_vec)));
            })?;
        }
        self.order.push_back((seq, writes.clone()));
        Ok(())
    }

    /// Drops the writes up to entry `seq`, which are committed and applied. Passes the entity, clustering key and value
    /// of those that no later entry overwrites to `applied`.
    pub(crate) fn drop_to(
        &mut self,
        seq: u64,
        applied: impl Fn(&[u8], &[u8], Option<&[u8]>),
    ) -> Result<()> {
        while let Some((oldest, writes)) = self.order.pop_front_if(|(at, _)| *at <= seq) {
            for part in writes.parts() {
                let entity = part.entity()?;
                let Some(rows) = self.entities.get_mut(entity) else { continue };
                part.for_each(|clustering, _| match rows.remove_entry(clustering) {
                    Some((_, (last, value))) if last == oldest => {
                        applied(entity, clustering, value.as_deref())
                    }
                    overwritten => rows.extend(overwritten),
                })?;
                if rows.is_empty() {
                    self.entities.remove(entity);
                }
            }
        }
        Ok(())
    }

    /// Drops everything.
    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Returns `None` if the overlay doesn't contain the row, and `Some(None)` if the row is deleted.
    pub(crate) fn get(&self, entity: &[u8], clustering: &[u8]) -> Option<Option<Vec<u8>>> {
        Some(self.entities.get(entity)?.get(clustering)?.1.clone())
    }

    /// Returns the entity's rows that can affect the first `limit` rows of `range` in `order`.
    pub(crate) fn page(&self, entity: &[u8], range: Range, order: Order, limit: usize) -> Written {
        let page = |rows| first_rows(rows, range, order, limit, |(_, value): &(u64, _)| value);
        self.entities.get(entity).map(page).unwrap_or_default()
    }
}

/// Returns the writes among `rows` that can affect the first `limit` rows of `range` in `order`.
pub(super) fn first_rows<T>(
    rows: &BTreeMap<Vec<u8>, T>,
    range: Range,
    order: Order,
    limit: usize,
    value_of: fn(&T) -> &Option<Vec<u8>>,
) -> Written {
    let mut page = Written::new();
    if is_empty(&range) {
        return page;
    }
    let (mut rows, mut puts) = (rows.range(range), 0);
    // One more put than fits, so that the merged page gets a resume token.
    while puts <= limit
        && let Some((key, row)) =
            if order == Order::Ascending { rows.next() } else { rows.next_back() }
    {
        puts += usize::from(value_of(row).is_some());
        page.insert(key.clone(), value_of(row).clone());
    }
    page
}

#[cfg(test)]
mod tests {
    use std::ops::Bound;

    use kvs_core::Batch;

    use super::*;

    #[test]
    fn a_page_copies_only_the_rows_that_it_may_need() {
        let mut overlay = Overlay::default();
        let batch = (0..100).fold(Batch::new(), |batch, n| batch.put([n], [])).delete([11]);
        overlay.add(1, &Writes::new(b"e", &batch).unwrap()).unwrap();
        let page = |start: u8, end: u8, order| {
            let range = (Bound::Included(vec![start]), Bound::Excluded(vec![end]));
            overlay.page(b"e", range, order, 2).into_keys().flatten().collect::<Vec<_>>()
        };
        assert_eq!(page(10, 50, Order::Ascending), [10, 11, 12, 13]);
        assert_eq!(page(10, 50, Order::Descending), [47, 48, 49]);
        assert!(page(50, 10, Order::Ascending).is_empty());
    }

    #[test]
    fn a_later_write_outlasts_an_earlier_one() {
        let mut overlay = Overlay::default();
        let writes = |batch| Writes::new(b"e", &batch).unwrap();
        overlay.add(1, &writes(Batch::new().put("a", "1").put("b", "1"))).unwrap();
        overlay.add(2, &writes(Batch::new().delete("b"))).unwrap();
        assert_eq!(overlay.get(b"e", b"a"), Some(Some(b"1".to_vec())));
        assert_eq!(overlay.get(b"e", b"b"), Some(None));
        assert_eq!(overlay.get(b"f", b"b"), None);
        overlay.drop_to(1, |_, row, _| assert_eq!(row, b"a")).unwrap();
        assert_eq!((overlay.get(b"e", b"a"), overlay.get(b"e", b"b")), (None, Some(None)));
        overlay.drop_to(2, |_, row, value| assert_eq!((row, value), (&b"b"[..], None))).unwrap();
        assert!(overlay.entities.is_empty());
    }
}
