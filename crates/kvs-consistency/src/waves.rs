//! Limits how many large replies a list of concurrent commands can produce at once.
//!
//! A reply's size is unknown until its command has run. A list that names one large entity many times would hold a copy of
//! it for every command in flight, so such a list runs in *waves*, one after another.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use futures_util::stream::{self, BoxStream, StreamExt};

use crate::registry::Command;

/// The maximum number of items with the same key in one wave.
const REPEATS_MAX: usize = 4;

/// Splits `items` into consecutive waves, in each of which a `key` occurs only a few times.
pub fn into_waves<T, K: Hash + Eq + ?Sized>(
    mut items: Vec<T>,
    key: impl Fn(&T) -> &K,
) -> Vec<Vec<T>> {
    if items.len() <= REPEATS_MAX {
        return vec![items];
    }
    let (mut starts, mut repeats) = (Vec::new(), HashMap::new());
    for (index, item) in items.iter().enumerate() {
        let count = repeats.entry(key(item)).or_insert(0);
        *count += 1;
        if *count > REPEATS_MAX {
            repeats = HashMap::from([(key(item), 1)]);
            starts.push(index);
        }
    }
    let mut waves = Vec::from_iter(starts.into_iter().rev().map(|start| items.split_off(start)));
    waves.push(items);
    waves.reverse();
    waves
}

/// Runs up to `concurrency` commands at once, but few whose replies could repeat the same data. Streams the results in order.
pub(crate) fn in_waves<'a, F>(
    commands: Vec<(Arc<[u8]>, Command)>,
    concurrency: usize,
    run: impl Fn((Arc<[u8]>, Command)) -> F + Clone + Send + 'a,
) -> BoxStream<'a, F::Output>
where
    F: Future<Output: Send> + Send + 'a,
{
    // No entity has the empty name.
    let waves = into_waves(
        commands,
        |(name, command)| if command.repeats_data() { &[][..] } else { &name[..] },
    );
    let run_wave = move |wave| stream::iter(wave).map(run.clone()).buffered(concurrency);
    stream::iter(waves).flat_map(run_wave).boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_repeated_keys_start_a_new_wave() {
        let split = |text: &str| {
            let waves = into_waves(text.chars().collect(), |letter| letter);
            Vec::from_iter(waves.into_iter().map(String::from_iter))
        };
        assert_eq!(split("abcdefgabc"), ["abcdefgabc"]);
        assert_eq!(split("abaaacabaaaa"), ["abaaac", "abaaa", "a"]);
    }
}
