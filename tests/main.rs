//! Tests across crates and processes. They are one binary, so that generic code is compiled and linked once.

#![cfg(test)]

mod engines;
mod entities;
mod formats;
mod guide;
