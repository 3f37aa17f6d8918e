//! Sorting, facet counts, highlights and fuzzy terms, checked against a brute-force scan.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use kvs_search::{Language, SearchError};
use serde_json::json;

use super::matches::{any_word, plain};
use super::*;

/// Indexes all matches, in several segments.
async fn indexed() -> (Vec<Match>, Index<Match>) {
    let store = Shared::memory();
    let (mut matches, index) = (matches(), open(&store, Copies::in_memory()).await.unwrap());
    // The first segment has no document with a score.
    matches.sort_by_key(|one| one.home_score.is_some());
    let (unplayed, played) = matches.split_at(4);
    for part in [unplayed].into_iter().chain(played.chunks(2_000)) {
        index.put(part.iter().map(|one| (one.key(), one))).await.unwrap();
    }
    (matches, index)
}

fn keys(found: kvs_search::Found<Match>) -> Vec<String> {
    found.hits.into_iter().map(|hit| hit.key).collect()
}

#[tokio::test]
async fn matches_come_in_the_order_of_a_field() {
    let (mut matches, index) = indexed().await;
    type By = fn(&Match) -> (Option<i64>, String);
    let by_date: By = |one| (None, one.date.clone());
    let by_division: By = |one| (None, plain(&one.division));
    let by_score: By = |one| (one.home_score, String::new());
    for (field, by) in [("date", by_date), ("division", by_division), ("home_score", by_score)] {
        let is_last = |one: &Match| field == "home_score" && one.home_score.is_none();
        matches.sort_by_cached_key(|one| (is_last(one), by(one), one.key()));
        let found = index.search("*").sort(field).limit(10_000).await.unwrap();
        assert!(keys(found).into_iter().eq(matches.iter().map(Match::key)), "{field}");

        matches.sort_by_cached_key(|one| (is_last(one), Reverse(by(one)), one.key()));
        let mut pages = Vec::new();
        for offset in (0..400).step_by(100) {
            let page = index.search("*").sort_descending(field).limit(100).offset(offset);
            pages.extend(keys(page.await.unwrap()));
        }
        assert!(
            pages.into_iter().eq(matches.iter().take(400).map(Match::key)),
            "{field}, descending"
        );
    }
}

#[tokio::test]
async fn numbers_may_have_a_fraction() {
    let fields = Fields::new().number("rating");
    let index = json_index(&fields).await;
    let ratings = [json!(88.5), json!(9), json!(-3.25), json!(-0.0), json!(1e300), json!(null)];
    for (key, rating) in ratings.iter().enumerate() {
        index.put([(key.to_string(), json!({ "rating": rating }))]).await.unwrap();
    }
    for (query, expected) in [
        ("*", "231045"),
        ("rating:[9 TO 88.5]", "10"),
        ("rating:{9 TO *]", "04"),
        ("rating:88.5", "0"),
        ("rating:0", "3"),
        ("rating:[* TO -3.2]", "2"),
    ] {
        let found = index.search(query).sort("rating").await.unwrap();
        let keys: String = found.hits.into_iter().map(|hit| hit.key).collect();
        assert_eq!(keys, expected, "{query}");
    }
    for (query, problem) in
        [("rating:high", "only be compared with numbers"), ("rating:8*", "is a numeric field")]
    {
        let error = index.search(query).await.unwrap_err().to_string();
        assert!(error.contains(problem), "{error}");
    }
    let refused = index.put([("7", json!({ "rating": "88" }))]).await.unwrap_err().to_string();
    assert!(refused.contains("is not a number"), "{refused}");
}

#[tokio::test]
async fn keywords_are_counted() {
    let (matches, index) = indexed().await;
    let found = index.search("manch*").limit(0).count("division").count("date").await.unwrap();
    let of = |field: fn(&Match) -> &String| {
        let mut counts = BTreeMap::new();
        for one in &matches {
            if any_word(one, |word| word.starts_with("manch")) {
                *counts.entry(field(one).clone()).or_insert(0_u64) += 1;
            }
        }
        let mut counts: Vec<_> = counts.into_iter().collect();
        counts.sort_by_key(|(keyword, count)| (Reverse(*count), plain(keyword)));
        counts
    };
    assert_eq!(found.total, 296);
    assert_eq!(found.counts["division"], of(|one| &one.division));
    assert_eq!(found.counts["date"], of(|one| &one.date));
}

