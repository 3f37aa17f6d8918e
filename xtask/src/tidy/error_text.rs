//! Rule: only a decoder searches the text of an error.
//!
//! Wording changes, and a message may quote a user's key. So an error gets a type where it arises, or in the one function that
//! decodes it from outside. The rule knows no types: it recognizes an error by the name of its binding.

use super::Violation;
use super::imports::module_of;
use super::workspace::{File, Workspace};

/// The functions that may search an error's text: the file below `crates`, the function or `*` for all, and the reason.
const DECODERS: &[(&str, &str, &str)] = &[
    ("kvs-client/src/error.rs", "refusal", "a Redis reply has no code for these refusals"),
    ("kvs-consistency/src/registry/wire_error.rs", "into_failure", "decodes a node's failure"),
    ("kvs-core/src/data_dir/space.rs", "is_disk_full", "engines keep only the system's message"),
    ("kvs-core/src/engine/rocksdb/database.rs", "blames_file", "only the text names the file"),
    ("kvs-core/src/engine/rocksdb/database.rs", "is_unreadable", "RocksDB drops the error number"),
    ("kvs-core/src/engine/rocksdb/database.rs", "lacks_logs", "RocksDB has no code for this"),
    ("kvs-core/src/error.rs", "consequence", "wording only: a message states its outcome once"),
    ("kvs-core/src/error.rs", "remove_from", "wording only: a message states its outcome once"),
    ("kvs-frontend/src/message.rs", "one_line", "wording only: a message names each cause once"),
    ("kvs-frontend/src/parse/json.rs", "problem", "serde_json always appends the position"),
    ("kvs-redis/src/wire/error.rs", "of", "the first word of a Redis error is its code"),
    ("kvs-redis/src/wire/response.rs", "*", "decodes the Redis replies of other nodes"),
    ("kvs-sharding/src/cluster/wire.rs", "classified", "decodes a node's refusal"),
    ("kvs-transfer/src/rdb/follow/endpoint.rs", "reply", "decodes a Redis server's reply"),
];

/// The crates that test the product.
const TEST_CRATES: &[&str] = &["kvs-bench", "kvs-check", "kvs-model", "kvs-sim", "kvs-testkit"];
/// The modules that only tests use.
const TEST_MODULES: &[&str] = &["conformance", "testing", "tests"];

/// The names of an error or its text, also as the last word of a longer name.
const NAMES: &[&str] = &["cause", "detail", "error", "failure", "message", "problem", "reason"];
/// Other names that count before `.to_string()`.
const SHORT_NAMES: &[&str] = &["e", "err", "it", "self"];
/// The calls that pass a text on.
const ADAPTERS: &[&str] = &[".as_ref()", ".as_str()", ".to_lowercase()", ".trim()"];
/// The methods that search a text.
const SEARCHES: &[&str] = &[
    "contains",
    "ends_with",
    "find",
    "replace",
    "replacen",
    "rfind",
    "rsplit_once",
    "split",
    "split_once",
    "starts_with",
    "strip_prefix",
    "strip_suffix",
    "trim_end_matches",
    "trim_start_matches",
];
/// The starts of arguments that are bytes or characters, and so don't depend on the wording.
const NOT_WORDS: &[&str] = &["&[", "'", "b\"", "char::"];

/// Checks the product code of every crate.
pub(super) fn check(workspace: &Workspace) -> Vec<Violation> {
    workspace.files.iter().flat_map(check_file).collect()
}

fn check_file(file: &File) -> Vec<Violation> {
    let Some(path) = product_path(file) else { return Vec::new() };
    let (mut violations, mut function, mut chain) = (Vec::new(), "", String::new());
    // The current function's other names for an error's text.
    let mut aliases: Vec<&str> = Vec::new();
    // By convention, the tests come last.
    let lines = file.lines().take_while(|(_, line)| *line != "mod tests {");
    let lines = lines.map(|(number, line)| (number, line.trim()));
    for (number, line) in lines.filter(|(_, line)| !line.starts_with("//")) {
        if let Some((_, rest)) = line.split_once("fn ") {
            function = first_name(rest);
            aliases = if path.ends_with("/error.rs") { vec!["text"] } else { Vec::new() };
        }
        // A long chain of calls has one on each line.
        if !line.starts_with('.') {
            chain.clear();
        }
        let start = chain.len();
        chain.push_str(line);
        let searches = line.match_indices(['.', '=', '!']).any(|(at, _)| {
            let (before, after) = chain.split_at(start + at);
            is_search(after) && ends_with_error(before.trim_end(), &aliases)
        });
        let is_decoder =
            || DECODERS.iter().any(|it| it.0 == path && (it.1 == "*" || it.1 == function));
        if searches && !is_decoder() {
            let what = "searches the text of an error; give the error a type where it arises";
            violations.push(Violation::new(&file.path, number, what));
        }
        if let Some(binding) = line.strip_prefix("let ")
            && binding.starts_with(char::is_lowercase)
            && ends_with_error(binding.trim_end_matches(';'), &aliases)
        {
            aliases.push(first_name(binding.trim_start_matches("mut ")));
        }
    }
    violations
}

