//! Asks git for the commit of a checkout.

use std::path::Path;
use std::process::Command;

#[derive(Default)]
pub(crate) struct Checkout {
    pub(crate) commit: String,
    /// The absolute paths of the files that git changes when another commit is checked out or made.
    pub(crate) files: Vec<String>,
}

impl Checkout {
    /// Returns `None` if git is missing, or if `root` is not the top directory of a checkout of kvs.
    pub(crate) fn read(root: &Path) -> Option<Self> {
        // A vendored copy must not report the commit of the project around it.
        git(root, &["cat-file", "-e", "HEAD:crates/kvs-server"])?;
        let commit = git(root, &["rev-parse", "HEAD"])?;
        let branch = git(root, &["rev-parse", "--symbolic-full-name", "HEAD"])?;
        let names = ["HEAD", "logs/HEAD", branch.as_str(), "packed-refs", "reftable/tables.list"];
        let files = names.into_iter().filter_map(|name| {
            let path = root.join(git(root, &["rev-parse", "--git-path", name])?);
            path.canonicalize().ok()?.into_os_string().into_string().ok()
        });
        Some(Self { commit, files: files.collect() })
    }
}

fn git(root: &Path, args: &[&str]) -> Option<String> {
    let mut command = Command::new("git");
    let output = command.current_dir(root).arg("--git-dir=.git").args(args).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim_end().to_owned())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_new_commit_changes_a_watched_file() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        let run = |line: &str| git(root, &Vec::from_iter(line.split(' '))).unwrap();
        let commit =
            "-c user.name=t -c user.email=t@example.com commit --no-gpg-sign --allow-empty -m m";
        assert!(Checkout::read(root).is_none(), "outside git");
        run("init");
        run(commit);
        assert!(Checkout::read(root).is_none(), "in another project");

        fs::create_dir_all(root.join("crates/kvs-server")).unwrap();
        fs::write(root.join("crates/kvs-server/Cargo.toml"), "").unwrap();
        run("add .");
        run(commit);
        for state in ["status", "pack-refs --all", "checkout --detach"] {
            run(state);
            let old = Checkout::read(root).unwrap();
            let contents = || Vec::from_iter(old.files.iter().map(|file| fs::read(file).ok()));
            let before = contents();
            run(commit);
            assert_ne!(contents(), before, "{state}");
            assert_ne!(Checkout::read(root).unwrap().commit, old.commit, "{state}");
        }
    }
}
