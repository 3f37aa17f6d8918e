//! Writes that are on their way: appended, and not yet among the rows.

use std::collections::{BTreeMap, HashMap, VecDeque};

use kvs_core::Result;
use kvs_core::entity::{HeaderCache, header};

use crate::log::disk::writes::{Writes, Written};

/// Over the committed rows of a bucket: what the owner has appended since, so that the next command of
/// an entity sees what the one before it wrote.
///
/// Writes come and go in the order of their entries. A write that is known to be among the rows is
/// [dropped](Self::drop_to); when the owner is deposed all of them are.
#[derive(Default)]
pub(crate) struct Overlay {
    entities: HashMap<Vec<u8>, Rows>,
    /// What lies there, by the entries that wrote it.
    order: VecDeque<(u64, Writes)>,
}

/// Rows with the last seq that wrote them.
type Rows = BTreeMap<Vec<u8>, (u64, Option<Vec<u8>>)>;

impl Overlay {
    /// Lays the writes of the entry `seq` over those before.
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

    /// Drops the writes of all entries up to this one, which are committed and among the rows. Headers that no later
    /// entry replaces are kept.
    pub(crate) fn drop_to(&mut self, seq: u64, headers: &HeaderCache) -> Result<()> {
        while let Some((oldest, writes)) = self.order.pop_front_if(|(at, _)| *at <= seq) {
            for part in writes.parts() {
                let entity = part.entity()?;
                let Some(rows) = self.entities.get_mut(entity) else { continue };
                part.for_each(|clustering, _| {
                    if rows.get(clustering).is_none_or(|(last, _)| *last != oldest) {
                        return;
                    }
                    if let Some((_, value)) = rows.remove(clustering)
                        && clustering == header::CLUSTERING
                    {
                        headers.keep(entity, value.as_deref());
                    }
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

    /// What lies over a row: `None` if nothing does, `Some(None)` if it was removed.
    pub(crate) fn get(&self, entity: &[u8], clustering: &[u8]) -> Option<Option<Vec<u8>>> {
        Some(self.entities.get(entity)?.get(clustering)?.1.clone())
    }

    /// All that lies over an entity's rows.
    pub(crate) fn of(&self, entity: &[u8]) -> Written {
        let rows = self.entities.get(entity).into_iter().flatten();
        rows.map(|(key, (_, value))| (key.clone(), value.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::Batch;

    use super::*;

    #[test]
    fn a_later_write_outlasts_an_earlier_one() {
        let (mut overlay, headers) = (Overlay::default(), HeaderCache::new(1 << 20, 100));
        let writes = |batch| Writes::new(b"e", &batch).unwrap();
        overlay.add(1, &writes(Batch::new().put("a", "1").put("b", "1"))).unwrap();
        overlay.add(2, &writes(Batch::new().delete("b"))).unwrap();
        assert_eq!(overlay.get(b"e", b"a"), Some(Some(b"1".to_vec())));
        assert_eq!(overlay.get(b"e", b"b"), Some(None));
        assert_eq!(overlay.get(b"f", b"b"), None);
        overlay.drop_to(1, &headers).unwrap();
        assert_eq!((overlay.get(b"e", b"a"), overlay.get(b"e", b"b")), (None, Some(None)));
        assert_eq!(overlay.of(b"e").len(), 1);
        overlay.drop_to(2, &headers).unwrap();
        assert!(overlay.entities.is_empty());
    }
}
