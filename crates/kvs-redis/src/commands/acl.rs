//! `ACL`: lists and changes the users, and lists what they were refused.

use std::sync::Arc;

use kvs_frontend::access::users::refusals::{Entry, Reason};
use kvs_frontend::access::users::{
    Categories, ChangeError, Denied, PASSWORD_BITS, User, generate_password,
};

use crate::call::Flag::*;
use crate::call::{Audit, Call, Command, Group, Needs, Server, access, run};
use crate::wire::{CommandResult, ErrorReply, Reply, Request, decimal, is, shown};

const SUBCOMMANDS: &[&str] = &[
    "CAT", "DELUSER", "DRYRUN", "GENPASS", "GETUSER", "LIST", "LOG", "SETUSER", "USERS", "WHOAMI",
];
/// The subcommands that every user may run.
const FOR_ALL: [&str; 4] = ["CAT", "GENPASS", "HELP", "WHOAMI"];
const GENPASS_BITS_MAX: usize = 4_096;
/// The number of entries that `ACL LOG` returns by default.
const LOG_COUNT_DEFAULT: usize = 10;

impl From<ChangeError> for ErrorReply {
    fn from(error: ChangeError) -> Self {
        match error {
            ChangeError::Store(error) => error.into(),
            error => Self::new(format!("ERR {error}")),
        }
    }
}

/// `ACL subcommand [argument…]`
async fn acl(call: &mut Call, request: Request) -> CommandResult {
    let (users, kvs, reply) = (&call.server.users, &call.server.kvs, &mut call.reply);
    match request.get(1..).unwrap_or_default() {
        [sub, name, rules @ ..] if is(sub, "SETUSER") => {
            users.set(kvs, name, rules, call.server.commands.catalog()).await?;
            reply.simple("OK");
        }
        [sub, names @ ..] if is(sub, "DELUSER") && !names.is_empty() => {
            let names = names.to_vec();
            reply.count(users.change(kvs, move |list| list.remove(&names)).await?);
        }
        [sub] if is(sub, "LOG") => write_log(users.refusals().newest(LOG_COUNT_DEFAULT), reply),
        [sub, reset] if is(sub, "LOG") && is(reset, "RESET") => {
            users.refusals().clear();
            reply.simple("OK");
        }
        [sub, count] if is(sub, "LOG") => {
            let count: i64 = decimal(count).ok_or_else(ErrorReply::integer)?;
            write_log(users.refusals().newest(usize::try_from(count).unwrap_or(0)), reply);
        }
        [sub, name] if is(sub, "GETUSER") => match users.get(name) {
            Some(user) => describe(&user, reply),
            None => reply.null(),
        },
        [sub] if is(sub, "LIST") => {
            let line = |user: &Arc<User>| {
                [format!("user {} ", user.name()).into_bytes(), user.rules(true)].concat()
            };
            reply.strings(users.all().iter().map(line));
        }
        [sub] if is(sub, "USERS") => {
            reply.strings(users.all().iter().map(|user| user.name()));
        }
        [sub] if is(sub, "WHOAMI") => reply.bulk(call.user.name()),
        [sub, name, command, arguments @ ..] if is(sub, "DRYRUN") => {
            let missing = || ErrorReply::new(format!("ERR User '{}' not found", shown(name)));
            let user = users.get(name).ok_or_else(missing)?;
            dry_run(&call.server, &user, command, arguments, reply)?;
        }
        [sub] if is(sub, "CAT") => reply.strings(Vec::from_iter(Categories::ALL.names())),
        [sub, name] if is(sub, "CAT") => {
            let unknown = || ErrorReply::new(format!("ERR Unknown category '{}'", shown(name)));
            let category = Categories::named(name).ok_or_else(unknown)?;
            let commands = call
                .server
                .commands
                .catalog()
                .iter()
                .filter(|it| it.categories.intersects(category));
            reply.strings(Vec::from_iter(commands.map(|command| command.full_name())));
        }
        [sub] if is(sub, "GENPASS") => reply.bulk(generate_password(PASSWORD_BITS)),
        [sub, bits] if is(sub, "GENPASS") => reply.bulk(generate_password(parse_bits(bits)?)),
        [sub] if is(sub, "HELP") => call.server.commands.help("ACL", reply),
        _ => return Err(ErrorReply::misused("ACL", SUBCOMMANDS, &request)),
    }
    Ok(())
}

