use std::collections::BTreeMap;
use std::fmt::Debug;
use std::num::NonZeroU8;
use std::time::Duration;

use serde_json::json;

use super::*;
use crate::codec::{self, Bytes, Initial, Raw, Value, Versioned};

/// Declares types with the derives that the tests need.
macro_rules! types {
    ($($item:item)*) => {$(#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)] $item)*};
}

types! {
    struct Score { home: u8, away: u8 }
    enum Event { Kickoff, Goal(u8), Swap(u8, u8), Card { colour: Colour, score: Option<Score> } }
    enum Colour { Yellow, Red }
    enum Sum { Add(Box<Sum>, Box<Sum>), Number(i32) }
    struct Tree(Vec<Tree>);
    struct Pair<T> { left: T, right: T }
    #[serde(try_from = "String")]
    struct Code(String);
}

/// Accepts none of the tracer's samples.
impl TryFrom<String> for Code {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if text.starts_with("GB-") { Ok(Self(text)) } else { Err("not a code") }
    }
}

/// Asserts that `value` converts to `expected` and back, as a value and as a member.
#[track_caller]
fn converts<T: Serialize + DeserializeOwned + Send + Sync + 'static>(value: T, expected: Json) {
    let (shapes, bytes) = (T::stored_shapes().unwrap(), value.to_bytes().unwrap());
    assert_eq!(shapes.value_to_json(&bytes).unwrap(), (1, expected.clone()));
    assert_eq!(shapes.value_from_json(None, &expected).unwrap(), bytes);
    let (shapes, member) = (Shapes::of_member::<T>().unwrap(), OrderedBytes::new(&value).unwrap());
    assert_eq!(shapes.member_to_json(&member).unwrap(), expected);
    assert_eq!(shapes.member_from_json(&expected).unwrap(), member);
}

/// Like [`converts`], with the JSON that `serde_json` writes.
#[track_caller]
fn converts_like_serde<T: Serialize + DeserializeOwned + Send + Sync + 'static>(value: T) {
    let expected = serde_json::to_value(&value).unwrap();
    converts(value, expected);
}

#[test]
fn values_convert_like_serde_json() {
    let card = Event::Card { colour: Colour::Red, score: Some(Score { home: 3, away: 0 }) };
    converts_like_serde(vec![Event::Kickoff, Event::Goal(9), Event::Swap(7, 14), card]);
    converts_like_serde(Sum::Add(Box::new(Sum::Number(-1)), Box::new(Sum::Number(2))));
    converts_like_serde(Tree(vec![Tree(vec![]), Tree(vec![Tree(vec![])])]));
    converts_like_serde((Pair { left: 1_u8, right: 2 }, Pair { left: 'a', right: 'é' }));
    converts_like_serde(BTreeMap::from([(2_u32, true), (10, false)]));
    converts_like_serde((u64::MAX, i64::MIN, 0.1_f64, (), "a\0b".to_owned(), Bytes(vec![0, 255])));
    converts_like_serde((NonZeroU8::MAX, Duration::from_millis(1_500), [7_u16; 3]));
}

#[test]
fn conversion_is_exact_where_json_is_not() {
    converts((u128::MAX, -7_i128), json!([u128::MAX.to_string(), -7]));
    converts((0.1_f32, f64::NEG_INFINITY), json!([0.1, "-inf"]));
    converts(vec![None, Some(None), Some(Some(1_u8))], json!([null, [null], [1]]));
    converts(BTreeMap::from([((1_u8, 2_u8), 3_u8)]), json!([[[1, 2], 3]]));
}

#[test]
fn fields_after_a_validated_one_are_traced() {
    types! {
        struct Club { code: Code, extra: codec::Json<Score>, colour: Colour }
    }
    let extra = codec::Json(Score { home: 1, away: 2 });
    converts_like_serde(Club { code: Code("GB-1".to_owned()), extra, colour: Colour::Red });
}

