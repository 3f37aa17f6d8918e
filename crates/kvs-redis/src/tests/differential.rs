//! Differential tests that send the same commands to this server and to a real Redis server.

use super::comparison::{BlockingServers, as_in_redis};
use super::*;

const VALUES: [&str; 11] =
    ["''", "5", "-3", "3.25", "abc", "1e2", "' 1'", "+7", "-0.50", "007", "5.551115123125783e-17"];

/// Builds a request on one of three keys.
fn request((kind, key, value, number): (u8, u8, u8, i8)) -> String {
    let (other, key) = (key / 3 % 3, key % 3);
    let value = VALUES[usize::from(value) % VALUES.len()];
    let end = i64::from(number / 7) + i64::from(kind % 5);
    let by = VALUES[usize::from(number.unsigned_abs()) % VALUES.len()];
    let time = TIMES[(usize::from(other) + usize::from(kind)) % TIMES.len()];
    let conditions = ["NX", "XX", "GT", "LT", "XX GT", "XX LT", "NX GT"];
    let condition = conditions[usize::from(kind / 38 + other) % conditions.len()];
    if kind >= 160 {
        return hash_request(kind, key, other, value, number);
    }
    match kind % 38 {
        0 => format!("SET {key} {value}"),
        1 => format!("SET {key} {value} NX"),
        2 => format!("SET {key} {value} XX GET"),
        3 => format!("SETNX {key} {value}"),
        4 => format!("GETSET {key} {value}"),
        5 => format!("GETDEL {key}"),
        6 => format!("MSET {key} {value} {other} {number} {key} {number}"),
        7 => format!("MSET {key} {value} {other}"),
        8 => format!("MGET {key} {other} {key}"),
        9 => format!("APPEND {key} {value}"),
        10 => format!("STRLEN {key}"),
        11..14 => format!("GETRANGE {key} {} {end}", number / 9),
        14 => format!("SETRANGE {key} {} {value}", number / 9),
        15 => format!("GETRANGE {key} {value} 1"),
        // Only sums of two numbers, in a separate key: Redis uses binary floats, whose rounding errors show in longer
        // sums.
        16 => format!("DEL n\r\nINCRBYFLOAT n {value}"),
        17 => format!("SET n {value}\r\nINCRBYFLOAT n {by}"),
        18 => format!("INCRBY {key} {number}"),
        19 => format!("UNLINK {key} {other} {key}"),
        20 => format!("TOUCH {key} {other} {key}"),
        21 => format!("TYPE {key}"),
        22 => format!("DECR {key}"),
        23 => multi_key_request(key, other, value, number),
        24 => format!("SET {key} {value} EXAT {time}"),
        25 => format!("SET {key} {value} KEEPTTL"),
        26 => format!("SET {key} {value} NX GET PXAT {time}000"),
        // A separate key, because a relative TTL gives a slightly different expiry time on each server.
        27 => format!("SETEX r {number}00000 {value}"),
        28 => format!("GETEX {key} EXAT {time}"),
        29 => format!("GETEX {key} PERSIST"),
        30 => format!("EXPIREAT {key} {time}"),
        31 => format!("EXPIREAT {key} {time} {condition}"),
        32 => format!("EXPIRE {other}x {value}"),
        33 => format!("PEXPIRE r {number}00000000"),
        34 => format!("PERSIST {key}"),
        35 => format!("TTL {other}x"),
        36 => format!("EXPIRETIME {key}"),
        _ => format!("GET {key}"),
    }
}

