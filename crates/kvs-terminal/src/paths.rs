//! Parses paths given as flags or settings.

use std::path::{Path, PathBuf};

use clap::builder::{PathBufValueParser, TypedValueParser};

/// Returns a parser for path arguments. It expands `~`, which shells leave alone in `--flag=~/x` and which also appears
/// in config files. It rejects other shell syntax and URLs, unless such a path exists.
pub fn parser() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| parse(&path))
}

/// Checks and expands one path, as [`parser`] does.
pub fn parse(path: &Path) -> Result<PathBuf, String> {
    let text = path.to_string_lossy();
    let has_shell_syntax = text.starts_with(['"', '\'', '$']) || text.trim() != text;
    if (has_shell_syntax || text.contains("://")) && !path.exists() {
        return Err(format!(
            "{text:?} would be used literally; give a plain path without quotes, variables, surrounding \
                 whitespace or a URL scheme"
        ));
    }
    Ok(expand_tilde(path))
}

/// Replaces a leading `~` with the home directory.
pub fn expand_tilde(path: &Path) -> PathBuf {
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) => home.join(rest),
        _ => path.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shell_syntax_is_rejected_unless_the_path_exists() {
        let dir = tempfile::tempdir().unwrap();
        let existing = dir.path().join("there ");
        std::fs::create_dir(&existing).unwrap();
        let command =
            || clap::Command::new("kvs").arg(clap::Arg::new("path").value_parser(parser()));
        let read = |path: &str| command().try_get_matches_from(["kvs", path]).is_ok();
        for path in ["data", "./$HOME", "a b", "~/x", existing.to_str().unwrap()] {
            assert!(read(path), "{path}");
        }
        for path in ["$HOME/x", "\"data\"", "'data'", "data\r", " data", "file:///data"] {
            assert!(!read(path), "{path}");
        }
    }

    #[test]
    fn a_tilde_expands_to_the_home_directory() {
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
