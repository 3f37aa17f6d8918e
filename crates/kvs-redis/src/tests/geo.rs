//! The geo commands.

use super::comparison::{BlockingServers, Choices};
use super::large_keys::assert_replies;
use super::*;

/// The south-west corner and the size of each region, in degrees: a city, the origin, the date line, a pole, and the world.
const REGIONS: [(f64, f64, f64); 5] = [
    (13.0, 52.0, 1.0),
    (-1.0, -1.0, 2.0),
    (177.0, -70.0, 6.0),
    (20.0, 76.0, 9.0),
    (-180.0, -85.0, 170.0),
];

fn position(choices: &Choices, (west, south, size): (f64, f64, f64)) -> String {
    let offset = || size * choices.below(1 << 30) as f64 / f64::from(1_u32 << 30);
    format!("{} {}", (west + 2.0 * offset() + 180.0) % 360.0 - 180.0, south + offset())
}

/// Builds a request on the index `g`, the string `s`, or the missing key `none`.
fn request(choices: &Choices, region: (f64, f64, f64)) -> String {
    let pick = |alternatives: &str| choices.one_of(alternatives);
    let mostly =
        |valid: String, other: &str| if choices.below(15) > 0 { valid } else { pick(other) };
    let length = || mostly((choices.below(150) as f64 * region.2).to_string(), "0|-1|x|50000");
    let key = mostly("g".to_owned(), "s|none");
    let at = mostly(position(choices, region), "181 0|0 -86|x 0");
    let unit = mostly(pick("km|KM|mi"), "m|ft|yd");
    let (member, other) = (choices.below(60), choices.below(60));
    let radius = format!("{} {unit}", length());
    let from = mostly(
        pick(&format!("FROMMEMBER {member}|fromlonlat {at}")),
        "FROMMEMBER 1 FROMLONLAT 0 0",
    );
    let by = mostly(pick(&format!("BYRADIUS {radius}|BYBOX {} {radius}", length())), "ASC ASC ASC");
    let count = mostly(pick("||COUNT 3|count 4 any"), "COUNT 0|COUNT|ANY");
    let options = format!("{} {count}", pick("|ASC|desc"));
    let with = ["|WITHCOORD", "|WITHHASH", "|withdist"].map(pick).join(" ");
    let stored = "\r\nZRANGE d 0 -1\r\nEXISTS d\r\nSET d old";
    match choices.below(10) {
        0 => format!("GEOADD g {} {at} {member}", pick("|NX|XX|ch|XX CH|NX XX|GT")),
        1 => format!("GEOPOS {key} {member} {other}\r\nGEOHASH {key} {member}\r\nGEOPOS {key}"),
        2 => format!("GEODIST {key} {member} {other} {}", mostly(unit, "|m m")),
        3 => format!("GEORADIUS{} {key} {at} {radius} {with} {options}", pick("|_RO")),
        4 => format!("GEORADIUSBYMEMBER{} {key} {member} {radius} {with} {options}", pick("|_RO")),
        5 => {
            let (suffix, store) = (pick("|||_RO"), pick("STORE|STOREDIST"));
            format!("GEORADIUS{suffix} {key} {at} {radius} {options} {store} d{stored}")
        }
        6 => format!("GEOSEARCHSTORE d {key} {from} {by} {options} {}{stored}", pick("|STOREDIST")),
        _ => format!("GEOSEARCH {key} {by} {from} {with} {options}"),
    }
}

#[test]
fn geo_commands_match_redis() {
    let Some(mut servers) = BlockingServers::start(async { Kvs::memory() }) else { return };
    let choices = Choices::new();
    println!("BOLERO_RANDOM_SEED={}", choices.seed);
    for protocol in [2, 3] {
        servers.send(&format!("HELLO {protocol}\r\n"));
        for region in REGIONS {
            let members =
                Vec::from_iter((0..50).map(|n| format!("{} {n}", position(&choices, region))));
            servers.compare(&format!("DEL g\r\nSET s x\r\nGEOADD g {}\r\n", members.join(" ")));
            for _ in 0..100 {
                servers.compare(&(request(&choices, region) + "\r\n"));
            }
        }
    }
}

#[tokio::test]
async fn an_index_is_an_ordinary_sorted_set() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    let cases = [
        ("GEOADD g 0 0 a 0 91 b;EXISTS g", "pair 0.000000,91.000000 :0"),
        ("GEOADD g 0 0 a 0 1 b;ZSCORE g a", ":2 $16 3377699720527872"),
        ("ZADD g inf x -inf y -1.5 z;GEOPOS g x y z", ":3 *3 *2"),
        ("MULTI;ZREM g b;GEORADIUS g 0 0 inf km;EXEC", "*2 :1 *1 $1 a"),
        ("GEORADIUS g 0 0 1 m WITHDIST STORE d", "-ERR STORE option in GEORADIUS is not"),
        ("EXPIRE g 999;GEORADIUS g 0 0 1 m STORE g;ZCARD g;TTL g", ":1 :1 :1 :-1"),
    ];
    assert_replies(&mut raw, &cases).await;
}

#[tokio::test]
async fn a_result_that_is_too_large_is_refused_unless_count_limits_it() {
    let kvs = Kvs::memory();
    for n in 0..17_u8 {
        kvs.zset::<Vec<u8>>("g").add(vec![b'a' + n; 1 << 20], n.into()).await.unwrap();
    }
    let (_listening, mut raw) = start_connected(entity_server(kvs)).await;
    let cases = [
        ("GEORADIUS g -180 -85 10 km", "search a smaller area"),
        ("GEORADIUS g -180 -85 10 km COUNT 1 STORE d", ":1 "),
    ];
    assert_replies(&mut raw, &cases).await;
}
