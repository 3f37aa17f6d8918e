//! Both forms of a hash: their stored bytes, their cost, and their behavior against one model.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::entity::LocalEntities;
use kvs_core::env::{Env, ManualClock};
use kvs_core::testing::Probe;
use kvs_core::{Dba, EntityStore, RowKind, Scan, Store};
use xxhash_rust::xxh3::xxh3_64;

use super::compact::Row;
use super::*;

type Fields = Vec<(Bytes, Bytes)>;

/// One hash in a store of its own.
struct Fixture {
    hash: Hash,
    probe: Arc<Probe>,
    env: Env,
    clock: Arc<ManualClock>,
}

impl Fixture {
    fn new() -> Self {
        let (env, clock) = Env::manual(0x0102, 7);
        let probe = Probe::new(Arc::new(Store::memory().rows(RowKind::Entity)));
        let dba = LocalEntities::new(probe.clone()).with_clock(env.clock.clone()).rows();
        Self { hash: Hash { rows: Rows::new(dba, b"h") }, probe, env, clock }
    }

    async fn stored(&self) -> Vec<Row> {
        let page = self.probe.scan(b"h", &Scan::all().limit(10_000)).await.unwrap();
        page.rows().map(|row| (row.clustering.to_vec(), row.value.to_vec())).collect()
    }

    async fn is_compact(&self) -> bool {
        matches!(self.hash.load().await.unwrap(), Some(Form::Compact(_)))
    }

    /// Reads the pages from the cursor `next` to the end.
    async fn scan(&self, mut next: Option<u64>, limit: usize) -> Fields {
        let mut found = Vec::new();
        while let Some(from) = next {
            let page = self.hash.page(from, limit, true).await.unwrap();
            assert!(page.fields.len() <= limit);
            found.extend(page.fields);
            next = page.next;
        }
        found
    }

    fn below(&self, end: usize) -> usize {
        self.env.random.next_u64() as usize % end
    }
}

fn bytes(text: impl ToString) -> Bytes {
    Bytes(text.to_string().into_bytes())
}

fn fields(count: u32) -> Fields {
    (0..count).map(|n| (bytes(n), bytes(7))).collect()
}

fn sorted(mut fields: Fields) -> Fields {
    fields.sort();
    fields
}

fn header_row(state: &[u8]) -> Row {
    (vec![], [b"\x01\x04hash", state].concat())
}

fn field_row(generation: u8, field: &[u8], value: &[u8]) -> Row {
    let cursor = &xxh3_64(field).to_be_bytes()[2..];
    ([&[0x80, 0, 0, 0, generation], cursor, field].concat(), value.to_vec())
}

fn expiring((clustering, header): Row) -> Row {
    (clustering, [b"\x01\x08expiring\0\0\0\0\0\0\x01\x03", &header[..]].concat())
}

const SOON: Expiry = Expiry::After(Duration::from_millis(1));

#[tokio::test]
async fn the_row_format_is_stable() {
    let f = Fixture::new();
    let caps = |value: &[u8]| vec![(bytes("caps"), Bytes(value.to_vec()))];
    let long = [b'9'; 3_000];
    assert_eq!(f.hash.put(caps(&long)).await.unwrap(), 1);
    assert_eq!(f.hash.put(caps(b"9")).await.unwrap(), 0);
    let (first, row) = (header_row(&[1, 1, 0, 1, 0]), field_row(0, b"caps", b"9"));
    assert_eq!(f.stored().await, [first.clone(), row.clone()]);
    assert!(f.hash.expire(SOON, ExpiryCondition::Always, 0x0102).await.unwrap());
    assert_eq!(f.stored().await, [expiring(first), row]);

    // A new hash of the same name has the next generation, and deletes the old rows.
    f.clock.advance(Duration::from_millis(1));
    assert_eq!(f.hash.len().await.unwrap(), 0);
    assert_eq!(f.hash.put(caps(&long)).await.unwrap(), 1);
    assert_eq!(f.stored().await, [header_row(&[1, 1, 1, 1, 0]), field_row(1, b"caps", &long)]);
    assert_eq!(f.hash.delete(vec![bytes("caps")]).await.unwrap(), 1);
    assert_eq!(f.stored().await, []);
}

