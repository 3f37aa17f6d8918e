//! The reader, on hand-built bytes. The tests of `RESTORE` and of the command line use a real Redis server.

use kvs::collections::stream::{PendingEntry, StreamEntry, StreamId, StreamItem};
use kvs::entities::Bytes;
use kvs::{Expiry, Kvs};

use super::encode::{self, Listpack};
use super::error::RdbError;
use super::file;
use super::format::CHECKSUM;
use super::input::Input;
use super::loss::Loss;
use super::payload::{Payload, PayloadError};
use super::record::{Element, FIELD_BYTES_MAX, Part, Record};

const NOW_MS: u64 = 1_000;
const LATER: [u8; 8] = 2_000_u64.to_le_bytes();
const EARLIER: [u8; 8] = 500_u64.to_le_bytes();
const NEVER: [u8; 8] = [0xFF; 8];

fn with_checksum(bytes: &[&[u8]]) -> Vec<u8> {
    let bytes = bytes.concat();
    [&bytes[..], &CHECKSUM.checksum(&bytes).to_le_bytes()].concat()
}

fn payload(value: &[u8]) -> Result<Payload, PayloadError> {
    Payload::decode(&with_checksum(&[value, &[15, 0]]), NOW_MS)
}

fn records(mut bytes: &[u8]) -> Result<Vec<Record>, RdbError> {
    let mut records = Vec::new();
    let mut sink = |record| {
        records.push(record);
        Ok(())
    };
    file::read(&mut Input::new(&mut bytes), NOW_MS, &mut sink)?;
    Ok(records)
}

/// Reads a file whose only key has this type code and value.
fn parts(header: &str, value: &[u8]) -> Result<Vec<Part>, RdbError> {
    let file = with_checksum(&[header.as_bytes(), &value[..1], b"\x01k", &value[1..], b"\xFF"]);
    let parts = records(&file)?.into_iter().map(|record| match record {
        Record::Part(part) => part,
        Record::Loss(..) => panic!("{record:?}"),
    });
    Ok(parts.collect())
}

/// Describes a part as its elements, followed by its losses.
fn describe(part: &Part) -> String {
    let text = |bytes: &[u8]| bytes.escape_ascii().to_string();
    let elements = part.elements.iter().map(|element| match element {
        Element::String(bytes) | Element::List(bytes) | Element::Set(bytes) => text(bytes),
        Element::Hash(field, value) => format!("{}={}", text(field), text(value)),
        Element::ZSet(member, score) => format!("{}={score}", text(member)),
        Element::Stream(StreamItem::Entry(entry)) => format!("{}-{}", entry.id.ms, entry.id.seq),
        Element::Stream(StreamItem::Pending { entry, .. }) => {
            format!("pending:{}", text(&entry.consumer.0))
        }
        Element::Stream(_) => "_".to_owned(),
    });
    elements
        .chain(part.losses.iter().map(|loss| format!("!{loss:?}")))
        .collect::<Vec<_>>()
        .join(" ")
}

/// Returns a short listpack as an RDB string. Words that are numbers become integers.
fn listpack(words: &str) -> Vec<u8> {
    let mut items = Listpack::default();
    for word in words.split_whitespace() {
        match word.parse::<i64>() {
            Ok(number) => items.integer(number.cast_unsigned()),
            Err(_) => items.string(&Bytes(word.into())),
        }
    }
    let bytes = items.finish();
    [&[0x40, u8::try_from(bytes.len()).unwrap()][..], &bytes].concat()
}

/// Returns a short ziplist as an RDB string, given the encoding and the data of each item.
fn ziplist(items: &[&[u8]]) -> Vec<u8> {
    let (mut body, mut previous) = (Vec::new(), 0);
    for item in items {
        body.push(previous);
        body.extend_from_slice(item);
        previous = item.len() as u8 + 1;
    }
    let size = body.len() as u8 + 11;
    [&[size, size, 0, 0, 0, size - 1 - previous, 0, 0, 0, items.len() as u8, 0][..], &body, &[0xFF]]
        .concat()
}

