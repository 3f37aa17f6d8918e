//! `COMMAND`: introspection of the command tables.

use kvs_frontend::access::glob;
use kvs_frontend::access::users::{Categories, CommandInfo};

use crate::call::Flag::*;
use crate::call::{
    BeginSearch, Client, Command, FindKeys, Flag, Group, Handler, KeyFlag, KeySpec, Needs, Table,
    syntax,
};
use crate::wire::{CommandResult, ErrorReply, Reply, is};

/// `COMMAND [subcommand [argument…]]`
fn command(client: &mut Client, request: &[Vec<u8>]) -> CommandResult {
    let (table, reply) = (client.server.commands, &mut client.reply);
    match request {
        [] | [_] => info(table, &[], reply)?,
        [_, sub] if is(sub, "COUNT") => reply.count(table.all().len() as u64),
        [_, sub, filter @ ..] if is(sub, "LIST") => list(table, filter, reply)?,
        [_, sub, names @ ..] if is(sub, "INFO") => info(table, names, reply)?,
        [_, sub, names @ ..] if is(sub, "DOCS") => docs(table, names, reply)?,
        [_, sub, target @ ..] if is(sub, "GETKEYS") && !target.is_empty() => {
            let keys = keys_of(table, target)?;
            reply.array(keys.len());
            keys.into_iter().for_each(|(key, _)| reply.bulk(key));
        }
        [_, sub, target @ ..] if is(sub, "GETKEYSANDFLAGS") && !target.is_empty() => {
            let keys = keys_of(table, target)?;
            reply.array(keys.len());
            for (key, flags) in keys {
                reply.array(2);
                reply.bulk(key);
                write_flags(flags.iter().map(|flag| flag.name()), reply);
            }
        }
        [_, sub] if is(sub, "HELP") => table.help("COMMAND", reply),
        _ => {
            let known = ["COUNT", "GETKEYS", "GETKEYSANDFLAGS"];
            return Err(ErrorReply::misused("COMMAND", &known, request));
        }
    }
    Ok(())
}

/// `COMMAND LIST [FILTERBY PATTERN pattern|FILTERBY ACLCAT category|FILTERBY MODULE name]`
fn list(table: &Table, filter: &[Vec<u8>], reply: &mut Reply) -> CommandResult {
    let mut names: Vec<_> = table.all().iter().map(lowercase_name).collect();
    match filter {
        [] => {}
        [by, kind, pattern] if is(by, "FILTERBY") && is(kind, "PATTERN") => {
            names.retain(|name| glob::matches(pattern, name.as_bytes(), true));
        }
        [by, kind, _] if is(by, "FILTERBY") && is(kind, "MODULE") => names.clear(),
        [by, kind, name] if is(by, "FILTERBY") && is(kind, "ACLCAT") => {
            let category = Categories::named(name).unwrap_or(Categories::NONE);
            let found = table.catalog().iter().filter(|it| it.categories.intersects(category));
            names = found.map(CommandInfo::full_name).collect();
        }
        _ => return Err(ErrorReply::syntax()),
    }
    reply.strings(names);
    Ok(())
}

/// `COMMAND INFO [name…]`
fn info(table: &Table, names: &[Vec<u8>], reply: &mut Reply) -> CommandResult {
    let commands = find_all(table, names);
    reply.array(commands.len());
    for command in commands {
        match command {
            Some(command) => write_info(command, reply),
            None => reply.null(),
        }
        reply.check()?;
    }
    Ok(())
}

/// `COMMAND DOCS [name…]`
fn docs(table: &Table, names: &[Vec<u8>], reply: &mut Reply) -> CommandResult {
    let commands: Vec<_> = find_all(table, names).into_iter().flatten().collect();
    reply.map(commands.len());
    for command in commands {
        reply.bulk(lowercase_name(command));
        reply.map(3);
        for (name, value) in [("summary", command.summary), ("group", command.group)] {
            reply.bulk(name);
            reply.bulk(value);
        }
        reply.bulk("arguments");
        syntax::document(command.syntax, reply);
        reply.check()?;
    }
    Ok(())
}

/// Looks up each name, or returns all commands if there are no names.
fn find_all<'a>(table: &'a Table, names: &[Vec<u8>]) -> Vec<Option<&'a Command>> {
    if names.is_empty() {
        table.all().iter().map(Some).collect()
    } else {
        names.iter().map(|name| table.find(name)).collect()
    }
}

fn lowercase_name(command: &Command) -> String {
    command.name.to_ascii_lowercase()
}

type KeyWithFlags<'a> = (&'a Vec<u8>, &'static [KeyFlag]);

