//! Uses `redis-benchmark` as the client. It needs about as much CPU time per command as Redis itself.

use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use super::pipeline::{KEY, KEYS, Load, NUMBER, VALUE};
use crate::Result;
use crate::measure::{Speed, now};

/// Commands per client in a calibration run, which estimates how many commands fill the remaining time.
const FIRST: usize = 64;

/// Runs `load` against the server at `address`.
pub(super) fn run(address: SocketAddr, load: Load<'_>) -> Result<Speed> {
    let (start, first) = (now(), (FIRST * load.clients) as u64);
    let mut speed = send(address, load, first)?;
    let rest = load.time.saturating_sub(start.elapsed());
    let commands = (speed.per_second() * rest.as_secs_f64()) as u64;
    speed.join(send(address, load, commands.max(first))?);
    Ok(speed)
}

/// Sends this many commands with random keys.
fn send(address: SocketAddr, load: Load<'_>, commands: u64) -> Result<Speed> {
    let (host, port, Load { clients, depth, .. }) = (address.ip(), address.port(), load);
    let flags =
        format!("--csv -h {host} -p {port} -c {clients} -P {depth} -n {commands} -r {KEYS}");
    let value = ".".repeat(100);
    let words = load.words.iter().map(|word| match *word {
        KEY => "key:__rand_int__",
        NUMBER => "__rand_int__",
        VALUE => &value,
        word => word,
    });
    let output = Command::new("redis-benchmark").args(flags.split(' ')).args(words).output();
    let output = output.map_err(|error| format!("redis-benchmark can't be started: {error}"))?;
    let Some(rate) = rate(&output.stdout).filter(|_| output.status.success()) else {
        let stderr = String::from_utf8_lossy(&output.stderr);
        return Err(format!("redis-benchmark printed no rate: {stderr}").into());
    };
    Ok(Speed::new(commands, Duration::try_from_secs_f64(commands as f64 / rate)?))
}

/// Parses the commands per second, which are the second field of the last line.
fn rate(csv: &[u8]) -> Option<f64> {
    str::from_utf8(csv).ok()?.lines().last()?.split(',').nth(1)?.trim_matches('"').parse().ok()
}
