//! What the `kvs` binary passes to this library.

use std::sync::OnceLock;

use kvs::memory::MemoryBudget;

/// The parts of the command line that can't be in a library.
#[derive(Clone, Copy)]
pub struct Binary {
    /// What `--version` prints, and what a node reports to the ring. It changes with every commit.
    pub version: &'static str,
    /// Tunes the global allocator. A library that linked the allocator would replace `malloc` in every program that uses it.
    pub fit_allocator: fn(MemoryBudget),
}

static CURRENT: OnceLock<Binary> = OnceLock::new();

impl Binary {
    /// Makes this the binary of the process. Only the first call has an effect.
    pub(crate) fn install(self) {
        CURRENT.get_or_init(|| self);
    }

    /// Returns the binary of the process. Unit tests have none, and get a default.
    pub(crate) fn current() -> Self {
        let default = Self { version: env!("CARGO_PKG_VERSION"), fit_allocator: drop };
        CURRENT.get().copied().unwrap_or(default)
    }
}