/// Builds a request on one of three hashes.
fn hash_request(kind: u8, key: u8, other: u8, value: &str, number: i8) -> String {
    let (field, second) = (["a", "b", "''"][usize::from(other)], number.rem_euclid(3));
    let by = VALUES[usize::from(number.unsigned_abs()) % VALUES.len()];
    let time = TIMES[number.unsigned_abs() as usize % TIMES.len()];
    match kind % 40 {
        0..5 => format!("HSET {key}h {field} {value}"),
        5..8 => format!("HSET {key}h {field} {value} {second} {number} {field} {number}"),
        8 => format!("HSET {key}h {field} {value} {second}"),
        9 => format!("HMSET {key}h {second} {value} b {number}"),
        10 => format!("HSETNX {key}h {field} {value}"),
        11 => format!("HGET {key}h {field}"),
        12 => format!("HMGET {key}h {field} {second} {field} b"),
        13 => format!("HDEL {key}h {field} {second} {field}"),
        14 => format!("HDEL {key}h a b '' 0 1 2"),
        15 => format!("HEXISTS {key}h {field}"),
        16 => format!("HLEN {key}h"),
        17 => format!("HSTRLEN {key}h {field}"),
        18 | 19 => format!("HINCRBY {key}h {field} {number}"),
        20 => format!("HINCRBY {key}h {field} {value}"),
        // A separate key, as for `INCRBYFLOAT`.
        21 => format!("HDEL m {field}\r\nHINCRBYFLOAT m {field} {value}"),
        22 => format!("HSET m {field} {value}\r\nHINCRBYFLOAT m {field} {by}"),
        23 => format!("HSCAN {key}h x"),
        24 => format!("HSCAN {key}h 0 MATCH {field} COUNT 1"),
        25 => format!("HRANDFIELD {key}h 0"),
        26 => format!("HRANDFIELD {key}h {value} {field}"),
        27 => format!("EXPIREAT {key}h {time}"),
        28 => format!("EXPIRETIME {key}h"),
        29 => format!("PERSIST {key}h"),
        30 => format!("TYPE {key}h"),
        31 => format!("RENAME {key}h {other}h"),
        32 => format!("COPY {key}h {other}h REPLACE"),
        33 => format!("UNLINK {key}h"),
        34 => format!("EXISTS {key}h {key} {other}h"),
        35 => format!("MGET {key}h {other}"),
        36 => format!("GETRANGE {key}h 0 1"),
        37 => format!("HVALS {key}"),
        38 => format!("HDEL {key} a"),
        _ => format!("HSET {key} a"),
    }
}

/// Builds an atomic multi-key request.
pub(super) fn multi_key_request(key: u8, other: u8, value: &str, kind: i8) -> String {
    match kind.rem_euclid(7) {
        0 => format!("MSETNX {key} {value} {other} {value}"),
        1 => format!("MSETNX {key} {value} {other}"),
        2 => format!("RENAME {key} {other}"),
        3 => format!("RENAMENX {key} {other}"),
        4 => format!("COPY {key} {other}"),
        5 => format!("COPY {key} {other} REPLACE"),
        _ => format!("COPY {key} {other} DB 0 replace"),
    }
}

/// Unix times in the far future or in the past.
const TIMES: [i64; 4] = [4_102_444_800, 4_102_444_801, 4_102_444_802, 1];

#[test]
fn strings_and_hashes_match_redis() {
    let Some(mut servers) = BlockingServers::start(async { Kvs::memory() }) else { return };
    bolero::check!().with_type::<Vec<(u8, u8, u8, i8)>>().with_iterations(100).for_each(|seeds| {
        let requests: Vec<_> = seeds.iter().map(|seed| request(*seed)).collect();
        servers.compare(&format!("DEL 0 1 2 0h 1h 2h n m r\r\n{}\r\n", requests.join("\r\n")));
        // Only small hashes have a defined order of fields.
        for question in ["HGETALL", "HKEYS", "HVALS", "HSCAN"] {
            for key in ["0", "0h", "1h", "2h", "m"] {
                let cursor = if question == "HSCAN" { "0" } else { "" };
                let asked = format!("{question} {key} {cursor}\r\n");
                let sorted = |answer: String| {
                    let mut lines: Vec<_> =
                        as_in_redis(answer).lines().map(str::to_owned).collect();
                    lines.sort_unstable();
                    lines
                };
                let (found, expected) = servers.send(&asked);
                assert_eq!(sorted(found), sorted(expected), "{asked} after {requests:?}");
            }
        }
    });
}

/// Builds a request that changes a string or its TTL. TTLs are whole days. Value lengths straddle the thresholds at
/// which a node caches a value or writes it outside its log.
fn timed_request((kind, days, length): (u8, u8, u8)) -> String {
    let (seconds, letter) = (i64::from(days % 9) * DAY_SECONDS, char::from(b'a' + days % 26));
    let value = letter.to_string().repeat([1, 100, 5_000, 20_000][usize::from(length % 4)]);
    let (ms, condition) = (1_000 * seconds, ["", "NX", "XX"][usize::from(length % 3)]);
    match kind % 12 {
        0 => format!("SET k {value} EX {seconds} {condition}"),
        1 => format!("SET k {value} PX {ms} {condition}"),
        2 => format!("SET k {value} KEEPTTL"),
        3 => format!("SETEX k {seconds} {value}"),
        4 => format!("PSETEX k {ms} {value}"),
        5 => format!("GETEX k EX {}", seconds + DAY_SECONDS),
        6 => format!("EXPIRE k {seconds} {condition}"),
        7 => format!("PEXPIRE k {ms} {condition}"),
        8 => format!("PEXPIREAT k {}000 {condition}", TIMES[usize::from(days) % TIMES.len()]),
        9 => format!("APPEND k {value}"),
        10 => "PERSIST k".to_owned(),
        _ => format!("SET k {value}"),
    }
}

