//! Export and import, for the command line and HTTP. `docs/IMPORT.md` describes the files.
//!
//! A data type turns its contents into [`row`]s and back, and knows nothing about files. A file format turns rows into
//! text and back, and knows nothing about data types.
//!
//! - [`types`]: one plug-in per data type. [`values`]: stored values and members as fields of a row.
//! - [`writer`] and [`reader`]: CSV and JSON Lines. [`description`]: the type and declaration in a file.
//! - [`columns`] and [`cell`]: rows as CSV.
//! - [`import`]: validates a file, then writes it in batches. [`input`]: an export or any other file, as rows.
//! - [`future`]: refuses times that haven't come yet.
//! - [`key_rights`]: what a restricted user may do with the other keys that an entity refers to.

mod cell;
mod columns;
mod description;
mod future;
mod import;
mod input;
mod key_rights;
mod reader;
mod row;
#[cfg(test)]
mod tests;
mod types;
mod values;
mod writer;

pub use import::{ImportOptions, import, is_export};
pub use key_rights::KeyRights;
pub use types::Selection;
pub use writer::{Chunk, Format, export};