#[test]
fn aliases_are_left_out() {
    types! {
        struct Result { #[serde(alias = "home")] hosts: u8, kind: Kind }
        enum Kind { #[serde(alias = "Cup")] Knockout, League }
    }
    converts_like_serde(vec![Result { hosts: 1, kind: Kind::Knockout }]);
}

#[test]
fn some_types_have_no_shape() {
    assert_eq!(Raw::stored_shapes(), None);
    assert_eq!(Encoded::stored_shapes(), None);
    assert_eq!(Json::stored_shapes(), None);
    assert_eq!(<(Code, u8)>::stored_shapes(), None);
    assert_eq!(Shapes::of_member::<OrderedBytes>(), None);
}

fn merge<Stored: Value, New: Value>() -> Result<Shapes, String> {
    Stored::stored_shapes().unwrap().merge(&New::stored_shapes().unwrap())
}

#[test]
fn a_type_that_would_misread_is_refused() {
    types! {
        struct Swapped { away: u8, home: u8 }
        struct Longer { home: u8, away: u8, minute: u8 }
        enum Inserted { Green, Yellow, Red }
        enum Removed { Red }
    }
    for (merged, expected) in [
        (merge::<Score, Swapped>(), "field `home` moved from position 1 to 2"),
        (merge::<Score, Longer>(), "field `minute` was added"),
        (merge::<Longer, Score>(), "field `minute` was removed"),
        (merge::<Colour, Inserted>(), "variant `Yellow` moved from position 1 to 2"),
        (merge::<Vec<Colour>, Vec<Removed>>(), "variant `Red` moved from position 2 to 1"),
        (merge::<Pair<u32>, Pair<i64>>(), "in `left`, u32 would be read as i64"),
        (merge::<u8, u16>(), "u8 would be read as u16"),
        (merge::<Score, String>(), "not strings: a struct would be read as a string"),
    ] {
        let problem = merged.unwrap_err();
        assert!(problem.contains(expected) && problem.contains("`Versioned`"), "{problem}");
    }
    let [narrow, wide] = [Shapes::of_member::<u32>(), Shapes::of_member::<u64>()];
    assert!(narrow.unwrap().merge(&wide.unwrap()).is_err());
}

#[test]
fn compatible_types_keep_the_shape_that_describes_more() {
    types! {
        struct Renamed { hosts: u8, guests: u8 }
        enum Appended { Yellow, Red, Green }
    }
    for (merged, expected) in [
        (merge::<Score, Renamed>(), Renamed::stored_shapes()),
        (merge::<Colour, Appended>(), Appended::stored_shapes()),
        (merge::<Appended, Colour>(), Appended::stored_shapes()),
        (merge::<u32, u64>(), u64::stored_shapes()),
        (merge::<Score, (u8, u8)>(), Score::stored_shapes()),
        (merge::<(u8, (u8, u8)), (u8, u8, u8)>(), <(u8, (u8, u8))>::stored_shapes()),
        (merge::<String, Vec<u8>>(), String::stored_shapes()),
        (merge::<String, codec::Json<Score>>(), codec::Json::<Score>::stored_shapes()),
        (merge::<Tree, Tree>(), Tree::stored_shapes()),
    ] {
        assert_eq!(merged.ok(), expected);
    }
}

#[test]
fn each_schema_version_has_its_shape() {
    types! {
        struct Old(u8);
        struct New { goals: u8, is_final: bool }
    }
    impl Schema for Old {
        const VERSION: u32 = 1;
        type Previous = Initial;
        fn migrate(previous: Initial) -> Self {
            match previous {}
        }
    }
    impl Schema for New {
        const VERSION: u32 = 2;
        type Previous = Old;
        fn migrate(Old(goals): Old) -> Self {
            Self { goals, is_final: true }
        }
    }
    let shapes = merge::<Old, Versioned<New>>().unwrap();
    assert_eq!(shapes.contents(), "values of type New (version 2)");
    assert_eq!(shapes.value_to_json(&Old(3).to_bytes().unwrap()).unwrap(), (1, json!(3)));
    let new = New { goals: 3, is_final: false };
    for bytes in [new.to_bytes().unwrap(), Versioned(new).to_bytes().unwrap()] {
        let expected = json!({ "goals": 3, "is_final": false });
        assert_eq!(shapes.value_to_json(&bytes).unwrap(), (2, expected));
    }
    assert!(merge::<Versioned<New>, Old>().is_ok() && merge::<Versioned<New>, String>().is_err());
    assert_eq!(New::stored_shapes(), None);
}

#[test]
fn invalid_input_is_refused() {
    fn message(result: Result<impl Debug>) -> String {
        result.unwrap_err().to_string()
    }
    let shapes = Score::stored_shapes().unwrap();
    for (json, expected) in [
        (json!({ "home": 256, "away": 0 }), "in `home`, expected u8, found 256"),
        (json!({ "home": 1 }), "in `away`, expected u8, found null"),
        (json!({ "home": 1, "away": 0, "x": 0 }), "there is no field \"x\""),
        (json!("3:0"), "not a valid Score: expected a struct, found a string"),
    ] {
        assert!(message(shapes.value_from_json(None, &json)).contains(expected), "{expected}");
    }
    for bytes in [&[][..], &[1, 1, 3], &[1, 1, 3, 0, 0], &[1, 2, 3, 0]] {
        assert!(shapes.value_to_json(bytes).is_err(), "{bytes:?}");
    }
    let endless = [1, 1, 255, 255, 255, 255, 15];
    assert!(Vec::<()>::stored_shapes().unwrap().value_to_json(&endless).is_err());
    assert!(Tree::stored_shapes().unwrap().value_to_json(&[1; 10_000]).is_err());
}

#[test]
fn corrupt_shapes_take_bounded_work() {
    let shapes = |nodes| Shapes::try_from(vec![Shape { version: 1, name: "T".to_owned(), nodes }]);
    assert!(shapes(vec![Node::Struct(vec![("a".to_owned(), 0); 2])]).is_err());
    // 1,000 items take no bytes, but their names would take 16 MB.
    let long_name = Node::Struct(vec![("a".repeat(16_000), 2)]);
    let list = shapes(vec![Node::List(1), long_name, Node::Unit]).unwrap();
    assert!(list.value_to_json(&[1, 1, 1]).is_ok());
    assert!(list.value_to_json(&[1, 1, 0xE8, 0x07]).is_err());
}

#[test]
fn stored_format_is_stable() {
    let encoded = |shapes: Option<Shapes>| shapes.unwrap().encoded().to_vec();
    assert_eq!(encoded(String::stored_shapes()), Shapes::text(false));
    assert_eq!(encoded(Shapes::of_member::<String>()), Shapes::text(true));
    let score = b"\x01\x01\x05Score\x02\x0d\x02\x04home\x01\x04away\x01\x02\x08";
    assert_eq!(encoded(Score::stored_shapes()), score);
    let json = serde_json::to_string(&Event::stored_shapes()).unwrap();
    assert_eq!(serde_json::from_str::<Option<Shapes>>(&json).unwrap(), Event::stored_shapes());
}
