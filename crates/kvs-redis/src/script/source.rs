//! A script's source, digest and shebang line.

use std::sync::atomic::{AtomicU8, Ordering};

use crate::wire::{ErrorReply, shown};

/// The length of a digest.
pub(super) const DIGEST_BYTES: usize = 40;
/// The maximum size of a script. It also keeps the counters of Lua's lexer from overflowing (CVE-2025-46819).
const SOURCE_BYTES_MAX: usize = 1 << 20;
/// The maximum number of [`JUMPS`] in a script. Lua's compiler can't be interrupted, and takes quadratic time for a chain of them.
const JUMPS_MAX: usize = 10_000;
const JUMPS: [&[u8]; 4] = [b"and", b"or", b"elseif", b"break"];
/// The maximum size and number of [`JUMPS`] of a script that is compiled on a worker thread.
const INLINE_BYTES_MAX: usize = 128 << 10;
const INLINE_JUMPS_MAX: usize = 1_000;
/// How many runs of a script go to a script thread after one was interrupted. That bounds the share of repeated work.
const RUNS_AFTER_INTERRUPTION: u8 = 16;
/// The byte that makes Lua read a chunk as bytecode, which it doesn't verify.
const BYTECODE_MARK: u8 = 0x1b;
/// The shebang flags about situations that don't arise here.
const IGNORED_FLAGS: [&[u8]; 4] =
    [b"allow-oom", b"allow-stale", b"no-cluster", b"allow-cross-slot-keys"];

/// Returns the SHA-1 digest of `bytes` in lowercase hex digits.
pub(super) fn digest(bytes: &[u8]) -> String {
    sha1_smol::Sha1::from(bytes).digest().to_string()
}

/// A script that is safe to compile.
pub(crate) struct Script {
    pub(super) digest: String,
    pub(super) source: Vec<u8>,
    /// What the shebang line declares, if there is one.
    pub(super) may_write: Option<bool>,
    code_start: usize,
    compiles_quickly: bool,
    /// The number of runs before the script runs inline again.
    thread_runs: AtomicU8,
}

impl Script {
    pub(super) fn parse(source: &[u8]) -> Result<Self, ErrorReply> {
        if source.len() > SOURCE_BYTES_MAX {
            return Err(ErrorReply::limit(format!(
                "ERR a script is limited to {SOURCE_BYTES_MAX} bytes; pass data as arguments"
            )));
        }
        if has_more_jumps(source, JUMPS_MAX) {
            return Err(ErrorReply::limit(format!(
                "ERR a script may contain the words and, or, elseif and break at most {JUMPS_MAX} times; pass data as arguments"
            )));
        }
        if source.first() == Some(&BYTECODE_MARK) {
            return Err(compile_error("user_script:1: unexpected symbol near 'char(27)'"));
        }
        let (mut may_write, mut code_start) = (None, 0);
        if source.starts_with(b"#!") {
            // The line break stays in the code, so that line numbers are right.
            let end = source.iter().position(|byte| *byte == b'\n');
            code_start = end.ok_or_else(|| ErrorReply::new("ERR Invalid script shebang"))?;
            may_write = Some(allows_writes(source.split_at(code_start).0)?);
        }
        Ok(Self {
            digest: digest(source),
            source: source.to_vec(),
            may_write,
            code_start,
            compiles_quickly: source.len() <= INLINE_BYTES_MAX
                && !has_more_jumps(source, INLINE_JUMPS_MAX),
            thread_runs: AtomicU8::new(0),
        })
    }

    /// Counts a run, and returns whether it should be [inline](super::inline).
    pub(super) fn begin_run(&self) -> bool {
        let count_down = |runs: u8| runs.checked_sub(1);
        self.compiles_quickly
            && self
                .thread_runs
                .try_update(Ordering::Relaxed, Ordering::Relaxed, count_down)
                .is_err()
    }

    /// Sends the next runs to a script thread.
    pub(super) fn note_interruption(&self) {
        self.thread_runs.store(RUNS_AFTER_INTERRUPTION, Ordering::Relaxed);
    }

    /// Returns the source without the shebang.
    pub(super) fn code(&self) -> &[u8] {
        self.source.split_at(self.code_start).1
    }
}

fn has_more_jumps(source: &[u8], limit: usize) -> bool {
    let words = source.split(|byte| !byte.is_ascii_alphabetic());
    // Each takes at least three bytes, so most scripts needn't be read.
    source.len() > 3 * limit && words.filter(|word| JUMPS.contains(word)).count() > limit
}

pub(super) fn compile_error(message: &str) -> ErrorReply {
    ErrorReply::new(format!("ERR Error compiling script (new function): {message}"))
}

/// Parses a shebang line such as `#!lua flags=no-writes`.
fn allows_writes(shebang: &[u8]) -> Result<bool, ErrorReply> {
    let invalid = |what, word| Err(ErrorReply::new(format!("ERR {what}: {}", shown(word))));
    let mut words = shebang.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    if let Some(engine) = words.next().filter(|engine| *engine != b"#!lua") {
        return invalid("Unexpected engine in script shebang", engine);
    }
    let mut allows_writes = true;
    for option in words {
        let Some(flags) = option.strip_prefix(b"flags=") else {
            return invalid("Unknown lua shebang option", option);
        };
        for flag in flags.split(|byte| *byte == b',').filter(|_| !flags.is_empty()) {
            if flag == b"no-writes" {
                allows_writes = false;
            } else if !IGNORED_FLAGS.contains(&flag) {
                return invalid("Unexpected flag in script shebang", flag);
            }
        }
    }
    Ok(allows_writes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_stays_off_worker_threads_if_it_was_interrupted_or_compiles_slowly() {
        let script = Script::parse(b"return 1").unwrap();
        assert!(script.begin_run());
        script.note_interruption();
        assert!((0..RUNS_AFTER_INTERRUPTION).all(|_| !script.begin_run()));
        assert!(script.begin_run());

        let chain = format!("return 1{}", " or 1".repeat(INLINE_JUMPS_MAX + 1));
        assert!(!Script::parse(chain.as_bytes()).unwrap().begin_run());
    }
}
