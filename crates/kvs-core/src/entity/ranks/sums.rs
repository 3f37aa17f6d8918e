//! Prefix sums over the key counts of blocks.

/// The number of blocks that share one subtotal. Ten million keys make about 200 groups.
const GROUP: usize = 128;

/// A list of counts with a subtotal for each group of them, so that a prefix sum takes a few hundred additions.
#[derive(Default)]
pub(super) struct Sums {
    counts: Vec<u32>,
    groups: Vec<u64>,
}

impl Sums {
    pub(super) fn get(&self, at: usize) -> usize {
        self.counts.get(at).map_or(0, |count| *count as usize)
    }

    pub(super) fn set(&mut self, at: usize, new: usize) {
        let new = u32::try_from(new).unwrap_or(u32::MAX);
        if let Some((count, group)) = self.counts.get_mut(at).zip(self.groups.get_mut(at / GROUP)) {
            *group = *group + u64::from(new) - u64::from(std::mem::replace(count, new));
        }
    }

    /// Inserts a count of 0.
    pub(super) fn insert(&mut self, at: usize) {
        self.counts.insert(at, 0);
        self.regroup(at);
    }

    pub(super) fn remove(&mut self, at: usize) {
        self.counts.remove(at);
        self.regroup(at);
    }

    /// Returns the sum of the counts before `at`.
    pub(super) fn before(&self, at: usize) -> u64 {
        let first = at / GROUP * GROUP;
        let within = self.counts.get(first..at.min(self.counts.len())).unwrap_or_default();
        self.groups.iter().take(at / GROUP).sum::<u64>() + sum(within)
    }

    /// Returns the block that contains rank `position`, and the sum before that block. Beyond the end, the block is
    /// beyond the last one.
    pub(super) fn find(&self, position: u64) -> (usize, u64) {
        let (groups, before) = skip(self.groups.iter().copied(), 0, position);
        let counts = self.counts.iter().skip(groups * GROUP).map(|count| u64::from(*count));
        let (blocks, before) = skip(counts, before, position);
        (groups * GROUP + blocks, before)
    }

    /// Recomputes the subtotals from the group of block `at` on.
    fn regroup(&mut self, at: usize) {
        self.groups.truncate(at / GROUP);
        self.groups.extend(self.counts.chunks(GROUP).skip(at / GROUP).map(sum));
    }
}

fn sum(counts: &[u32]) -> u64 {
    counts.iter().map(|count| u64::from(*count)).sum()
}

/// Adds `counts` to `total` while it stays at most `position`. Returns how many were added, and the total.
fn skip(counts: impl Iterator<Item = u64>, mut total: u64, position: u64) -> (usize, u64) {
    let mut added = 0;
    for count in counts {
        if total + count > position {
            break;
        }
        (added, total) = (added + 1, total + count);
    }
    (added, total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_equal_those_of_a_plain_list() {
        let (mut sums, mut model) = (Sums::default(), Vec::new());
        for step in 0..600_usize {
            let at = step * 7_919 % (model.len() + 1);
            sums.insert(at);
            sums.set(at, step % 5);
            model.insert(at, step as u64 % 5);
            if step % 3 == 2 {
                sums.remove(at / 2);
                model.remove(at / 2);
            }
        }
        let mut before = 0;
        for (at, count) in model.iter().enumerate() {
            assert_eq!(sums.before(at), before);
            (before..before + count).for_each(|rank| assert_eq!(sums.find(rank), (at, before)));
            before += count;
        }
        assert_eq!(sums.before(model.len()), before);
        assert!(sums.find(before).0 >= model.len());
    }
}
