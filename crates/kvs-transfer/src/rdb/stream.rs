//! Decodes a stream.
//!
//! ```text
//! stream   nodes │ length │ last id │ first id² │ highest deleted id² │ entries added² │ groups │ producers⁴
//! node     base id │ listpack: live │ deleted │ field names │ 0 │ (flags │ id - base id │ fields or values │ item count)…
//! group    name │ last id │ entries read² │ (id │ delivery time │ deliveries)… │ consumers │ ids without a consumer⁵
//! consumer name │ seen time │ active time³ │ pending ids
//! ```
//!
//! A superscript is the version of the encoding that added the part.

use kvs::collections::stream::{PendingEntry, StreamEntry, StreamId, StreamItem};
use kvs::entities::Bytes;
use kvs_frontend::parse::time::SKEW_MS_MAX;

use super::duplicates::Duplicates;
use super::error::{RdbError, Result, ensure};
use super::format::{ENTRIES_READ_UNKNOWN, ENTRY_DELETED, ENTRY_SAME_FIELDS};
use super::input::Input;
use super::loss::Loss;
use super::packed::{Container, Packed};
use super::record::Element;
use super::value::Decoder;

/// The maximum number of fields in an entry. The fields of a larger one would take far more memory than their bytes.
const FIELDS_MAX: u64 = 1 << 19;
const INVALID_NODE: &str = "a stream node is invalid";

/// The live entries so far.
#[derive(Default)]
struct Entries {
    count: u64,
    last_id: u128,
}

/// A pending entry of a group. The consumers follow the whole list, so it is held in memory.
struct Pending {
    id: u128,
    delivered_ms: u64,
    deliveries: u64,
    /// The index of its consumer.
    consumer: Option<u32>,
}