fn id(ms: u64) -> [u8; 16] {
    (u128::from(ms) << 64).to_be_bytes()
}

/// Returns a stream with one node of two live entries, the base id 5-0 and the last id 9-0.
fn stream(code: u8, node: &str, rest: &[&[u8]]) -> Vec<u8> {
    [&[code, 1, 16][..], &id(5), &listpack(node), &[2, 9, 0], &rest.concat()].concat()
}

/// The entries 5-0 and 7-0, and a deleted one between them.
const NODE: &str = "2 1 1 f 0  2 0 0 a 4  3 1 0 b 4  0 2 0 1 g c 6";

/// Returns values in each of Redis' encodings, with their descriptions.
fn valid_values() -> Vec<(Vec<u8>, &'static str)> {
    let value = |parts: &[&[u8]]| parts.concat();
    let integers = ziplist(&[
        b"\x01a",
        b"\xF1",
        b"\xFD",
        b"\xFE\xFF",
        b"\xC0\x00\x80",
        b"\xF0\xFF\xFF\x7F",
        b"\xD0\0\0\0\x80",
        b"\x40\x01b",
    ]);
    let pair = ziplist(&[b"\x01a", b"\x031.5"]);
    let counters: &[u8] = &[5, 0, 6, 0, 3];
    let pending = value(&[&[1], &id(6), &EARLIER, &[3]]);
    let owned = value(&[&[1], &id(6)]);
    vec![
        (b"\0\xC1\x00\x80".into(), "-32768"),
        (b"\0\xC3\x06\x0B\x01ab\xE0\x00\x01".into(), "abababababa"),
        (b"\x01\x02\x01a\xC0\x07".into(), "a 7"),
        (b"\x02\x02\x01a\x01b".into(), "a b"),
        (b"\x03\x02\x01a\x031.5\x01b\xFF".into(), "a=1.5 b=-inf"),
        (b"\x04\x01\x01a\x01b".into(), "a=b"),
        (value(&[b"\x05\x01\x01a", &3.5e15_f64.to_le_bytes()]), "a=3500000000000000"),
        (
            b"\x07\x81\xBD\xE7\x2D\xA2\xBB\x1E\xB4\x00\x02\x07\x03four\x05\x01a\0".into(),
            "!ModuleType(\"vectorset\")",
        ),
        (b"\x09\x09\x01\x01a\x01\x02b??\xFF".into(), "a=b"),
        (value(&[&[10], &integers]), "a 0 12 -1 -32768 8388607 -2147483648 b"),
        (b"\x0B\x0C\x02\0\0\0\x02\0\0\0\xFF\xFF\x07\0".into(), "-1 7"),
        (value(&[&[12], &pair]), "a=1.5"),
        (value(&[&[13], &pair]), "a=1.5"),
        (value(&[&[14, 2], &pair, &pair]), "a 1.5 a 1.5"),
        (value(&[&[16], &listpack("a -7")]), "a=-7"),
        (value(&[&[17], &listpack("a 7 b inf")]), "a=7 b=inf"),
        (value(&[b"\x12\x02\x01\x01a\x02", &listpack("b c")]), "a b c"),
        (value(&[&[20], &listpack("a 300")]), "a 300"),
        (
            value(&[b"\x18", &EARLIER, b"\x03\0\x01a\x01x\x01\x01b\x01y\x7F\xFF\x01c\x01z"]),
            "a=x c=z !FieldTtl",
        ),
        (value(&[b"\x19", &EARLIER, &listpack("a x 500 b y 0")]), "b=y"),
        (value(&[b"\x19", &LATER, &listpack("a x 2000")]), "a=x !FieldTtl"),
        (b"\x1C\x02\x01\x04\x00\x03\x01a\x05\x0112345678".into(), "!Array"),
        (value(&[b"\x1D\0", &listpack("a b"), &listpack("9 x y")]), "a=x b=y"),
        (b"\x1F\x01\x01\x01a\x01x".into(), "a=x"),
        (
            stream(15, NODE, &[b"\x01\x01g\x07\0", &pending, b"\x01\x01c", &LATER, &owned]),
            "5-0 7-0 _ _ _ pending:c",
        ),
        (
            stream(
                21,
                NODE,
                &[counters, b"\x01\x01g\x07\0\x02", &pending, b"\x01\x01c", &LATER, &NEVER, &owned],
            ),
            "5-0 7-0 _ _ _ pending:c",
        ),
        (
            stream(26, NODE, &[counters, b"\0\x09\x09\x01\x01p\x01\x01i\x05\0\x01\0"]),
            "5-0 7-0 _ !ProducerIds",
        ),
        (
            stream(
                27,
                NODE,
                &[counters, b"\x01\x01g\x07\0\x02", &pending, b"\0", &owned, b"\x09\x09\0\0\0"],
            ),
            "5-0 7-0 _ _ pending:",
        ),
    ]
}

