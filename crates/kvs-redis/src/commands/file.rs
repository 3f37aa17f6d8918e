//! Files in directories: `FILE.*`.
//!
//! A request carries up to 16 MiB of a file. Larger files are appended in pieces and read in ranges.

use futures_util::TryStreamExt;
use kvs::Files;
use kvs::file::{FileError, FileInfo, source};
use kvs_frontend::access::check_directory;
use kvs_frontend::access::users::Right;
use kvs_frontend::port::file_gc::collect_garbage;

use super::util::args::{args, args_and_options, number, text};
use super::util::collect::{REPLY_BYTES_MAX, streamed};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::access::first_argument;
use crate::call::{Call, Command, Group, Needs, key, run};
use crate::wire::{CommandResult, ErrorReply, Reply, Request};

impl From<FileError> for ErrorReply {
    fn from(error: FileError) -> Self {
        match error {
            FileError::Dba(error) => error.into(),
            error => Self::with_outcome(&error, error.outcome(), error.is_retryable()),
        }
    }
}

fn files(call: &Call, directory: Vec<u8>) -> Files {
    call.kvs().files(directory)
}

fn name(word: Vec<u8>) -> Result<String, ErrorReply> {
    text(word, "a file name")
}

fn count(reply: &mut Reply, bytes: u64) -> CommandResult {
    reply.count(bytes);
    Ok(())
}

/// `FILE.PUT directory file bytes`
async fn put(call: &mut Call, request: Request) -> CommandResult {
    let [_, directory, file, bytes] = args(request, "file.put")?;
    let files = files(call, directory);
    let size = files.put(&name(file)?, source::bytes(&bytes)).await?;
    collect_garbage(files);
    count(&mut call.reply, size)
}

/// `FILE.APPEND directory file bytes`
async fn append(call: &mut Call, request: Request) -> CommandResult {
    let [_, directory, file, bytes] = args(request, "file.append")?;
    let added = files(call, directory).append(&name(file)?, source::bytes(&bytes)).await?;
    count(&mut call.reply, added.end)
}

/// `FILE.GET directory file [FROM byte] [LIMIT bytes]`
async fn get(call: &mut Call, request: Request) -> CommandResult {
    let ([_, directory, file], mut options) = args_and_options(request, "file.get")?;
    let (mut from, mut limit) = (None, None);
    while !options.is_empty() {
        if from.is_none() && options.next_is("FROM") {
            from = Some(number(&options.value()?)?);
        } else if limit.is_none() && options.next_is("LIMIT") {
            limit = Some(number(&options.value()?)?);
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let file = match files(call, directory).open(&name(file)?).await {
        Err(FileError::NotFound { .. }) => {
            call.reply.null();
            return Ok(());
        }
        file => file?,
    };
    let size = file.info().size;
    let start = from.unwrap_or(0).min(size);
    let end = start.saturating_add(limit.unwrap_or(size)).min(size);
    if end - start > REPLY_BYTES_MAX as u64 {
        return Err(ErrorReply::new(format!(
            "ERR the reply would exceed {REPLY_BYTES_MAX} bytes; use FROM and LIMIT to read a range"
        )));
    }
    let (mut pieces, mut bytes) = (file.read(start..end)?, Vec::new());
    while let Some(mut piece) = pieces.try_next().await? {
        bytes.append(&mut piece);
    }
    call.reply.bulk(bytes);
    Ok(())
}

/// `FILE.STAT directory file`
async fn stat(call: &mut Call, request: Request) -> CommandResult {
    let [_, directory, file] = args(request, "file.stat")?;
    match files(call, directory).stat(&name(file)?).await {
        Err(FileError::NotFound { .. }) => call.reply.null(),
        file => {
            let FileInfo { size, created_ms, modified_ms, .. } = file?;
            call.reply.map(3);
            for (name, number) in
                [("size", size), ("created_ms", created_ms), ("modified_ms", modified_ms)]
            {
                call.reply.bulk(name);
                call.reply.count(number);
            }
        }
    }
    Ok(())
}

/// `FILE.LIST directory [PREFIX prefix]`
async fn list(call: &mut Call, request: Request) -> CommandResult {
    let ([_, directory], mut options) = args_and_options(request, "file.list")?;
    let prefix = if options.next_is("PREFIX") { name(options.value()?)? } else { String::new() };
    options.end()?;
    let found = files(call, directory).list(&prefix).await?;
    let found = Box::pin(found.map_err(|error| match error {
        FileError::Dba(error) => error,
        error => kvs::DbaError::decode("list of files", error),
    }));
    let found = streamed(found, "PREFIX", |file| file.name.len()).await?;
    call.reply.array(found.len());
    for file in found {
        call.reply.array(2);
        call.reply.bulk(file.name);
        call.reply.count(file.size);
    }
    Ok(())
}

/// `FILE.COPY directory file copy`
async fn copy(call: &mut Call, request: Request) -> CommandResult {
    let [_, directory, file, copy] = args(request, "file.copy")?;
    let size = files(call, directory).copy(&name(file)?, &name(copy)?).await?;
    count(&mut call.reply, size)
}

/// `FILE.DEL directory file`
async fn delete(call: &mut Call, request: Request) -> CommandResult {
    let [_, directory, file] = args(request, "file.del")?;
    let files = files(call, directory);
    let deleted = files.delete(&name(file)?).await?;
    collect_garbage(files);
    call.reply.integer(deleted.into());
    Ok(())
}

const READS: Needs = Needs::Custom(|user, database, request| {
    check_directory(user, Right::Read, database, first_argument(request))
});
const WRITES: Needs = Needs::Custom(|user, database, request| {
    check_directory(user, Right::Write, database, first_argument(request))
});
const COPIES: Needs = Needs::Custom(|user, database, request| {
    check_directory(user, Right::Read, database, first_argument(request))?;
    check_directory(user, Right::Write, database, first_argument(request))
});

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "file",
    commands: &[
        Command::new("FILE.APPEND", 4, "directory file bytes", "Appends to a file and returns its new size.",
            &[Write, DenyOom, NoMulti, NeverMoved], &[key(1, &[RW, Insert])], run!(append)).needs(WRITES),
        Command::new("FILE.COPY", 4, "directory file copy", "Copies a file and returns its size.",
            &[Write, DenyOom, NoMulti, NeverMoved], &[key(1, &[RW, Access, Insert])], run!(copy)).needs(COPIES),
        Command::new("FILE.DEL", 3, "directory file", "Deletes a file.",
            &[Write, NoMulti, NeverMoved], &[key(1, &[RW, Delete])], run!(delete)).needs(WRITES),
        Command::new("FILE.GET", -3, "directory file [FROM byte] [LIMIT bytes]",
            "Returns the contents of a file, or a range of them.",
            &[ReadOnly, NoMulti, NeverMoved], &[key(1, &[RO, Access])], run!(get)).needs(READS),
        Command::new("FILE.LIST", -2, "directory [PREFIX prefix]",
            "Returns the names and sizes of the files in a directory.",
            &[ReadOnly, NoMulti, NeverMoved], &[key(1, &[RO, Access])], run!(list)).needs(READS),
        Command::new("FILE.PUT", 4, "directory file bytes", "Creates or replaces a file and returns its size.",
            &[Write, DenyOom, NoMulti, NeverMoved], &[key(1, &[RW, Update])], run!(put)).needs(WRITES),
        Command::new("FILE.STAT", 3, "directory file", "Returns a file's size, creation time and modification time.",
            &[ReadOnly, Fast, NoMulti, NeverMoved], &[key(1, &[RO])], run!(stat)).needs(READS),
    ],
};
