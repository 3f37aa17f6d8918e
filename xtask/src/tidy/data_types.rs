//! Rule: outside its registry and its handles, `kvs-consistency` names no data type.
//!
//! The types are read from the registry's rows, so the rule covers a new type as soon as it is registered. Comments,
//! tests and the re-exports in `lib.rs` may name them.

use super::Violation;
use super::workspace::{File, Workspace};

const ROOT: &str = "crates/kvs-consistency/src/";
const REGISTRY: &str = "crates/kvs-consistency/src/registry/mod.rs";
/// The directories below [`ROOT`] that may name data types.
const EXEMPT: [&str; 2] = ["registry/", "handles/"];

pub(super) fn check(workspace: &Workspace) -> Vec<Violation> {
    let names: Vec<_> = workspace.file(REGISTRY).map(forbidden_names).unwrap_or_default();
    if names.is_empty() {
        return vec![Violation::new(REGISTRY, 1, "found no data types in the registry")];
    }
    let files = workspace.files.iter().filter(|file| file.is_rust() && is_checked(&file.path));
    files.flat_map(|file| check_file(file, &names)).collect()
}

fn is_checked(path: &str) -> bool {
    path.strip_prefix(ROOT).is_some_and(|path| {
        let is_test = path.ends_with("tests.rs") || path.contains("tests/");
        !is_test && !EXEMPT.iter().any(|directory| path.starts_with(directory))
    })
}

/// Returns the ways in which code can refer to the registered types: by their crate, their variant, their stored name, or
/// the method that creates their handle.
fn forbidden_names(registry: &File) -> Vec<String> {
    let rows = registry.text.lines().filter_map(|line| line.trim().split_once(": "));
    let rows = rows.filter(|(variant, path)| {
        variant.starts_with(char::is_uppercase) && path.starts_with("kvs_")
    });
    rows.flat_map(|(variant, path)| {
        // `kvs-core` also has type-independent modules, so only the type's module is forbidden.
        let segments = if path.starts_with("kvs_core::") { 2 } else { 1 };
        let home = path.split("::").take(segments).collect::<Vec<_>>().join("::");
        let name = variant.to_lowercase();
        [
            home,
            format!("Command::{variant}"),
            format!("Self::{variant}"),
            format!("Failure::{variant}"),
            format!("\"{name}\""),
            format!(".{name}::<"),
        ]
    })
    .collect()
}

fn check_file(file: &File, names: &[String]) -> Vec<Violation> {
    let is_crate_root = file.path.strip_prefix(ROOT) == Some("lib.rs");
    let code = file.lines().take_while(|(_, line)| *line != "mod tests {");
    code.filter(|(_, line)| !line.trim_start().starts_with("//"))
        .filter(|(_, line)| !(is_crate_root && line.starts_with("pub use ")))
        .filter_map(|(number, line)| {
            let name = names.iter().find(|name| mentions(line, name))?;
            let what = format!("`{name}` names a data type; use the registry or `Operation`");
            Some(Violation::new(&file.path, number, what))
        })
        .collect()
}

/// Returns whether `line` contains `name` other than as part of a longer identifier.
fn mentions(line: &str, name: &str) -> bool {
    let is_word = |c: char| c == '_' || c.is_alphanumeric();
    line.match_indices(name).any(|(start, _)| {
        let (before, after) = (line.get(..start), line.get(start + name.len()..));
        let extends_left =
            name.starts_with(is_word) && before.is_some_and(|it| it.ends_with(is_word));
        let extends_right =
            name.ends_with(is_word) && after.is_some_and(|it| it.starts_with(is_word));
        !extends_left && !extends_right
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROWS: &str = "registry! {\n    Feed: kvs_feed::FeedCommand {},\n    Watch,\n    \
                        Directory: kvs_core::file::DirectoryCommand {},\n}";

    #[test]
    fn only_the_registry_and_the_handles_name_types() {
        let cases = [
            ("gc.rs", "use kvs_feed::Feed;", true),
            ("gc.rs", "use kvs_core::file::Files;", true),
            ("gc.rs", "matches!(command, Command::Feed(_))", true),
            ("command/mod.rs", "Self::Directory(_) => true,", true),
            ("keyspace/remove.rs", "if kind == \"feed\" {", true),
            ("keyspace/remove.rs", "self.feed::<Raw>(name)", true),
            ("gc.rs", "pub use kvs_feed::Eid;", true),
            ("gc.rs", "use kvs_core::entity::header;", false),
            ("gc.rs", "Command::Watch | Command::Feedback | KeyCommand::Feed", false),
            ("gc.rs", "/// See [`kvs_feed`].", false),
            ("gc.rs", "mod tests {\n    use kvs_feed::Feed;", false),
            ("command/tests.rs", "use kvs_feed::Feed;", false),
            ("handles/feed.rs", "use kvs_feed::Feed;", false),
            ("registry/failure.rs", "use kvs_feed::Feed;", false),
            ("lib.rs", "pub use kvs_feed::FeedCommand;", false),
        ];
        for (path, text, is_violation) in cases {
            let path = format!("{ROOT}{path}");
            let workspace =
                Workspace::new(serde_json::json!([]), &[(REGISTRY, ROWS), (&path, text)]);
            assert_eq!(check(&workspace).len(), usize::from(is_violation), "{path}: {text}");
        }
    }

    #[test]
    fn a_registry_without_types_is_a_violation() {
        assert_eq!(check(&Workspace::new(serde_json::json!([]), &[(REGISTRY, "")])).len(), 1);
    }
}