#[tokio::test]
async fn the_compact_format_is_stable() {
    let (f, bio) = (Fixture::new(), vec![b'x'; 300]);
    let fields = vec![(bytes("caps"), bytes(9)), (bytes("bio"), Bytes(bio.clone()))];
    assert_eq!(f.hash.put(fields).await.unwrap(), 2);
    assert!(f.hash.expire(SOON, ExpiryCondition::Always, 0x0102).await.unwrap());
    assert_eq!(f.hash.increment(b"caps", 1, Integers::Decimal).await.unwrap(), 10);
    let state = [b"\x01\x02\x04caps\x0210\x03bio\xAC\x02", &bio[..]].concat();
    let (clustering, header) = expiring(header_row(&state));
    assert_eq!(f.stored().await, [(clustering, header.clone())]);

    let rows = [
        expiring(header_row(&[1, 1, 0, 2, 0])),
        field_row(0, b"caps", b"10"),
        field_row(0, b"bio", &bio),
    ];
    assert_eq!(HashCommand::to_row_form(&header).unwrap(), rows);
    assert!(Compact::decode(header[..header.len() - 1].to_vec()).is_err());
}

#[tokio::test]
async fn a_hash_converts_when_it_exceeds_a_limit_and_keeps_its_ttl() {
    // A field of one byte and the two lengths take four bytes.
    let longest = vec![(bytes("f"), Bytes(vec![0; 2_044]))];
    for full in [fields(128), longest] {
        let f = Fixture::new();
        f.hash.put(full.clone()).await.unwrap();
        f.hash.expire(SOON, ExpiryCondition::Always, 0x0102).await.unwrap();
        assert_eq!(f.hash.put(full.clone()).await.unwrap(), 0);
        assert!(f.is_compact().await);
        assert!(f.hash.compare_and_set(b"", None, Some(Vec::new())).await.unwrap());
        assert!(f.hash.compare_and_set(b"", Some(b""), None).await.unwrap());
        assert!(!f.is_compact().await);
        assert_eq!(sorted(f.scan(Some(0), 1_000).await), sorted(full));
        assert_eq!(f.hash.lifetime(0).await.unwrap().unwrap().end_ms, Some(0x0103));
    }
}

#[tokio::test]
async fn a_compact_hash_needs_no_scan_and_one_row_per_write() {
    let f = Fixture::new();
    f.hash.put(fields(4)).await.unwrap();
    f.hash.increment(b"attempts", 1, Integers::Decimal).await.unwrap();
    assert_eq!(f.scan(Some(0), 10).await.len(), 5);
    assert_eq!(f.hash.clear().await.unwrap(), 5);
    let [_, scans, _, _, written] = f.probe.take();
    assert_eq!((scans, written), (0, 3));
}

#[tokio::test]
async fn leftover_rows_do_not_affect_a_new_hash() {
    let f = Fixture::new();
    for count in [3, 130, 3] {
        f.hash.put(fields(1_000)).await.unwrap();
        assert_eq!(f.hash.clear().await.unwrap(), 1_000);
        assert_eq!(f.scan(Some(0), 9).await, []);
        assert!(!f.stored().await.is_empty());
        assert!(!lifecycle::has_marker(&f.hash.rows).await.unwrap());

        assert_eq!(f.hash.put(fields(2)).await.unwrap(), 2);
        assert_eq!(f.hash.put(fields(count)).await.unwrap(), u64::from(count - 2));
        assert_eq!(sorted(f.scan(Some(0), 9).await), sorted(fields(count)));
    }
}

#[tokio::test]
async fn pages_have_each_field_once_even_across_a_conversion() {
    for limit in [1, 7, 127] {
        let f = Fixture::new();
        f.hash.put(fields(128)).await.unwrap();
        let HashPage { fields: mut found, next } = f.hash.page(0, limit, true).await.unwrap();
        f.hash.put(vec![(bytes("new"), bytes(7))]).await.unwrap();
        assert!(!f.is_compact().await);
        found.extend(f.scan(next, limit).await);
        found.retain(|(field, _)| *field != bytes("new"));
        assert_eq!(sorted(found), sorted(fields(128)), "{limit}");
    }
}

