//! Parsers for option values with their own syntax.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::str::FromStr;
use std::time::Duration;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use kvs::cluster::READ_LEASE;
use kvs_frontend::parse::period::Period;
use kvs_frontend::port::RedisStrings;
use serde::Serialize;

/// Returns the parser for `--redis-strings`.
pub(super) fn redis_strings() -> impl TypedValueParser<Value = RedisStrings> {
    let values = [
        PossibleValue::new("entity").help("As entities: the commands on a key run in one order"),
        PossibleValue::new("ring").help("As records: quorum reads and writes, without a leader"),
    ];
    PossibleValuesParser::new(values).map(|name| match name.eq_ignore_ascii_case("ring") {
        true => RedisStrings::Ring,
        false => RedisStrings::Entity,
    })
}

/// A listen address: an IP address or `localhost`, and a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Listen(pub(crate) SocketAddr);

impl Listen {
    /// A free port on loopback.
    pub(crate) const ANY_PORT: Self = Self(SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0));
}

impl FromStr for Listen {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let port = text.trim().strip_prefix("localhost:");
        let number =
            port.map_or_else(|| text.trim().to_owned(), |port| format!("127.0.0.1:{port}"));
        number.parse().map(Self).map_err(|_invalid| {
            format!(
                "{text:?} is not an IP address and port; write it as in 127.0.0.1:6380, or 0.0.0.0:6380 for all \
                 addresses of this machine"
            )
        })
    }
}

/// The length of read leases, or `0` to disable them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(into = "String")]
pub(crate) struct Lease(pub(crate) Duration);

impl FromStr for Lease {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Interval(lease) = text.parse()?;
        match lease.is_zero() || READ_LEASE.contains(&lease) {
            true => Ok(Self(lease)),
            false => Err(format!("{text:?} must be 0, or from 100ms to 1m")),
        }
    }
}

impl From<Lease> for String {
    fn from(lease: Lease) -> Self {
        Interval(lease.0).into()
    }
}

/// The interval of a recurring task, or `0` to disable the task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(into = "String")]
pub(crate) struct Interval(pub(crate) Duration);

impl FromStr for Interval {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Ok(Self(if text == "0" { Duration::ZERO } else { text.parse::<Period>()?.0 }))
    }
}

impl From<Interval> for String {
    fn from(Interval(interval): Interval) -> Self {
        if interval.is_zero() { "0".to_owned() } else { Period(interval).to_string() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listen_addresses_are_numeric() {
        for (text, address) in [
            ("localhost:6380", "127.0.0.1:6380"),
            ("0.0.0.0:1", "0.0.0.0:1"),
            (" [::1]:0 ", "[::1]:0"),
        ] {
            assert_eq!(text.parse::<Listen>().unwrap().0.to_string(), address);
        }
        for text in ["", ":6380", "6380", "localhost", "localhost:", "node-1:6380", "localhost:x"] {
            let error = text.parse::<Listen>().unwrap_err();
            assert!(error.contains("as in 127.0.0.1:6380"), "{error}");
        }
    }

    #[test]
    fn leases_are_neither_too_short_nor_too_long() {
        for (text, ms) in [("0", 0), ("100ms", 100), ("2s", 2_000), ("1m", 60_000)] {
            let lease: Lease = text.parse().unwrap();
            assert_eq!(lease, Lease(Duration::from_millis(ms)));
            assert_eq!(String::from(lease).parse(), Ok(lease));
        }
        for text in ["99ms", "61s", "0s", "1"] {
            assert!(text.parse::<Lease>().is_err(), "{text}");
        }
    }
}