impl Decoder<'_, '_, '_> {
    pub(super) fn stream(&mut self, version: u8) -> Result {
        let mut entries = Entries::default();
        self.repeat(|this| {
            let base = <[u8; 16]>::try_from(this.string()?).ok().map(u128::from_be_bytes);
            let base = stream_id(base.ok_or(RdbError::Corrupt(INVALID_NODE))?);
            this.packed(Container::Listpack, |this, items| this.node(base, items, &mut entries))
        })?;
        let length = entries.count;
        if self.input.number()? != length {
            self.parts.lose(Loss::StreamLength);
        }
        let last_id = id(self.input)?;
        if last_id.ms > self.now_ms.saturating_add(SKEW_MS_MAX) {
            self.parts.lose(Loss::FutureIds);
        }
        ensure(last_id >= stream_id(entries.last_id), "a stream has entries after its last id")?;
        let (mut max_deleted_id, mut entries_added) = (stream_id(0), length);
        if version >= 2 {
            let _first_id = id(self.input)?;
            // Old versions of XSETID could leave these inconsistent.
            max_deleted_id = id(self.input)?.min(last_id);
            entries_added = self.input.number()?.max(length);
        }
        self.push(StreamItem::Counters { last_id, entries_added, max_deleted_id })?;

        let mut groups = Duplicates::default();
        self.repeat(|this| {
            let name = this.string()?;
            groups.add(&name);
            this.group(&Bytes(name), version)
        })?;
        groups.check("a consumer group occurs twice")?;
        if version >= 4 { self.skip_producers() } else { Ok(()) }
    }

    fn push(&mut self, item: StreamItem) -> Result {
        self.parts.push(Element::Stream(item))
    }

    fn node(&mut self, base: StreamId, items: &mut Packed<'_>, entries: &mut Entries) -> Result {
        let (live, deleted) = (items.item()?.unsigned()?, items.item()?.unsigned()?);
        let count = items.item()?.unsigned()?;
        ensure(count <= FIELDS_MAX, "a stream entry has too many fields")?;
        let names = (0..count).map(|_| items.item()).collect::<Result<Vec<_>>>()?;
        ensure(items.item()?.integer()? == 0, INVALID_NODE)?;
        let expected = entries.count.saturating_add(live);
        for _ in 0..live + deleted {
            let flags = items.item()?.unsigned()?;
            let ms = base.ms.wrapping_add_signed(items.item()?.integer()?);
            let seq = base.seq.wrapping_add_signed(items.item()?.integer()?);
            let (is_live, has_names) = (flags & ENTRY_DELETED == 0, flags & ENTRY_SAME_FIELDS == 0);
            let count = if has_names { items.item()?.unsigned()? } else { count };
            ensure(count <= FIELDS_MAX, "a stream entry has too many fields")?;
            let is_wanted = is_live && !self.parts.is_dropped();
            let (mut fields, mut shared) = (Vec::new(), names.iter());
            for _ in 0..count {
                let name = match has_names {
                    true => items.item()?,
                    false => *shared.next().ok_or(RdbError::Corrupt(INVALID_NODE))?,
                };
                let value = items.item()?;
                if is_wanted {
                    fields.push((Bytes(name.to_vec()), Bytes(value.to_vec())));
                }
            }
            let item_count = if has_names { 4 + 2 * count } else { 3 + count };
            ensure(count > 0 && items.item()?.unsigned()? == item_count, INVALID_NODE)?;
            if is_live {
                let id = (u128::from(ms) << 64) | u128::from(seq);
                ensure(id > entries.last_id, "the ids of a stream are not in ascending order")?;
                *entries = Entries { count: entries.count + 1, last_id: id };
                self.push(StreamItem::Entry(StreamEntry { id: stream_id(id), fields }))?;
            }
        }
        if entries.count != expected {
            self.parts.lose(Loss::StreamLength);
        }
        Ok(())
    }

    fn group(&mut self, group: &Bytes, version: u8) -> Result {
        let last_delivered_id = id(self.input)?;
        let entries_read = if version >= 2 { self.input.number()? } else { ENTRIES_READ_UNKNOWN };
        let entries_read = Some(entries_read).filter(|count| *count != ENTRIES_READ_UNKNOWN);
        self.push(StreamItem::Group { name: group.clone(), last_delivered_id, entries_read })?;
        // A name beyond the limit isn't copied for each consumer.
        let group = if self.parts.is_dropped() { Bytes::default() } else { group.clone() };

        let mut pending = Vec::<Pending>::new();
        for _ in 0..self.input.number()? {
            let id = u128::from_be_bytes(self.input.array()?);
            let is_ascending = pending.last().is_none_or(|last| last.id < id);
            ensure(is_ascending, "the pending entries of a group are not in ascending order")?;
            let delivered_ms = self.input.time_ms()?.unwrap_or_default();
            pending.push(Pending {
                id,
                delivered_ms,
                deliveries: self.input.number()?,
                consumer: None,
            });
        }

        let (mut consumers, mut names) = (Vec::new(), Duplicates::default());
        self.repeat(|this| {
            let name = Bytes(this.string()?);
            names.add(&name.0);
            let seen_ms = this.input.time_ms()?.unwrap_or_default();
            if version >= 3 {
                let _active_ms = this.input.time_ms()?;
            }
            this.push(StreamItem::Consumer { group: group.clone(), name: name.clone(), seen_ms })?;
            assign(this.input, &mut pending, consumers.len())?;
            consumers.push(if this.parts.is_dropped() { Bytes::default() } else { name });
            Ok(())
        })?;
        names.check("a consumer occurs twice")?;
        if version >= 5 {
            // XNACK has released these. They go to a consumer with an empty name, from which any other can claim them.
            assign(self.input, &mut pending, consumers.len())?;
            consumers.push(Bytes::default());
        }

        for Pending { id, delivered_ms, deliveries, consumer } in pending {
            let consumer = consumer.and_then(|index| consumers.get(index as usize)).cloned();
            let consumer = consumer.ok_or(RdbError::Corrupt("a pending entry has no consumer"))?;
            if !self.parts.is_dropped() {
                let entry = PendingEntry { id: stream_id(id), consumer, delivered_ms, deliveries };
                self.push(StreamItem::Pending { group: group.clone(), entry })?;
            }
        }
        Ok(())
    }

    /// Skips the state of `XADD … IDMP`: two settings, the producers with their recent ids, and two counters.
    fn skip_producers(&mut self) -> Result {
        self.input.skip_numbers(2)?;
        self.repeat(|this| {
            this.input.skip_string()?;
            this.repeat(|this| {
                this.parts.lose(Loss::ProducerIds);
                this.input.skip_string()?;
                this.input.skip_numbers(2)
            })
        })?;
        self.input.skip_numbers(2)
    }
}

/// Reads the ids of a consumer's pending entries, and marks them in the group's list.
fn assign(input: &mut Input<'_>, pending: &mut [Pending], consumer: usize) -> Result {
    (0..input.number()?).try_for_each(|_| {
        let id = u128::from_be_bytes(input.array()?);
        let index = pending.binary_search_by_key(&id, |entry| entry.id).ok();
        let entry = index.and_then(|index| pending.get_mut(index));
        let entry = entry.ok_or(RdbError::Corrupt("a consumer has an entry that isn't pending"))?;
        ensure(
            entry.consumer.replace(consumer as u32).is_none(),
            "a pending entry has two consumers",
        )
    })
}

fn id(input: &mut Input<'_>) -> Result<StreamId> {
    Ok(StreamId { ms: input.number()?, seq: input.number()? })
}

fn stream_id(id: u128) -> StreamId {
    StreamId { ms: (id >> 64) as u64, seq: id as u64 }
}
