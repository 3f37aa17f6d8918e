//! Helpers that several command groups share.

pub(super) mod algebra;
pub(super) mod args;
pub(super) mod collect;
pub(crate) mod large;
pub(super) mod multi_key;
pub(super) mod pop;
pub(super) mod precedence;
pub(super) mod scan;
pub(super) mod watch;
