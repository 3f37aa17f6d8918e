//! Scrapes a node's `/metrics`, which are at most a second old.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::Result;

/// The request timeout.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of a response.
const RESPONSE_BYTES_MAX: u64 = 4 << 20;

/// A snapshot of a node's metrics, in the Prometheus text format.
pub(super) struct Metrics(String);

impl Metrics {
    pub(super) async fn of(http: SocketAddr) -> Result<Self> {
        let response = timeout(TIMEOUT, fetch(http)).await??;
        let (head, metrics) = response.split_once("\r\n\r\n").ok_or("malformed HTTP response")?;
        let status = head.lines().next().unwrap_or_default();
        if status.contains(" 200 ") {
            Ok(Self(metrics.to_owned()))
        } else {
            Err(format!("GET /metrics on {http} returned {status}").into())
        }
    }

    /// Sums the series of a metric that have `label`, such as `reason="move"`. An empty `label` matches every series.
    /// Returns 0 if there are none.
    pub(super) fn sum(&self, name: &str, label: &str) -> f64 {
        self.series(name).filter(|(labels, _)| labels.contains(label)).map(|(_, value)| value).sum()
    }

    /// Iterates over the labels and value of each series of a metric.
    pub(super) fn series(&self, name: &str) -> impl Iterator<Item = (&str, f64)> {
        self.0.lines().filter_map(move |line| {
            let (series, value) = line.rsplit_once(' ')?;
            let labels = series.strip_prefix(name)?;
            let is_match = labels.is_empty() || labels.starts_with('{');
            is_match.then_some((labels, value.parse().ok()?))
        })
    }
}

async fn fetch(http: SocketAddr) -> Result<String> {
    let mut stream = TcpStream::connect(http).await?;
    let request = format!("GET /metrics HTTP/1.1\r\nHost: {http}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.take(RESPONSE_BYTES_MAX).read_to_string(&mut response).await?;
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_are_selected_by_name_and_label() {
        let text = "# HELP a_total A.\na_total{peer=\"1\"} 3\na_total{peer=\"2\"} 4\na_total_more 9\nb 1.5\n";
        let metrics = Metrics(text.to_owned());
        assert_eq!(metrics.sum("a_total", ""), 7.0);
        assert_eq!(metrics.sum("a_total", "peer=\"2\""), 4.0);
        assert_eq!(metrics.sum("b", ""), 1.5);
        assert_eq!(metrics.sum("c", ""), 0.0);
    }
}