/// The model of a hash: its fields in insertion order.
#[derive(Default)]
struct Model(Fields);

impl Model {
    fn get(&self, field: &Bytes) -> Option<Bytes> {
        self.0.iter().find(|(found, _)| found == field).map(|(_, value)| value.clone())
    }

    fn set(&mut self, field: Bytes, value: Option<Bytes>) {
        match (self.0.iter().position(|(found, _)| *found == field), value) {
            (Some(at), Some(value)) => self.0[at].1 = value,
            (Some(at), None) => drop(self.0.remove(at)),
            (None, value) => self.0.extend(value.map(|value| (field, value))),
        }
    }
}

/// Runs a random command on both the hash and the model, and compares the replies.
async fn step(f: &Fixture, model: &mut Model, field_count: usize, value_bytes: usize) {
    let field = || bytes(f.below(field_count));
    let value = || match f.below(3) {
        0 => Bytes(vec![b'v'; f.below(value_bytes)]),
        _ => bytes(f.below(1_000)),
    };
    let before = model.0.len() as u64;
    match f.below(40) {
        0 => {
            model.0.clear();
            assert_eq!(f.hash.clear().await.unwrap(), before);
        }
        1..16 => {
            let fields: Fields =
                (0..f.below(field_count / 2)).map(|_| (field(), value())).collect();
            fields.iter().cloned().for_each(|(field, value)| model.set(field, Some(value)));
            assert_eq!(f.hash.put(fields).await.unwrap(), model.0.len() as u64 - before);
        }
        16..24 => {
            let fields: Vec<_> = (0..f.below(9)).map(|_| field()).collect();
            fields.iter().for_each(|field| model.set(field.clone(), None));
            assert_eq!(f.hash.delete(fields).await.unwrap(), before - model.0.len() as u64);
        }
        24..32 => {
            let (field, new) = (field(), (f.below(3) > 0).then(value));
            let expected = model.get(&field).filter(|_| f.below(3) > 0);
            let is_met = expected == model.get(&field);
            let (expected, raw) = (expected.map(|it| it.0), new.clone().map(|it| it.0));
            let swapped = f.hash.compare_and_set(&field.0, expected.as_deref(), raw).await;
            assert_eq!(swapped.unwrap(), is_met);
            if is_met {
                model.set(field, new);
            }
        }
        _ => {
            let field = field();
            let old = model.get(&field).map_or(Some(0), |it| Integers::Decimal.read(&it.0));
            let sum = f.hash.increment(&field.0, 500, Integers::Decimal).await.ok();
            assert_eq!(sum, old.map(|old| old + 500));
            if let Some(sum) = sum {
                model.set(field, Some(bytes(sum)));
            }
        }
    }
    let wanted = [field(), field()];
    let values = f.hash.get(&wanted).await.unwrap();
    assert_eq!(values, wanted.map(|field| model.get(&field)));
}

#[tokio::test]
async fn both_forms_follow_one_model() {
    let (f, mut model) = (Fixture::new(), Model::default());
    let mut steps_in_form = [0; 2];
    for (field_count, value_bytes) in [(8, 20), (8, 1_500), (160, 4), (40, 200)] {
        for _ in 0..150 {
            step(&f, &mut model, field_count, value_bytes).await;
            assert_eq!(f.hash.len().await.unwrap(), model.0.len() as u64);
            let is_compact = f.is_compact().await;
            if is_compact {
                assert_eq!(f.scan(Some(0), 128).await, model.0, "in insertion order");
            }
            let found = f.scan(Some(0), 1 + f.below(50)).await;
            assert_eq!(sorted(found), sorted(model.0.clone()));
            steps_in_form[usize::from(is_compact)] += 1;
        }
    }
    assert_eq!(steps_in_form.map(|steps| steps > 0), [true; 2]);
}
