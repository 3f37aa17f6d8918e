//! What the `kvs` command line and the demo share. This crate serves those two binaries, and may change in any release.
//!
//! - [`Output`]: results, as text or as JSON. [`progress`]: progress bars.
//! - [`exit`]: errors and exit codes. [`usage`]: parsing arguments, and their errors.
//! - [`store`]: the flags that select and open an embedded store. [`paths`]: the parser for paths.
//!
//! ```
//! use kvs_terminal::{Alignment, Output};
//!
//! let mut out = Output::new(false);
//! let rows = [["Leicester City", "81"], ["Arsenal", "71"]].map(|row| row.map(str::to_owned));
//! out.columns(Some(["team", "points"]), [Alignment::Left, Alignment::Right], rows)?;
//! out.finish()?;
//! # Ok::<(), kvs_frontend::error::Failure>(())
//! ```

pub mod exit;
mod output;
pub mod paths;
pub mod progress;
pub mod store;
pub mod usage;

pub use comfy_table::CellAlignment as Alignment;
pub use output::{Output, or_dash};
