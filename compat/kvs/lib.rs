//! The former name of the package `kvs-store`, whose library is also called `kvs`.

pub use kvs::*;