const DAY_SECONDS: i64 = 86_400;

#[test]
fn ttls_on_a_cluster_node_match_redis() {
    let directory = tempfile::tempdir().unwrap();
    let Some(mut servers) = BlockingServers::start(node_in(directory.path())) else { return };
    bolero::check!().with_type::<[(u8, u8, u8); 10]>().with_iterations(50).for_each(|seeds| {
        let mut ask = |request: &str| <[_; 2]>::from(servers.send(&format!("{request}\r\n")));
        ask("DEL k");
        for request in seeds.map(timed_request) {
            for question in [&request, "GET k"] {
                let [found, expected] = ask(question);
                assert!(found == expected, "{request:.30}: {found:.80}, not {expected:.80}");
            }
            for (question, day) in [("TTL k", DAY_SECONDS), ("PTTL k", 1_000 * DAY_SECONDS)] {
                let number = |it: String| it.lines().next().unwrap()[1..].parse::<i64>().unwrap();
                let [found, expected] = ask(question).map(number);
                let slack = if expected < 0 { 0 } else { day / 2 };
                assert!((found - expected).abs() <= slack, "{question}: {found}, not {expected}");
            }
        }
    });
}

/// Builds a block of requests, and returns whether a second, competing client sends it.
pub(super) fn block(kind: u8, seeds: &[(u8, u8, u8, i8)]) -> (bool, String) {
    let requests = || seeds.iter().map(|seed| request(*seed) + "\r\n").collect::<String>();
    let first = seeds.first().copied().unwrap_or_default();
    let in_transaction = |also: &str, end: &str| format!("MULTI\r\n{}{also}{end}", requests());
    let requests = match kind % 16 {
        0..3 => {
            let request = request(first);
            // Setting the same expiry again counts as a change for `WATCH` in Redis, but not here.
            let sets_expiry =
                ["EXPIRE", "PEXPIRE", "GETEX"].iter().any(|it| request.starts_with(it));
            return (true, if sets_expiry { "PING".to_owned() } else { request });
        }
        3..6 => format!("WATCH {} {}h", first.1 % 3, first.2 % 3),
        6 => "UNWATCH".to_owned(),
        7 => in_transaction("NOPE\r\n", "EXEC"),
        8 => in_transaction("GET\r\n", "EXEC"),
        9 => in_transaction("MULTI\r\n", "EXEC"),
        10 => in_transaction("WATCH 1\r\n", "EXEC"),
        11 => in_transaction("UNWATCH\r\nPING\r\n", "EXEC"),
        12 => in_transaction("", "DISCARD"),
        13 => in_transaction("EXEC 1\r\n", "EXEC\r\nEXEC"),
        14 => in_transaction("", "RESET"),
        _ => in_transaction("", "EXEC"),
    };
    (false, requests)
}

#[test]
fn transactions_match_redis() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let Some(redis) = runtime.block_on(Redis::start()) else { return };
    let listening = runtime.block_on(start(server(None)));
    let ours = [(); 2].map(|()| runtime.block_on(Raw::connect(&listening)));
    let theirs =
        [(); 2].map(|()| Raw(runtime.block_on(TcpStream::connect(redis.address)).unwrap()));
    let mut servers = [ours, theirs];
    type Seeds = Vec<(u8, Vec<(u8, u8, u8, i8)>)>;
    bolero::check!().with_type::<Seeds>().with_iterations(200).for_each(|seeds| {
        let blocks: Vec<_> = seeds.iter().map(|(kind, seeds)| block(*kind, seeds)).collect();
        let [found, expected] = servers.each_mut().map(|[one, other]| {
            runtime.block_on(async {
                let mut answers = vec![one.replies_to("RESET\r\nDEL 0 1 2 0h 1h 2h n m\r\n").await];
                for (is_other, requests) in &blocks {
                    let client = if *is_other { &mut *other } else { &mut *one };
                    answers.push(as_in_redis(client.replies_to(&format!("{requests}\r\n")).await));
                }
                answers
            })
        });
        assert_eq!(found, expected, "{blocks:?}");
    });
}
