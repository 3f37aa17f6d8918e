//! Rule: the tables of crates and modules in `docs/internals` match those that the rules enforce.
//!
//! Each table is generated between two HTML comments.

use std::fmt::Write as _;
use std::fs;
use std::ops::Range;
use std::path::Path;

use super::Violation;
use super::layers::{LAYERS, Layer};
use super::modules::{COMMANDS, CORE, MODULES, REDIS, SERVER};
use super::workspace::Workspace;
use crate::sh::{Error, Result};

const CRATES_PAGE: &str = "docs/internals/architecture.md";
const MODULES_PAGE: &str = "docs/internals/modules.md";

/// A generated table.
struct Table {
    /// The page that contains it.
    path: &'static str,
    /// The name in its HTML comments.
    name: &'static str,
    /// The heading of its first column.
    row: &'static str,
    layers: &'static [Layer],
}

const TABLES: [Table; 6] = [
    Table { path: CRATES_PAGE, name: "layers", row: "crate", layers: LAYERS },
    Table { path: MODULES_PAGE, name: "modules", row: "module", layers: MODULES },
    Table { path: MODULES_PAGE, name: "commands", row: "module", layers: COMMANDS },
    Table { path: MODULES_PAGE, name: "server", row: "module", layers: SERVER },
    Table { path: MODULES_PAGE, name: "core", row: "module", layers: CORE },
    Table { path: MODULES_PAGE, name: "redis", row: "module", layers: REDIS },
];

/// Checks that the generated tables are up to date.
pub(super) fn check(workspace: &Workspace) -> Vec<Violation> {
    let check = |table: &Table| {
        let document = workspace.file(table.path).map(|file| file.text.as_str());
        table.violation(document)
    };
    TABLES.iter().filter_map(check).collect()
}

/// Regenerates the tables in their pages.
pub(super) fn write(root: &Path) -> Result {
    for table in &TABLES {
        let path = root.join(table.path);
        let error = |why: &dyn std::fmt::Display| Error::Message(format!("{}: {why}", table.path));
        let mut text = fs::read_to_string(&path).map_err(|e| error(&e))?;
        let block = table.block(&text).ok_or_else(|| error(&table.no_block()))?;
        text.replace_range(block, &table.text());
        fs::write(&path, text).map_err(|e| error(&e))?;
    }
    Ok(())
}

impl Table {
    fn violation(&self, document: Option<&str>) -> Option<Violation> {
        let Some(text) = document else {
            return Some(Violation::new(self.path, 1, "there is no such file"));
        };
        let Some(block) = self.block(text) else {
            return Some(Violation::new(self.path, 1, self.no_block()));
        };
        let line = text.get(..block.start).unwrap_or_default().lines().count();
        let what =
            format!("the table of {} is out of date; run `cargo xtask tidy --write`", self.name);
        (text.get(block) != Some(&self.text())).then(|| Violation::new(self.path, line, what))
    }

    /// Returns the range of the text between the two comments.
    fn block(&self, text: &str) -> Option<Range<usize>> {
        let (first, last) = self.comments();
        let start = text.find(&first)? + first.len();
        let end = start + text.get(start..)?.find(&last)?;
        Some(start..end)
    }

    fn comments(&self) -> (String, String) {
        (format!("<!-- {} -->\n", self.name), format!("<!-- /{} -->", self.name))
    }

    fn no_block(&self) -> String {
        let (first, last) = self.comments();
        let first = first.trim_end();
        format!("the table of {} needs the lines `{first}` and `{last}`", self.name)
    }

    /// Renders the table as Markdown.
    fn text(&self) -> String {
        let mut table = format!("| {} | contents | may use |\n|---|---|---|\n", self.row);
        let mut above = 0;
        for layer in self.layers {
            let uses = uses(layer, above);
            above += usize::from(layer.name != super::layers::MACROS);
            let _ = writeln!(table, "| `{}` | {} | {uses} |", layer.name, layer.holds);
        }
        table
    }
}

fn uses(layer: &Layer, above: usize) -> String {
    if above > 1 && layer.may_use.len() == above {
        return "all above".to_owned();
    }
    let plain = layer.may_use.iter().map(|name| format!("`{name}`"));
    let behind = layer
        .behind
        .iter()
        .map(|(name, feature)| format!("`{name}` behind the feature `{feature}`"));
    let uses: Vec<_> = plain.chain(behind).collect();
    if uses.is_empty() { "–".to_owned() } else { uses.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_use_only_earlier_rows() {
        for table in &TABLES {
            let mut above = Vec::new();
            for layer in table.layers {
                for name in layer.below() {
                    assert!(above.contains(&name), "{} may not use {name}", layer.name);
                }
                assert!(!above.contains(&layer.name), "{} is there twice", layer.name);
                above.push(layer.name);
            }
        }
    }

    #[test]
    fn the_table_names_each_crate_and_what_it_may_use() {
        let table = TABLES[0].text();
        let cell = |name: &str| {
            let row =
                table.lines().find(|line| line.starts_with(&format!("| `{name}` |"))).unwrap();
            row.trim_end_matches(" |").rsplit(" | ").next().unwrap()
        };
        assert_eq!(cell("kvs-core"), "–");
        assert_eq!(cell("kvs-feed"), "`kvs-core`");
        assert_eq!(cell("kvs-sharding"), "`kvs-core`, `kvs-rng` behind the feature `cluster`");
        assert_eq!(cell("kvs-store"), "all above");
        assert_eq!(cell("kvs-frontend"), "`kvs-store`");
        assert_eq!(table.lines().count(), LAYERS.len() + 2);
    }

    #[test]
    fn each_table_is_checked_in_its_own_page() {
        let page = format!("<!-- layers -->\n{}<!-- /layers -->\n", TABLES[0].text());
        let workspace = Workspace::new(serde_json::json!([]), &[(CRATES_PAGE, page.as_str())]);
        let paths: Vec<_> = check(&workspace).into_iter().map(|violation| violation.path).collect();
        assert_eq!(paths, [MODULES_PAGE; 5]);
    }

    #[test]
    fn a_missing_or_outdated_table_is_a_violation() {
        let current = format!("# Title\n\n<!-- layers -->\n{}<!-- /layers -->\n", TABLES[0].text());
        let changed = current.replace("kvs-feed", "kvs-food");
        let cases = [
            (Some(current.as_str()), None),
            (Some(&changed), Some(3)),
            (Some("# Title\n"), Some(1)),
            (None, Some(1)),
        ];
        for (document, line) in cases {
            assert_eq!(
                TABLES[0].violation(document).map(|violation| violation.line),
                line,
                "{document:?}"
            );
        }
    }
}
