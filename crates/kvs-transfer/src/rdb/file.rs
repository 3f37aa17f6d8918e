//! Reads a whole file.
//!
//! ```text
//! file     magic and version: 9 bytes │ (opcode │ its arguments, or type │ key │ value)… │ 0xFF │ CRC-64
//! ```
//!
//! The crate `rdb` can't replace this reader. It skips streams and the expiry of hash fields, holds each value in
//! memory, and verifies no checksum.

use std::io::Read;
use std::mem;

use super::duplicates::Duplicates;
use super::error::{RdbError, Result, ensure};
use super::format::{Dialect, opcodes};
use super::input::Input;
use super::loss::Loss;
use super::record::{Key, Parts, Record, Sink};
use super::value::{Decoder, Templates, module_name, skip_key_metadata, skip_module_data};

/// The length of the magic and the version.
pub(super) const HEADER_BYTES: usize = 9;
/// The first version whose files end with a checksum.
const FIRST_WITH_CHECKSUM: u16 = 5;
/// The length of the hexadecimal marker that `redis-cli --rdb -` prints after the file.
const MARKER_BYTES: usize = 40;

/// Returns the version of the RDB file that starts with these bytes, or `None` if it isn't one.
pub(super) fn version(start: &[u8]) -> Option<u16> {
    let header = start.get(..HEADER_BYTES)?;
    let digits = header.strip_prefix(b"REDIS").or_else(|| header.strip_prefix(b"VALKEY"))?;
    str::from_utf8(digits).ok()?.parse().ok()
}

/// What a file says about itself before its first key.
pub(super) struct Preamble {
    pub(super) version: u16,
    /// The database that the replication stream after this snapshot has selected.
    pub(super) stream_database: u64,
}

pub(super) fn preamble(input: &mut Input<'_>) -> Result<Preamble> {
    let version = version(&input.array::<HEADER_BYTES>()?).unwrap_or_default();
    let mut stream_database = 0;
    while input.byte()? == opcodes::AUX {
        let (name, value) =
            (input.string()?.unwrap_or_default(), input.string()?.unwrap_or_default());
        if name == b"repl-stream-db" {
            stream_database = String::from_utf8_lossy(&value).parse().unwrap_or_default();
        }
    }
    Ok(Preamble { version, stream_database })
}

/// Passes the file's records to `sink`. They can be trusted only once this has succeeded, because the checksum comes last.
pub(super) fn read(input: &mut Input<'_>, now_ms: u64, sink: Sink<'_>) -> Result {
    let version = version(&input.array::<HEADER_BYTES>()?);
    let version = version.ok_or(RdbError::Corrupt("the header is invalid"))?;
    let dialect = Dialect::of(version)
        .ok_or_else(|| RdbError::Unsupported(format!("the unknown RDB version {version}")))?;
    let (mut database, mut expires_at_ms, mut has_metadata) = (0, None, false);
    let (mut templates, mut keys) = (Templates::default(), Duplicates::default());
    loop {
        match input.byte()? {
            opcodes::END => break,
            opcodes::SELECT => database = input.number()?,
            opcodes::EXPIRY_MS => expires_at_ms = input.time_ms()?,
            opcodes::EXPIRY_SECONDS => {
                expires_at_ms = Some(1_000 * u64::from(u32::from_le_bytes(input.array()?)));
            }
            opcodes::RESIZE => input.skip_numbers(2)?,
            opcodes::SLOT_INFO => input.skip_numbers(3)?,
            opcodes::IDLE => input.skip_numbers(1)?,
            opcodes::FREQUENCY => input.skip(1)?,
            opcodes::AUX => {
                let (name, value) = (input.string()?.unwrap_or_default(), input.string()?);
                if name == b"aof-base" && value.is_some_and(|value| value == b"1") {
                    sink(Record::Loss(Loss::LaterWrites, name))?;
                }
            }
            opcodes::FUNCTION => {
                let source = input.string()?.unwrap_or_default();
                sink(Record::Loss(Loss::Functions, library_name(&source).to_vec()))?;
            }
            opcodes::MODULE_AUX => {
                let name = module_name(input.number()?);
                skip_module_data(input)?;
                sink(Record::Loss(Loss::ModuleData, name.into_bytes()))?;
            }
            opcodes::HASH_TEMPLATE if dialect == Dialect::Redis => templates.read(input)?,
            opcodes::KEY_METADATA if dialect == Dialect::Redis => {
                skip_key_metadata(input)?;
                has_metadata = true;
            }
            opcodes::SLOT_IMPORT => {
                let what = "an unfinished slot migration, so some of its keys are missing";
                return Err(RdbError::Unsupported(what.to_owned()));
            }
            code => {
                let name = input.string()?.inspect(|name| keys.add((database, name)));
                let key = Key {
                    database,
                    name: name.unwrap_or_default(),
                    expires_at_ms: expires_at_ms.take(),
                };
                let mut parts = Parts::new(key, &mut *sink);
                if mem::take(&mut has_metadata) {
                    parts.lose(Loss::KeyMetadata);
                }
                Decoder { input: &mut *input, parts, dialect, templates: &templates, now_ms }
                    .decode(code)?;
            }
        }
    }
    if version >= FIRST_WITH_CHECKSUM {
        let (computed, stored) = (input.checksum(), u64::from_le_bytes(input.array()?));
        // With `rdbchecksum no`, Redis writes 0.
        ensure(stored == computed || stored == 0, "the checksum is wrong")?;
    }
    keys.check("a key occurs twice")?;
    check_end(input)
}

fn check_end(input: &mut Input<'_>) -> Result {
    let mut rest = Vec::new();
    input.take(MARKER_BYTES as u64 + 1).read_to_end(&mut rest)?;
    if rest.starts_with(b"*") || rest.starts_with(b"#TS") {
        let what = "commands after the snapshot, so it is an append-only file (AOF); start Redis on it, run SAVE, \
                    and import dump.rdb";
        return Err(RdbError::Unsupported(what.to_owned()));
    }
    let is_marker = rest.len() == MARKER_BYTES && rest.iter().all(u8::is_ascii_hexdigit);
    ensure(rest.is_empty() || is_marker, "bytes follow the end of the data")
}

/// Returns the name in a library's first line, `#!lua name=mylib`.
fn library_name(source: &[u8]) -> &[u8] {
    let mut words = source.split(u8::is_ascii_whitespace);
    words.find_map(|word| word.strip_prefix(b"name=")).unwrap_or_default()
}
