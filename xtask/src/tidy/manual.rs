//! Rule: the README, the manual and the architecture page stay short.
//!
//! Words are counted as by `wc -w`, so code blocks count too.

use super::Violation;
use super::workspace::{File, Workspace};

/// The maximum number of words in the pages whose paths start with each prefix.
const WORDS_MAX: &[(&str, usize)] = &[
    ("README.md", 1_000),
    ("docs/internals/architecture.md", 5_000),
    ("docs/reference/performance.md", 1_200),
    ("docs/", 45_000),
];

/// Counts the words of the hand-written pages for users, and of any page with a limit of its own.
pub(super) fn check(workspace: &Workspace) -> Vec<Violation> {
    let check = |&(prefix, limit): &(&str, usize)| {
        let pages = workspace.files.iter().filter(|it| it.path.starts_with(prefix));
        let pages = pages.filter(|it| it.path == prefix || counts(it));
        let words: usize = pages.map(|page| page.text.split_whitespace().count()).sum();
        let what = format!("{words} words, the limit is {limit}; state each rule once");
        (words > limit).then(|| Violation::new(prefix, 1, what))
    };
    WORDS_MAX.iter().filter_map(check).collect()
}

fn counts(file: &File) -> bool {
    !file.path.starts_with("docs/internals/") && !file.text.starts_with("<!-- Generated ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_counts_only_its_own_pages() {
        for (path, start, words, violations) in [
            ("README.md", "", 1_000, 0),
            ("README.md", "", 1_001, 1),
            ("docs/reference/performance.md", "", 1_201, 1),
            ("docs/guide/a.md", "", 44_999, 0),
            ("docs/guide/a.md", "", 45_000, 1),
            ("docs/internals/a.md", "", 45_000, 0),
            ("docs/internals/architecture.md", "", 5_000, 0),
            ("docs/internals/architecture.md", "", 5_001, 1),
            ("docs/reference/a.md", "<!-- Generated ", 45_000, 0),
        ] {
            let text = format!("{start}{}", "word ".repeat(words));
            let files = [(path, text.as_str()), ("docs/README.md", "Manual")];
            let workspace = Workspace::new(serde_json::json!([]), &files);
            assert_eq!(check(&workspace).len(), violations, "{path} with {words} words");
        }
    }
}
