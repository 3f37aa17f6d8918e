//! Resolving siblings to one value.

use kvs_core::Key;

use super::sibling::Sibling;

/// Reconciles concurrent writes when a key is read.
///
/// It must be a pure function, so that nodes with the same state return the same value. Nothing is written, so the
/// siblings remain until a write supersedes them. A client that reconciles them itself needs no resolver; see
/// [`Read`](super::Read).
pub trait Resolver: Send + Sync + 'static {
    /// Returns the value of `key` at `now_ms`. The siblings are sorted by dot, and include tombstones and expired
    /// values. There are none if the key was never written.
    fn resolve<'a>(&self, key: &Key, siblings: &'a [Sibling], now_ms: u64) -> Resolved<'a>;
}

/// The resolved value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resolved<'a> {
    /// There is no value.
    Absent,
    /// The value of one of the siblings, which is neither a tombstone nor expired.
    Sibling(&'a Sibling),
    /// A value merged from several siblings.
    Merged(Vec<u8>),
}

impl<'a> Resolved<'a> {
    /// Returns the sibling if it has a live value at `now_ms`, and `Absent` otherwise.
    pub fn live(sibling: &'a Sibling, now_ms: u64) -> Self {
        match sibling.live_value(now_ms) {
            Some(_) => Self::Sibling(sibling),
            None => Self::Absent,
        }
    }

    /// Returns the value, if any.
    pub fn value(&self) -> Option<&[u8]> {
        match self {
            Self::Absent => None,
            Self::Sibling(sibling) => sibling.value.as_deref(),
            Self::Merged(value) => Some(value),
        }
    }

    /// Returns the value's expiry time. A merged value has none.
    pub(crate) fn expires_at_ms(&self) -> Option<u64> {
        match self {
            Self::Sibling(sibling) => sibling.expires_at_ms,
            Self::Absent | Self::Merged(_) => None,
        }
    }

    /// Returns the value, and copies it if it is a sibling's.
    pub fn into_value(self) -> Option<Vec<u8>> {
        match self {
            Self::Absent => None,
            Self::Sibling(sibling) => sibling.value.clone(),
            Self::Merged(value) => Some(value),
        }
    }
}

/// The sibling with the latest timestamp wins, and the greatest dot breaks ties.
///
/// Tombstones and expired values compete too. If one of them wins, the key is absent and older values stay hidden. One
/// of two concurrent writes is silently dropped, and with clock skew it may be the one that really came later; see
/// [`HybridClock`](super::HybridClock).
#[derive(Clone, Copy, Debug, Default)]
pub struct LastWriteWins;

impl Resolver for LastWriteWins {
    fn resolve<'a>(&self, _: &Key, siblings: &'a [Sibling], now_ms: u64) -> Resolved<'a> {
        siblings
            .iter()
            .max_by_key(|sibling| (sibling.timestamp, sibling.dot))
            .map_or(Resolved::Absent, |latest| Resolved::live(latest, now_ms))
    }
}

/// Merges the values with a user-defined function.
///
/// The function gets two or more live values, in the same order on every node. A value that was written concurrently
/// with a delete survives.
#[derive(Clone, Copy, Debug)]
pub struct Merge<F>(F);

impl<F: Fn(&Key, &[&[u8]]) -> Vec<u8> + Send + Sync + 'static> Merge<F> {
    /// Creates a resolver from `merge`, which gets the key and the values. It must not panic, and should not depend on
    /// the order of the values.
    pub fn new(merge: F) -> Self {
        Self(merge)
    }
}

impl<F: Fn(&Key, &[&[u8]]) -> Vec<u8> + Send + Sync + 'static> Resolver for Merge<F> {
    fn resolve<'a>(&self, key: &Key, siblings: &'a [Sibling], now_ms: u64) -> Resolved<'a> {
        let live = || siblings.iter().filter(|sibling| sibling.live_value(now_ms).is_some());
        let mut first_two = live();
        match (first_two.next(), first_two.next()) {
            (None, _) => Resolved::Absent,
            (Some(only), None) => Resolved::Sibling(only),
            _ => {
                let values: Vec<_> = live().filter_map(|live| live.value.as_deref()).collect();
                Resolved::Merged((self.0)(key, &values))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::samples::dot;
    use super::super::{Timestamp, VersionVector, Versions};
    use super::*;

    fn at(ms: u64, counter: u64, value: &str) -> Sibling {
        Sibling::new(dot(1, counter), Timestamp::from_ms(ms), value)
    }

    fn resolved(resolver: &dyn Resolver, siblings: &[Sibling]) -> Option<String> {
        let resolved = resolver.resolve(&Key::from("key"), siblings, 100);
        assert_eq!(resolved.value().map(<[u8]>::to_vec), resolved.clone().into_value());
        resolved.into_value().map(|value| String::from_utf8(value).unwrap())
    }

    #[test]
    fn the_last_write_wins() {
        let fleeting = Sibling { expires_at_ms: Some(100), ..at(3, 3, "c") };
        let tombstone = Sibling::tombstone(dot(1, 3), Timestamp::from_ms(3));
        let cases: [(&[Sibling], Option<&str>); 6] = [
            (&[], None),
            (&[at(2, 1, "a"), at(1, 2, "b")], Some("a")),
            (&[at(2, 1, "a"), at(2, 2, "b")], Some("b")),
            (&[at(2, 1, "a"), fleeting], None),
            (&[at(2, 1, "a"), tombstone.clone()], None),
            (&[at(4, 1, "a"), tombstone], Some("a")),
        ];
        for (siblings, expected) in cases {
            assert_eq!(resolved(&LastWriteWins, siblings).as_deref(), expected, "{siblings:?}");
        }
    }

    #[test]
    fn causality_comes_before_clocks() {
        let mut versions = Versions::default();
        versions.write(at(u64::MAX, 1, "from the future"), None).unwrap();
        let concurrent = Sibling { dot: dot(2, 1), ..at(1, 1, "concurrent") };
        versions.write(concurrent, Some(&VersionVector::default())).unwrap();
        let read = resolved(&LastWriteWins, versions.siblings());
        assert_eq!(read.as_deref(), Some("from the future"));

        versions.write(at(2, 2, "in sight of both"), None).unwrap();
        let read = resolved(&LastWriteWins, versions.siblings());
        assert_eq!(read.as_deref(), Some("in sight of both"));
    }

    #[test]
    fn a_function_merges_live_values() {
        let merge = Merge::new(|key: &Key, values: &[&[u8]]| {
            [key.partition(), b"=", &values.join(&b'+')].concat()
        });
        let fleeting = Sibling { expires_at_ms: Some(100), ..at(3, 3, "c") };
        let tombstone = Sibling::tombstone(dot(1, 4), Timestamp::from_ms(4));
        let gone = [fleeting, tombstone];
        assert_eq!(resolved(&merge, &[]), None);
        assert_eq!(resolved(&merge, &gone), None);
        let one = [&[at(1, 1, "a")][..], &gone].concat();
        assert_eq!(resolved(&merge, &one).as_deref(), Some("a"));
        let two = [&[at(1, 1, "a"), at(1, 2, "b")][..], &gone].concat();
        assert_eq!(resolved(&merge, &two).as_deref(), Some("key=a+b"));
    }
}
