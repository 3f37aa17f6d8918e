//! Exports any data type as CSV or JSON Lines, and imports such files. `docs/guide/import.md` describes them.
//!
//! ```
//! use futures_util::TryStreamExt;
//! use kvs_transfer::export::{self, Format, ImportOptions, Progress, Selection, Source};
//!
//! # #[tokio::main] async fn main() -> Result<(), kvs_transfer::Error> {
//! let kvs = kvs::Kvs::memory();
//! let file = Source::spool("scorers.csv", "member,score\nSaka,12\n".as_bytes())?;
//! let options = ImportOptions { kind: Some("leaderboard".into()), ..Default::default() };
//! let imported = export::import(&kvs, "scorers", file, options, Progress::default()).await?;
//! assert_eq!(imported.counts.records, 1);
//!
//! let all = Selection { name: "scorers".into(), ..Default::default() };
//! let chunks = export::export(&kvs, &all, Format::Csv, true).await?;
//! let csv: String = chunks.map_ok(|chunk| chunk.text).try_collect().await?;
//! assert!(csv.contains("Saka,12"));
//! # Ok(()) }
//! ```

// A data type turns its contents into `row`s and back, and knows nothing about files. A file format turns rows into
// text and back, and knows nothing about data types.
//
// - `types`: one plug-in per data type. `values`: stored values and members as fields of a row.
// - `writer` and `reader`: CSV and JSON Lines. `description`: the type and declaration in a file.
// - `columns` and `cell`: rows as CSV.
// - `import`: validates a file, then writes it in batches. `input`: an export or any other file, as rows.
// - `replace`: replaces a whole ranking with a file. `ranking`: finds the rows without a member or a score.
// - `resume`: keeps an import from adding the same rows twice.
// - `future`: refuses times that haven't come yet.
// - `key_rights`: what a restricted user may do with the other keys that an entity refers to.

mod cell;
mod columns;
mod description;
mod future;
mod import;
mod input;
mod key_rights;
mod ranking;
mod reader;
mod replace;
mod resume;
mod row;
#[cfg(test)]
mod tests;
mod types;
mod values;
mod writer;

pub use import::{ImportOptions, Imported, import, is_export};
pub use types::Selection;
pub use writer::{Chunk, Format, export};
#[doc(hidden)]
pub use {key_rights::KeyRights, types::type_choices};

#[doc(inline)]
pub use crate::columns::{DurationUnits, ReadOptions, RowOptions};
#[doc(inline)]
pub use crate::counts::Counts;
#[doc(inline)]
pub use crate::progress::{Progress, Update};
#[doc(inline)]
pub use crate::records::{Source, TotalRows};
