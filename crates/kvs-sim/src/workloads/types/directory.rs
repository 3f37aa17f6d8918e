//! The model of a directory of files, whose chunks are records.

use std::collections::BTreeMap;

use async_trait::async_trait;
use futures_util::TryStreamExt;
use kvs_consistency::Failure;
use kvs_core::file::{FileError, Files};

use super::{DataType, Reply, Target, reply};
use crate::random::Draw;

/// The reply for a file that doesn't exist.
const MISSING: &str = "missing";

/// The contents of each file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Directory(BTreeMap<&'static str, String>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Op {
    Put(&'static str, u64),
    Append(&'static str, u64),
    Delete(&'static str),
    /// Deletes the chunks that no file needs.
    Cleanup,
    Read(&'static str),
}

fn draw_file(draw: &Draw) -> &'static str {
    if draw.chance(50) { "a" } else { "b" }
}

async fn run(files: &Files, op: Op) -> Result<Reply, FileError> {
    Ok(match op {
        Op::Put(file, text) => reply(files.put_bytes(file, text.to_string().as_bytes()).await?),
        Op::Append(file, text) => {
            reply(files.append_bytes(file, text.to_string().as_bytes()).await?.end)
        }
        Op::Delete(file) => reply(files.delete(file).await?),
        Op::Cleanup => files.cleanup().await.map(|_| reply(()))?,
        Op::Read(file) => {
            let bytes: Vec<u8> = files.read(file).await?.try_concat().await?;
            reply(String::from_utf8_lossy(&bytes))
        }
    })
}

#[async_trait]
impl DataType for Directory {
    type Op = Op;

    const NAME: &'static str = "directory";
    const READ_ALL: &'static [Op] = &[Op::Read("a"), Op::Read("b")];
    const IS_DELETED: bool = false;
    const EXPIRES: bool = false;
    const HAS_COMMAND_IDS: bool = false;

    fn insert(draw: &Draw, unique: u64) -> Op {
        Op::Put(draw_file(draw), unique)
    }

    fn change(draw: &Draw, unique: u64) -> Op {
        match draw.below(5) {
            0 => Op::Delete(draw_file(draw)),
            1 => Op::Cleanup,
            _ => Op::Append(draw_file(draw), unique),
        }
    }

    fn read(draw: &Draw) -> Op {
        Op::Read(draw_file(draw))
    }

    fn apply(&mut self, op: Op) -> Reply {
        match op {
            Op::Put(file, text) => {
                self.0.insert(file, text.to_string());
                reply(text.to_string().len())
            }
            Op::Append(file, text) => self.0.get_mut(file).map_or(reply(MISSING), |contents| {
                contents.push_str(&text.to_string());
                reply(contents.len())
            }),
            Op::Delete(file) => reply(self.0.remove(file).is_some()),
            Op::Cleanup => reply(()),
            Op::Read(file) => reply(self.0.get(file).map_or(MISSING, String::as_str)),
        }
    }

    async fn run(key: &Target<'_>, op: Op) -> Result<Reply, Failure> {
        let files = key.context.kvs.database(key.entities.selected()).files(key.name);
        match run(&files, op).await {
            Err(FileError::NotFound { .. }) => Ok(reply(MISSING)),
            result => Ok(result?),
        }
    }
}