/// Returns the keys of a request with their flags, or Redis' error for `COMMAND GETKEYS`.
fn keys_of<'a>(table: &Table, request: &'a [Vec<u8>]) -> Result<Vec<KeyWithFlags<'a>>, ErrorReply> {
    let command = request.first().and_then(|name| table.find(name));
    let command = command.ok_or_else(|| ErrorReply::new("ERR Invalid command specified"))?;
    if !command.has_keys() {
        return Err(ErrorReply::new("ERR The command has no key arguments"));
    }
    if !command.accepts_arity(request.len()) {
        return Err(ErrorReply::new("ERR Invalid number of arguments specified for command"));
    }
    let keys = command.key_specs.iter().try_fold(Vec::new(), |mut keys, spec| {
        let flags = spec.flags_for(request);
        keys.extend(spec.keys(request)?.map(|key| (key, flags)));
        Some(keys)
    });
    let keys = keys.unwrap_or_default();
    if keys.is_empty() && !command.has(Flag::NoMandatoryKeys) {
        return Err(ErrorReply::new("ERR Invalid arguments specified for command"));
    }
    Ok(keys)
}

/// Writes the ten elements of a command's entry in `COMMAND INFO`.
pub(crate) fn write_info(command: &Command, reply: &mut Reply) {
    let legacy = LegacyRange::of(command.key_specs);
    reply.array(10);
    reply.bulk(lowercase_name(command));
    reply.integer(command.arity);
    let flags = command.flags.iter().filter_map(|flag| flag.name());
    write_flags(flags.chain(legacy.is_incomplete.then_some("movablekeys")), reply);
    [legacy.first, legacy.last, legacy.step].into_iter().for_each(|number| reply.integer(number));
    let categories = Vec::from_iter(command.info(None).categories.names());
    reply.set(categories.len());
    categories.into_iter().for_each(|name| reply.simple(&format!("@{name}")));
    // No tips.
    reply.set(0);
    reply.set(command.key_specs.len());
    command.key_specs.iter().for_each(|spec| write_key_spec(spec, reply));
    // Subcommands have no entries of their own.
    reply.set(0);
}

/// The first key, last key and step that clients from before Redis 7 use instead of key specs.
#[derive(Default)]
struct LegacyRange {
    first: i64,
    last: i64,
    step: i64,
    /// Whether the command has keys outside this range.
    is_incomplete: bool,
}

impl LegacyRange {
    /// Merges the specs that have fixed, adjacent positions.
    fn of(specs: &[KeySpec]) -> Self {
        let mut range = Self::default();
        for spec in specs {
            let (BeginSearch::Index(first), FindKeys::Range { last_key, step, limit: 0 }) =
                (spec.begin_search, spec.find_keys)
            else {
                range.is_incomplete = true;
                continue;
            };
            let (first, last_key, step) = (first as i64, last_key as i64, step as i64);
            let last = if last_key < 0 { last_key } else { first + last_key };
            if range.first == 0 {
                range = Self { first, last, step, ..range };
            } else if range.step == 1 && step == 1 && first == range.last + 1 {
                range.last = last;
            } else {
                range.is_incomplete = true;
            }
        }
        range
    }
}

fn write_key_spec(spec: &KeySpec, reply: &mut Reply) {
    reply.map(3);
    reply.bulk("flags");
    let flags = spec.flags.iter().map(|flag| flag.name());
    write_flags(flags.chain(spec.variable_flags.map(|_| "variable_flags")), reply);
    reply.bulk("begin_search");
    match spec.begin_search {
        BeginSearch::Index(index) => write_step("index", &[("index", index as i64)], reply),
        BeginSearch::Keyword { keyword, start_from } => {
            write_step_header("keyword", 2, reply);
            reply.bulk("keyword");
            reply.bulk(keyword);
            reply.bulk("startfrom");
            reply.integer(start_from as i64);
        }
        BeginSearch::Custom(_) => write_step("unknown", &[], reply),
    }
    reply.bulk("find_keys");
    match (spec.begin_search, spec.find_keys) {
        (BeginSearch::Custom(_), _) => write_step("unknown", &[], reply),
        (_, FindKeys::Range { last_key, step, limit }) => {
            let fields =
                [("lastkey", last_key as i64), ("keystep", step as i64), ("limit", limit as i64)];
            write_step("range", &fields, reply);
        }
        (_, FindKeys::KeyNum) => {
            write_step("keynum", &[("keynumidx", 0), ("firstkey", 1), ("keystep", 1)], reply);
        }
    }
}

/// Writes a `begin_search` or `find_keys` step whose fields are all integers.
fn write_step(kind: &str, fields: &[(&str, i64)], reply: &mut Reply) {
    write_step_header(kind, fields.len(), reply);
    for (name, value) in fields {
        reply.bulk(name);
        reply.integer(*value);
    }
}

fn write_step_header(kind: &str, fields: usize, reply: &mut Reply) {
    reply.map(2);
    ["type", kind, "spec"].into_iter().for_each(|word| reply.bulk(word));
    reply.map(fields);
}

fn write_flags(flags: impl Iterator<Item = &'static str> + Clone, reply: &mut Reply) {
    reply.set(flags.clone().count());
    flags.for_each(|flag| reply.simple(flag));
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "server",
    commands: &[
        Command::new("COMMAND", -1, "[COUNT|DOCS [name…]|GETKEYS command [argument…]|GETKEYSANDFLAGS command [argument…]|INFO [name…]|LIST [FILTERBY PATTERN pattern]]",
            "Describes commands, or extracts the keys of a request.",
            &[Loading, Stale, InSentinel], &[], Handler::Sync(command)).needs(Needs::Login).categories(Categories::CONNECTION),
    ],
};