#[tokio::test]
async fn fuzzy_terms_match_similar_words() {
    let (matches, index) = indexed().await;
    for (query, word, letters) in [
        ("salzbrug~", "salzbrug", 1),
        ("kolm~", "kolm", 1),
        ("LÜVERPOL~2", "luverpol", 2),
        ("home_team:salzburk~1 OR away_team:salzburk~1", "salzburk", 1),
    ] {
        let scanned = matches
            .iter()
            .filter(|one| any_word(one, |found| strsim::osa_distance(word, found) <= letters));
        let mut scanned: Vec<_> = scanned.map(Match::key).collect();
        let mut found = keys(index.search(query).limit(10_000).await.unwrap());
        scanned.sort();
        found.sort();
        assert!(!scanned.is_empty() && scanned == found, "{query} finds {}", found.len());
    }
    assert_eq!(index.search("division:bundeslgia~").await.unwrap().total, {
        matches.iter().filter(|one| plain(&one.division) == "bundesliga").count() as u64
    });
}

#[tokio::test]
async fn query_words_are_highlighted() {
    let fields = Fields::new().text("title").text_in("report", Language::English).keyword("team");
    let index = json_index(&fields).await;
    let long = "Nothing happened. ".repeat(50);
    let one = json!({
        "title": "1. FC Köln & M'gladbach", "team": "Köln",
        "report": format!("{long}Two goals, and <b>chances</b>. {long}"),
    });
    index.put([("1", &one)]).await.unwrap();
    for (query, field, expected) in [
        ("koln", "title", "1. FC [Köln] & M'gladbach"),
        ("k?ln OR glad*", "title", "1. FC [Köln] & M'[gladbach]"),
        ("\"fc koln\"", "title", "1. [FC] [Köln] & M'gladbach"),
        ("kolm~ NOT title:mainz", "title", "1. FC [Köln] & M'gladbach"),
    ] {
        let found = index.search(query).highlight().await.unwrap();
        let shown: Vec<_> = found.hits[0].highlights.iter().collect();
        assert_eq!(shown.len(), 1, "{query}");
        assert_eq!(
            (shown[0].0.as_str(), &*shown[0].1.marked("[", "]")),
            (field, expected),
            "{query}"
        );
    }
    // Stemming matches other forms of a word.
    let found = index.search("scored goal OR chance").highlight().await.unwrap();
    assert_eq!(found.total, 0);
    let found = index.search("goal chance").highlight().await.unwrap();
    let shown = found.hits[0].highlights["report"].html();
    assert!(shown.contains("Two <b>goals</b>, and &lt;b&gt;<b>chances</b>&lt;"), "{shown}");
    assert!(shown.len() < 250, "{shown}");
    assert!(index.search("*").await.unwrap().hits[0].highlights.is_empty());
}

#[tokio::test]
async fn words_are_found_however_their_accents_are_written() {
    let fields = Fields::new().text("name").keyword("city");
    let index = json_index(&fields).await;
    let cities = ["İstanbul", "Mu\u{308}nchen", "Πάτρας"];
    let clubs = cities.map(|city| (city, json!({ "name": format!("FK {city} 1"), "city": city })));
    index.put(clubs).await.unwrap();
    for (query, city) in [
        ("istanbul", "İstanbul"),
        ("İSTAN*", "İstanbul"),
        ("city:istanbul", "İstanbul"),
        ("münchen", "Mu\u{308}nchen"),
        ("mu\u{308}nch*", "Mu\u{308}nchen"),
        ("m?nchen", "Mu\u{308}nchen"),
        ("Münchne~", "Mu\u{308}nchen"),
        ("city:MU\u{308}N*", "Mu\u{308}nchen"),
        ("πατρας", "Πάτρας"),
        ("ΠΑΤΡ?Σ", "Πάτρας"),
    ] {
        let found = index.search(query).highlight().await.unwrap();
        let keys: Vec<_> = found.hits.iter().map(|hit| hit.key.as_str()).collect();
        assert_eq!(keys, [city], "{query}");
        // Keyword fields are not highlighted.
        for part in found.hits[0].highlights.values() {
            assert_eq!(part.marked("[", "]"), format!("FK [{city}] 1"), "{query}");
        }
        assert_eq!(found.hits[0].highlights.is_empty(), query.starts_with("city"), "{query}");
    }
}

