//! Query results, checked against a brute-force scan.

use super::*;

/// Folds case and accents.
pub(crate) fn plain(text: &str) -> String {
    let text = text.to_lowercase();
    let letters = text.chars().map(|letter| match letter {
        'á' | 'à' | 'â' | 'ä' | 'ã' | 'å' => "a".to_owned(),
        'é' | 'è' | 'ê' | 'ë' => "e".to_owned(),
        'í' | 'ì' | 'î' | 'ï' => "i".to_owned(),
        'ó' | 'ò' | 'ô' | 'ö' | 'õ' | 'ø' => "o".to_owned(),
        'ú' | 'ù' | 'û' | 'ü' => "u".to_owned(),
        'ç' => "c".to_owned(),
        'ñ' => "n".to_owned(),
        'ß' => "ss".to_owned(),
        letter => letter.to_string(),
    });
    letters.collect()
}

fn words(text: &str) -> Vec<String> {
    let text = plain(text);
    text.split(|letter: char| !letter.is_alphanumeric())
        .filter(|word| !word.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Returns whether any word of either team's name satisfies `is`.
pub(crate) fn any_word(one: &Match, is: impl Fn(&str) -> bool) -> bool {
    [&one.home_team, &one.away_team].iter().any(|team| words(team).iter().any(|word| is(word)))
}

type Predicate = fn(&Match) -> bool;

/// Each query, its number of hits (0 if unchecked), and the equivalent predicate.
const QUERIES: &[(&str, u64, Predicate)] = &[
    ("köln", 102, |one| any_word(one, |word| word == "koln")),
    ("KOLN", 102, |one| any_word(one, |word| word == "koln")),
    ("manch*", 296, |one| any_word(one, |word| word.starts_with("manch"))),
    ("*burg", 562, |one| any_word(one, |word| word.ends_with("burg"))),
    ("\"austria wien\"", 144, |one| {
        let next = |team: &str| words(team).windows(2).any(|two| two == ["austria", "wien"]);
        next(&one.home_team) || next(&one.away_team)
    }),
    ("division:\"serie a\"", 1_523, |one| plain(&one.division) == "serie a"),
    ("home_score:[0 TO *]", 6_504, |one| one.home_score.is_some()),
    ("* NOT home_score:[0 TO *]", 4, |one| one.home_score.is_none()),
    ("salzburg AND home_score:[5 TO *]", 14, |one| {
        any_word(one, |word| word == "salzburg") && one.home_score >= Some(5)
    }),
    ("date:2015-08*", 0, |one| one.date.starts_with("2015-08")),
    ("date:[2015-08-01 TO 2015-08-31]", 0, |one| one.date.starts_with("2015-08")),
    ("köln OR mainz", 0, |one| any_word(one, |word| word == "koln" || word == "mainz")),
    ("köln -home_team:köln", 0, |one| {
        any_word(one, |word| word == "koln") && !words(&one.home_team).contains(&"koln".to_owned())
    }),
    ("*", 6_508, |_| true),
];

async fn check(index: &Index<Match>, matches: &[Match], place: &str) {
    for (query, expected, predicate) in QUERIES {
        let found = index.search(*query).limit(10_000).await.unwrap();
        let mut keys: Vec<String> = found.hits.iter().map(|hit| hit.key.clone()).collect();
        let mut scanned: Vec<String> =
            matches.iter().filter(|one| predicate(one)).map(Match::key).collect();
        keys.sort();
        scanned.sort();
        assert_eq!(keys, scanned, "{place}: {query}");
        assert_eq!(found.total, scanned.len() as u64, "{place}: {query}");
        assert!(
            *expected == 0 || found.total == *expected,
            "{place}: {query} finds {}",
            found.total
        );
        assert!(found.hits.iter().all(|hit| hit.record.key() == hit.key), "{place}: {query}");
    }
}

#[tokio::test]
async fn queries_agree_with_a_brute_force_scan() {
    let dir = tempfile::tempdir().unwrap();
    let store = Shared::dir(dir.path());
    let matches = matches();
    let index = open(&store, store.copies()).await.unwrap();
    index.put(matches.iter().map(|one| (one.key(), one))).await.unwrap();
    check(&index, &matches, "the writer").await;

    // Many small writes cause many segments, and merges.
    for part in matches.chunks(matches.len() / 12) {
        index.put(part.iter().map(|one| (one.key(), one))).await.unwrap();
    }
    check(&index, &matches, "after merges").await;
    let elsewhere = open(&store, Copies::in_memory()).await.unwrap();
    check(&elsewhere, &matches, "another process").await;
    drop(index);
    let again = open(&store, store.copies()).await.unwrap();
    check(&again, &matches, "after a restart, with the existing local copy").await;
}

#[tokio::test]
async fn pages_have_no_gaps_and_no_repetitions() {
    let store = Shared::memory();
    let (matches, index) = (matches(), open(&store, Copies::in_memory()).await.unwrap());
    for part in matches.chunks(2_000) {
        index.put(part.iter().map(|one| (one.key(), one))).await.unwrap();
    }
    let mut keys = Vec::new();
    for offset in (0..).step_by(50) {
        let page = index.search("wien").limit(50).offset(offset).await.unwrap();
        if page.hits.is_empty() {
            assert_eq!(keys.len() as u64, page.total);
            break;
        }
        keys.extend(page.hits.into_iter().map(|hit| hit.key));
    }
    let all = index.search("wien").limit(10_000).await.unwrap();
    assert!(all.hits.into_iter().map(|hit| hit.key).eq(keys));
}
