//! The `FT.*` commands, used as RediSearch clients use them.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;

#[tokio::test]
async fn hashes_are_found_by_any_client() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    let replies = raw
        .replies_to(
            "HSET player:7 name \"Bukayo Saka\" team \"Arsenal, England\" goals 58\r\n\
             HSET coach:1 name \"Mikel Arteta\"\r\n\
             FT.CREATE players ON HASH PREFIX 1 player: SCHEMA name TEXT WEIGHT 2 SORTABLE team AS teams TAG \
             SEPARATOR , goals NUMERIC\r\n\
             HSET player:8 name \"Martin Odegaard\" team Arsenal goals 35 extra x\r\n\
             FT.SEARCH players \"@teams:{arsenal} @goals:[30 (58]\" RETURN 4 name AS n goals\r\n\
             FT.SEARCH players * NOCONTENT SORTBY goals DESC LIMIT 0 1\r\n\
             FT.SEARCH players saka DIALECT 2\r\n\
             FT._LIST\r\n",
        )
        .await;
    let expected = [
        ":3",
        ":1",
        "+OK",
        ":4",
        "*3 :1 $8 player:8 *4 $1 n $15 Martin Odegaard $5 goals $2 35",
        "*2 :2 $8 player:7",
        "*3 :1 $8 player:7 *6 ",
    ];
    let replies = replies.replace("\r\n", " ");
    assert!(replies.starts_with(&expected.join(" ")), "{replies}");
    for field in ["$4 name $11 Bukayo Saka", "$4 team $16 Arsenal, England", "$5 goals $2 58"] {
        assert!(replies.contains(field), "{replies}");
    }
    assert!(replies.ends_with(" *1 $7 players "), "{replies}");

    let replies = raw
        .replies_to(
            "HELLO 3\r\nFT.SEARCH players odegaard WITHSCORES RETURN 1 goals\r\nFT.INFO players\r\n\
             FT.DROPINDEX players DD\r\nFT._LIST\r\nEXISTS player:7 player:8 coach:1\r\n",
        )
        .await;
    let replies = replies.replace("\r\n", " ");
    for part in [
        "$13 total_results :1 $7 results *1 %4 $2 id $8 player:8 $5 score ,",
        "$16 extra_attributes %1 $5 goals $2 35 $6 values *0 $7 warning *0",
        "%5 $10 identifier $4 team $9 attribute $5 teams $4 type $3 TAG $9 SEPARATOR $1 , $5 flags *0",
        "$8 num_docs :2",
    ] {
        assert!(replies.contains(part), "{part} is not in {replies}");
    }
    assert!(replies.ends_with("+OK ~0 :1 "), "{replies}");
}

#[tokio::test]
async fn punctuation_and_stop_words_in_queries_need_no_escaping() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    let replies = raw
        .replies_to(
            "FT.CREATE i SCHEMA mail TAG word TAG text TEXT\r\n\
             HSET 1 mail ada@example.com word will text \"M'gladbach - the foals: 50%\"\r\n\
             HSET 2 mail \"a-b c:d\" word the text \"to be or not to be\"\r\n",
        )
        .await;
    assert_eq!(replies, "+OK\r\n:3\r\n:3\r\n");
    for (query, found) in [
        ("@mail:{ada@example.com}", "1"),
        ("@mail:{ada\\\\@example\\\\.com}", "1"),
        ("@mail:{a-b c:d | nobody}", "2"),
        ("@mail:{*@example.com}", "1"),
        ("@word:{will}", "1"),
        ("@word:{the}", "2"),
        ("M'gladbach", "1"),
        ("m'gladbach - 50%", "1"),
        ("the foal", "1"),
        ("-foals", "2"),
        ("to be", "2"),
        ("\\\"to be or not to be\\\"", "2"),
        ("%glodbach%", "1"),
        ("w'gl?db*'", "1"),
        ("@text:(foals|question) -@word:{the}", "1"),
    ] {
        let replies = raw.replies_to(&format!("FT.SEARCH i \"{query}\" NOCONTENT\r\n")).await;
        assert_eq!(replies, format!("*2\r\n:1\r\n$1\r\n{found}\r\n"), "{query}");
    }
}

#[tokio::test]
async fn a_group_of_ranges_can_be_negated() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    let replies = raw
        .replies_to(
            "HSET a n 1 m 0\r\nHSET b n 3 m 0\r\nHSET c n 3 m 0\r\nHSET d n 2 m 1\r\n\
             FT.CREATE i SCHEMA n NUMERIC m NUMERIC\r\n\
             FT.SEARCH i \"-(@n:[1 2] @m:[1 1])\" NOCONTENT LIMIT 0 0\r\n",
        )
        .await;
    assert!(replies.ends_with("+OK\r\n*1\r\n:3\r\n"), "{replies}");
}

