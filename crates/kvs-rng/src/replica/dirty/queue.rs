//! The position and the age of one bucket's dirty keys.

use std::ops::Range;

use tokio::time::Instant;

/// The rows of a bucket that wait for a copy. A number is never reused during a run, and some numbers may have no row.
#[derive(Default)]
pub(super) struct Queue {
    pub(super) rows: Range<u64>,
    /// No row is older than this. `None` if their age is unknown, as after a restart.
    pub(super) since: Option<Instant>,
    /// The end of the rows at a recent read, and the time of that read. Later rows are younger.
    read: Option<(u64, Instant)>,
}

impl Queue {
    pub(super) fn len(&self) -> u64 {
        self.rows.end - self.rows.start
    }

    /// Appends the rows up to `end`, whose changes are no older than `since`.
    pub(super) fn extend(&mut self, end: u64, since: Option<Instant>) {
        if self.rows.is_empty() || since.is_none() {
            (self.since, self.read) = (since, None);
        }
        self.rows.end = self.rows.end.max(end);
    }

    /// Returns the numbers of the first `count` rows from `from` on.
    pub(super) fn read(&mut self, from: u64, count: u64) -> Range<u64> {
        let start = from.clamp(self.rows.start, self.rows.end);
        let end = self.rows.end.min(start.saturating_add(count));
        // A backlog keeps its first read, or its age would never advance.
        if self.read.is_none() || end == self.rows.end {
            self.read = Some((self.rows.end, Instant::now()));
        }
        start..end
    }

    /// Removes the rows before `end`, and returns their numbers.
    pub(super) fn clear(&mut self, end: u64) -> Range<u64> {
        let end = end.clamp(self.rows.start, self.rows.end);
        if let Some((_, read_at)) = self.read.take_if(|(read_end, _)| *read_end <= end) {
            self.since = Some(read_at);
        }
        std::mem::replace(&mut self.rows.start, end)..end
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_age_advances_under_a_constant_load() {
        let (mut queue, began) = (Queue::default(), Instant::now());
        queue.extend(4, Some(began));
        advance(Duration::from_secs(1)).await;
        let first_read = Instant::now();
        assert_eq!(queue.read(0, 2), 0..2);
        queue.extend(6, Some(Instant::now()));
        assert_eq!((queue.clear(2), queue.since), (0..2, Some(began)));

        advance(Duration::from_secs(1)).await;
        assert_eq!(queue.read(0, 2), 2..4);
        assert_eq!((queue.clear(4), queue.since), (2..4, Some(first_read)));
        assert!(queue.clear(2).is_empty(), "a late request changes nothing");
        assert_eq!(queue.len(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn rows_of_an_unknown_age_hide_an_earlier_read() {
        let mut queue = Queue::default();
        queue.extend(1, Some(Instant::now()));
        queue.read(0, 10);
        queue.extend(2, None);
        assert_eq!((queue.clear(1), queue.since), (0..1, None));
    }
}
