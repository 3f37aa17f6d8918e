//! Text search, and the analysis that it relies on.

use kvs_core::stream;
use kvs_search::{Language, Search, SearchError};
use serde_json::{Value, json};

use super::catalog::{Rng, TYPINGS, titles};
use super::*;

/// Indexes the documents in two segments, with their titles as keys.
async fn indexed(fields: Fields, documents: Vec<Value>) -> Index<Value> {
    let index = json_index(&fields).await;
    for part in documents.chunks(documents.len().div_ceil(2)) {
        index.put(part.iter().map(|it| (it["title"].as_str().unwrap(), it))).await.unwrap();
    }
    index
}

async fn of_titles(fields: Fields, titles: &str) -> Index<Value> {
    indexed(fields, titles.split('|').map(|title| json!({ "title": title })).collect()).await
}

/// Returns the keys of the hits, separated by `|`.
pub(super) async fn keys(search: Search<Value>) -> String {
    let hits = search.await.unwrap().hits;
    assert!(hits.is_sorted_by(|a, b| a.score >= b.score), "{hits:?}");
    hits.into_iter().map(|hit| hit.key).collect::<Vec<_>>().join("|")
}

#[tokio::test]
async fn typed_text_is_ranked() {
    let titles = "Barlow|Marlowe|At Marlow|Marlow|North Rovers - Mill Lane|Mill Lane - North Rovers|\
        Valley Cup: The Final|Kit O'Neill|Spider-Man|Spider-Man 2|A Spiderman Story|F.C. Porto|FC Basel|\
        Mad|Mad Max|Max Mad|Cat|Car|Apollo 1970|The Matrix|Manchester";
    let index = of_titles(Fields::new().text("title"), titles).await;
    for (text, expected) in [
        // Whole field, exact, prefix, typo.
        ("marlow", "Marlow|At Marlow|Marlowe|Barlow"),
        ("North Rovers - Mill Lane", "North Rovers - Mill Lane|Mill Lane - North Rovers"),
        ("mill lane north ro", "Mill Lane - North Rovers|North Rovers - Mill Lane"),
        ("Valley Cup: The Final", "Valley Cup: The Final"),
        ("mad ma", "Mad Max|Mad|Max Mad"),
        // Punctuation and spaces.
        ("oneill", "Kit O'Neill"),
        ("spiderman", "Spider-Man|Spider-Man 2|A Spiderman Story"),
        ("spiderman 2", "Spider-Man 2"),
        ("spider man", "Spider-Man|Spider-Man 2|A Spiderman Story"),
        ("fc porto", "F.C. Porto"),
        ("F.C. Basel", "FC Basel"),
        ("valleycup", "Valley Cup: The Final"),
        ("valleyxcup", "Valley Cup: The Final"),
        // Typos depend on the length of the word.
        ("cat", "Cat"),
        ("1971", ""),
        ("mtarix", "The Matrix"),
        ("mtarxi", ""),
        ("mnachestre", "Manchester"),
        ("mnaches", "Manchester"),
        // Fallbacks.
        ("teh matrix", "The Matrix"),
        ("teh mtarix", "The Matrix"),
        ("the matrix reloaded", "The Matrix"),
        ("zzz qqq", ""),
    ] {
        assert_eq!(keys(index.search_text(text)).await, expected, "{text}");
    }
    assert_eq!(keys(index.search("marlow~")).await, "At Marlow|Marlow|Barlow|Marlowe");
    let found = index.search_text("spidrman 2").highlight().await.unwrap();
    assert_eq!(found.hits[0].highlights["title"].marked("[", "]"), "[Spider]-[Man] [2]");
    index.delete(["Marlow"]).await.unwrap();
    assert_eq!(keys(index.search_text("marlow").offset(1).limit(1)).await, "Marlowe");
}

#[tokio::test]
async fn no_text_is_refused() {
    let index = of_titles(Fields::new().text("title"), "AND|Title").await;
    let (long, many) = ("é".repeat(100_000), "and ".repeat(5_000));
    for (text, total) in
        [("", 2), ("\"(*", 2), ("AND", 1), ("title:[", 1), ("\0\u{5b0}", 2), (&long, 0), (&many, 1)]
    {
        assert_eq!(index.search_text(text).highlight().await.unwrap().total, total, "{text:.20}");
    }
}

