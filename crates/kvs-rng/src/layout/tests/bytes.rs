//! The encoding of a layout.

use kvs_core::internal::binary;
use proptest::prelude::*;
use proptest::sample::Index;

use super::*;
use crate::version::Dot;

fn tiny() -> Layout {
    let member = |number: u8, zone: &str, weight| Member {
        zone: zone.to_owned(),
        weight,
        ..Member::new(
            NodeId::from_bytes([number; 16]),
            format!("n{number}"),
            ([127, 0, 0, number], 4343).into(),
        )
    };
    let first = member(1, "a", 100);
    let hashing = Hashing::new(32, 4).unwrap().without_groups();
    let cluster = ClusterId::from_bytes([9; 16]);
    let layout = Layout::found(cluster, "tiny", hashing, 8, quorum("2,2,1"), first).unwrap();
    let layout = layout.with_format(Format::FIRST);
    let layout = layout.apply(&Change::Join(member(2, "b", 100))).unwrap();
    let layout = layout.apply(&Change::Join(member(3, "b", 200))).unwrap();
    let third = Member { address: "[::1]:4343".parse().unwrap(), ..member(3, "b", 200) };
    layout.apply(&Change::Update(third)).unwrap()
}

/// The first encoding must always be readable. It has no hash tags, and neither do layouts derived from it.
#[test]
fn old_bytes_are_read() {
    let bytes = hex(include_str!("layout.v1.hex"));
    assert_eq!(Layout::decode(&bytes), Ok(tiny()));
    assert_eq!(tiny().encode(), bytes);
    let next = tiny().apply(&Change::Leave(NodeId::from_bytes([1; 16]))).unwrap();
    assert!(!Layout::decode(&next.encode()).unwrap().hashing().has_groups());
    assert_eq!(tiny().digest(), xxhash_rust::xxh3::xxh3_64(&bytes));
}

/// Flag 2^19 in the number of virtual nodes announces the format, which is the last field.
#[test]
fn the_format_keeps_its_bytes() {
    let (old, new) = (tiny().encode(), tiny().with_format(Format(2)).encode());
    let flag = old.iter().zip(&new).position(|(old, new)| old != new).unwrap();
    assert_eq!(new, [&old[..flag], &[0x88, 0x80, 0x20], &old[flag + 1..], &[2]].concat());
    assert_eq!(Layout::decode(&new).unwrap().format(), Format(2));
    let with_format = |format| Layout::decode(&[&new[..new.len() - 1], &[format]].concat());
    assert!(with_format(0).is_err() && with_format(1).is_err());
    assert!(with_format(100).unwrap_err().to_string().contains("run a newer release"));
}

/// Flag 2^20 announces the state of log shipping, which follows the format.
#[test]
fn the_state_of_log_shipping_keeps_its_bytes() {
    let off = crate::layout::Shipping::default();
    let standby = crate::layout::Shipping {
        chain: 5,
        is_on: false,
        standby_writer: Some(7),
        source: vec![9],
    };
    let layout = tiny().with_format(Format(4)).with_shipping(&off, &standby).unwrap();
    assert!(layout.encode().ends_with(&[4, 5, 0, 1, 7, 1, 9]));
    assert_eq!(Layout::decode(&layout.encode()).unwrap(), layout);
    assert!(layout.with_shipping(&off, &off).is_err(), "the state has changed");
    assert_eq!(
        [None, Some(6), Some(7)].map(|id| layout.check_writer(id).is_ok()),
        [false, false, true]
    );
}

#[test]
fn a_migration_raises_the_format_once() {
    let migrated = tiny().migrated().unwrap();
    assert_eq!((migrated.version(), migrated.format()), (tiny().version() + 1, Format::LATEST));
    assert_eq!(migrated.migrated(), Err(LayoutError::Unchanged));
    assert!(migrated.apply(&Change::Leave(NodeId::from_bytes([1; 16]))).unwrap().is_served());
}

/// Flag 2^22 announces the quorum's rule, whether it was automatic before a rebalance, and whether the ring is forming.
#[test]
fn the_state_of_the_quorum_keeps_its_bytes() {
    let old = tiny().encode();
    let forming = tiny().bootstrapped(QuorumRule::Automatic);
    let new = forming.encode();
    let flag = old.iter().zip(&new).position(|(old, new)| old != new).unwrap();
    assert_eq!(new, [&old[..flag], &[0x88, 0x80, 0x80, 2], &old[flag + 1..], &[1, 0, 1]].concat());
    assert_eq!(Layout::decode(&new).as_ref(), Ok(&forming));

    let fixed = forming.apply_in_stages(&Change::SetQuorum(quorum("1,1,1"))).unwrap();
    assert!(fixed.encode().ends_with(&[0, 1, 0]));
    // Earlier releases stored one copy in the same way whether or not the operator had asked for it.
    let one = tiny().apply(&Change::SetQuorum(quorum("1,1,1"))).unwrap();
    let stated = one.encode();
    let unstated = [&stated[..flag], &[8], &stated[flag + 4..stated.len() - 3]].concat();
    assert_eq!(Layout::decode(&unstated), Ok(one.bootstrapped(QuorumRule::Undecided)));
}

