//! Tests that every value either round-trips or is refused.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fmt::Debug;
use std::marker::PhantomData;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;
use uuid::Uuid;

use super::*;

trait Any: Serialize + DeserializeOwned + PartialEq + Debug + Send + Sync + 'static {}
impl<T: Serialize + DeserializeOwned + PartialEq + Debug + Send + Sync + 'static> Any for T {}

/// Asserts that the value round-trips in both encodings, before and after its parts are cached.
fn round_trips<T: Any>(value: T) {
    for _ in 0..2 {
        assert_eq!(T::from_bytes(&value.to_bytes().unwrap()).unwrap(), value);
        assert_eq!(ordered::from_bytes::<T>(&ordered::to_key(&value).unwrap()).unwrap(), value);
    }
}

/// Asserts that both encodings always refuse the value and suggest `Json`, and that it round-trips as JSON.
fn refused<T: Any>(value: T) {
    let value = Json(value);
    for _ in 0..2 {
        for error in [value.0.to_bytes().unwrap_err(), ordered::to_key(&value.0).unwrap_err()] {
            assert!(matches!(error, DbaError::Encode { .. }));
            let error = error.to_string();
            assert!(error.contains("would not round-trip") && error.contains("`Json`"), "{error}");
        }
    }
    round_trips(value);
}

