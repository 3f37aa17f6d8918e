//! The names and the bytes of the objects of a continuous backup.
//!
//! ```text
//! log/CLUSTER/CHAIN-NUMBER.segment             "kvslog", 02, Header, Extension, deflated runs of entries, BLAKE3
//! log/CLUSTER/CHAIN.watermark                  "kvslog", 02, Header, Extension, BLAKE3
//! log/bases/CLUSTER-CHAIN-NUMBER-TIME.base     "kvslog", 02, Base, Extension, BLAKE3
//! ```
//!
//! Version 1, which releases before 0.1.3 wrote, has no extension and no watermark.

use std::io::{Read, Write};

use flate2::Compression;
use flate2::bufread::DeflateDecoder;
use flate2::write::DeflateEncoder;
use kvs_core::DbaError;
use kvs_core::internal::binary;
use kvs_rng::hash::Hashing;
use kvs_rng::layout::Layout;
use kvs_rng::log::shipping::{Offsets, Run};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const MAGIC: &[u8] = b"kvslog";
/// The number of hex digits of a cluster's id, as in the names of scheduled backups.
const ID_DIGITS: usize = 12;
const SEGMENT_SUFFIX: &str = ".segment";

/// A segment is closed once its entries have this size.
pub(super) const SEGMENT_BYTES: usize = 4 << 20;
/// The maximum size of an object, and of its entries. The largest entry has 24 MiB.
pub(super) const BYTES_MAX: u64 = 48 << 20;
/// The directory of the [`Base`]s of all clusters.
pub(super) const BASES: &str = "log/bases";

pub(super) type Checksum = [u8; blake3::OUT_LEN];

/// Returns the short form of a cluster's id.
pub(super) fn short_id(id: &str) -> String {
    id.to_ascii_lowercase().chars().filter(|c| *c != '-').take(ID_DIGITS).collect()
}

/// Returns whether the object `name` is a segment. The other objects in `log` hold no user data.
pub fn is_segment(name: &str) -> bool {
    name.ends_with(SEGMENT_SUFFIX)
}

/// If the object `name` is the first segment of a chain, returns the short id of its cluster.
pub fn cluster_of_first_segment(name: &str) -> Option<String> {
    let (cluster, file) = name.strip_prefix("log/")?.split_once('/')?;
    let id = SegmentId { cluster: cluster.to_owned(), ..SegmentId::default() }.sibling(file)?;
    (id.number == 1).then_some(id.cluster)
}

/// The name of a segment.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct SegmentId {
    pub(super) cluster: String,
    pub(super) chain: u64,
    /// Starts at 1 in each chain.
    pub(super) number: u64,
}

impl SegmentId {
    /// Returns the name before the first segment of the ring's latest chain.
    pub(super) fn start_of(layout: &Layout) -> Self {
        Self {
            cluster: short_id(&layout.cluster().to_string()),
            chain: layout.shipping().chain,
            number: 0,
        }
    }

    /// Returns another segment of the same chain.
    pub(super) fn at(&self, number: u64) -> Self {
        Self { number, ..self.clone() }
    }

    pub(super) fn next(&self) -> Self {
        self.at(self.number.saturating_add(1))
    }

    pub(super) fn is_in_chain_of(&self, other: &Self) -> bool {
        self.cluster == other.cluster && self.chain == other.chain
    }

    pub(super) fn dir(&self) -> String {
        format!("log/{}", self.cluster)
    }

    pub(super) fn file(&self) -> String {
        format!("{:06}-{:012}{SEGMENT_SUFFIX}", self.chain, self.number)
    }

    pub(super) fn name(&self) -> String {
        format!("{}/{}", self.dir(), self.file())
    }

    /// Returns the file of the chain's watermark, which an idle ring overwrites instead of storing empty segments. Its
    /// header has the id of the last segment, that segment's checksum, and no offsets.
    pub(super) fn watermark_file(&self) -> String {
        format!("{:06}.watermark", self.chain)
    }

    pub(super) fn watermark_name(&self) -> String {
        format!("{}/{}", self.dir(), self.watermark_file())
    }

    /// Parses the name of a file in the same directory.
    pub(super) fn sibling(&self, file: &str) -> Option<Self> {
        let (chain, number) = file.strip_suffix(SEGMENT_SUFFIX)?.split_once('-')?;
        let id = Self { chain: chain.parse().ok()?, ..self.at(number.parse().ok()?) };
        (id.file() == file).then_some(id)
    }
}

/// The name of a base.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct BaseId {
    /// The base includes all entries of this segment, and some of the next ones.
    pub(super) after: SegmentId,
    /// The base includes no entry with a later time.
    pub(super) time_ms: u64,
}

impl BaseId {
    pub(super) fn file(&self) -> String {
        let SegmentId { cluster, chain, number } = &self.after;
        format!("{cluster}-{chain:06}-{number:012}-{}.base", self.time_ms)
    }

