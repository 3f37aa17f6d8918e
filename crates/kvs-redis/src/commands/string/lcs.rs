//! `LCS`: the longest common subsequence of two strings.
//!
//! The usual table holds the length of the subsequence for each pair of prefixes. Along a row, that length grows by 0 or 1,
//! so one bit per cell is enough, and an addition computes 64 cells at once (the bit-parallel algorithm).

use kvs::DbaError;

use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::commands::string;
use crate::commands::util::args::args_and_options;
use crate::wire::{CommandResult, ErrorReply, Request, decimal};

/// The maximum number of cells in the table, as in Redis. It allows two strings of 11,584 bytes each.
const CELLS_MAX: usize = 1 << 27;
/// The number of cells in a word of the table.
const WORD_CELLS: usize = u64::BITS as usize;

/// Consecutive bytes of the subsequence that are also consecutive in both strings.
struct Run {
    /// The offset of the first byte in each string.
    starts: [usize; 2],
    length: usize,
}

/// Returns the table, with a row for each byte of `a`. A bit is clear where the byte of `b` makes the subsequence longer.
fn table(a: &[u8], b: &[u8]) -> Vec<u64> {
    let words = b.len().div_ceil(WORD_CELLS);
    // For each byte value in `a`, its positions in `b`.
    let mut positions = vec![Vec::new(); 256];
    for byte in a {
        if let Some(mask) = positions.get_mut(usize::from(*byte)) {
            mask.resize(words, 0_u64);
        }
    }
    for (at, byte) in b.iter().enumerate() {
        let mask = positions.get_mut(usize::from(*byte));
        if let Some(word) = mask.and_then(|mask| mask.get_mut(at / WORD_CELLS)) {
            *word |= 1 << (at % WORD_CELLS);
        }
    }
    let (mut table, mut row) = (Vec::with_capacity(a.len() * words), vec![u64::MAX; words]);
    for mask in a.iter().filter_map(|byte| positions.get(usize::from(*byte))) {
        let mut carry = 0;
        for (word, mask) in row.iter_mut().zip(mask) {
            let sum = u128::from(*word) + u128::from(*word & mask) + carry;
            (*word, carry) = (sum as u64 | (*word & !mask), sum >> WORD_CELLS);
        }
        table.extend_from_slice(&row);
    }
    table
}

/// Returns the runs of the subsequence that Redis picks, the last one first.
fn runs(mut a: &[u8], mut b: &[u8]) -> Vec<Run> {
    let (table, words) = (table(a, b), b.len().div_ceil(WORD_CELLS));
    let mut runs: Vec<Run> = Vec::new();
    while let ([a_rest @ .., a_last], [b_rest @ .., b_last]) = (a, b) {
        let (i, j) = (a_rest.len(), b_rest.len());
        let word = table.get(i * words + j / WORD_CELLS);
        if a_last == b_last {
            let joined = runs.pop_if(|run| run.starts == [i + 1, j + 1]);
            runs.push(Run { starts: [i, j], length: joined.map_or(1, |run| run.length + 1) });
            (a, b) = (a_rest, b_rest);
        } else if word.is_some_and(|word| (word >> (j % WORD_CELLS)) & 1 == 0) {
            a = a_rest;
        } else {
            b = b_rest;
        }
    }
    runs
}

async fn operand(call: &Call, key: Vec<u8>) -> Result<Vec<u8>, ErrorReply> {
    match string::value(call, key).await {
        Err(DbaError::WrongType { .. }) => {
            Err(ErrorReply::new("ERR The specified keys must contain string values"))
        }
        value => Ok(value?.unwrap_or_default()),
    }
}

/// `LCS key1 key2 [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]`
async fn lcs(call: &mut Call, request: Request) -> CommandResult {
    let ([_, first, second], mut options) = args_and_options(request, "lcs")?;
    let (a, b) = (operand(call, first).await?, operand(call, second).await?);
    let (mut wants_length, mut wants_runs, mut with_lengths, mut run_min) =
        (false, false, false, 0);
    while !options.is_empty() {
        if options.next_is("LEN") {
            wants_length = true;
        } else if options.next_is("IDX") {
            wants_runs = true;
        } else if options.next_is("WITHMATCHLEN") {
            with_lengths = true;
        } else if options.next_is("MINMATCHLEN") {
            run_min = decimal(&options.value()?).ok_or_else(ErrorReply::integer)?;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    if wants_length && wants_runs {
        return Err(ErrorReply::new(
            "ERR If you want both the length and indexes, please just use IDX.",
        ));
    }
    // A row takes at least one word.
    if (a.len() + 1).saturating_mul(WORD_CELLS.max(b.len() + 1)) > CELLS_MAX {
        return Err(ErrorReply::new(
            "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len",
        ));
    }
    let mut runs = runs(&a, &b);
    let length = runs.iter().map(|run| run.length as u64).sum();
    let reply = &mut call.reply;
    if wants_runs {
        runs.retain(|run| run.length as i64 >= run_min);
        reply.map(2);
        reply.bulk("matches");
        reply.array(runs.len());
        for run in runs {
            reply.array(2 + usize::from(with_lengths));
            for start in run.starts {
                reply.array(2);
                reply.count(start as u64);
                reply.count((start + run.length - 1) as u64);
            }
            if with_lengths {
                reply.count(run.length as u64);
            }
        }
        reply.bulk("len");
        reply.count(length);
    } else if wants_length {
        reply.count(length);
    } else {
        let bytes = |&Run { starts: [start, _], length }: &Run| a.get(start..start + length);
        reply.bulk(runs.iter().rev().filter_map(bytes).collect::<Vec<_>>().concat());
    }
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "string",
    commands: &[
        Command::new("LCS", -3, "key1 key2 [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]",
            "Returns the longest common subsequence of two strings.",
            &[ReadOnly], &[key(1, &[RO, Access]).range(1, 1)], run!(lcs)),
    ],
};
