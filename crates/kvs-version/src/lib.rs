//! Puts the version and the git commit into the `kvs` binary.
//!
//! After each commit, a build script would recompile its whole package, including the library. A macro recompiles only
//! the crate that calls it.

mod checkout;

use std::env;
use std::path::Path;

use proc_macro::TokenStream;

use checkout::Checkout;

/// Names the commit of a build outside git, such as that of the container image.
const COMMIT_VARIABLE: &str = "KVS_BUILD_COMMIT";
const COMMIT_DIGITS: usize = 7;

/// Expands to the version with the commit as build metadata, such as `0.1.1+1a2b3c4`.
///
/// The commit comes from `KVS_BUILD_COMMIT`, or else from the checkout of kvs. Without either it is left out.
///
/// ```
/// const VERSION: &str = kvs_version::version!();
/// assert!(VERSION.starts_with(env!("CARGO_PKG_VERSION")));
/// ```
#[proc_macro]
pub fn version(_input: TokenStream) -> TokenStream {
    let package = env::var_os("CARGO_MANIFEST_DIR");
    let checkout = package.and_then(|package| Checkout::read(&Path::new(&package).join("../..")));
    let Checkout { commit, files } = checkout.unwrap_or_default();
    let given = env::var(COMMIT_VARIABLE).ok().filter(|given| !given.is_empty());
    let Some(version) = with_commit(&given.unwrap_or(commit)) else {
        let message =
            format!("{COMMIT_VARIABLE} must be a commit hash of at least {COMMIT_DIGITS} digits");
        return format!("compile_error!({message:?})").parse().unwrap_or_default();
    };
    // These unused constants make cargo recompile the caller when the variable or a file changes.
    let mut inputs = format!("const _: Option<&str> = option_env!({COMMIT_VARIABLE:?});");
    inputs.extend(files.iter().map(|file| format!("const _: &[u8] = include_bytes!({file:?});")));
    format!("{{ {inputs} {version:?} }}").parse().unwrap_or_default()
}

/// Returns `None` if `commit` is neither empty nor a hash.
fn with_commit(commit: &str) -> Option<String> {
    let version = env!("CARGO_PKG_VERSION");
    if commit.is_empty() {
        return Some(version.to_owned());
    }
    let short = commit.get(..COMMIT_DIGITS)?;
    commit.bytes().all(|byte| byte.is_ascii_hexdigit()).then(|| format!("{version}+{short}"))
}

#[cfg(test)]
mod tests {
    use super::with_commit;

    #[test]
    fn only_a_hash_is_appended() {
        let plain = env!("CARGO_PKG_VERSION");
        assert_eq!(with_commit(""), Some(plain.to_owned()));
        assert_eq!(with_commit("1a2b3c4d5e"), Some(format!("{plain}+1a2b3c4")));
        assert_eq!(with_commit("1a2b"), None);
        assert_eq!(with_commit("origin/main"), None);
    }
}