/// Variants keep their numbers, so that proposals from other releases decode.
#[test]
fn changes_keep_their_bytes() {
    let id = NodeId::from_bytes([3; 16]);
    let address = ([127, 0, 0, 3], 4343).into();
    let member = Member::new(id, "n3", address);
    // The length of the id, the id, name, address, zone, weight.
    let described = format!("10{}02{}00{}{}0064", "03".repeat(16), "6e33", "7f000003", "f721");
    let old = NodeId::from_bytes([9; 16]);
    for (change, bytes) in [
        (Change::Join(member.clone()), format!("00{described}")),
        (Change::Update(member.clone()), format!("01{described}")),
        (Change::Leave(old), format!("0210{}", "09".repeat(16))),
        (Change::SetQuorum(quorum("3,2,1")), "03030201".to_owned()),
        (Change::Replace { old, member }, format!("0410{}{described}", "09".repeat(16))),
        (
            Change::MoveOn { of: 7, steps: vec![(Bucket(300), Stage::Joint)] },
            "050701ac0201".to_owned(),
        ),
        (Change::Cancel, "06".to_owned()),
        (
            Change::Collect {
                of: 7,
                collection: Collection {
                    buckets: [Bucket(1), Bucket(300)].into(),
                    marks: [Dot::new(old, 5)].into_iter().collect(),
                    expired_by_ms: 9,
                },
            },
            format!("07070201ac020110{}0509", "09".repeat(16)),
        ),
        (Change::Removed { of: 8 }, "0808".to_owned()),
        (Change::Remove { node: old, accepts_loss: true }, format!("0910{}01", "09".repeat(16))),
        (
            Change::Stop(Saver { id: 300, name: "n3".to_owned(), absent: [old].into() }),
            format!("0aac02026e330110{}", "09".repeat(16)),
        ),
        (Change::Keep { saver: 7 }, "0b07".to_owned()),
        (Change::Resume { saver: 7 }, "0c07".to_owned()),
        (Change::AutomaticQuorum, "0e".to_owned()),
        (Change::DecideQuorum { of: 7, is_automatic: true }, "0f0701".to_owned()),
    ] {
        assert_eq!(binary::to_vec(&change).unwrap(), hex(&bytes), "{change:?}");
        assert_eq!(binary::from_bytes::<Change>(&hex(&bytes)).unwrap(), change);
    }
}

fn hex(text: &str) -> Vec<u8> {
    let digits: String = text.split_whitespace().collect();
    let bytes = digits.as_bytes().chunks(2);
    bytes.map(|byte| u8::from_str_radix(std::str::from_utf8(byte).unwrap(), 16).unwrap()).collect()
}

#[test]
fn invalid_layout_bytes_are_rejected() {
    let bytes = tiny().encode();
    let with = |at: usize, byte: u8| {
        let mut bytes = bytes.clone();
        bytes[at] = byte;
        bytes
    };
    let longer = [&bytes[..], &[0]].concat();
    // The encoding ends with the last bucket's indices. Postcard drops the details of a table error.
    let last = bytes.len() - 1;
    let cases = [
        (Vec::new(), "empty"),
        (with(0, 7), "unknown codec tag 0x07"),
        (with(1, 2), "schema version 2, but this type reads only up to version 1"),
        (longer, "1 bytes are left over"),
        (bytes[..last].to_vec(), "end before the value"),
        (with(last, 3), "invalid layout"),
        (with(last, bytes[last - 1]), "invalid layout"),
    ];
    for (bytes, expected) in cases {
        let error = Layout::decode(&bytes).unwrap_err().to_string();
        assert!(error.starts_with("invalid layout") && error.contains(expected), "{error}");
    }
    for length in 0..last {
        assert!(Layout::decode(&bytes[..length]).is_err());
    }
}

proptest! {
    #[test]
    fn altered_bytes_are_refused_or_a_layout(at: Index, byte: u8, rest: Vec<u8>, cut: bool) {
        let mut bytes = tiny().encode();
        let at = at.index(bytes.len());
        bytes[at] = byte;
        if cut {
            bytes.truncate(at);
            bytes.extend(rest);
        }
        if let Ok(layout) = Layout::decode(&bytes) {
            sound(&layout);
        }
    }
}

#[test]
fn a_table_that_does_not_go_with_the_members_is_refused() {
    let other = Table::single(NodeId::from_bytes([8; 16]), 4);
    let mut broken = [tiny(), tiny(), tiny(), tiny()];
    broken[0].table = other;
    broken[1].table = ring(8, 2, &[node(1), node(2), node(3)]).table;
    broken[2].quorum = quorum("3,2,2");
    broken[3].members.pop_first();
    for layout in broken {
        let error = Layout::decode(&layout.encode()).unwrap_err().to_string();
        assert!(error.contains("table doesn't match"), "{error}");
    }
}
