//! Parses paths given as flags or settings.

use std::path::{Path, PathBuf};

use clap::builder::{PathBufValueParser, TypedValueParser};

/// Reads a path. Shells leave a `~` as it is where it isn't the first letter of a word, and settings come without
/// a shell.
pub(crate) fn parser() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| {
        let text = path.to_string_lossy();
        let is_meant_for_a_shell = text.starts_with(['"', '\'', '$']) || text.trim() != text;
        if (is_meant_for_a_shell || text.contains("://")) && !path.exists() {
            return Err(format!(
                "it would be taken as it is, {text:?}: give the path itself, without quotes, variables, \
                 white space around it or a scheme"
            ));
        }
        Ok(expand_tilde(&path))
    })
}

/// The path, with the home folder in place of a `~` at its beginning.
pub(crate) fn expand_tilde(path: &Path) -> PathBuf {
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) => home.join(rest),
        _ => path.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_for_a_shell_is_refused_unless_it_is_there() {
        let folder = tempfile::tempdir().unwrap();
        let there = folder.path().join("there ");
        std::fs::create_dir(&there).unwrap();
        let command =
            || clap::Command::new("kvs").arg(clap::Arg::new("path").value_parser(parser()));
        let read = |path: &str| command().try_get_matches_from(["kvs", path]).is_ok();
        for path in ["data", "./$HOME", "a b", "~/x", there.to_str().unwrap()] {
            assert!(read(path), "{path}");
        }
        for path in ["$HOME/x", "\"data\"", "'data'", "data\r", " data", "file:///data"] {
            assert!(!read(path), "{path}");
        }
    }

    #[test]
    fn a_tilde_is_the_home_folder() {
        let home = std::env::home_dir().unwrap();
        for (path, expected) in [
            ("~/x", home.join("x")),
            ("~", home),
            ("./~/x", "./~/x".into()),
            ("~x", "~x".into()),
            ("a/~", "a/~".into()),
        ] {
            assert_eq!(expand_tilde(Path::new(path)), expected);
        }
    }
}
