//! Files in and out of a kvs store: Redis' RDB files, CSV and JSON records, exports, and archives in object storage.
//!
//! The hidden modules serve the other front ends, and may change in any release.

#[doc(hidden)]
pub mod columns;
#[doc(hidden)]
pub mod counts;
#[doc(hidden)]
pub mod coverage;
#[doc(hidden)]
pub mod documents;
#[doc(hidden)]
pub mod export;
#[doc(hidden)]
pub mod location;
#[doc(hidden)]
pub mod progress;
#[doc(hidden)]
pub mod rdb;
#[doc(hidden)]
pub mod records;
#[doc(hidden)]
pub mod table;