#[test]
fn every_encoding_is_decoded() {
    for (value, expected) in valid_values() {
        let found =
            parts("REDIS0015", &value).unwrap_or_else(|error| panic!("{expected}: {error:?}"));
        assert_eq!(describe(&found[0]), expected);
    }
    let hash = [&b"\x16\x03\x01a\x01x"[..], &NEVER, b"\x01b\x01y", &EARLIER, b"\x01c\x01z", &LATER]
        .concat();
    assert_eq!(describe(&parts("VALKEY080", &hash).unwrap()[0]), "a=x c=z !FieldTtl");
}

#[test]
fn invalid_values_are_refused_despite_their_checksum() {
    let value = |parts: &[&[u8]]| parts.concat();
    let cases = [
        (b"\x02\x02\x017\xC0\x07".to_vec(), "occurs twice"),
        (value(&[&[16], &listpack("a x a y")]), "occurs twice"),
        (value(&[&[16], &listpack("a x b")]), "listpack is invalid"),
        (value(&[b"\x05\x01\x01a", &f64::NAN.to_le_bytes()]), "not a number"),
        (value(&[&[17], &listpack("a nan")]), "not a number"),
        (b"\x0B\x0A\x02\0\0\0\x02\0\0\0\x07\0".into(), "intset is invalid"),
        (b"\x0B\x08\0\0\0\0\x02\0\0\0".into(), "intset is invalid"),
        (b"\0\x81\x7F\xFF\xFF\xFF\xFF\xFF\xFF\xFFa".into(), "Truncated"),
        (b"\0\xC3\x02\x80\x7F\xFF\xFF\xFF\0a".into(), "impossible length"),
        (b"\0\xC3\x02\x03\x20\x05".into(), "compressed string is invalid"),
        (stream(15, "2 0 1 f 0  2 1 0 a 4  2 0 0 b 4", &[b"\0"]), "ascending order"),
        (stream(15, "2 0 1 f 0  2 0 0 a 4  2 5 0 b 4", &[b"\0"]), "after its last id"),
        (stream(15, NODE, &[b"\x01\x01g\0\0\x01", &id(5), &LATER, b"\x01\0"]), "no consumer"),
        (stream(15, NODE, &[b"\x02\x01g\0\0\0\0\x01g\0\0\0\0"]), "group occurs twice"),
        (b"\x63\0".into(), "unknown type 99"),
    ];
    for (value, expected) in cases {
        let error = format!("{:?}", parts("REDIS0015", &value).unwrap_err());
        assert!(error.contains(expected), "{error}, not {expected}");
        assert_eq!(payload(&value).unwrap_err(), PayloadError::Format, "{expected}");
    }
    assert_eq!(payload(b"\x02\0").unwrap_err(), PayloadError::Format);
}

