//! Build script that extracts the Rust code of `docs/guide/rust.md` for the `guide` test.

#![expect(clippy::print_stdout, reason = "cargo reads a build script's instructions from stdout")]

use std::path::PathBuf;
use std::{env, fs, io};

const GUIDE: &str = "../docs/guide/rust.md";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={GUIDE}");
    let (mut code, mut in_rust_block) = (String::new(), false);
    for line in fs::read_to_string(GUIDE)?.lines() {
        if line.starts_with("```") {
            in_rust_block = line == "```rust";
        } else if in_rust_block {
            code.push_str(line);
        }
        // Prose becomes empty lines, so that errors have the guide's line numbers.
        code.push('\n');
    }
    let out_dir = env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("OUT_DIR is not set"))?;
    fs::write(PathBuf::from(out_dir).join("guide.rs"), code)
}
