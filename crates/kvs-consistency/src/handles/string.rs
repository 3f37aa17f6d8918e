//! Substrings, bits and decimal numbers in registers and hash fields.

use kvs_collections::RegisterError;
use kvs_collections::hash::HashCommand;
use kvs_collections::register::RegisterCommand;
use kvs_collections::string::{
    BitField, BitFieldOp, BitRange, FloatError, Overflow, StringCommand,
};
use kvs_core::codec::{Bytes, Raw};
use kvs_core::{Result, Value};

use super::{Hash, Register};
use crate::registry::Command;

/// These methods run at the register's owner, and keep its TTL. A missing value counts as an empty string. A write fails with
/// [`Limit`](kvs_core::DbaError::Limit) if the string would exceed 16 MiB.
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
        Ok(self.entity.run(Command::Register(RegisterCommand::String(command))).await?)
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
        let sum: Sum =
            self.entity.run(Command::Hash(HashCommand::IncrementFloat { field, by })).await?;
        Ok(sum?)
    }
}

/// The reply to a decimal increment.
type Sum = Result<String, FloatError>;
