//! Bitmaps, `LCS`, and the other commands on parts of a string.

use super::comparison::BlockingServers;
use super::*;

const OFFSETS: [&str; 12] =
    ["0", "1", "2", "5", "7", "8", "13", "63", "-1", "-3", "-9223372036854775808", "x"];
const NUMBERS: [&str; 8] = ["0", "1", "-1", "100", "-129", "256", "9223372036854775807", "x"];
const TYPES: [&str; 9] = ["u1", "i1", "i5", "u8", "i8", "u63", "i63", "i64", "u64"];

fn pick<'a>(words: &[&'a str], seed: u8) -> &'a str {
    words[usize::from(seed) % words.len()]
}

/// Builds a request on the strings `a` and `b`, the hash `h`, or the missing key `none`.
pub(super) fn request([kind, first, second, x, y, z]: [u8; 6]) -> String {
    let keys = ["a", "b", "a", "b", "a", "h", "none"];
    let (key, other) = (pick(&keys, first), pick(&keys, second));
    let (start, end, written) = (pick(&OFFSETS, x), pick(&OFFSETS, y), pick(&keys[..6], first));
    let unit = pick(&["", "BIT", "byte", "BIT", "x", "BIT x"], z);
    let (bit, field) = (pick(&["0", "1", "0", "1", "2"], second), pick(&TYPES, y));
    let overflow = pick(&["WRAP", "SAT", "FAIL", "sat", "x"], second);
    let (number, index) = (pick(&NUMBERS, z), pick(&["0", "1", "3", "-1"], x));
    match kind % 14 {
        0 | 1 => format!("SETBIT {written} {start} {bit}"),
        2 => format!("GETBIT {key} {start}"),
        3 => format!("BITCOUNT {key} {start} {end} {unit}"),
        4 => format!("BITCOUNT {key} {}", pick(&["", "", "1"], x)),
        5 => format!("BITPOS {key} {bit} {start} {end} {unit}"),
        6 => format!("BITPOS {key} {bit} {}", pick(&["", start], y)),
        7 => format!("BITOP {} a {key} {other}", pick(&["AND", "or", "XOR", "NOT", "x"], x)),
        8 => format!("BITOP NOT b {key}"),
        9 => {
            format!("BITFIELD {written} OVERFLOW {overflow} SET {field} {start} {number} GET i8 1")
        }
        10 => format!("BITFIELD {written} OVERFLOW {overflow} INCRBY {field} #{index} {number}"),
        11 => format!("BITFIELD_RO {key} {}", pick(&["", "GET u4", "SET u1 0 1", "GET i9 3"], x)),
        12 => format!("BITFIELD {key} GET {field} {start}"),
        _ => format!("EXPIREAT {key} 4102444800"),
    }
}

#[test]
fn bitmaps_match_redis() {
    let Some(mut servers) = BlockingServers::start(async { Kvs::memory() }) else { return };
    bolero::check!().with_type::<[[u8; 6]; 30]>().with_iterations(60).for_each(|seeds| {
        let state = "STRLEN a\r\nEXPIRETIME a\r\nBITFIELD a GET i64 0 GET i64 64\r\nEXISTS b\r\n";
        let requests = seeds.map(request).join("\r\n");
        servers.compare(&format!("DEL a b\r\nHSET h f v\r\n{requests}\r\n{state}"));
    });
}

#[test]
fn lcs_and_substr_match_redis() {
    let Some(mut servers) = BlockingServers::start(async { Kvs::memory() }) else { return };
    bolero::check!().with_type::<[Vec<u8>; 2]>().with_iterations(40).for_each(|seeds| {
        // Three letters for each byte, so that rows span several words.
        let letters = |byte: &u8| [0, 2, 4].map(|shift| pick(&["a", "c", "g"], byte >> shift));
        let [a, b] = seeds.each_ref().map(|it| it.iter().flat_map(letters).collect::<String>());
        servers.compare(&format!(
            "MSET a '{a}' b '{b}'\r\nLCS a b\r\nLCS b a LEN\r\nLCS a b IDX\r\nSUBSTR a 1 -2\r\n\
             LCS b a IDX MINMATCHLEN 3 WITHMATCHLEN\r\n"
        ));
    });
    servers.compare(
        "HSET h f v\r\nLCS a h\r\nLCS a none IDX\r\nLCS a b LEN IDX\r\nLCS a b MINMATCHLEN\r\n",
    );
    servers.compare("SETRANGE long 20000 x\r\nLCS long long\r\n");
    servers.compare(
        "INCRBYFLOAT n inf\r\nHINCRBYFLOAT h n -inf\r\nHINCRBYFLOAT h f 1\r\nINCRBYFLOAT h x\r\n",
    );
}

#[tokio::test]
async fn huge_offsets_are_refused_and_change_nothing() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    let refused = "-ERR string exceeds maximum allowed size (proto-max-bulk-len)\r\n";
    for request in [
        "SETBIT k 4294967295 1",
        "SETBIT k 134217727 1",
        "BITFIELD k SET u8 0 1 INCRBY i64 #60000000 1",
        "SETRANGE k 9223372036854775807 x",
    ] {
        raw.assert_reply(format!("{request}\r\n"), refused).await;
    }
    let invalid = "-ERR bit offset is not an integer or out of range\r\n";
    raw.assert_reply("SETBIT k 4294967296 1\r\n", invalid).await;
    raw.assert_reply("BITFIELD k GET i64 #9223372036854775807\r\n", invalid).await;
    raw.assert_reply("GETBIT k 4294967295\r\nEXISTS k\r\n", ":0\r\n:0\r\n").await;
}
