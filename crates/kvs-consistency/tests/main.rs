//! Tests of the public API of this crate.

#![cfg(test)]

mod commands;
mod sessions;
