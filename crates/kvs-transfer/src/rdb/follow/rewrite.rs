//! Turns a command of the stream into commands that kvs has, with the same effect.
//!
//! A source replicates only what has changed its data, so the conditions of a command have held and can be dropped. The
//! number of results must depend on the command alone, because their positions are counted.

use super::parser::{Words, number};
use crate::rdb::loss::Loss;
use crate::rdb::ttl::suspended;

/// The most fields, members or elements in one command.
const ITEMS_MAX: usize = 4_096;

/// Returns the replacements of a command that has arrived at `now_ms`, and what they lose. A command that isn't understood is
/// returned as it is, for the target to apply or refuse.
pub(super) fn rewrite(words: Words, now_ms: u64) -> (Vec<Words>, Option<Loss>) {
    let borrowed = Vec::from_iter(words.iter().map(Vec::as_slice));
    let mut loss = None;
    let replaced = keys(&borrowed, now_ms)
        .or_else(|| pops(&borrowed))
        .or_else(|| hashes(&borrowed, &mut loss))
        .or_else(|| streams(&borrowed, &mut loss));
    (replaced.unwrap_or_else(|| vec![words]).into_iter().flat_map(split).collect(), loss)
}

fn command(start: &[&[u8]], rest: &[&[u8]]) -> Words {
    start.iter().chain(rest).map(|word| word.to_vec()).collect()
}

pub(super) fn is(word: &[u8], names: &[&str]) -> bool {
    names.iter().any(|name| word.eq_ignore_ascii_case(name.as_bytes()))
}

/// Suspends expiry times, and gives each key its own command, because keys may be in different buckets.
fn keys(words: &[&[u8]], now_ms: u64) -> Option<Vec<Words>> {
    let expire = |key: &[u8], unit: &[u8], time: &[u8]| {
        Some(vec![command(&[b"PEXPIREAT", key, &expiry(unit, time, now_ms)?], &[])])
    };
    match *words {
        [b"SET", key, value, ref options @ ..] => set(&[key, value], options, now_ms),
        [b"SETEX", key, time, value] => set(&[key, value], &[b"EX", time], now_ms),
        [b"PSETEX", key, time, value] => set(&[key, value], &[b"PX", time], now_ms),
        [b"MSET" | b"MSETNX", ref pairs @ ..] => set(pairs, &[], now_ms),
        [b"MSETEX", count, ref rest @ ..] => {
            let (pairs, options) =
                rest.split_at_checked(number::<usize>(count)?.checked_mul(2)?)?;
            set(pairs, options, now_ms)
        }
        [b"EXPIRE", key, time, ..] => expire(key, b"EX", time),
        [b"PEXPIRE", key, time, ..] => expire(key, b"PX", time),
        [b"EXPIREAT", key, time, ..] => expire(key, b"EXAT", time),
        [b"PEXPIREAT", key, time, ..] => expire(key, b"PXAT", time),
        [b"RESTORE", key, time, payload, ref options @ ..] if time != b"0" => {
            let unit = if options.iter().any(|it| is(it, &["ABSTTL"])) { "PXAT" } else { "PX" };
            let time = expiry(unit.as_bytes(), time, now_ms)?;
            Some(vec![command(&[b"RESTORE", key, &time, payload, b"REPLACE", b"ABSTTL"], &[])])
        }
        [b"DELEX" | b"DELIFEQ", key, ..] => Some(vec![command(&[b"DEL", key], &[])]),
        [b"DEL" | b"UNLINK", ref keys @ ..] => {
            Some(keys.chunks(1).map(|key| command(&[b"DEL"], key)).collect())
        }
        _ => None,
    }
}

fn set(pairs: &[&[u8]], mut options: &[&[u8]], now_ms: u64) -> Option<Vec<Words>> {
    let mut ttl = Words::new();
    while let Some(option) = options.split_off_first() {
        match option.to_ascii_uppercase().as_slice() {
            b"NX" | b"XX" | b"GET" => {}
            b"IFEQ" | b"IFNE" | b"IFDEQ" | b"IFDNE" => options = options.get(1..)?,
            b"KEEPTTL" => ttl = vec![b"KEEPTTL".to_vec()],
            unit => ttl = vec![b"PXAT".to_vec(), expiry(unit, options.split_off_first()?, now_ms)?],
        }
    }
    let sets = pairs.chunks(2).map(|pair| command(&[b"SET"], pair));
    Some(sets.map(|set| set.into_iter().chain(ttl.clone()).collect()).collect())
}

