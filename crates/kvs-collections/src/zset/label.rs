//! Labels, which order long members that their keys can't tell apart.
//!
//! A new member is compared with its neighbors once, by binary search, and gets a label between theirs. Reads then never
//! sort, however many members share a score and a head.
//!
//! A label is a list of integers in lexicographic order, as in ORDPATH (O'Neil et al., 2004). It grows only when its
//! neighbors leave no gap, so members in random, ascending or descending order need a few integers. Inserting each member
//! between the previous two adds an integer every 32 members, and reaches the limit of a key after about 3,000.

use kvs_core::Result;

use super::corrupt;

/// Precedes each integer.
pub(super) const MORE: u8 = 0x01;
/// Ends a label, so that it sorts before its extensions.
const END: u8 = 0x00;
/// The distance from a single neighbor.
const STEP: u64 = 1 << 32;
/// The first integer at each depth.
const MIDDLE: u64 = 1 << 63;

/// A position among members with the same score and head. A short member has the empty label, which takes no bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Label(Vec<u64>);

impl Label {
    /// Returns a label above `low` and below `high`. The empty label stands for a missing neighbor.
    pub(super) fn between(low: &Self, high: &Self) -> Self {
        let (mut low, mut high) = (low.0.iter().copied(), high.0.iter().copied());
        let (mut label, mut is_below_high) = (Vec::new(), false);
        loop {
            let (below, above) = (low.next(), high.next().filter(|_| !is_below_high));
            let (floor, ceiling) = (below.unwrap_or(0), above.unwrap_or(u64::MAX));
            let half = ceiling.saturating_sub(floor) / 2;
            if half > 0 {
                // No label ends with 0, so there is always a gap below it.
                label.push(match (below, above) {
                    (None, None) => MIDDLE,
                    (Some(_), None) => floor + half.min(STEP),
                    (None, Some(_)) => ceiling - half.min(STEP),
                    (Some(_), Some(_)) => floor + half,
                });
                return Self(label);
            }
            label.push(floor);
            is_below_high |= floor < ceiling;
        }
    }

    /// Appends the label in a form that has the same order.
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        for integer in &self.0 {
            out.push(MORE);
            out.extend_from_slice(&integer.to_be_bytes());
        }
        out.extend((!self.0.is_empty()).then_some(END));
    }

    /// Splits a label off the front of `bytes`.
    pub(super) fn read(mut bytes: &[u8]) -> Result<(Self, &[u8])> {
        let mut label = Vec::new();
        while let [MORE, rest @ ..] = bytes
            && let Some((integer, rest)) = rest.split_first_chunk()
        {
            label.push(u64::from_be_bytes(*integer));
            bytes = rest;
        }
        match bytes {
            [] if label.is_empty() => Ok((Self(label), bytes)),
            [END, rest @ ..] => Ok((Self(label), rest)),
            _ => Err(corrupt("a label is truncated")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Inserts labels at the indexes that `choose` picks for a list of each length. Returns the longest label's length.
    fn depth(count: usize, choose: impl Fn(usize) -> usize) -> usize {
        let (mut labels, none) = (Vec::<Label>::new(), Label::default());
        for len in 0..count {
            let index = choose(len).min(len);
            let low = index.checked_sub(1).map_or(&none, |index| &labels[index]);
            let label = Label::between(low, labels.get(index).unwrap_or(&none));
            labels.insert(index, label);
        }
        let encoded = labels.iter().map(|label| {
            let mut bytes = Vec::new();
            label.write(&mut bytes);
            bytes.push(0xFF);
            assert_eq!(Label::read(&bytes).unwrap(), (label.clone(), &[0xFF][..]));
            bytes
        });
        assert!(encoded.collect::<Vec<_>>().is_sorted_by(|one, next| one < next));
        labels.iter().map(|label| label.0.len()).max().unwrap()
    }

    #[test]
    fn labels_keep_their_order_and_stay_short() {
        assert_eq!(depth(5_000, |len| len), 1, "ascending");
        assert_eq!(depth(5_000, |_| 0), 1, "descending");
        assert_eq!(depth(5_000, |len| len.saturating_sub(1)), 2, "ascending within a gap");
        assert_eq!(depth(5_000, |_| 1), 2, "descending within a gap");
        let random = |len: usize| xxhash_rust::xxh3::xxh3_64(&len.to_be_bytes()) as usize;
        assert!(depth(5_000, |len| random(len) % (len + 1)) <= 3, "random");
        assert!(depth(3_000, |len| len / 2) <= 94, "converging");
    }

    #[test]
    fn there_is_a_label_beyond_the_extreme_integers() {
        let none = Label::default();
        for integers in [vec![1], vec![0, 1], vec![u64::MAX - 1], vec![u64::MAX - 1; 2]] {
            let label = Label(integers);
            assert!(Label::between(&none, &label) < label && label < Label::between(&label, &none));
        }
    }
}