#[tokio::test]
async fn weights_ties_and_filters() {
    let fields = Fields::new().text("title").text("cast").integer("votes").keyword("genre");
    let documents = vec![
        json!({ "title": "Paris Blues", "votes": 5, "genre": "drama" }),
        json!({ "title": "Midnight in Paris", "votes": 7, "genre": "comedy" }),
        json!({ "title": "Wax", "cast": ["Ann Lee", "Paris Hill"], "votes": 9, "genre": "drama" }),
        json!({ "title": "Paris Hill Stories" }),
    ];
    let index = indexed(fields, documents).await;
    let paris = || index.search_text("paris").tie_break("votes");
    for (search, expected) in [
        (paris(), "Wax|Midnight in Paris|Paris Blues|Paris Hill Stories"),
        (paris().weight("title", 2.0), "Midnight in Paris|Paris Blues|Paris Hill Stories|Wax"),
        (paris().weight("title", 0.0), "Wax"),
        (paris().filter("genre:drama"), "Wax|Paris Blues"),
        (paris().filter(" ").limit(2), "Wax|Midnight in Paris"),
        (paris().sort("votes").limit(2), "Paris Blues|Midnight in Paris"),
        (index.search("paris").filter("votes:<6"), "Paris Blues"),
        (index.search_text("").tie_break("votes").limit(2), "Wax|Midnight in Paris"),
        // An item of a list is a whole value.
        (index.search_text("paris hill").weight("title", 2.0), "Wax|Paris Hill Stories"),
    ] {
        assert_eq!(keys(search).await, expected);
    }
    let found = paris().count("genre").limit(0).await.unwrap();
    assert_eq!((found.total, &found.counts["genre"][0]), (4, &("drama".to_owned(), 2)));
    for search in [
        paris().weight("votes", 2.0),
        paris().weight("title", f32::NAN),
        paris().tie_break("genre"),
        index.search("paris").weight("title", 2.0),
    ] {
        assert!(matches!(search.await, Err(SearchError::Field { .. })));
    }
}

#[tokio::test]
async fn cjk_words_are_found_inside_longer_text() {
    let titles = "FC東京の試合|京都|東京|红河星光足球俱乐部|서울특별시";
    let index = of_titles(Fields::new().text("title"), titles).await;
    for (text, expected) in [
        ("東京", "東京|FC東京の試合"),
        ("fc東京", "FC東京の試合"),
        ("都", "京都"),
        ("足球俱乐部", "红河星光足球俱乐部"),
        ("서울", "서울특별시"),
        ("京都府", ""),
    ] {
        assert_eq!(keys(index.search_text(text)).await, expected, "{text}");
        assert_eq!(keys(index.search(text)).await, expected, "{text}");
    }
    assert_eq!(keys(index.search("红河星*")).await, "红河星光足球俱乐部");
    let found = index.search_text("星光足球").highlight().await.unwrap();
    assert_eq!(found.hits[0].highlights["title"].marked("[", "]"), "红河[星光足球]俱乐部");
}

#[tokio::test]
async fn stems_match_with_and_without_accents() {
    for (language, title, queries) in [
        (Language::French, "blessée", ["blessé", "blessee"]),
        (Language::French, "gagnee", ["gagnée", "gagnee"]),
        (Language::Turkish, "maçı", ["maç", "MAÇIN"]),
        (Language::Spanish, "perdió", ["perder", "perdio"]),
    ] {
        let index = of_titles(Fields::new().text_in("title", language), title).await;
        for query in queries {
            assert_eq!(keys(index.search(query)).await, title, "{query}");
            assert_eq!(keys(index.search_text(query)).await, title, "{query}");
        }
    }
    let index = of_titles(Fields::new().text_in("title", Language::English), "Runs|Running").await;
    assert_eq!(keys(index.search_text("running")).await, "Running|Runs");
    assert_eq!(keys(index.search_text("runn")).await, "Running|Runs");
}

#[tokio::test]
async fn a_stream_returns_all_hits_in_key_order() {
    let mut titles: Vec<_> = (0..10_050).map(|n| format!("cup {n}")).collect();
    let index = of_titles(Fields::new().text("title"), &titles.join("|")).await;
    titles.sort();
    for search in [index.search("cup"), index.search_text("cu")] {
        let (mut hits, mut keys) = (search.stream(), Vec::new());
        while let Some(hit) = stream::next(&mut hits).await {
            keys.push(hit.unwrap().key);
        }
        assert!(keys == titles, "{} hits", keys.len());
    }
}

/// A sample of what `cargo xtask bench search` measures.
#[tokio::test]
async fn the_wanted_title_is_among_the_first_three() {
    let (catalog, mut rng) = (titles(5_000), Rng(7));
    let index = of_titles(Fields::new().text("title"), &catalog.join("|")).await;
    for typing in TYPINGS {
        let (mut typed, mut missed) = (0, Vec::new());
        for title in catalog.iter().step_by(40) {
            let Some(text) = (typing.text)(title, &mut rng) else { continue };
            let found = keys(index.search_text(&text).limit(3)).await;
            typed += 1;
            if found.split('|').all(|key| key != title) {
                missed.push(format!("{text:?} finds {found:?}, not {title:?}"));
            }
        }
        let percent = 100 * (typed - missed.len()) / typed;
        assert!(percent >= typing.percent_min as usize, "{}: {missed:#?}", typing.name);
    }
}

#[tokio::test]
async fn a_filter_can_name_any_field() {
    let fields = Fields::new().text("title").integer("3P").number("FG%").keyword("Major Genre");
    let documents = vec![
        json!({ "title": "Hoops", "3P": 3, "FG%": 0.5, "Major Genre": "Drama" }),
        json!({ "title": "Hoosiers" }),
    ];
    let index = indexed(fields, documents).await;
    for filter in ["3P:3", "FG%:>0.4", r"Major\ Genre:drama", r"3P:[1 TO 4] Major\ Genre:dra*"] {
        assert_eq!(keys(index.search_text("hoo").filter(filter)).await, "Hoops", "{filter}");
    }
}
