//! Stands in for S3 storage in a build without the `s3` feature.

use std::fs::File;
use std::io;

use kvs_frontend::error::{Failure, Result};

use super::{Entry, Payload, S3Options};

/// A bucket, which this build can't open.
pub(super) enum Bucket {}

impl Bucket {
    pub(super) fn open(_: &str, _: &S3Options) -> Result<Self> {
        Err(Failure::Refused("s3:// locations need a build with the `server` feature".to_owned()))
    }

    pub(super) async fn upload(self, _: Payload, _: &str, _: impl Future) -> io::Result<()> {
        match self {}
    }

    pub(super) async fn download(self, _: &str, _: File, _: bool) -> io::Result<()> {
        match self {}
    }

    pub(super) async fn list(self, _: &str) -> io::Result<Vec<Entry>> {
        match self {}
    }
}