#[tokio::test]
async fn adjacent_terms_must_all_match() {
    let (matches, index) = indexed().await;
    let has = |one: &Match, wanted: &str| any_word(one, |word| word == wanted);
    type Is<'a> = &'a dyn Fn(&Match) -> bool;
    let cases: [(&str, Is<'_>); 12] = [
        ("salzburg OR linz home_score:[5 TO *]", &|one| {
            (has(one, "salzburg") || has(one, "linz")) && one.home_score >= Some(5)
        }),
        ("date:2015* köln OR mainz", &|one| {
            (has(one, "koln") || has(one, "mainz")) && one.date.starts_with("2015")
        }),
        ("köln OR mainz home_score:1 OR home_score:2", &|one| {
            (has(one, "koln") || has(one, "mainz")) && matches!(one.home_score, Some(1 | 2))
        }),
        ("köln AND mainz date:2015*", &|one| {
            has(one, "koln") && has(one, "mainz") && one.date.starts_with("2015")
        }),
        ("köln || mainz date:2015*", &|one| {
            (has(one, "koln") || has(one, "mainz")) && one.date.starts_with("2015")
        }),
        ("köln | mainz", &|one| has(one, "koln") || has(one, "mainz")),
        ("köln && !mainz", &|one| has(one, "koln") && !has(one, "mainz")),
        ("köln home_score:[* TO *]", &|one| has(one, "koln") && one.home_score.is_some()),
        ("NOT home_score:[* TO *]", &|one| one.home_score.is_none()),
        ("home_team:*", &|_| true),
        ("division:>=\"serie a\" köln OR roma", &|one| {
            plain(&one.division).as_str() >= "serie a" && (has(one, "koln") || has(one, "roma"))
        }),
        ("division:[\"la liga\" TO \"serie a\"]", &|one| {
            ("la liga"..="serie a").contains(&plain(&one.division).as_str())
        }),
    ];
    for (query, is_wanted) in cases {
        let expected = matches.iter().filter(|one| is_wanted(one)).count() as u64;
        assert_eq!(index.search(query).limit(0).await.unwrap().total, expected, "{query}");
    }
}

#[tokio::test]
async fn a_purely_negative_query_matches_all_other_documents() {
    let (matches, index) = indexed().await;
    let in_cologne = |one: &&Match| any_word(one, |word| word == "koln");
    let others = (matches.len() - matches.iter().filter(in_cologne).count()) as u64;
    for query in
        ["NOT köln", "* AND (NOT köln)", "-köln", "(NOT köln) home_score:[0 TO *] OR (NOT köln)"]
    {
        assert_eq!(index.search(query).await.unwrap().total, others, "{query}");
    }
}

#[tokio::test]
async fn a_group_of_ranges_can_be_negated() {
    let (matches, index) = indexed().await;
    for (home, away) in (0..4).flat_map(|home| (0..4).map(move |away| (home, away))) {
        let is_left_out = |one: &&Match| {
            one.home_score.is_some_and(|score| (home..=home + 1).contains(&score))
                && one.away_score == Some(away)
        };
        let others = (matches.len() - matches.iter().filter(is_left_out).count()) as u64;
        let both = format!("home_score:[{home} TO {}] AND away_score:[{away} TO {away}]", home + 1);
        for query in [format!("NOT ({both})"), format!("* -({both})^2"), format!("-(({both}))")] {
            assert_eq!(index.search(&query).await.unwrap().total, others, "{query}");
        }
    }
}

#[tokio::test]
async fn invalid_searches_are_rejected() {
    let (_, index) = indexed().await;
    for (search, reason) in [
        (
            index.search("*").sort("home_team"),
            "only these fields can be sorted by: away_score, date, division",
        ),
        (index.search("*").sort("none"), "only these fields can be sorted by"),
        (index.search("*").count("home_score"), "only these fields can be counted: date, division"),
    ] {
        match search.await {
            Err(SearchError::Field { problem, .. }) => {
                assert!(problem.contains(reason), "{problem}")
            }
            other => panic!("{reason}: {other:?}"),
        }
    }
    let long = format!("{}~", "x".repeat(65));
    let many: String = (0..200).map(|n| format!("a{n}* ")).collect();
    for (query, reason) in [
        ("wien~3", "edit distance can be at most 2"),
        ("home_score:2~", "is an integer field"),
        (&long, "at most 64 letters"),
        (&many, "too many words with"),
        ("*a?????????????????", "too many * and ?"),
    ] {
        match index.search(query).await {
            Err(SearchError::Query { problem, .. }) => {
                assert!(problem.contains(reason), "{problem}")
            }
            other => panic!("{query}: {other:?}"),
        }
    }
}
