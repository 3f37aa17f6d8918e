//! Substrings, bits and decimal numbers in registers and hash fields.

use kvs_collections::RegisterError;
use kvs_collections::hash::HashCommand;
use kvs_collections::register::RegisterCommand;
use kvs_collections::string::{
    BitField, BitFieldOp, BitRange, FloatError, Overflow, StringCommand,
};
use kvs_core::codec::{Bytes, Raw};
use kvs_core::{DbaError, Outcome, Result, Value};

use super::{Hash, Register};
use crate::executor::Entity;
use crate::registry::Command;

/// The maximum number of compare-and-set attempts below feature level 2.
const TRIES_MAX: usize = 1_000;

/// These methods run at the register's owner, and keep its TTL. A missing value counts as an empty string. A write fails with
/// [`Limit`](DbaError::Limit) if the string would exceed 16 MiB, or 8 MiB on a cluster below feature level 2.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_collections::string::BitRange;
/// # use kvs_consistency::Executor;
/// # use kvs_core::{RowKind, Store, codec::Raw, entity::LocalEntities, env::Env};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// let seats = kvs.register::<Raw>("seats");
/// seats.set_bit(12, true).await?;
/// assert!(seats.bit(12).await?);
/// assert_eq!(seats.bit_position(true, BitRange::default()).await?, Some(12));
/// assert_eq!(seats.append([0xFF]).await?, 3);
/// assert_eq!(seats.bit_count(BitRange::default()).await?, 9);
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
impl Register<Raw> {
    /// Appends `suffix` and returns the new length.
    pub async fn append(&self, suffix: impl Into<Vec<u8>>) -> Result<u64> {
        self.run_on_string(StringCommand::Append(Bytes(suffix.into()))).await
    }

    /// Overwrites the bytes at `offset`, padding the string with zeros if needed. Returns the new length.
    pub async fn set_range(&self, offset: u64, bytes: impl Into<Vec<u8>>) -> Result<u64> {
        self.run_on_string(StringCommand::SetRange { offset, bytes: Bytes(bytes.into()) }).await
    }

    /// Adds the decimal number `by`, such as `0.25`, and returns the sum. A missing value counts as 0.
    ///
    /// # Errors
    /// [`Float`](RegisterError::Float) if one of the numbers is invalid or too large.
    pub async fn increment_float(&self, by: impl Into<Vec<u8>>) -> Result<String, RegisterError> {
        let sum: Sum = self.run_on_string(StringCommand::IncrementFloat(Bytes(by.into()))).await?;
        Ok(sum?)
    }

    /// Returns the bit at `offset`. Offset 0 is the most significant bit of the first byte.
    pub async fn bit(&self, offset: u64) -> Result<bool> {
        Ok(self.bit_fields(vec![(BitField::bit(offset), BitFieldOp::Get)]).await? == [Some(1)])
    }

    /// Sets the bit at `offset` and returns its previous value.
    pub async fn set_bit(&self, offset: u64, bit: bool) -> Result<bool> {
        let set = BitFieldOp::Set(bit.into(), Overflow::Wrap);
        Ok(self.bit_fields(vec![(BitField::bit(offset), set)]).await? == [Some(1)])
    }

    /// Runs `operations` atomically and in order, and returns the result of each.
    pub async fn bit_fields(
        &self,
        operations: Vec<(BitField, BitFieldOp)>,
    ) -> Result<Vec<Option<i64>>> {
        self.run_on_string(StringCommand::BitFields(operations)).await
    }

    /// Returns the number of set bits in `range`.
    pub async fn bit_count(&self, range: BitRange) -> Result<u64> {
        self.run_on_string(StringCommand::BitCount(range)).await
    }

    /// Returns the offset of the first bit in `range` that equals `bit`. In a missing value, bit 0 is the first clear one.
    pub async fn bit_position(&self, bit: bool, range: BitRange) -> Result<Option<u64>> {
        self.run_on_string(StringCommand::BitPosition(bit, range)).await
    }

    async fn run_on_string<A: Value>(&self, command: StringCommand) -> Result<A> {
        let at_owner = Command::Register(RegisterCommand::String(command.clone()));
        Target { entity: &self.entity, field: None }.run(at_owner, command).await
    }
}

impl Hash<Raw> {
    /// Like [`Register::increment_float`], for a field.
    ///
    /// # Errors
    /// See [`Register::increment_float`].
    pub async fn increment_float(
        &self,
        field: impl Into<Vec<u8>>,
        by: impl Into<Vec<u8>>,
    ) -> Result<String, RegisterError> {
        let (field, by) = (Bytes(field.into()), Bytes(by.into()));
        let at_owner = HashCommand::IncrementFloat { field: field.clone(), by: by.clone() };
        let target = Target { entity: &self.entity, field: Some(field) };
        let sum: Sum =
            target.run(Command::Hash(at_owner), StringCommand::IncrementFloat(by)).await?;
        Ok(sum?)
    }
}

/// The reply to a decimal increment.
type Sum = Result<String, FloatError>;

/// A register, or a field of a hash.
struct Target<'a> {
    entity: &'a Entity,
    field: Option<Bytes>,
}

impl Target<'_> {
    /// Sends `at_owner`. Below feature level 2, runs the equivalent `command` in this process instead.
    async fn run<A: Value>(&self, at_owner: Command, command: StringCommand) -> Result<A> {
        let options = self.entity.options();
        // An id stands for one command, so it can't cover the attempts of a loop.
        let has_id = options.command.is_some() || options.idempotency_key.is_some();
        match self.entity.run(at_owner).await {
            Err(failure) if failure.may_be_unsupported() && (command.is_query() || !has_id) => {
                Box::pin(self.read_modify_write(command)).await
            }
            reply => Ok(reply?),
        }
    }

    async fn read_modify_write<A: Value>(&self, command: StringCommand) -> Result<A> {
        for _ in 0..TRIES_MAX {
            let value = self.get().await?;
            let (output, new) = command.apply(value.as_ref().map(|value| value.0.as_slice()))?;
            if new.is_none() || self.compare_and_set(value, new.map(Bytes)).await? {
                return output.take();
            }
        }
        Err(DbaError::Ring {
            operation: "command",
            reason: format!(
                "gave up after {TRIES_MAX} conflicts with concurrent writes to the key"
            ),
            outcome: Outcome::NotApplied,
            is_retryable: true,
        })
    }

    async fn get(&self) -> Result<Option<Bytes>> {
        let Some(field) = self.field.clone() else {
            return Ok(self.entity.run(Command::Register(RegisterCommand::Get)).await?);
        };
        let get = Command::Hash(HashCommand::Get { fields: vec![field] });
        Ok(self.entity.run::<Vec<Option<Bytes>>>(get).await?.pop().flatten())
    }

    async fn compare_and_set(&self, expected: Option<Bytes>, new: Option<Bytes>) -> Result<bool> {
        let command = match self.field.clone() {
            Some(field) => Command::Hash(HashCommand::CompareAndSet { field, expected, new }),
            None => Command::Register(RegisterCommand::CompareAndSet { expected, new }),
        };
        Ok(self.entity.run(command).await?)
    }
}
