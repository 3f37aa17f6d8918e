//! A child process for the tests of directory locking and crash recovery.
//!
//! ```text
//! kvs-tests-child open <engine> <dir>                    prints the result of opening
//! kvs-tests-child write <engine> <dir> <durability>      writes until it is killed
//! kvs-tests-child transfer <engine> <dir> <durability>   runs transactions until it is killed
//! ```

use std::env;
use std::io::{self, Write};
use std::path::Path;

use kvs_core::env::Env;
use kvs_core::{Durability, RowKind};
use kvs_tests::{Engine, bank, journal};

type ExitResult = Result<(), Box<dyn std::error::Error>>;

fn main() -> ExitResult {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments[..] {
        ["open", engine, dir] => open(engine_named(engine)?, dir.as_ref()),
        ["write", engine, dir, durability] => {
            write(engine_named(engine)?, dir.as_ref(), durability_named(durability)?)
        }
        ["transfer", engine, dir, durability] => {
            transfer(engine_named(engine)?, dir.as_ref(), durability_named(durability)?)
        }
        _ => Err("see the usage in tests/child/main.rs".into()),
    }
}

fn engine_named(name: &str) -> Result<Engine, String> {
    Engine::named(name).ok_or_else(|| format!("unknown engine {name}"))
}

fn durability_named(name: &str) -> Result<Durability, String> {
    [Durability::Always, Durability::Interval, Durability::Os]
        .into_iter()
        .find(|durability| format!("{durability:?}") == name)
        .ok_or_else(|| format!("unknown durability {name}"))
}

/// Opens the directory and prints the result.
fn open(engine: Engine, dir: &Path) -> ExitResult {
    match engine.open(dir) {
        Ok(_) => writeln!(io::stdout(), "opened")?,
        Err(error) => writeln!(io::stdout(), "{error}")?,
    }
    Ok(())
}

/// Appends to the journal in `dir` until killed, and prints each entry's number once it is acknowledged.
fn write(engine: Engine, dir: &Path, durability: Durability) -> ExitResult {
    let rows = engine.open_with(dir, durability, Env::system())?.rows(RowKind::Plain);
    tokio::runtime::Runtime::new()?.block_on(async {
        let mut number = journal::check(&rows).await?;
        loop {
            number += 1;
            journal::write(&rows, number).await?;
            writeln!(io::stdout(), "{number}")?;
        }
    })
}

/// Transfers money between the accounts in `dir` until killed, and prints the count after each transfer.
fn transfer(engine: Engine, dir: &Path, durability: Durability) -> ExitResult {
    let store = engine.open_with(dir, durability, Env::system())?;
    let accounts = bank::of(&store);
    tokio::runtime::Runtime::new()?.block_on(async {
        let mut number = bank::check(&accounts).await?;
        loop {
            number += 1;
            let [from, to, ..] = number.to_le_bytes();
            bank::transfer(&accounts, (from, to ^ 1, 7), true).await?;
            writeln!(io::stdout(), "{number}")?;
        }
    })
}