/// Declares a type with derived `serde` implementations.
macro_rules! plain {
    ($(#[$attribute:meta])* $kind:ident $name:ident $($rest:tt)*) => {
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        $(#[$attribute])*
        $kind $name $($rest)*
    };
}

#[test]
fn ordinary_values_round_trip() {
    plain! { struct Unit; }
    plain! { struct Empty {} }
    plain! { struct Pair(u8, String); }
    plain! { enum Shape { Point, Circle(f64), Box { width: u16, height: Option<u16> }, Line(i8, i8) } }
    plain! {
        #[serde(rename_all(serialize = "camelCase", deserialize = "kebab-case"), default)]
        struct Player {
            full_name: String,
            #[serde(alias = "score", alias = "goals")]
            points: Option<Option<u32>>,
            #[serde(skip)]
            cached: u8,
            shapes: Vec<Shape>,
            next: Option<Box<Player>>,
            marker: PhantomData<String>,
        }
    }
    impl Default for Player {
        fn default() -> Self {
            Self {
                full_name: "Ada".to_owned(),
                points: Some(None),
                cached: 0,
                shapes: Vec::new(),
                next: None,
                marker: PhantomData,
            }
        }
    }

    round_trips(());
    round_trips((Unit, Empty {}, vec![(); 3], Pair(1, "é\0".to_owned())));
    round_trips(Player::default());
    let shapes = vec![
        Shape::Box { width: 1, height: None },
        Shape::Line(-1, 1),
        Shape::Point,
        Shape::Box { width: 1, height: Some(2) },
        Shape::Circle(-0.5),
    ];
    let next = Some(Box::new(Player { shapes, ..Player::default() }));
    round_trips(Player { points: Some(Some(3)), next, ..Player::default() });
    round_trips([None, Some(None), Some(Some(0_u8))]);
    round_trips((
        u128::MAX,
        i128::MIN,
        u64::MAX,
        i64::MIN,
        '\0',
        char::MAX,
        f32::MIN,
        f64::INFINITY,
    ));
    round_trips((
        Uuid::from_u128(7),
        IpAddr::from([127, 0, 0, 1]),
        PathBuf::from("a/b"),
        [7_u8; 32],
    ));
    round_trips((
        Duration::from_millis(1_500),
        UNIX_EPOCH,
        1..5,
        Cow::Borrowed("a"),
        Ok::<u8, String>(1),
    ));
    round_trips(BTreeMap::from([
        (BTreeSet::from([1, 2]), "a".to_owned()),
        (BTreeSet::new(), String::new()),
    ]));
    // Each `HashMap` iterates in a different order.
    round_trips((0..100).map(|n| (n.to_string(), n)).collect::<HashMap<_, _>>());
    round_trips((0..100).collect::<HashSet<u8>>());
}

#[test]
fn self_describing_types_are_refused() {
    plain! { #[serde(untagged)] enum Id { Number(u64), Name(String), Nothing } }
    plain! { #[serde(tag = "type")] enum Event { Start, Goal { by: String }, Card(Details) } }
    plain! { struct Details { minute: u8 } }
    plain! { struct Flat { id: u8, #[serde(flatten)] details: Details } }
    plain! { #[serde(tag = "type")] struct Tagged { a: u8, b: u8 } }

    for value in [json!(null), json!(true), json!(-1), json!("a"), json!([]), json!({ "a": [1.5] })]
    {
        refused(value.clone());
        refused((1_u8, value));
    }
    for value in [Id::Number(1), Id::Name("a".to_owned()), Id::Nothing] {
        refused(value);
    }
    for value in
        [Event::Start, Event::Goal { by: String::new() }, Event::Card(Details { minute: 1 })]
    {
        refused(value);
    }
    refused(Flat { id: 1, details: Details { minute: 0 } });
    refused(Tagged { a: 1, b: 2 });
    refused(vec![Tagged { a: 6, b: 0 }]);
}

#[test]
fn values_with_parts_left_out_are_refused() {
    plain! {
        #[derive(Default)]
        struct Sparse {
            #[serde(default, skip_serializing_if = "Option::is_none")]
            a: Option<u8>,
            b: Option<u8>,
        }
    }
    fn is_zero(n: &u8) -> bool {
        *n == 0
    }
    plain! { struct Few(u8, #[serde(default, skip_serializing_if = "is_zero")] u8); }
    plain! {
        enum Status {
            Open,
            #[serde(skip)]
            #[expect(dead_code, reason = "those after it are counted in two ways")]
            Cached,
            Won,
            Lost,
            Drawn(u8),
        }
    }

    round_trips(Sparse { a: Some(1), b: None });
    refused(Sparse { a: None, b: Some(0) });
    refused(vec![Sparse::default(), Sparse::default()]);
    round_trips(Few(1, 1));
    refused(Few(1, 0));
    round_trips(Status::Open);
    for status in [Status::Won, Status::Lost, Status::Drawn(0)] {
        refused(status.clone());
        refused(vec![Status::Open, status]);
    }
    round_trips(vec![Status::Open]);
}

/// Read-only and write-only fields must be detected although names are not stored.
#[test]
fn read_only_and_write_only_fields_are_refused() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Computed {
        a: u8,
        #[serde(skip_deserializing)]
        double: u8,
        list: Vec<u8>,
    }
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    struct Secret {
        name: String,
        #[serde(skip_serializing, default)]
        password: String,
    }
    for value in
        [Computed { a: 1, double: 2, list: vec![] }, Computed { a: 0, double: 1, list: vec![] }]
    {
        assert!(value.to_bytes().is_err());
        assert!(ordered::to_key(&value).is_err());
    }
    let secrets = vec![Secret { name: String::new(), password: String::new() }; 2];
    assert!(secrets.to_bytes().is_err());
    assert!(ordered::to_key(&secrets).is_err());

    // Uses one field of each kind, with the same type, so that the field counts match.
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Both {
        #[serde(skip_deserializing)]
        double: u8,
        #[serde(skip_serializing, default)]
        password: u8,
        a: u8,
    }
    round_trips(Both { double: 0, password: 0, a: 1 });
    for value in [Both { double: 2, password: 0, a: 1 }, Both { double: 1, password: 0, a: 0 }] {
        assert!(value.to_bytes().is_err());
        assert!(ordered::to_key(&value).is_err());
    }
    // A field with different names for reading and writing is still one field.
    plain! { struct Renamed { #[serde(rename(serialize = "b"))] a: u8, c: u8 } }
    round_trips(Renamed { a: 1, c: 2 });
    round_trips(Renamed { a: 2, c: 0 });
}

/// A cached success for a type must not hide a part that appears later.
#[test]
fn each_part_is_verified_when_it_first_appears() {
    plain! { enum Note { Text(String), Any { value: serde_json::Value }, Both(u8, serde_json::Value) } }
    plain! { struct Post { id: u8, note: Option<Note>, more: Vec<serde_json::Value>, by_name: BTreeMap<String, Note> } }

    let post = Post { id: 1, note: None, more: vec![], by_name: BTreeMap::new() };
    let text = Note::Text("a".to_owned());
    round_trips(post.clone());
    refused(Post { more: vec![json!(1)], ..post.clone() });
    refused(Post { note: Some(Note::Any { value: json!(1) }), ..post.clone() });
    round_trips(Post { note: Some(text.clone()), ..post.clone() });
    refused(Post { note: Some(Note::Both(1, json!(1))), ..post.clone() });
    round_trips(Post { by_name: [("a".to_owned(), text)].into(), ..post.clone() });
    refused(Post {
        by_name: [("a".to_owned(), Note::Any { value: json!(1) })].into(),
        ..post.clone()
    });
    round_trips(post);
}

#[test]
fn types_of_one_name_are_told_apart() {
    {
        plain! { struct Row { a: u8, b: u8 } }
        round_trips(Row { a: 1, b: 2 });
    }
    {
        plain! { #[serde(tag = "type")] struct Row { a: u8, b: u8 } }
        refused(Row { a: 1, b: 2 });
    }
}

/// A type may normalize its input.
#[test]
fn normalizing_types_round_trip() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Name(#[serde(deserialize_with = "trimmed")] String, u8);

    fn trimmed<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
        String::deserialize(deserializer).map(|text| text.trim().to_owned())
    }

    let bytes = Name(" Ada ".to_owned(), 1).to_bytes().unwrap();
    assert_eq!(Name::from_bytes(&bytes).unwrap(), Name("Ada".to_owned(), 1));
}

#[test]
fn json_refuses_what_it_would_lose() {
    for value in [Some(f64::NAN), Some(f64::INFINITY), Some(1.0)] {
        assert_eq!(Json(value).to_bytes().is_ok(), value == Some(1.0));
        assert_eq!(Json(vec![value]).to_bytes().is_ok(), value == Some(1.0));
    }
    assert!(Json(f64::NAN).to_bytes().is_err());
    assert!(Json(Some(None::<u8>)).to_bytes().is_err());
    assert!(Json(BTreeMap::from([((1, 2), 3)])).to_bytes().is_err());
    // A fast float parser would round these values incorrectly.
    for value in [0.1 + 0.2, 1e-320, 123_456_789.123_456_78, f64::MAX, 9.007_199_254_740_993e15] {
        round_trips(Json(value));
    }
}

#[test]
fn json_reads_as_a_string() {
    let bytes = Json(json!({ "a": 1 })).to_bytes().unwrap();
    assert_eq!(String::from_bytes(&bytes).unwrap(), r#"{"a":1}"#);
}

/// A type's own error message is passed on.
#[test]
fn errors_include_the_reason_of_the_type() {
    struct Never;
    impl Serialize for Never {
        fn serialize<S: serde::Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
            Err(serde::ser::Error::custom("it is Monday"))
        }
    }
    impl<'de> Deserialize<'de> for Never {
        fn deserialize<D: Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
            Ok(Self)
        }
    }
    let error = Never.to_bytes().unwrap_err().to_string();
    assert!(error.ends_with("can't be encoded: it is Monday"), "{error}");
}
