//! Rule: the README, the architecture page and each hand-written page for users stay short.
//!
//! Words are counted as by `wc -w`, so code blocks count too.

use super::Violation;
use super::workspace::{File, Workspace};

/// The maximum number of words in a hand-written page for users.
const PAGE_WORDS_MAX: usize = 2_000;

/// The pages with a limit of their own.
const OWN_WORDS_MAX: &[(&str, usize)] = &[
    ("README.md", 1_000),
    // About half of this page is the listing of one program, which `tests/guide` compiles.
    ("docs/guide/rust.md", 2_600),
    ("docs/internals/architecture.md", 5_000),
    ("docs/reference/performance.md", 1_200),
];

/// Counts the words of each page that has a limit.
pub(super) fn check(workspace: &Workspace) -> Vec<Violation> {
    workspace.files.iter().filter_map(check_file).collect()
}

fn check_file(file: &File) -> Option<Violation> {
    let limit = words_max(file)?;
    let words = file.text.split_whitespace().count();
    let what = format!("{words} words, the limit is {limit}; move a topic to a page of its own");
    (words > limit).then(|| Violation::new(&file.path, 1, what))
}

fn words_max(file: &File) -> Option<usize> {
    match OWN_WORDS_MAX.iter().find(|(path, _)| file.path == *path) {
        Some(&(_, limit)) => Some(limit),
        None => is_hand_written_for_users(file).then_some(PAGE_WORDS_MAX),
    }
}

fn is_hand_written_for_users(file: &File) -> bool {
    file.path.starts_with("docs/")
        && !file.path.starts_with("docs/internals/")
        && !file.text.starts_with("<!-- Generated ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_page_is_counted_separately() {
        for (path, start, words, violations) in [
            ("README.md", "", 1_000, 0),
            ("README.md", "", 1_001, 1),
            ("CHANGELOG.md", "", 2_001, 0),
            ("docs/reference/performance.md", "", 1_201, 1),
            ("docs/guide/a.md", "", 2_000, 0),
            ("docs/guide/a.md", "", 2_001, 1),
            ("docs/guide/rust.md", "", 2_600, 0),
            ("docs/guide/rust.md", "", 2_601, 1),
            ("docs/internals/a.md", "", 2_001, 0),
            ("docs/internals/architecture.md", "", 5_000, 0),
            ("docs/internals/architecture.md", "", 5_001, 1),
            ("docs/reference/a.md", "<!-- Generated ", 2_001, 0),
        ] {
            let text = format!("{start}{}", "word ".repeat(words));
            let files = [(path, text.as_str()), ("docs/README.md", "Manual")];
            let workspace = Workspace::new(serde_json::json!([]), &files);
            assert_eq!(check(&workspace).len(), violations, "{path} with {words} words");
        }
    }
}
