//! Rule: the package `kvs`, which re-exports `kvs-store`, forwards exactly the features of that package.

use std::collections::BTreeMap;

use super::Violation;
use super::manifest::entries;
use super::workspace::Workspace;

const ALIAS: &str = "compat/kvs/Cargo.toml";
const STORE: &str = "crates/kvs/Cargo.toml";

pub(super) fn check(workspace: &Workspace) -> Vec<Violation> {
    let features = |path| -> BTreeMap<_, _> {
        let entries = workspace.file(path).map(|file| entries(&file.text)).unwrap_or_default();
        let features = entries.into_iter().filter(|entry| entry.table == "features");
        features.map(|entry| (entry.key, entry.value)).collect()
    };
    let mut expected = features(STORE);
    for (name, value) in &mut expected {
        *value = format!("[\"kvs-store/{name}\"]");
    }
    if features(ALIAS) == expected {
        return Vec::new();
    }
    let lines: Vec<_> = expected.iter().map(|(name, value)| format!("{name} = {value}")).collect();
    vec![Violation::new(ALIAS, 1, format!("the features must be: {}", lines.join("; ")))]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_feature_is_forwarded() {
        for (alias, count) in [("a = [\"kvs-store/a\"]", 0), ("a = []", 1), ("", 1)] {
            let alias = format!("[features]\n{alias}");
            let files = [(STORE, "[features]\na = [\"dep:b\"]"), (ALIAS, &*alias)];
            assert_eq!(check(&Workspace::new(serde_json::json!([]), &files)).len(), count);
        }
    }
}
