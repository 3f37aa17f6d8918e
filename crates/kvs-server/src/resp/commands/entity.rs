//! `ENTITY.EXEC`: encoded entity commands from typed clients.
//!
//! This gives remote clients the same typed entities that a node has; see [`kvs::entities`]. The command's first byte
//! is its version. The reply is encoded too, and includes the command's own failures. An error reply means that the
//! command could not be delivered to its entity.

use kvs::CommandId;
use kvs::entities::{self, Entities};

use super::key_spec::KeyFlag::*;
use super::key_spec::key;
use super::spec::Flag::*;
use super::spec::{Command, Group, run};
use super::util::args::args_and_options;
use super::{CommandResult, ErrorReply, Request};
use crate::resp::client::Call;

/// `ENTITY.EXEC name command [ID id]`
async fn exec(call: &mut Call, request: Request) -> CommandResult {
    let ([_, name, command], mut arguments) = args_and_options(request, "entity.exec")?;
    let mut options = call.options();
    if arguments.next_is("ID") {
        options = options.command(id(&arguments.value()?)?);
    }
    arguments.end()?;
    let entities = call.entities();
    let response = entities.execute(&name.into(), command, &options).await?;
    call.reply.bulk(response.into_bytes());
    Ok(())
}

fn id(word: &[u8]) -> Result<CommandId, ErrorReply> {
    let id = std::str::from_utf8(word).ok().and_then(|text| text.parse().ok());
    id.ok_or_else(|| ErrorReply::new("ERR a command id must be a UUID; nothing was changed"))
}

/// Returns whether the encoded command of an `ENTITY.EXEC` request only reads.
fn is_query(request: &Request) -> bool {
    let command = request.get(2).and_then(|bytes| entities::Command::from_bytes(bytes).ok());
    // A lease changes nothing, but it blocks writers.
    command.is_some_and(|command| {
        command.is_query() && !matches!(command, entities::Command::Lease(_))
    })
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "generic",
    commands: &[
        Command::new("ENTITY.EXEC", -3, "name command [ID id]",
            "Executes an encoded entity command from a typed client.",
            &[Write, DenyOom], &[key(1, &[RW, Access, Update])], run!(exec)).read_only_if(is_query),
    ],
};
