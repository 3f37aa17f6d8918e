//! Decodes the payload of `RESTORE`.
//!
//! ```text
//! payload  type │ value │ version: u16 │ CRC-64
//! ```

use kvs::entities::Executor;
use kvs::limits::{BATCH_BYTES_MAX, transaction_ops_max};
use kvs::memory::Pool;
use kvs::{DbaError, Expiry};
use kvs_macros::boxed;

use super::error::{RdbError, Result, ensure};
use super::format::{CHECKSUM, Dialect, opcodes, types};
use super::input::Input;
use super::loss::Loss;
use super::record::{Element, Key, Part, Parts, Record};
use super::value::{Decoder, Templates, skip_key_metadata};
use super::write::write;

/// The maximum number of bytes that a payload may decompress to.
const LZF_BYTES_MAX: u64 = 2 * BATCH_BYTES_MAX as u64;

/// The reason that a payload is refused.
#[derive(Debug, PartialEq)]
pub enum PayloadError {
    /// The version is unknown, or the checksum is wrong.
    Footer,
    /// The value is invalid.
    Format,
    /// The value doesn't fit into one transaction.
    TooLarge,
    /// The value can't be kept in full.
    Loss(Loss),
}

/// A validated value.
#[derive(Debug)]
pub struct Payload(pub(super) Vec<Part>);

impl Payload {
    /// Verifies and decodes a reply of `DUMP`.
    pub fn decode(payload: &[u8], now_ms: u64) -> std::result::Result<Self, PayloadError> {
        Self::decode_up_to(payload, now_ms, (transaction_ops_max(1), BATCH_BYTES_MAX))
    }

    /// Like [`decode`](Self::decode), for a value that is written in several transactions.
    pub fn decode_large(payload: &[u8], now_ms: u64) -> std::result::Result<Self, PayloadError> {
        let bytes = Pool::Replies.bytes();
        Self::decode_up_to(payload, now_ms, (bytes / size_of::<Element>(), bytes))
    }

    fn decode_up_to(
        payload: &[u8],
        now_ms: u64,
        (elements_max, bytes_max): (usize, usize),
    ) -> std::result::Result<Self, PayloadError> {
        let (value, dialect) = split_footer(payload).ok_or(PayloadError::Footer)?;
        let (mut parts, mut elements, mut bytes) = (Vec::new(), 0, 0);
        let mut sink = |record| {
            if let Record::Part(part) = record {
                (elements, bytes) = (elements + part.elements.len(), bytes + part.bytes);
                parts.push(part);
            }
            let fits = elements <= elements_max && bytes <= bytes_max;
            if fits { Ok(()) } else { Err(RdbError::Stopped) }
        };
        let code = match decode(value, dialect, now_ms, Parts::new(Key::default(), &mut sink)) {
            Ok(code) => code,
            Err(RdbError::Stopped) => return Err(PayloadError::TooLarge),
            Err(_) => return Err(PayloadError::Format),
        };
        let mut losses = parts.iter().flat_map(|part| &part.losses);
        if let Some(loss) = losses.find(|loss| !loss.is_harmless()) {
            return Err(PayloadError::Loss(loss.clone()));
        }
        // Redis has no empty collections, but all fields of a hash may have expired.
        let may_be_empty = (types::HASH_TTL_RC..=types::HASH_LISTPACK_TTL).contains(&code);
        if elements == 0 && !may_be_empty { Err(PayloadError::Format) } else { Ok(Self(parts)) }
    }

    /// Stores the value under `name`, which must be free. This takes several commands, so `entities` must be a transaction
    /// or a build.
    #[boxed]
    pub async fn write(
        self,
        entities: &Executor,
        name: &[u8],
        expiry: Expiry,
    ) -> std::result::Result<(), DbaError> {
        for Part { elements, is_last, .. } in self.0 {
            write(entities, name, elements, if is_last { expiry } else { Expiry::Never }).await?;
        }
        Ok(())
    }
}

/// Verifies the footer, and returns the bytes before it.
fn split_footer(payload: &[u8]) -> Option<(&[u8], Dialect)> {
    let (checked, checksum) = payload.split_last_chunk()?;
    let (value, version) = checked.split_last_chunk()?;
    let dialect = Dialect::of(u16::from_le_bytes(*version))?;
    (CHECKSUM.checksum(checked) == u64::from_le_bytes(*checksum)).then_some((value, dialect))
}

/// Decodes a value, and returns its type code.
fn decode(mut value: &[u8], dialect: Dialect, now_ms: u64, mut parts: Parts<'_>) -> Result<u8> {
    let length = value.len() as u64;
    let mut input = Input::new(&mut value);
    input.lzf_budget = LZF_BYTES_MAX;
    let mut code = input.byte()?;
    if (code, dialect) == (opcodes::KEY_METADATA, Dialect::Redis) {
        skip_key_metadata(&mut input)?;
        parts.lose(Loss::KeyMetadata);
        code = input.byte()?;
    }
    Decoder { input: &mut input, parts, dialect, templates: &Templates::default(), now_ms }
        .decode(code)?;
    ensure(input.offset == length, "bytes follow the value")?;
    Ok(code)
}