#[tokio::test]
async fn optional_terms_affect_only_the_ranking() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    let replies = raw
        .replies_to(
            "HSET a t wien\r\nHSET b t mainz\r\nHSET c t koeln\r\nHSET d t \"mainz koeln\"\r\n\
             FT.CREATE i SCHEMA t TEXT\r\n",
        )
        .await;
    assert!(replies.ends_with("+OK\r\n"), "{replies}");
    for (query, found) in [
        ("~mainz -koeln", "*3 :2 $1 b $1 a"),
        ("-koeln ~mainz", "*3 :2 $1 b $1 a"),
        ("~mainz -koeln -wien", "*2 :1 $1 b"),
        ("linz|(~mainz -koeln)", "*3 :2 $1 b $1 a"),
    ] {
        let replies = raw.replies_to(&format!("FT.SEARCH i \"{query}\" NOCONTENT\r\n")).await;
        assert_eq!(replies.replace("\r\n", " ").trim_end(), found, "{query}");
    }
}

#[tokio::test]
async fn an_index_can_be_recreated_while_a_stale_copy_exists() {
    let kvs = Kvs::memory();
    let (_listening, mut raw) = start_connected(entity_server(kvs.clone())).await;
    let create = "FT.CREATE i SCHEMA t TEXT\r\n";
    raw.assert_reply(create, "+OK\r\n").await;
    raw.assert_reply("FT.SEARCH i *\r\n", "*1\r\n:0\r\n").await;
    // This process still has its copy of the index.
    assert!(kvs.index_files("i").delete("list").await.unwrap());
    raw.assert_reply(create, "+OK\r\n").await;
    raw.assert_reply(create, "-Index already exists\r\n").await;
}

#[tokio::test]
async fn errors_name_the_unsupported_feature() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    raw.assert_reply("FT.CREATE i SCHEMA t TEXT n NUMERIC\r\n", "+OK\r\n").await;
    for (request, reply) in [
        ("FT.CREATE i SCHEMA t TEXT", "-Index already exists\r\n"),
        ("FT.CREATE j ON JSON SCHEMA t TEXT", "-ERR ON JSON is not supported"),
        ("FT.CREATE j FILTER @n>1 SCHEMA t TEXT", "-ERR FILTER is not supported"),
        ("FT.CREATE j SCHEMA v VECTOR FLAT 6", "-ERR VECTOR is not supported"),
        ("FT.CREATE j SCHEMA t TEXT PHONETIC dm:en", "-ERR PHONETIC is not supported"),
        ("FT.CREATE j SCHEMA t TAG t TEXT", "-ERR invalid field \"t\": the name is already"),
        ("FT.CREATE j SCHEMA _t TAG", "-ERR invalid field \"_t\": a name must start"),
        ("FT.SEARCH none *", "-none: no such index\r\n"),
        ("FT.INFO none", "-Unknown index name\r\n"),
        ("FT.DROPINDEX none", "-Unknown index name\r\n"),
        ("FT.SEARCH i * HIGHLIGHT", "-ERR HIGHLIGHT is not supported"),
        ("FT.SEARCH i * SORTBY t", "-ERR invalid field \"t\": sorting by a TEXT attribute"),
        ("FT.SEARCH i @x:1", "-Syntax error: invalid query at character 1: there is no"),
        ("FT.SEARCH i \"a (b\"", "-Syntax error: invalid query at character 5: ) is missing"),
        ("FT.SEARCH i @n:[1", "-Syntax error"),
        ("FT.SEARCH i @n:{1}", "-Syntax error"),
        (
            "FT.SEARCH i \"*=>[KNN 3 @v $b]\"",
            "-Syntax error: invalid query at character 4: vectors",
        ),
        (
            "FT.SEARCH i $x PARAMS 2 y 1",
            "-Syntax error: invalid query at character 3: there is no parameter x",
        ),
        ("FT.SEARCH i * LIMIT 0 10001", "-ERR 10001 exceeds the limit of 10000"),
        ("FT.AGGREGATE i *", "-ERR unknown command 'FT.AGGREGATE'"),
    ] {
        let replies = raw.replies_to(&format!("{request}\r\n")).await;
        assert!(replies.starts_with(reply), "{request}: {replies}");
    }
    let deep = "(".repeat(20_000);
    for query in [deep.as_str(), &"@t:".repeat(10_000), &"-".repeat(20_000), &"a|".repeat(20_000)] {
        let replies = raw.replies_to(&format!("FT.SEARCH i '{query}'\r\n")).await;
        assert!(replies.starts_with(['-', '*']), "{replies}");
    }
}

/// The model of an indexed hash.
#[derive(Clone, Debug, Default)]
struct Player {
    words: Vec<&'static str>,
    tags: Vec<&'static str>,
    number: i32,
}