/// Returns a suspended Unix time in milliseconds. Only Redis 6 replicates relative times.
fn expiry(unit: &[u8], time: &[u8], now_ms: u64) -> Option<Vec<u8>> {
    let (base_ms, factor) = match unit {
        b"EX" => (now_ms, 1_000),
        b"PX" => (now_ms, 1),
        b"EXAT" => (0, 1_000),
        b"PXAT" => (0, 1),
        _ => return None,
    };
    let at_ms = base_ms.saturating_add_signed(number::<i64>(time)?.saturating_mul(factor));
    Some(suspended(at_ms).to_string().into_bytes())
}

/// Replaces a pop of many items, whose reply could exceed a limit, with a removal.
fn pops(words: &[&[u8]]) -> Option<Vec<Words>> {
    let [name, key, count] = *words else { return None };
    let count = number::<i64>(count).filter(|count| *count > 0)?;
    let (removal, start, stop) = match name {
        b"ZPOPMIN" => ("ZREMRANGEBYRANK", 0, count - 1),
        b"ZPOPMAX" => ("ZREMRANGEBYRANK", -count, -1),
        b"LPOP" => ("LTRIM", count, -1),
        b"RPOP" => ("LTRIM", 0, -1 - count),
        _ => return None,
    };
    let [start, stop] = [start, stop].map(|index| index.to_string());
    Some(vec![command(&[removal.as_bytes(), key, start.as_bytes(), stop.as_bytes()], &[])])
}

/// Replaces the hash commands of Redis 8 and Valkey 9. Redis 8 also replicates `HINCRBYFLOAT` as `HSETEX`.
fn hashes(words: &[&[u8]], loss: &mut Option<Loss>) -> Option<Vec<Words>> {
    match *words {
        [b"HSETEX", key, ref rest @ ..] => {
            let (options, pairs) = counted(rest, "FIELDS", 2)?;
            if options.iter().any(|it| is(it, &["EX", "PX", "EXAT", "PXAT"])) {
                *loss = Some(Loss::FieldTtl);
            }
            Some(vec![command(&[b"HSET", key], pairs)])
        }
        [b"HGETDEL", key, ref rest @ ..] => {
            Some(vec![command(&[b"HDEL", key], counted(rest, "FIELDS", 1)?.1)])
        }
        [b"HPEXPIREAT", ..] => {
            *loss = Some(Loss::FieldTtl);
            Some(Vec::new())
        }
        [b"HPERSIST", ..] => Some(Vec::new()),
        _ => None,
    }
}

fn streams(words: &[&[u8]], loss: &mut Option<Loss>) -> Option<Vec<Words>> {
    let keeps_references = |options: &[&[u8]]| options.iter().all(|it| is(it, &["KEEPREF"]));
    match *words {
        [name @ (b"XADD" | b"XTRIM"), key, ref rest @ ..] => {
            let (mut kept, mut rest) = (vec![name, key], rest);
            while let Some(option) = rest.first() {
                let length = match option.to_ascii_uppercase().as_slice() {
                    b"NOMKSTREAM" | b"KEEPREF" => 1,
                    // The source has made the trim exact, and an exact trim takes no limit.
                    b"LIMIT" => 2,
                    b"MAXLEN" | b"MINID" => {
                        let length = if is(rest.get(1)?, &["=", "~"]) { 3 } else { 2 };
                        kept.extend_from_slice(rest.get(..length)?);
                        length
                    }
                    b"IDMP" | b"IDMPAUTO" => {
                        *loss = Some(Loss::ProducerIds);
                        if is(option, &["IDMP"]) { 3 } else { 2 }
                    }
                    _ => break,
                };
                rest = rest.get(length..)?;
            }
            Some(vec![command(&kept, rest)])
        }
        [b"XDELEX", key, ref rest @ ..] => {
            let (options, ids) = counted(rest, "IDS", 1)?;
            keeps_references(&options).then(|| vec![command(&[b"XDEL", key], ids)])
        }
        // Of several ids, only those that were pending are deleted.
        [b"XACKDEL", key, group, ref rest @ ..] => {
            let (options, ids) = counted(rest, "IDS", 1)?;
            (keeps_references(&options) && ids.len() == 1)
                .then(|| vec![command(&[b"XACK", key, group], ids), command(&[b"XDEL", key], ids)])
        }
        _ => None,
    }
}

/// The options of a command, and the words of its items.
type Counted<'a> = (Vec<&'a [u8]>, &'a [&'a [u8]]);

