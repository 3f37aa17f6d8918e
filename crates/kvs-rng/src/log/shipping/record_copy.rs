//! The log entries that hold copies of records.
//!
//! A copy of chunks is an entry of their own partition. Other records share entries, which belong to a reserved partition. Each
//! record takes two of its rows, so that any key and value fit the limits of a row:
//!
//! | row | clustering key | value |
//! |---|---|---|
//! | first | the record's partition | its expiry time (`u64`, big-endian), or none |
//! | second | the record's clustering key | its value, or none if it is deleted |

use kvs_core::format::envelope::Envelope;
use kvs_core::internal::is_chunk;
use kvs_core::{Batch, DbaError, Key, Result};

use crate::bucket_store::RecordState;
use crate::log::disk::writes::Writes;

/// The partition of the shared entries. No record is stored for them.
const PARTITION: &[u8] = b"\xffkvs/records";
const WHAT: &str = "copy of records";
/// The size limit of an entry, which a single record may exceed.
const ENTRY_BYTES: usize = 1 << 20;

/// Encodes the states of some records of one bucket.
pub(super) fn encode(states: Vec<RecordState>) -> Result<Vec<Writes>> {
    let (mut entries, mut rows) = (Vec::new(), Batch::new());
    for RecordState { key, value, expires_at_ms } in states {
        if !rows.is_empty() && rows.bytes() + value.as_ref().map_or(0, Vec::len) > ENTRY_BYTES {
            entries.push(Writes::of_records(PARTITION, &std::mem::take(&mut rows))?);
        }
        rows = match expires_at_ms {
            Some(expires_at_ms) => rows.put(key.partition(), expires_at_ms.to_be_bytes()),
            None => rows.delete(key.partition()),
        };
        rows = match value {
            Some(value) => rows.put(key.clustering(), value),
            None => rows.delete(key.clustering()),
        };
    }
    if !rows.is_empty() {
        entries.push(Writes::of_records(PARTITION, &rows)?);
    }
    Ok(entries)
}

/// Calls `each` for every record or chunk that a log entry stores, or with `None` if it deletes it. Markers and the writes to
/// entities have none.
pub fn for_each_record(
    writes: &Writes,
    mut each: impl FnMut(Key, Option<Envelope<'_>>),
) -> Result<()> {
    let Some(copy) = writes.records() else { return Ok(()) };
    let partition = copy.entity()?;
    if partition != PARTITION {
        return copy.for_each(|clustering, value| {
            let key = Key::new(partition, clustering);
            if is_chunk(&key) {
                each(key, value.map(Envelope::new));
            }
        });
    }
    let mut rows = Vec::new();
    copy.for_each(|clustering, value| rows.push((clustering, value)))?;
    let (records, []) = rows.as_chunks::<2>() else {
        return Err(DbaError::decode(WHAT, "the last record is incomplete"));
    };
    for &[(partition, expiry), (clustering, value)] in records {
        let expiry = expiry.map(<[u8; 8]>::try_from).transpose();
        let expiry = expiry.map_err(|error| DbaError::decode(WHAT, error))?;
        let (key, expires_at_ms) =
            (Key::new(partition, clustering), expiry.map(u64::from_be_bytes));
        key.check()?;
        each(key, value.map(|payload| Envelope { expires_at_ms, payload }));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use kvs_core::internal::CHUNKS_PREFIX;
    use kvs_core::limits::{CLUSTERING_BYTES_MAX, PARTITION_BYTES_MAX, VALUE_BYTES_MAX};

    use super::*;
    use crate::log::shipping::Marker;

    fn state(key: Key, value: Option<&[u8]>, expires_at_ms: Option<u64>) -> RecordState {
        RecordState { key, value: value.map(<[u8]>::to_vec), expires_at_ms }
    }

    /// Decodes an entry as another node would.
    fn decoded(entry: &Writes) -> Result<Vec<RecordState>> {
        let mut states = Vec::new();
        for_each_record(&Writes::from_bytes(entry.as_bytes())?, |key, envelope| {
            let expires_at_ms = envelope.and_then(|it| it.expires_at_ms);
            states.push(state(key, envelope.map(|it| it.payload), expires_at_ms));
        })?;
        Ok(states)
    }

    #[test]
    fn the_format_is_stable() {
        let states =
            vec![state(Key::new("p", "c"), Some(b"v"), Some(258)), state("q".into(), None, None)];
        let entries = encode(states.clone()).unwrap();
        let stored = [1, b'p', 1, 8, 0, 0, 0, 0, 0, 0, 1, 2, 1, b'c', 1, 1, b'v'];
        let expected = [&[4, 12][..], PARTITION, &[4], &stored, &[1, b'q', 0, 0, 0]].concat();
        assert_eq!((entries.len(), entries[0].as_bytes()), (1, expected.as_slice()));
        assert_eq!(decoded(&entries[0]).unwrap(), states);
        assert_eq!(entries[0].parts().count(), 0);

        for rows in [Batch::new().delete("p"), Batch::new().put("p", "1").delete("c")] {
            assert!(decoded(&Writes::of_records(PARTITION, &rows).unwrap()).is_err());
        }
    }

    #[test]
    fn the_largest_record_gets_its_own_entry() {
        let key = Key::new(vec![0; PARTITION_BYTES_MAX], vec![0; CLUSTERING_BYTES_MAX]);
        let largest = state(key, Some(&vec![7; VALUE_BYTES_MAX]), Some(1));
        let states = vec![state("a".into(), None, None), largest, state("b".into(), None, None)];
        let entries = encode(states.clone()).unwrap();
        assert_eq!(Vec::from_iter(entries.iter().map(Writes::makes_room)), [true, false, true]);
        assert!(entries.iter().flat_map(|entry| decoded(entry).unwrap()).eq(states));
    }

    #[test]
    fn records_and_markers_are_told_apart() {
        let record = state(Key::new(*b"\xffkvs/markers", ""), Some(b"\x01\x01"), None);
        let entries = encode(vec![record.clone()]).unwrap();
        assert_eq!(Marker::of(&entries[0]).unwrap(), None);
        assert_eq!(decoded(&entries[0]).unwrap(), [record]);

        let rows = Batch::new().put("", "a record").put("1", "a chunk");
        let marker = Writes::of_records(b"\xffkvs/markers", &rows).unwrap();
        assert!(decoded(&marker).unwrap().is_empty());
        let chunks = Writes::of_records(CHUNKS_PREFIX, &rows).unwrap();
        let chunk = state(Key::new(CHUNKS_PREFIX, "1"), Some(b"a chunk"), None);
        assert_eq!(decoded(&chunks).unwrap(), [chunk]);
    }
}