#[test]
fn a_stream_with_a_wrong_length_or_future_ids_keeps_its_entries() {
    let future = [&[15, 0, 0, 0x81][..], &(NOW_MS + 3_600_000).to_be_bytes(), &[0, 0]].concat();
    for (value, expected) in [
        (stream(15, "1 0 1 f 0  2 0 0 a 4", &[b"\0"]), "5-0 _ !StreamLength"),
        (stream(15, "1 1 1 f 0  2 0 0 a 4  2 1 0 b 4", &[b"\0"]), "5-0 6-0 _ !StreamLength"),
        (future, "_ !FutureIds"),
    ] {
        let part = parts("REDIS0015", &value).unwrap().remove(0);
        assert_eq!(describe(&part), expected);
        assert!(part.losses.iter().all(|loss| loss.is_harmless()));
        assert!(payload(&value).is_ok(), "{expected}");
    }
}

#[test]
fn a_small_payload_cannot_expand_without_limit() {
    // Each element is 1 literal byte and 4,000 references of 264 bytes.
    let stored = [&b"\0a"[..], &b"\xE0\xFF\0".repeat(4_000)].concat();
    let element = [
        &b"\xC3\x80"[..],
        &12_002_u32.to_be_bytes(),
        b"\x80",
        &1_056_001_u32.to_be_bytes(),
        &stored,
    ]
    .concat();
    assert_eq!(payload(&[&[1, 1][..], &element].concat()).unwrap().0[0].bytes, 1_056_001);
    assert_eq!(
        payload(&[&[1, 63][..], &element.repeat(63)].concat()).unwrap_err(),
        PayloadError::TooLarge
    );
}

/// A file with every opcode of Redis.
fn file_with_opcodes() -> Vec<u8> {
    with_checksum(&[
        b"REDIS0015\xFA\x01a\xC0\x01\xF5\x0E#!lua name=lib",
        b"\xF7\x81\xBD\xE7\x2D\xA2\xBB\x1E\xB4\x00\x02\x01\x04eight by\0",
        b"\xF2\x07\x02\x01a\x01b\xFE\x03\xFB\x02\x01\xF4\x01\x02\x03",
        b"\xFC",
        &LATER,
        b"\xF8\x05\xF3\x01spec\x02\x01\0\x20\x01k\x07\x01x\x01y",
        b"\xFD\x02\0\0\0\xF9\x05\x1E\x01l",
        &listpack("7 x y"),
        b"\0\x01m\x01v\xFF",
    ])
}

#[test]
fn opcodes_apply_to_the_keys_that_follow() {
    let found = records(&file_with_opcodes()).unwrap().into_iter().map(|record| match record {
        Record::Loss(loss, name) => format!("{loss:?} {}", name.escape_ascii()),
        Record::Part(part) => {
            format!("{} {:?} {}", part.key.database, part.key.expires_at_ms, describe(&part))
        }
    });
    let expected = [
        "Functions lib",
        "ModuleData vectorset",
        "3 Some(2000) a=x b=y !KeyMetadata",
        "3 Some(2000) a=x b=y",
        "3 None v",
    ];
    assert_eq!(found.collect::<Vec<_>>(), expected);
}

#[test]
fn every_truncation_and_every_flipped_bit_is_noticed() {
    let file = file_with_opcodes();
    for index in 0..file.len() {
        assert!(records(&file[..index]).is_err(), "cut at {index}");
        for bit in 0..8 {
            let mut altered = file.clone();
            altered[index] ^= 1 << bit;
            assert!(records(&altered).is_err(), "bit {bit} of byte {index}");
        }
    }
    let unchecked = [&file[..file.len() - 8], &[0; 8]].concat();
    assert_eq!(records(&unchecked).unwrap().len(), 5);
    assert_eq!(records(&[&file[..], &[b'a'; 40]].concat()).unwrap().len(), 5);
    let aof = records(&[&file[..], b"*1\r\n"].concat());
    assert!(matches!(aof, Err(RdbError::Unsupported(what)) if what.contains("AOF")));
    let twice = records(&with_checksum(&[b"REDIS0009\0\x01k\0\0\x01k\0\xFF"]));
    assert!(matches!(twice, Err(RdbError::Corrupt("a key occurs twice"))));
}

