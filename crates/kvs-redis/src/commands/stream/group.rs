//! `XGROUP`, which manages consumer groups and their consumers.

use kvs::collections::stream::{StreamError, StreamId};
use kvs::entities::Failure;

use super::{GROUP, id, integer, no_group, refusal, stream, subcommand_syntax};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::wire::{CommandResult, ErrorReply, Request, is};

/// Unwraps the result of a subcommand on the group `group` of the stream `key`.
fn of_group<T>(result: Result<T, Failure>, key: &[u8], group: &[u8]) -> Result<T, ErrorReply> {
    refusal(result)?.map_err(|error| match error {
        StreamError::NoStream => no_stream(),
        StreamError::NoGroup => no_group(key, group),
        error => error.into(),
    })
}

fn no_stream() -> ErrorReply {
    ErrorReply::new(
        "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option \
         to create an empty stream automatically.",
    )
}

/// Parses the options of `CREATE` or `SETID`: whether there is `MKSTREAM`, and the value of `ENTRIESREAD`.
fn parse_options(subcommand: &[u8], words: &[Vec<u8>]) -> Result<(bool, Option<u64>), ErrorReply> {
    let (mut may_create, mut entries_read, mut words) = (false, None, words.iter());
    while let Some(name) = words.next() {
        if is(name, "MKSTREAM") && is(subcommand, "CREATE") {
            may_create = true;
        } else if let Some(count) = words.next().filter(|_| is(name, "ENTRIESREAD")) {
            entries_read = match integer(count)? {
                ..-1 => {
                    return Err(ErrorReply::new(
                        "ERR value for ENTRIESREAD must be positive or -1",
                    ));
                }
                count => count.try_into().ok(),
            };
        } else {
            return Err(subcommand_syntax("XGROUP", subcommand));
        }
    }
    Ok((may_create, entries_read))
}

/// `XGROUP CREATE key group id|$ [MKSTREAM] [ENTRIESREAD count]`, `XGROUP SETID key group id|$ [ENTRIESREAD count]`
async fn set_position(call: &Call, request: &[Vec<u8>]) -> CommandResult {
    let [_, subcommand, key, name, word, options @ ..] = request else {
        return Err(ErrorReply::syntax());
    };
    let ((may_create, entries_read), is_new) =
        (parse_options(subcommand, options)?, is(subcommand, "CREATE"));
    let after: Result<Option<StreamId>, _> = match word.as_slice() {
        _ if options.len() > 3 => Err(subcommand_syntax("XGROUP", subcommand)),
        b"$" => Ok(None),
        word if is_new => id::exact(word).map(Some),
        word => id::bound(word, 0).map(Some),
    };
    let group = stream(call, key.clone()).group(name.clone());
    let result = match after {
        Ok(after) if is_new => group.create_with(after, entries_read, may_create).await,
        Ok(after) => group.seek(after, entries_read).await,
        Err(error) => {
            return Err(match refusal(group.has_unread().await)? {
                Err(StreamError::NoStream) if !may_create => no_stream(),
                Err(StreamError::NoGroup) if !is_new => no_group(key, name),
                _ => error,
            });
        }
    };
    of_group(result, key, name)?;
    call.events().changed(if is_new { "xgroup-create" } else { "xgroup-setid" });
    Ok(())
}

/// `XGROUP subcommand …`
async fn xgroup(call: &mut Call, request: Request) -> CommandResult {
    let [_, given, words @ ..] = &*request else { return Err(ErrorReply::arity("xgroup")) };
    let subcommand = String::from_utf8_lossy(given).to_ascii_lowercase();
    match (subcommand.as_str(), words) {
        ("create" | "setid", [_, _, _, ..]) => {
            set_position(call, &request).await?;
            call.reply.simple("OK");
        }
        ("destroy", [key, name]) => {
            let existed = stream(call, key.clone()).group(name.clone()).destroy().await;
            let existed = of_group(existed, key, name)?;
            if existed {
                call.events().changed("xgroup-destroy");
            }
            call.reply.count(existed.into());
        }
        ("createconsumer", [key, name, consumer]) => {
            let is_new = stream(call, key.clone())
                .group(name.clone())
                .create_consumer(consumer.clone())
                .await;
            let is_new = of_group(is_new, key, name)?;
            if is_new {
                call.events().changed("xgroup-createconsumer");
            }
            call.reply.count(is_new.into());
        }
        ("delconsumer", [key, name, consumer]) => {
            let group = stream(call, key.clone()).group(name.clone());
            if call.events().is_on() {
                let consumers = of_group(group.consumers().await, key, name)?;
                if consumers.iter().any(|it| it.name.0 == *consumer) {
                    call.events().changed("xgroup-delconsumer");
                }
            }
            let pending = group.delete_consumer(consumer.clone()).await;
            call.reply.count(of_group(pending, key, name)?);
        }
        ("help", []) => call.server.commands.help("XGROUP", &mut call.reply),
        _ => {
            return Err(ErrorReply::misused(
                "XGROUP",
                &["CREATE", "CREATECONSUMER", "DELCONSUMER", "DESTROY", "SETID"],
                &request,
            ));
        }
    }
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: GROUP,
    commands: &[
        Command::new("XGROUP", -2,
            "CREATE key group id [MKSTREAM] [ENTRIESREAD count]|CREATECONSUMER key group consumer|\
             DELCONSUMER key group consumer|DESTROY key group|SETID key group id [ENTRIESREAD count]|HELP",
            "Creates, moves and deletes consumer groups, and creates and deletes their consumers.",
            &[Write, DenyOom, Ordered, ComparesKey], &[key(2, &[RW, Insert])], run!(xgroup)),
    ],
};