const WORDS: [&str; 5] = ["salzburg", "austria", "wien", "mainz", "koeln"];
const TAGS: [&str; 4] = ["serie a", "la-liga", "the", "x.y"];

fn player() -> impl Strategy<Value = Player> {
    let words = prop::sample::subsequence(&WORDS[..], 0..4);
    let tags = prop::sample::subsequence(&TAGS[..], 0..3);
    (words, tags, -3..4).prop_map(|(words, tags, number)| Player { words, tags, number })
}

/// The model of a query.
#[derive(Clone, Debug)]
enum Query {
    Word(&'static str),
    Prefix(&'static str),
    Tag(&'static str),
    Range(i32, i32),
    All(Vec<Query>),
    Any(Vec<Query>),
    Not(Box<Query>),
}

fn any_query() -> impl Strategy<Value = Query> {
    let leaf = prop_oneof![
        prop::sample::select(&WORDS[..]).prop_map(Query::Word),
        prop::sample::select(&WORDS[..]).prop_map(|word| Query::Prefix(&word[..3])),
        prop::sample::select(&TAGS[..]).prop_map(Query::Tag),
        (-3..4, -3..4).prop_map(|(first, last)| Query::Range(first, last)),
    ];
    leaf.prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 1..4).prop_map(Query::All),
            prop::collection::vec(inner.clone(), 1..4).prop_map(Query::Any),
            inner.prop_map(|inner| Query::Not(Box::new(inner))),
        ]
    })
}

impl Query {
    fn text(&self) -> String {
        let joined = |of: &[Self], by| of.iter().map(Self::text).collect::<Vec<_>>().join(by);
        match self {
            Self::Word(word) => (*word).to_owned(),
            Self::Prefix(word) => format!("{word}*"),
            Self::Tag(tag) => format!("@tags:{{{tag}}}"),
            Self::Range(first, last) => format!("@number:[{first} ({last}]"),
            Self::All(of) => format!("({})", joined(of, " ")),
            Self::Any(of) => format!("({})", joined(of, "|")),
            Self::Not(of) => format!("-{}", of.text()),
        }
    }