#[test]
fn a_large_value_comes_in_parts() {
    let members: Vec<_> = (0..2_001).map(|n| n.to_string().into_bytes()).collect();
    let Payload(parts) = Payload::decode(&encode::set(&members), NOW_MS).unwrap();
    let found: Vec<_> =
        parts.iter().map(|part| (part.elements.len(), part.is_first, part.is_last)).collect();
    assert_eq!(found, [(1_000, true, false), (1_000, false, false), (1, false, true)]);
}

#[test]
fn an_encoded_stream_decodes_to_its_items() {
    let (id, bytes) = (|ms| StreamId { ms, seq: u64::MAX - ms }, |text: &str| Bytes(text.into()));
    // The listpack item of the longest value has a size that Redis versions encode differently.
    let entries = (1..=150).map(|ms| {
        let value = Bytes(vec![b'v'; [0, 64, 16_378][ms as usize % 3]]);
        StreamItem::Entry(StreamEntry {
            id: id(ms),
            fields: vec![(bytes(["a", "b"][ms as usize % 2]), value)],
        })
    });
    let entry = PendingEntry { id: id(7), consumer: bytes("c"), delivered_ms: 5, deliveries: 2 };
    let rest = [
        StreamItem::Counters { last_id: id(200), entries_added: 160, max_deleted_id: id(200) },
        StreamItem::Group { name: bytes("g"), last_delivered_id: id(9), entries_read: None },
        StreamItem::Consumer { group: bytes("g"), name: bytes("c"), seen_ms: 6 },
        StreamItem::Pending { group: bytes("g"), entry },
    ];
    let items: Vec<_> = entries.chain(rest).collect();
    let Payload(parts) = Payload::decode(&encode::stream(&items), NOW_MS).unwrap();
    let found: Vec<_> = parts.into_iter().flat_map(|part| part.elements).collect();
    assert!(found.into_iter().eq(items.into_iter().map(Element::Stream)));
}

#[tokio::test]
async fn the_limit_of_field_names_is_that_of_the_store() {
    let kvs = Kvs::memory();
    for length in [FIELD_BYTES_MAX, FIELD_BYTES_MAX + 1] {
        let fields = [(vec![b'f'; length], kvs::Raw(Vec::new()))];
        let decoded = Payload::decode(&encode::hash(&fields), NOW_MS);
        let is_refused = matches!(decoded, Err(PayloadError::Loss(Loss::TooLarge { .. })));
        assert_eq!(kvs.hash("h").put_all(fields).await.is_err(), is_refused);
        assert_eq!(is_refused, length > FIELD_BYTES_MAX);
    }
}

#[test]
fn arbitrary_bytes_never_panic() {
    bolero::check!().with_iterations(2_000).for_each(|bytes: &[u8]| {
        let _ = payload(bytes);
        let _ = records(&[&b"REDIS0015"[..], bytes].concat());
        let _ = records(&[&b"VALKEY080"[..], bytes].concat());
    });
}

/// `RESTORE … REPLACE` relies on this, because it deletes the key before it writes.
#[test]
fn an_altered_value_is_refused_or_can_be_stored() {
    let (values, runtime) = (
        valid_values(),
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap(),
    );
    let runtime = std::panic::AssertUnwindSafe(runtime);
    bolero::check!().with_type::<(u8, [(u8, u8); 2], bool)>().with_iterations(3_000).for_each(
        |(which, edits, has_both)| {
            let mut value = values[usize::from(*which) % values.len()].0.clone();
            for (index, byte) in &edits[..1 + usize::from(*has_both)] {
                let index = usize::from(*index) % value.len();
                value[index] = *byte;
            }
            if let Ok(payload) = payload(&value) {
                runtime
                    .block_on(async {
                        payload.write(Kvs::memory().entities(), b"k", Expiry::Never).await
                    })
                    .unwrap();
            }
        },
    );
}
