//! Rule: the number of public items that are hidden from the docs doesn't grow.
//!
//! Programs can call such an item, although no release promises to keep it. The rule counts attributes, so a hidden module
//! counts once.

use super::Violation;
use super::workspace::{File, Workspace};

/// The maximum number of hidden items. Lower it when you remove some.
const HIDDEN_MAX: usize = 171;

/// In two parts, so that a search for the attribute doesn't find this file.
const HIDDEN: &str = concat!("doc(", "hidden)");

/// Counts the hidden items of all Rust files.
pub(super) fn check(workspace: &Workspace) -> Vec<Violation> {
    let lines = workspace.files.iter().filter(|file| file.is_rust()).flat_map(File::lines);
    let code = lines.filter(|(_, line)| !line.trim_start().starts_with("//"));
    let count: usize = code.map(|(_, line)| line.matches(HIDDEN).count()).sum();
    if count <= HIDDEN_MAX {
        return Vec::new();
    }
    let what = format!(
        "{count} items are `#[{HIDDEN}]`, the limit is {HIDDEN_MAX}; make some private, or document them"
    );
    vec![Violation::new(file!(), 1, what)]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_hidden_item_beyond_the_limit_is_found() {
        let at_limit = format!("#[{HIDDEN}]\n").repeat(HIDDEN_MAX);
        for (path, text, expected) in [
            ("b.rs", format!("    #[{HIDDEN}]"), 1),
            ("b.rs", format!("#![cfg_attr(unix, {HIDDEN})]"), 1),
            ("b.rs", format!("    // #[{HIDDEN}]"), 0),
            ("b.md", format!("#[{HIDDEN}]"), 0),
        ] {
            let files = [("a.rs", at_limit.as_str()), (path, text.as_str())];
            assert_eq!(check(&Workspace::new(json!([]), &files)).len(), expected, "{path}: {text}");
        }
    }
}
