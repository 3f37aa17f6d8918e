//! Register commands.

use kvs_core::codec::Bytes;
use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};
use kvs_core::entity::lifecycle::RowLayout;
use kvs_core::entity::operation::{Access, Context, Operation, Output};
use kvs_core::entity::typed::ValueUse;
use kvs_core::env::Env;
use kvs_core::{Batch, Result};
use serde::{Deserialize, Serialize};

use super::{Condition, Register, Stored};
use crate::error::RegisterError;
use crate::integers::Integers;
use crate::string::StringCommand;

/// A register command or query. Values are opaque bytes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RegisterCommand {
    /// Returns the value as optional [`Bytes`].
    Get,
    /// Returns whether the register has a value.
    Exists,
    /// Sets the value and removes its TTL. Returns a [`RegisterChange`].
    Set {
        /// The new value.
        value: Bytes,
        /// The condition for setting it.
        condition: Condition,
        /// Whether to return the previous value.
        returning: bool,
    },
    /// Removes the value. Returns a [`RegisterChange`].
    Delete {
        /// Whether to return the previous value.
        returning: bool,
    },
    /// Replaces the value if it equals `expected`. Returns whether it did.
    CompareAndSet {
        /// The expected value; `None` if there must be none.
        expected: Option<Bytes>,
        /// The new value; `None` removes the register.
        new: Option<Bytes>,
    },
    /// Adds to the integer, which counts as 0 if missing. Returns the sum (`i64`).
    Increment {
        /// The increment.
        by: i64,
        /// The integer's encoding.
        integers: Integers,
    },
    /// Sets the value and its expiry time. Returns a [`RegisterChange`]. Values without a TTL use [`Set`](Self::Set),
    /// which every release knows.
    SetUntil {
        /// The new value.
        value: Bytes,
        /// The condition for setting it.
        condition: Condition,
        /// Whether to return the previous value.
        returning: bool,
        /// The expiry time.
        expiry: Expiry,
    },
    /// Changes the expiry time. Returns a [`RegisterChange`].
    Expire {
        /// The new expiry time.
        expiry: Expiry,
        /// The condition for changing it.
        condition: ExpiryCondition,
        /// Whether to return the value.
        returning: bool,
    },
    /// Returns the TTL as an optional [`Lifetime`].
    Lifetime,
    /// Reads or changes part of the value, and keeps the TTL.
    String(StringCommand),
}

/// The result of a write to a register.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisterChange {
    /// Whether the register was changed.
    pub applied: bool,
    /// The previous value, if it existed and was requested.
    pub before: Option<Bytes>,
}

impl RegisterCommand {
    /// Returns whether the command only reads.
    pub fn is_query(&self) -> bool {
        match self {
            Self::Get | Self::Exists | Self::Lifetime => true,
            Self::String(command) => command.is_query(),
            Self::SetUntil { .. } | Self::Expire { .. } => false,
            Self::Set { .. }
            | Self::Delete { .. }
            | Self::CompareAndSet { .. }
            | Self::Increment { .. } => false,
        }
    }
}

impl Operation for RegisterCommand {
    const TYPE: &'static str = Register::TYPE;
    const LAYOUT: Option<RowLayout> = Some(RowLayout::HEADER_ONLY);
    type Error = RegisterError;

    fn access(&self) -> Access {
        if self.is_query() { Access::ReadRow } else { Access::Write }
    }

    fn value_use(&self) -> Option<ValueUse> {
        Some(match self {
            Self::Get | Self::Delete { returning: true } | Self::Expire { returning: true, .. } => {
                ValueUse::Values
            }
            Self::Set { returning: false, .. } | Self::SetUntil { returning: false, .. } => {
                ValueUse::Replaces
            }
            Self::String(command) if command.is_query() => ValueUse::Values,
            Self::Set { .. }
            | Self::SetUntil { .. }
            | Self::String(_)
            | Self::CompareAndSet { .. }
            | Self::Increment { .. } => ValueUse::ReadsAndReplaces,
            Self::Exists | Self::Lifetime | Self::Delete { .. } | Self::Expire { .. } => {
                ValueUse::Nothing
            }
        })
    }

    async fn apply(self, context: Context<'_>) -> Result<Output, RegisterError> {
        context.apply_to_header(self).await
    }

    fn is_header_only(&self) -> bool {
        true
    }

    fn apply_to_header(
        &self,
        name: &[u8],
        header: Option<&[u8]>,
        env: &Env,
    ) -> Result<(Output, Batch), RegisterError> {
        let register = Register::read(name, header, &*env.clock)?;
        let stored = register.stored();
        let change = |writes: Option<Batch>, returning: &bool| {
            let before = stored.filter(|_| *returning).map(|stored| Bytes(stored.value.to_vec()));
            let change = RegisterChange { applied: writes.is_some(), before };
            (Output::new(change), writes.unwrap_or_default())
        };
        let read_only = |output| (output, Batch::new());
        Ok(match self {
            Self::Get => read_only(Output::new(stored.map(|stored| Bytes(stored.value.to_vec())))),
            Self::Exists => read_only(Output::new(stored.is_some())),
            Self::Lifetime => {
                let lifetime =
                    |stored: Stored<'_>| Lifetime::new(stored.end_ms, env.clock.now_ms());
                read_only(Output::new(stored.map(lifetime)))
            }
            Self::Set { value, condition, returning } => {
                change(register.set(&value.0, *condition, Expiry::Never)?, returning)
            }
            Self::SetUntil { value, condition, returning, expiry } => {
                change(register.set(&value.0, *condition, *expiry)?, returning)
            }
            Self::Expire { expiry, condition, returning } => {
                change(register.expire(*expiry, *condition)?, returning)
            }
            Self::Delete { returning } => change(register.delete()?, returning),
            Self::CompareAndSet { expected, new } => {
                let [expected, new] =
                    [expected, new].map(|it| it.as_ref().map(|it| it.0.as_slice()));
                let writes = register.compare_and_set(expected, new)?;
                (Output::new(writes.is_some()), writes.unwrap_or_default())
            }
            Self::Increment { by, integers } => {
                let (sum, writes) = register.increment(*by, *integers)?;
                (Output::new(sum), writes)
            }
            Self::String(command) => {
                let (output, new) = command.apply(stored.map(|stored| stored.value))?;
                let writes = new.map(|new| register.write(Some(&new), register.end_ms()));
                (output, writes.transpose()?.unwrap_or_default())
            }
        })
    }
}
