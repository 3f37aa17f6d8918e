//! Tests of the public API of this crate.

#![cfg(test)]

mod costs;
mod feed;
mod format;
