//! One server with far more keys than fit in its cache.
//!
//! The server is filled with new keys in scattered order. At each size, `SET` is the rate of the last fifth of the load,
//! and `GET` reads existing keys at random.

use std::collections::BTreeSet;

use super::columns::Column;
use super::options::{Options, Values};
use super::table::{Figure, RATE};
use crate::Result;
use crate::cluster::pipeline::{Load, mix, scattered};

/// The budget that gives kvs a block cache of 256 MiB, as Kvrocks has.
const MEMORY: &str = "1328MiB";

pub(super) async fn measure(column: Column, options: &Options) -> Result<Vec<Figure>> {
    let sizes: BTreeSet<u64> = options.keys.iter().copied().collect();
    let mut figures = Vec::new();
    for values in &options.values {
        let (name, set) = match values {
            Values::Small => ("small", "SET {key} {value}"),
            Values::Incompressible => ("incompressible", "SET {key} {random}"),
        };
        for backend in &options.backend {
            let mut flags = vec!["--backend", backend.as_str()];
            if !options.serve_flags().iter().any(|flags| flags.contains("--memory")) {
                flags.extend(["--memory", MEMORY]);
            }
            let servers = column.start(options, &flags).await?;
            let (set, get) = (servers.load(set, options), servers.load("GET {key}", options));
            let mut keys = 0;
            for &size in &sizes {
                let what = format!("{size} keys, {name} values, {backend}");
                let measured_from = (size - size / 5).max(keys);
                set.send(keys..measured_from, scattered).await?;
                let rate = set.send(measured_from..size, scattered).await?.speed.per_second();
                figures.push(Figure::new(&format!("SET, {what}"), RATE, rate));
                let rate = get_rate(get, size, options.gets.min(size)).await?;
                figures.push(Figure::new(&format!("GET, {what}"), RATE, rate));
                keys = size;
            }
        }
    }
    Ok(figures)
}

/// Returns the rate of `count` reads among `keys` keys, after as many untimed reads.
async fn get_rate(get: Load<'_>, keys: u64, count: u64) -> Result<f64> {
    let existing = |n| scattered(mix(n) % keys);
    get.send(0..count, existing).await?;
    let sent = get.send(count..2 * count, existing).await?;
    if sent.reply_bytes < sent.speed.operations() * get.value_bytes as u64 {
        return Err("GET did not find the keys that were set".into());
    }
    Ok(sent.speed.per_second())
}
