//! Checks that the bytes written by earlier releases, kept in `tests/fixtures`, are still read and written the same
//! way.
//!
//! Each format has a directory, with a subdirectory per version and a file per value. Files hold hexadecimal bytes, and
//! `#` starts a comment. Each test lists the values of one version. To add a value, add it to the list: the test fails
//! and prints the bytes for the new file. Never edit an existing fixture. A changed format gets a new version next to
//! the old one.

mod codec;
mod entity;
mod fixture;
mod fs;
mod marker;
mod ordered;
mod stored;
mod tokens;