    pub(super) fn name(&self) -> String {
        format!("{BASES}/{}", self.file())
    }

    pub(super) fn parse(file: &str) -> Option<Self> {
        let mut fields = file.strip_suffix(".base")?.split('-');
        let cluster = fields
            .next()
            .filter(|id| id.bytes().all(|digit| digit.is_ascii_hexdigit()))?
            .to_owned();
        let mut number = || fields.next()?.parse().ok();
        let id = Self {
            after: SegmentId { cluster, chain: number()?, number: number()? },
            time_ms: number()?,
        };
        (id.file() == file).then_some(id)
    }
}

/// What makes an archive a base.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Base {
    pub(super) id: BaseId,
    /// The checksum of the segment that the id names.
    pub(super) previous: Checksum,
    /// The archive's name in the storage, and the checksum at its end.
    pub(super) archive: String,
    pub(super) seal: Vec<u8>,
    pub(super) hashing: Hashing,
    /// The last entries that the archive includes.
    pub(super) offsets: Offsets,
}

/// The start of a segment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Header {
    pub(super) id: SegmentId,
    /// The checksum of the previous segment, or zeros.
    pub(super) previous: Checksum,
    /// The chain up to here has all entries up to this time.
    pub(super) complete_ms: u64,
    /// Whether it has no later ones.
    pub(super) ends_round: bool,
    /// The last entries of the chain up to here.
    pub(super) offsets: Offsets,
}

/// What version 2 adds to a header.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Extension {
    /// The version of the ring's formats, which a standby must know.
    pub(super) format: u16,
    /// A random number that identifies the process that wrote the object.
    pub(super) writer: u64,
    /// The chain up to here has all writes of records before this time.
    pub(super) records_ms: u64,
    /// When the writer means to store its next object.
    pub(super) due_ms: u64,
    /// The time of the records before this round. After idle time, that is later than the previous segment says.
    pub(super) earlier_records_ms: u64,
}

/// An object whose checksum is verified.
pub(super) struct Object<H> {
    pub(super) header: H,
    /// `None` in version 1, whose chain has no copies of records.
    pub(super) extension: Option<Extension>,
    pub(super) checksum: Checksum,
    deflated: Vec<u8>,
}

pub(super) type Segment = Object<Header>;

/// Returns the bytes of an object, and their checksum.
pub(super) fn encode(
    header: &impl Serialize,
    extension: Option<Extension>,
    runs: &[Run],
) -> Result<(Vec<u8>, Checksum), DbaError> {
    let encode = || {
        let mut bytes = match extension {
            None => binary::append(header, [MAGIC, &[1]].concat())?,
            Some(extension) => binary::append(&(header, extension), [MAGIC, &[2]].concat())?,
        };
        if !runs.is_empty() {
            let mut deflated = DeflateEncoder::new(bytes, Compression::fast());
            deflated.write_all(&binary::to_vec(runs)?)?;
            bytes = deflated.finish()?;
        }
        let checksum = *blake3::hash(&bytes).as_bytes();
        bytes.extend(checksum);
        Ok::<_, Box<dyn std::error::Error>>((bytes, checksum))
    };
    encode().map_err(|error| DbaError::encode("segment", error))
}

/// Verifies an object. The error continues a sentence that starts with the object's name.
pub(super) fn decode<H: DeserializeOwned>(bytes: &[u8]) -> Result<Object<H>, String> {
    let intact = bytes
        .split_last_chunk()
        .filter(|(content, checksum)| blake3::hash(content).as_bytes() == *checksum);
    let (content, checksum) = intact.ok_or_else(|| damaged("its checksum is wrong"))?;
    let Some([version @ (1 | 2), body @ ..]) = content.strip_prefix(MAGIC) else {
        return Err("needs a newer release of kvs".to_owned());
    };
    let (header, rest) = binary::take(body).map_err(damaged)?;
    let (extension, deflated) = match version {
        1 => (None, rest),
        _ => binary::take(rest).map(|(it, rest)| (Some(it), rest)).map_err(damaged)?,
    };
    Ok(Object { header, extension, checksum: *checksum, deflated: deflated.to_vec() })
}

impl Object<Base> {
    /// Returns the time of the records until a segment has a later one. With copies in the log, that is not the base's own time: the
    /// snapshot was taken earlier, and a copy that was read before it may follow it.
    pub(super) fn records_ms(&self) -> u64 {
        self.extension.map_or(self.header.id.time_ms, |it| it.records_ms)
    }
}

