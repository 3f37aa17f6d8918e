//! Invalid queries, fields and documents are rejected with a reason.

use kvs_search::SearchError;
use serde_json::json;

use super::*;

#[tokio::test]
async fn syntax_errors_report_their_position() {
    let store = Shared::memory();
    let index = open(&store, Copies::in_memory()).await.unwrap();
    let one = Match {
        home_team: "M'gladbach".to_owned(),
        away_team: "'s-Hertogenbosch, 10:30, http://x.de/a".to_owned(),
        ..matches().remove(0)
    };
    index.put([("final", &one)]).await.unwrap();
    for query in [
        "M'gladbach",
        "m'glad*",
        "home_team:M'gladbach",
        "gladbach",
        "home_score:2",
        "'s-Hertogenbosch",
        "away_team:'s-hertogenb*",
        "away_team:10:30",
        "http://x.de",
    ] {
        assert_eq!(index.search(query).await.unwrap().total, 1, "{query}");
    }
    let deep = "(".repeat(3_000);
    let negated = format!("{} wien", "NOT ".repeat(900));
    let long = "wien ".repeat(1_000);
    for (query, place, reason) in [
        ("home_taem:wien", 1, "home_team: text"),
        ("wien AND", 6, "nothing after AND"),
        ("(wien", 6, "expected ')'"),
        ("köln AND", 6, "nothing after AND"),
        ("(köln", 6, "expected ')'"),
        ("wien home_score:many", 6, "home_score can only be compared with 64-bit integers"),
        ("OR wien", 1, "nothing before OR"),
        ("wien ||", 6, "nothing after ||"),
        ("wien <5", 6, "no field before <"),
        ("wien /linz", 6, "needs quotation marks"),
        ("wien)", 5, "need quotation marks"),
        ("10:30", 1, "in quotation marks"),
        ("wien OR linz home_score:many", 14, "64-bit integers"),
        (&deep, 65, "64 parentheses"),
        (&negated, 257, "64 NOT operators"),
        (&long, 1, "5000 bytes"),
    ] {
        match index.search(query).await {
            Err(SearchError::Query { at, problem }) => {
                assert!(at == place && problem.contains(reason), "{query:.40}: at {at}, {problem}");
            }
            other => panic!("{query:.40}: {other:?}"),
        }
    }
}

#[tokio::test]
async fn fields_and_documents_are_checked() {
    let store = Shared::memory();
    open(&store, Copies::in_memory()).await.unwrap();
    let indexes = Indexes::new(Copies::in_memory(), store.env().clone());
    let others = Fields::new().text("a");
    let other = indexes.open::<Match>("matches", files(&store, "matches"), Some(&others));
    assert!(matches!(other.await, Err(SearchError::OtherFields { .. })));
    let unnamed = indexes.open::<Match>("", files(&store, ""), Some(&others)).await;
    assert!(unnamed.err().unwrap().to_string().contains("empty key or name"));
    for fields in [Fields::new(), Fields::new().text("-a"), Fields::new().text("_key")] {
        let made = indexes.open::<Match>("others", files(&store, "others"), Some(&fields)).await;
        assert!(matches!(made, Err(SearchError::Field { .. })), "{fields}");
    }

    let fields = Fields::new().text("team.name").integer("rating").keyword("tags");
    let index = json_index(&fields).await;
    let good =
        json!({ "team": { "name": "Wien" }, "tags": ["a b", "c"], "rating": null, "more": 1.5 });
    index.put([("good", &good)]).await.unwrap();
    for query in ["wien", "team.name:wien", "tags:\"A B\"", "tags: IN [c d]"] {
        assert_eq!(index.search(query).await.unwrap().hits[0].record, good, "{query}");
    }
    let long = "x".repeat(2_000);
    for (key, document) in [
        ("text", json!({ "rating": "5" })),
        ("fraction", json!({ "rating": 1.5 })),
        ("large", json!({ "rating": 1e300 })),
        ("object", json!({ "tags": {} })),
        ("number", json!(5)),
        ("", good.clone()),
        (&long, good.clone()),
    ] {
        let error = index.put([("fine", &good), (key, &document)]).await.unwrap_err();
        assert!(matches!(error, SearchError::Document { .. }), "{key}: {error}");
    }
    assert_eq!(index.len().await.unwrap(), 1);
    index.put([("whole", &json!({ "rating": 5.0 }))]).await.unwrap();
    assert_eq!(index.search("rating:5").await.unwrap().total, 1);
    // A put of several batches can be applied partially.
    let large = json!({ "more": "x".repeat(7 << 20) });
    let documents = [("1", &large), ("2", &large), ("3", &json!({ "rating": "many" }))];
    let error = index.put(documents).await.unwrap_err();
    assert!(error.outcome() == kvs_core::Outcome::Unknown, "{error}");
    assert_eq!(index.len().await.unwrap(), 4);
}