/// Parses `[option…] keyword count item… [option…]`, where an item has `width` words.
fn counted<'a>(words: &'a [&'a [u8]], keyword: &str, width: usize) -> Option<Counted<'a>> {
    let (before, rest) = words.split_at(words.iter().position(|word| is(word, &[keyword]))?);
    let length = number::<usize>(rest.get(1)?)?.checked_mul(width)?;
    let (items, after) = rest.get(2..)?.split_at_checked(length)?;
    Some(([before, after].concat(), items))
}

/// Splits a command with more items than kvs takes at once.
fn split(words: Words) -> Vec<Words> {
    if words.len() <= ITEMS_MAX {
        return vec![words];
    }
    let (start, width) = match words.first().map(Vec::as_slice).unwrap_or_default() {
        b"HDEL" | b"SADD" | b"SREM" | b"ZREM" | b"LPUSH" | b"RPUSH" | b"XDEL" => (2, 1),
        b"HSET" | b"HMSET" => (2, 2),
        b"XACK" => (3, 1),
        b"ZADD" => {
            let flags =
                words.iter().skip(2).take_while(|it| is(it, &["NX", "XX", "GT", "LT", "CH"]));
            (2 + flags.count(), 2)
        }
        _ => return vec![words],
    };
    let (start, items) = words.split_at(start);
    items.chunks(ITEMS_MAX * width).map(|items| [start, items].concat()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rewritten(line: &str) -> (String, Option<Loss>) {
        let (commands, loss) = rewrite(line.split(' ').map(Vec::from).collect(), 2_000);
        let lines = commands.iter().map(|words| String::from_utf8(words.join(&b' ')).unwrap());
        (Vec::from_iter(lines).join("; ").replace(&suspended(5_000).to_string(), "T"), loss)
    }

    #[test]
    fn commands_keep_their_effect() {
        for (line, expected) in [
            ("SET a 1 nx ex 3", "SET a 1 PXAT T"),
            ("SET a ex ifeq px keepttl", "SET a ex KEEPTTL"),
            ("SET a 1 NEW option", "SET a 1 NEW option"),
            ("PSETEX a 3000 1", "SET a 1 PXAT T"),
            ("MSETEX 2 a 1 b 2 PXAT 5000", "SET a 1 PXAT T; SET b 2 PXAT T"),
            ("EXPIREAT a 5 gt", "PEXPIREAT a T"),
            ("RESTORE a 3000 bytes", "RESTORE a T bytes REPLACE ABSTTL"),
            ("RESTORE a 0 bytes", "RESTORE a 0 bytes"),
            ("UNLINK a b", "DEL a; DEL b"),
            ("DELEX a IFEQ 1", "DEL a"),
            ("ZPOPMIN z 60000", "ZREMRANGEBYRANK z 0 59999"),
            ("ZPOPMAX z 2", "ZREMRANGEBYRANK z -2 -1"),
            ("LPOP l 2", "LTRIM l 2 -1"),
            ("RPOP l 2", "LTRIM l 0 -3"),
            ("HSETEX h KEEPTTL FIELDS 1 ex 1.5", "HSET h ex 1.5"),
            ("HGETDEL h fields 2 f g", "HDEL h f g"),
            ("XADD x keepref maxlen = 3 limit 10 7-0 limit 1", "XADD x maxlen = 3 7-0 limit 1"),
            ("XACKDEL x g ids 1 2-1", "XACK x g 2-1; XDEL x 2-1"),
            ("XDELEX x ids 1 2-1 acked", "XDELEX x ids 1 2-1 acked"),
        ] {
            assert_eq!(rewritten(line), (expected.to_owned(), None), "{line}");
        }
    }

    #[test]
    fn losses_are_reported() {
        for (line, expected, loss) in [
            ("HSETEX h PXAT 9 FIELDS 1 f 1", "HSET h f 1", Loss::FieldTtl),
            ("HPEXPIREAT h 9 FIELDS 1 f", "", Loss::FieldTtl),
            ("XADD x idmp p i 7-0 a b", "XADD x 7-0 a b", Loss::ProducerIds),
        ] {
            assert_eq!(rewritten(line), (expected.to_owned(), Some(loss)), "{line}");
        }
    }

    #[test]
    fn a_long_command_is_split_between_items() {
        let full = format!("ZADD z GT{}", " 1 a".repeat(ITEMS_MAX));
        assert_eq!(rewritten(&format!("{full} 2 b")).0, format!("{full}; ZADD z GT 2 b"));
    }
}