/// Returns the path below `crates`, if the file is product code.
fn product_path(file: &File) -> Option<&str> {
    let path = file.path.strip_prefix("crates/")?;
    let ((name, _), (_, modules)) = (path.split_once('/')?, module_of(path)?);
    let is_test = TEST_CRATES.contains(&name) || modules.iter().any(|it| TEST_MODULES.contains(it));
    (!is_test).then_some(path)
}

/// Returns whether `code` starts with a search for words, or with a comparison to a string.
fn is_search(code: &str) -> bool {
    if let Some(other) = code.strip_prefix("== ").or_else(|| code.strip_prefix("!= ")) {
        let name = first_name(other);
        let is_constant = name.starts_with(char::is_uppercase) && name == name.to_uppercase();
        return other.starts_with('"') || is_constant || other.contains(".to_string()");
    }
    let call = code.strip_prefix('.').and_then(|call| call.split_once('('));
    call.is_some_and(|(method, argument)| {
        SEARCHES.contains(&method) && !NOT_WORDS.iter().any(|start| argument.starts_with(*start))
    })
}

/// Returns whether `code` ends with an error or its text.
fn ends_with_error(code: &str, aliases: &[&str]) -> bool {
    if let Some(inner) = ADAPTERS.iter().find_map(|adapter| code.strip_suffix(*adapter)) {
        return ends_with_error(inner, aliases);
    }
    if let Some(inner) = code.strip_suffix(".to_string()") {
        return ends_with_error(inner, aliases) || ends_with_error(inner, SHORT_NAMES);
    }
    let name = code.rsplit(is_separator).next().unwrap_or_default();
    code.ends_with(".text()")
        || code.ends_with(".cause()")
        || aliases.contains(&name)
        || name.rsplit('_').next().is_some_and(|word| NAMES.contains(&word))
}

fn first_name(code: &str) -> &str {
    code.split(is_separator).next().unwrap_or_default()
}

fn is_separator(c: char) -> bool {
    c != '_' && !c.is_alphanumeric()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(path: &str, text: &str) -> Vec<usize> {
        check_file(&File::new(path, text)).iter().map(|it| it.line).collect()
    }

    #[test]
    fn only_searches_in_errors_are_found() {
        for (text, expected) in [
            ("if reason.contains(FENCED) {", Some(1)),
            ("self.to_string().replace(\"; no\", \"\")", Some(1)),
            ("reply.text().starts_with(\"ERR\")", Some(1)),
            ("last_error.as_str() == \"full\"", Some(1)),
            ("message != BUSY", Some(1)),
            ("error\n    .to_string()\n    .find(\"full\")", Some(3)),
            ("let text = error.to_string();\ntext.contains(\"full\")", Some(2)),
            ("let text = error.to_string();\nfn f() {\ntext.contains(\"full\")", None),
            ("let (a, b) = error;\nf().contains(\"full\")", None),
            ("// reason.contains(FENCED)", None),
            ("name.starts_with(\"AWS_\")", None),
            ("season.to_string() == SEASON", None),
            ("error == LoginError::WrongPassword", None),
            ("message.strip_prefix(&[IN_RESTORE])", None),
            ("reason.replace(char::is_control, \" \")", None),
        ] {
            assert_eq!(lines("crates/kvs/src/a.rs", text).first().copied(), expected, "{text}");
        }
    }

    #[test]
    fn tests_may_search() {
        let text = "error.contains(\"a\");\nmod tests {\n    error.contains(\"b\");\n}";
        assert_eq!(lines("crates/kvs/src/a.rs", text), [1]);
        for path in ["kvs/src/a/tests.rs", "kvs/tests/a.rs", "kvs-sim/src/a.rs"] {
            assert!(lines(&format!("crates/{path}"), text).is_empty(), "{path}");
        }
    }

    #[test]
    fn a_decoder_may_search_but_not_the_rest_of_its_file() {
        let text = "fn refusal() {\nerror.contains(\"a\")\n}\nfn f() {\nself.text.contains(\"a\")";
        assert_eq!(lines("crates/kvs-client/src/error.rs", text), [5]);
        assert!(lines("crates/kvs-redis/src/wire/response.rs", text).is_empty());
    }
}
