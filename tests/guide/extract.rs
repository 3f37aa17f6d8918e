//! Build script that extracts the Rust code of two pages in `docs/guide` for the `guide` tests.
//!
//! Prose becomes empty lines, so that errors have the page's line numbers.

use std::path::PathBuf;
use std::{env, fs, io};

/// Ends the module of a program with a test that runs the program.
const RUN_MAIN: &str = "#[test] pub(super) fn runs() { main().unwrap() } }";

fn main() -> io::Result<()> {
    let out_dir = env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("OUT_DIR is not set"))?;
    let out_dir = PathBuf::from(out_dir);
    fs::write(out_dir.join("guide.rs"), one_program(&read_page("rust.md")?))?;
    fs::write(out_dir.join("crates.rs"), program_per_block(&read_page("crates.md")?))
}

fn read_page(name: &str) -> io::Result<String> {
    let path = format!("../docs/guide/{name}");
    println!("cargo::rerun-if-changed={path}");
    fs::read_to_string(path)
}

/// Joins the Rust blocks of `page`.
fn one_program(page: &str) -> String {
    let (mut code, mut in_rust_block) = (String::new(), false);
    for line in page.lines() {
        if line.starts_with("```") {
            in_rust_block = line == "```rust";
        } else if in_rust_block {
            code.push_str(line);
        }
        code.push('\n');
    }
    code
}

/// Turns each Rust block of `page` into a module that is named after its section, with a test that calls its `main`.
fn program_per_block(page: &str) -> String {
    let (mut code, mut section, mut in_rust_block) = (String::new(), "", false);
    for line in page.lines() {
        if line == "```rust" {
            let module = section.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "_");
            code.push_str(&format!("mod {module} {{"));
            in_rust_block = true;
        } else if in_rust_block {
            in_rust_block = line != "```";
            code.push_str(if in_rust_block { line } else { RUN_MAIN });
        } else if let Some(heading) = line.strip_prefix("## ") {
            section = heading;
        }
        code.push('\n');
    }
    code
}