/// Writes the reply to `ACL LOG`.
fn write_log(entries: Vec<Entry>, reply: &mut Reply) {
    reply.array(entries.len());
    for Entry { refusal, count, at, id, created_ms, updated_ms } in entries {
        reply.map(10);
        reply.bulk("count");
        reply.count(count);
        for (field, text) in [
            ("reason", refusal.reason.name()),
            ("context", refusal.context.name()),
            ("object", refusal.object.as_str()),
            ("username", refusal.user.as_str()),
        ] {
            reply.bulk(field);
            reply.bulk(text);
        }
        reply.bulk("age-seconds");
        reply.double(at.elapsed().as_millis() as f64 / 1_000.0);
        reply.bulk("client-info");
        reply.bulk(refusal.client_info);
        for (field, number) in [
            ("entry-id", id),
            ("timestamp-created", created_ms),
            ("timestamp-last-updated", updated_ms),
        ] {
            reply.bulk(field);
            reply.count(number);
        }
    }
}

/// Writes the reply to `ACL GETUSER`. Some clients read Redis' fields by position, so those come first.
fn describe(user: &User, reply: &mut Reply) {
    let (mut flags, databases) = (user.flags(), user.database_rules());
    // `RESTORE` checks every payload.
    flags.push("sanitize-payload");
    reply.map(6 + usize::from(!databases.is_empty()));
    reply.bulk("flags");
    reply.set(flags.len());
    flags.into_iter().for_each(|flag| reply.bulk(flag));
    reply.bulk("passwords");
    reply.strings(user.password_hashes());
    for (field, rules) in [
        ("commands", user.command_rules().into_bytes()),
        ("keys", user.key_rules()),
        ("channels", user.channel_rules()),
    ] {
        reply.bulk(field);
        reply.bulk(rules);
    }
    reply.bulk("selectors");
    reply.array(0);
    if !databases.is_empty() {
        reply.bulk("databases");
        reply.bulk(databases);
    }
}

/// Replies whether `user` may send a command in its home database.
fn dry_run(
    server: &Server,
    user: &User,
    name: &[u8],
    arguments: &[Vec<u8>],
    reply: &mut Reply,
) -> CommandResult {
    let command = server
        .commands
        .find(name)
        .ok_or_else(|| ErrorReply::new(format!("ERR Command '{}' not found", shown(name))))?;
    let request: Request = [name.to_vec()].into_iter().chain(arguments.iter().cloned()).collect();
    if !command.accepts_arity(request.len()) {
        return Err(ErrorReply::arity(command.name));
    }
    let home = user.home_or(server.database_0());
    match access::check(user, home, command, &request) {
        Ok(()) => reply.simple("OK"),
        Err(denied @ (Denied::Key | Denied::Channel)) => {
            let reason = Reason::from(&denied);
            let object = access::refused_object(reason, user, home, command, &request);
            let (user, kind) = (user.name(), reason.name());
            reply.bulk(format!("User {user} has no permissions to access the '{object}' {kind}"));
        }
        Err(denied) => reply.bulk(denied.to_string()),
    }
    Ok(())
}

fn parse_bits(word: &[u8]) -> Result<usize, ErrorReply> {
    let bits: i64 = decimal(word).ok_or_else(ErrorReply::integer)?;
    let bits = usize::try_from(bits).ok().filter(|bits| (1..=GENPASS_BITS_MAX).contains(bits));
    bits.ok_or_else(|| {
        ErrorReply::new(format!(
            "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to \
             {GENPASS_BITS_MAX}"
        ))
    })
}

fn is_for_all(request: &Request) -> bool {
    request.get(1).is_some_and(|sub| FOR_ALL.iter().any(|name| is(sub, name)))
}

/// Audits the changes, and the reads of password hashes.
fn audit(request: &Request) -> Audit {
    match request.as_slice() {
        [_, sub, reset] if is(sub, "LOG") && is(reset, "RESET") => Audit::Always,
        [_, sub, ..] if ["DELUSER", "GETUSER", "LIST", "SETUSER"].iter().any(|it| is(sub, it)) => {
            Audit::Always
        }
        _ => Audit::Never,
    }
}

#[rustfmt::skip]
pub(super) const COMMANDS: Group = Group {
    name: "server",
    commands: &[
        Command::new("ACL", -2,
            "CAT [category]|DELUSER username…|DRYRUN username command [argument…]|GENPASS [bits]|GETUSER username|LIST|LOG [count|RESET]|SETUSER username [rule…]|USERS|WHOAMI",
            "Lists and changes the users.",
            &[NoScript, NoMulti, Loading, Stale], &[], run!(acl))
            .needs(Needs::Subcommands(&[("CAT", Needs::Login), ("GENPASS", Needs::Login), ("WHOAMI", Needs::Login)]))
            .read_only_if(is_for_all).audit(audit).first_secret(|_| Some(2)),
    ],
};
