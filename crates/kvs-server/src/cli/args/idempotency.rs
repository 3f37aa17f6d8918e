//! The flags that make a write safe to repeat.

use clap::Args;
use kvs::{CallOptions, DbaError, IdempotencyKey};
use kvs_frontend::parse::id_window::IdWindow;

#[derive(Debug, Args)]
pub(crate) struct IdArgs {
    /// Idempotency key of up to 255 bytes. Repeating the command with the same key prints the first result and changes
    /// nothing
    #[arg(long = "id", value_name = "TEXT", value_parser = parse_key)]
    idempotency_key: Option<IdempotencyKey>,
    /// Minimum time to remember the idempotency key, up to 30d [default: 1h]
    #[arg(long, value_name = "TIME", requires = "idempotency_key")]
    id_window: Option<IdWindow>,
}

impl IdArgs {
    /// Returns the options for the write.
    pub(crate) fn options(self) -> Result<CallOptions, DbaError> {
        let Some(key) = self.idempotency_key else { return Ok(CallOptions::default()) };
        let IdWindow(window) = self.id_window.unwrap_or_default();
        Ok(CallOptions::default().idempotency_key(key.with_window(window)?))
    }
}

fn parse_key(text: &str) -> Result<IdempotencyKey, DbaError> {
    IdempotencyKey::new(text)
}
