//! Rule: no file contains a machine-specific path.

use super::Violation;
use super::workspace::{File, Workspace};

/// Top-level directories whose content is specific to a machine.
const MACHINE_SPECIFIC: [&str; 3] = ["root", "work", "workspace"];

/// Top-level directories that contain home directories.
const HOMES: [&str; 2] = ["home", "Users"];

/// Checks every text file except `Cargo.lock`.
pub(super) fn check(workspace: &Workspace) -> Vec<Violation> {
    let written = workspace.files.iter().filter(|file| file.path != "Cargo.lock");
    written.flat_map(check_file).collect()
}

fn check_file(file: &File) -> Vec<Violation> {
    let found = file.lines().flat_map(|(number, line)| {
        line.match_indices(['/', '\\']).filter_map(move |(at, slash)| {
            let (before, path) = line.split_at_checked(at)?;
            let directory = machine_specific_root(before, path, slash)?;
            Some(Violation::new(
                &file.path,
                number,
                format!("a machine-specific path: `{directory}`"),
            ))
        })
    });
    found.collect()
}

/// Returns the top-level directory of `path` if the path is absolute and machine-specific.
fn machine_specific_root(before: &str, path: &str, slash: &str) -> Option<String> {
    let is_absolute = match slash {
        "/" => before.ends_with("://") || !before.ends_with(continues_path),
        _ => before.ends_with(':'),
    };
    let mut directories = path.split(slash).skip(1);
    let (top, inner) = (directories.next()?, directories.next()?);
    let is_specific = MACHINE_SPECIFIC.contains(&top);
    let is_home = HOMES.contains(&top) && inner.starts_with(|c: char| c.is_alphanumeric());
    (is_absolute && (is_specific || is_home)).then(|| {
        let shown = if is_home { [slash, top, slash, "…"] } else { [slash, top, slash, ""] };
        shown.concat()
    })
}

/// Returns whether a slash after this character can be in the middle of a path.
fn continues_path(c: char) -> bool {
    c.is_alphanumeric() || "/_-.~*?)}>".contains(c)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_machine_specific_paths_are_found() {
        // A `|` stands for a slash, so that this file obeys the rule itself.
        let cases = [
            ("cd |root|kvs", 1),
            ("\"|home|ann|kvs\" and '|Users|bob'", 2),
            ("file:||work|kvs", 0),
            ("file:|||work|kvs", 1),
            ("see (|workspace|x)", 1),
            ("C:\\Users\\bob", 1),
            ("|home| is where people's directories are", 0),
            ("|var|lib|kvs and |tmp|kvs", 0),
            ("src|root|mod.rs, .|work|x, ~|work|x, $HOME|work|x, {dir}|root|x", 0),
            ("https:||example.org|home|ann", 0),
            ("the |roots| of a tree", 0),
        ];
        for (text, count) in cases {
            let text = text.replace('|', "/");
            assert_eq!(check_file(&File::new("a", &text)).len(), count, "{text}");
        }
    }

    #[test]
    fn the_lock_file_is_skipped() {
        let text = "cd |root|kvs".replace('|', "/");
        let files = [("Cargo.lock", &*text), ("a.sh", &*text)];
        let violations = check(&Workspace::new(serde_json::json!([]), &files));
        assert_eq!(violations.iter().map(|v| &*v.path).collect::<Vec<_>>(), ["a.sh"]);
    }
}
