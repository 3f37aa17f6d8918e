//! A seeded catalog of film titles, and the ways in which people type them. The benchmark uses it too.

use std::collections::HashSet;

/// Each `$` is followed by the letter of a word list.
const PATTERNS: &str = "$N|$N|$P|$R|$R|The $N|The $N|The $R|The $A $N|The $A $N|$A $N|$A $N|$A $Ns|\
    $N of the $N|The $N of $R|$N and $N|$N & $N|$P's $N|$P $R|$P O'$R|$A $N $S|$R $S|\
    $R: The $A $N|$A $N - Part $S|$N-$N|The $N-$N|A $N in $R|Who $V the $N?|I $V a $N!|\
    The $N Who $V $P|Dr. $R|Mr. & Mrs. $R|$I $R|$A $N ($Y)|$P, $P and the $N|$R/$R|$F $F|La $F de $R";
const NOUNS: &str = "Man Night Love Day House World Girl King Story Life War City Game Heart Time Star \
    Woman Road Dream River Moon Shadow Secret Island Summer Street Ghost Fire Water Angel Dog Cat Sea Sun \
    Boy Queen Devil Blood Money Winter Garden Stranger Hunter Dragon Kingdom Journey Mountain Brother \
    Sister Father Mother Wedding Soldier Machine Planet Spider Monster Doctor Window Mirror Bridge Castle \
    Desert Forest Storm Silence Promise Revenge Return Escape Legend Mission Paradise Prisoner Detective \
    Adventure Christmas Chronicle Champion Goalkeeper Conspiracy Apocalypse Experiment Lighthouse";
const ADJECTIVES: &str = "Last Dark Little Big Black Dead Great Lost Red Good Bad New Old Wild Blue \
    First Final Long White Golden Silent Hidden Broken Perfect American Beautiful Dangerous Invisible \
    Eternal Frozen Burning Crazy Sweet Lonely Savage Electric Forgotten Incredible Magnificent";
const VERBS: &str =
    "Loved Killed Saw Knew Stole Shot Married Framed Found Saved Followed Remembered";
const PEOPLE: &str = "Harry Anna Jack Mary Amélie José Zoë Léon Björn Renée Søren Charlie Alice Tom \
    Chloé Andrés Łucja Frankie Johnny Eleanor Jean-Luc Matilda Oliver Günter Inês Sam";
const FOREIGN: &str =
    "Vie Été Corazón Mañana Forêt Rêve Cité Niño Straße Mädchen Coração Città Noël Água";
const INITIALS: &str = "F.C. L.A. U.S. S.O.S. A.I. D.C. R.I.P.";
const SEQUELS: &str = "2 3 4 II III IV";
/// The parts of the rare words that stand for surnames and places.
const SYLLABLES: &str = "mar bar ken wick low ton ber gan del ri sa mon tal vor ash ford lin ca ro \
    hal den ster mi na bro wen cas tel por vik ga dor el ly pen thorn ju no qui zan";

/// A SplitMix64 generator.
pub(super) struct Rng(pub(super) u64);

impl Rng {
    /// Returns a number below `end`.
    pub(super) fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (mixed ^ (mixed >> 31)) % end
    }

    fn index(&mut self, end: usize) -> usize {
        self.below(end as u64) as usize
    }

    /// Picks a word of `list`. Earlier words are more likely.
    fn pick(&mut self, list: &'static str) -> &'static str {
        let most = self.index(list.split(' ').count()) + 1;
        list.split(' ').nth(self.index(most)).unwrap_or_default()
    }
}

/// Returns `count` different titles.
pub(super) fn titles(count: usize) -> Vec<String> {
    let (mut rng, mut seen) = (Rng(1), HashSet::new());
    let patterns: Vec<_> = PATTERNS.split('|').collect();
    let all = std::iter::repeat_with(|| {
        let pattern = patterns.get(rng.index(patterns.len())).copied().unwrap_or_default();
        let mut parts = pattern.split('$');
        let start = parts.next().unwrap_or_default().to_owned();
        parts.fold(start, |title, part| {
            let (list, rest) = part.split_at(1);
            title + &word(list, &mut rng) + rest
        })
    });
    all.filter(|title| seen.insert(title.clone())).take(count).collect()
}

fn word(list: &str, rng: &mut Rng) -> String {
    let list = match list {
        "N" => NOUNS,
        "A" => ADJECTIVES,
        "V" => VERBS,
        "P" => PEOPLE,
        "F" => FOREIGN,
        "I" => INITIALS,
        "S" => SEQUELS,
        "Y" => return (1950 + rng.below(75)).to_string(),
        _ => {
            let name: String = (0..2 + rng.below(3)).map(|_| rng.pick(SYLLABLES)).collect();
            let (first, rest) = name.split_at(1);
            return first.to_uppercase() + rest;
        }
    };
    rng.pick(list).to_owned()
}

/// A way to type a title.
pub(super) struct Typing {
    pub(super) name: &'static str,
    /// The target: the percentage of titles that must be among the first three hits.
    pub(super) percent_min: u32,
    /// Returns the typed text, or `None` if the title can't be typed this way.
    pub(super) text: fn(&str, &mut Rng) -> Option<String>,
}

pub(super) const TYPINGS: [Typing; 3] = [
    Typing { name: "exact title", percent_min: 99, text: |title, _| Some(title.to_owned()) },
    Typing { name: "one typo", percent_min: 90, text: with_typo },
    Typing { name: "last word cut off", percent_min: 90, text: cut_off },
];

/// Inserts, deletes, replaces or swaps a character anywhere, even in a short word or at a space.
fn with_typo(title: &str, rng: &mut Rng) -> Option<String> {
    let mut letters: Vec<char> = title.to_lowercase().chars().collect();
    let (at, other) = (rng.index(letters.len() - 1), char::from(b'a' + rng.below(26) as u8));
    match rng.below(4) {
        0 => letters.insert(at, other),
        1 => drop(letters.remove(at)),
        2 => *letters.get_mut(at)? = other,
        _ => letters.swap(at, at + 1),
    }
    Some(letters.into_iter().collect())
}

/// Removes up to half of the last word, if it has at least four letters.
fn cut_off(title: &str, rng: &mut Rng) -> Option<String> {
    let title = title.trim_end_matches(|letter: char| !letter.is_alphanumeric());
    let last = title.chars().rev().take_while(|letter| letter.is_alphanumeric()).count();
    let kept = (last >= 4).then(|| title.chars().count() - 1 - rng.index(last / 2))?;
    Some(title.to_lowercase().chars().take(kept).collect())
}