    fn finds(&self, player: &Player) -> bool {
        match self {
            Self::Word(word) => player.words.contains(word),
            Self::Prefix(word) => player.words.iter().any(|it| it.starts_with(word)),
            Self::Tag(tag) => player.tags.contains(tag),
            Self::Range(first, last) => (*first..*last).contains(&player.number),
            Self::All(of) => of.iter().all(|it| it.finds(player)),
            Self::Any(of) => of.iter().any(|it| it.finds(player)),
            Self::Not(of) => !of.finds(player),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn queries_agree_with_a_full_scan(
        players in prop::collection::vec(player(), 1..40),
        queries in prop::collection::vec(any_query(), 20),
    ) {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(async {
            let listening = start(server(None)).await;
            let mut redis = resp2(listening.address()).await;
            let mut create = redis::cmd("FT.CREATE");
            create.arg("i").arg("SCHEMA").arg("text").arg("TEXT").arg("tags").arg("TAG");
            create.arg("number").arg("NUMERIC").exec_async(&mut redis).await.unwrap();
            let named: BTreeMap<_, _> = (0..).map(|n: u32| format!("{n:03}")).zip(players).collect();
            for (name, player) in &named {
                let mut set = redis::cmd("HSET");
                set.arg(name).arg("text").arg(player.words.join(", ")).arg("tags");
                set.arg(player.tags.join(",")).arg("number").arg(player.number);
                set.exec_async(&mut redis).await.unwrap();
            }
            for query in queries {
                let mut search = redis::cmd("FT.SEARCH");
                search.arg("i").arg(query.text()).arg("NOCONTENT").arg("LIMIT").arg(0).arg(100);
                let answer: Vec<redis::Value> = search.query_async(&mut redis).await.unwrap();
                let mut found: Vec<String> =
                    answer[1..].iter().map(|it| String::from_redis_value_ref(it).unwrap()).collect();
                found.sort();
                let expected = named.iter().filter(|(_, player)| query.finds(player));
                let expected: Vec<_> = expected.map(|(name, _)| name.clone()).collect();
                assert_eq!(found, expected, "{}", query.text());
                assert_eq!(answer[0], redis::Value::Int(found.len() as i64));
            }
        });
    }
}

/// Runs on a cluster node, where the hashes are spread over many buckets.
#[tokio::test]
async fn the_index_follows_every_kind_of_write() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = node_in(directory.path()).await;
    let listening = start(entity_server(kvs.clone())).await;
    let mut redis = resp2(listening.address()).await;
    let mut raw = Raw::connect(&listening).await;
    raw.assert_reply("HSET before n 1\r\nFT.CREATE i SCHEMA n NUMERIC\r\n", ":1\r\n+OK\r\n").await;
    let steps = [
        ("HSET a n 1\r\nHSET b n 1\r\nHSET c n 2", "a b before"),
        ("HINCRBY c n -1\r\nHDEL a n\r\nDEL before", "b c"),
        ("MULTI\r\nHSET d n 1\r\nHSET e n 1\r\nHSET b n 7\r\nEXEC", "c d e"),
        ("RENAME d {d}\r\nCOPY c {c}", "c e {c} {d}"),
        ("PEXPIRE c 1\r\nEXPIRE e 1000", "e {c} {d}"),
        ("FLUSHALL", ""),
    ];
    for (requests, expected) in steps {
        let replies = raw.replies_to(&format!("{requests}\r\n")).await;
        assert!(!replies.contains('-'), "{replies}");
        if requests == "FLUSHALL" {
            raw.assert_reply("FT._LIST\r\n", "*0\r\n").await;
            break;
        }
        let mut search = redis::cmd("FT.SEARCH");
        search.arg("i").arg("@n:[1 1]").arg("NOCONTENT").arg("SORTBY").arg("n");
        let expected = expected.split(' ').collect::<Vec<_>>();
        // The index catches up within a second or two.
        kvs_testkit::until(&format!("{requests} {expected:?}"), async || {
            let answer: Vec<redis::Value> = search.query_async(&mut redis).await.unwrap();
            let names = answer[1..].iter().map(|it| String::from_redis_value_ref(it).unwrap());
            names.collect::<Vec<String>>() == expected
        })
        .await;
    }
    kvs.shutdown().await;
}

#[tokio::test]
async fn corrupt_indexes_can_be_listed_and_dropped() {
    use futures_util::TryStreamExt;

    let kvs = Kvs::memory();
    let (listening, mut raw) = start_connected(entity_server(kvs.clone())).await;
    let replies = raw.replies_to("HSET p:1 name Saka\r\nFT.CREATE good SCHEMA name TEXT\r\n").await;
    assert_eq!(replies, ":1\r\n+OK\r\n");
    let list = kvs.index_files("good").read("list").await.unwrap().try_concat().await.unwrap();
    // One index lacks its segments, and the other has an unreadable list.
    for list in [&list[..], b"no list"] {
        kvs.index_files("bad").put("list", kvs::file::source::bytes(list)).await.unwrap();
        assert!(raw.replies_to("FT.SEARCH bad *\r\n").await.starts_with('-'));
        assert_eq!(raw.replies_to("FT._LIST\r\n").await, "*2\r\n$3\r\nbad\r\n$4\r\ngood\r\n");
        let replies = raw.replies_to("FT.DROPINDEX bad DD\r\n").await;
        assert!(replies.contains("drop it without DD"), "{replies}");
        assert_eq!(raw.replies_to("FT.DROPINDEX bad\r\nEXISTS p:1\r\n").await, "+OK\r\n:1\r\n");
        assert_eq!(kvs.indexes().await.unwrap(), ["good"]);
    }
    let client = typed_client(&listening).await;
    assert!(client.remove_index("good").await.unwrap());
    assert!(!client.remove_index("good").await.unwrap());
}

#[tokio::test]
async fn an_index_follows_only_the_hashes_of_its_database() {
    let directory = tempfile::tempdir().unwrap();
    for kvs in [Kvs::memory(), node_in(directory.path()).await] {
        let (_listening, mut raw) = start_connected(entity_server(kvs)).await;
        raw.replies_to(
            "HSET zero t goal\r\nSELECT 1\r\nHSET one t goal\r\nFT.CREATE i SCHEMA t TEXT\r\n\
             SELECT 0\r\nFT.CREATE i SCHEMA t TEXT\r\n",
        )
        .await;
        for (requests, expected) in [
            ("SELECT 0\r\nFT.SEARCH i goal NOCONTENT", "*2 :1 $4 zero"),
            ("SELECT 1\r\nFT.SEARCH i goal", "*3 :1 $3 one *2 $1 t $4 goal"),
            ("SELECT 1\r\nSEARCH.LIST", "*1 $1 i"),
            ("SELECT 2\r\nFT._LIST", "*0"),
            ("SELECT 1\r\nFLUSHDB\r\nFT._LIST", "+OK *0"),
            ("SELECT 0\r\nFT._LIST", "*1 $1 i"),
            ("SELECT 0\r\nFT.SEARCH i goal NOCONTENT", "*2 :1 $4 zero"),
        ] {
            let replies = raw.replies_to(&format!("{requests}\r\n")).await.replace("\r\n", " ");
            assert_eq!(replies, format!("+OK {expected} "), "{requests}");
        }
    }
}