impl Segment {
    /// Returns the time of the records once the chain is applied up to `time_ms`. If that is inside this segment's round, only
    /// the earlier round can tell, because the copy of a write may come any time after it.
    pub(super) fn records_at(&self, time_ms: u64) -> Option<u64> {
        let extension = self.extension?;
        let is_applied = self.header.complete_ms <= time_ms;
        Some(time_ms.min(if is_applied {
            extension.records_ms
        } else {
            extension.earlier_records_ms
        }))
    }

    /// Returns the size of the compressed entries.
    pub(super) fn size(&self) -> usize {
        self.deflated.len()
    }

    /// Decodes the entries. The error is like that of [`decode`].
    pub(super) fn runs(&self) -> Result<Vec<Run>, String> {
        if self.deflated.is_empty() {
            return Ok(Vec::new());
        }
        let mut bytes = Vec::new();
        DeflateDecoder::new(&self.deflated[..])
            .take(BYTES_MAX)
            .read_to_end(&mut bytes)
            .map_err(damaged)?;
        match binary::take(&bytes).map_err(damaged)? {
            (runs, []) => Ok(runs),
            _ => Err(damaged("bytes are left over")),
        }
    }
}

pub(super) fn damaged(problem: impl ToString) -> String {
    format!("is damaged: {}", problem.to_string())
}

#[cfg(test)]
mod tests {
    use kvs_rng::hash::Bucket;
    use kvs_rng::log::Writes;
    use kvs_rng::log::shipping::{Offset, ShippedEntry};

    use super::*;

    fn with_checksum(parts: &[&[u8]]) -> Vec<u8> {
        [&parts.concat()[..], blake3::hash(&parts.concat()).as_bytes()].concat()
    }

    #[test]
    fn version_1_stays_readable_and_any_damage_is_found() {
        let (id, offset) = (
            SegmentId { cluster: "ab".to_owned(), chain: 2, number: 3 },
            Offset { epoch: 5, seq: 6 },
        );
        let offsets = Offsets([(Bucket(4), offset)].into());
        let header = Header {
            id: id.clone(),
            previous: [7; 32],
            complete_ms: 9,
            ends_round: true,
            offsets: offsets.clone(),
        };
        let entry = ShippedEntry { offset, time_ms: 8, writes: Writes::from_bytes(&[3]).ok() };
        let runs = vec![Run { bucket: Bucket(4), entries: vec![entry] }];
        // The runs are in one uncompressed block.
        let deflated = [1, 9, 0, !9, !0, 1, 4, 1, 5, 6, 8, 1, 1, 3];
        let bytes =
            with_checksum(&[b"kvslog\x01\x02ab\x02\x03", &[7; 32], &[9, 1, 1, 4, 5, 6], &deflated]);
        for bytes in [&bytes, &encode(&header, None, &runs).unwrap().0] {
            let segment: Segment = decode(bytes).unwrap();
            assert_eq!((&segment.header, &segment.runs().unwrap()), (&header, &runs));
        }
        for at in 0..bytes.len() {
            let altered = [&bytes[..at], &[!bytes[at]], &bytes[at + 1..]].concat();
            assert!(decode::<Header>(&altered).is_err() && decode::<Header>(&bytes[..at]).is_err());
        }

        let (id, hashing) = (BaseId { after: id, time_ms: 9 }, Hashing::default());
        assert_eq!(id.after.name(), "log/ab/000002-000000000003.segment");
        assert_eq!(BaseId::parse("ab-000002-000000000003-9.base").as_ref(), Some(&id));
        let base = Base {
            id,
            previous: [7; 32],
            archive: "z".to_owned(),
            seal: vec![8],
            hashing,
            offsets,
        };
        let hashing = binary::to_vec(&hashing).unwrap();
        let bytes = with_checksum(&[
            b"kvslog\x01\x02ab\x02\x03\x09",
            &[7; 32],
            b"\x01z\x01\x08",
            &hashing,
            &[1, 4, 5, 6],
        ]);
        assert_eq!(decode::<Base>(&bytes).unwrap().header, base);
    }

    #[test]
    fn version_2_is_pinned() {
        let id = SegmentId { cluster: "ab".to_owned(), chain: 2, number: 3 };
        assert_eq!(id.watermark_name(), "log/ab/000002.watermark");
        let header = Header { id, complete_ms: 9, ends_round: true, ..Header::default() };
        let extension = Some(Extension {
            format: 5,
            writer: 6,
            records_ms: 8,
            due_ms: 12,
            earlier_records_ms: 7,
        });
        let bytes =
            with_checksum(&[b"kvslog\x02\x02ab\x02\x03", &[0; 32], &[9, 1, 0, 5, 6, 8, 12, 7]]);
        assert_eq!(encode(&header, extension, &[]).unwrap().0, bytes);
        let segment: Segment = decode(&bytes).unwrap();
        assert_eq!([8, 9].map(|ms| segment.records_at(ms)), [Some(7), Some(8)]);
        assert_eq!((segment.header, segment.extension), (header, extension));
    }
}
