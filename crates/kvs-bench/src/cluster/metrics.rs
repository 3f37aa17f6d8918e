//! Scrapes a node's `/metrics`, which are at most a second old.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::Result;

/// The request timeout.
const ANSWER_MAX: Duration = Duration::from_secs(10);
/// Maximum size of a response.
const ANSWER_BYTES_MAX: u64 = 4 << 20;

/// A snapshot of a node's metrics, in the Prometheus text format.
pub(super) struct Metrics(String);

impl Metrics {
    pub(super) async fn of(http: SocketAddr) -> Result<Self> {
        let answer = timeout(ANSWER_MAX, ask(http)).await??;
        let (head, metrics) = answer.split_once("\r\n\r\n").ok_or("no answer of HTTP")?;
        let status = head.lines().next().unwrap_or_default();
        if status.contains(" 200 ") {
            Ok(Self(metrics.to_owned()))
        } else {
            Err(format!("{http} answers /metrics with {status}").into())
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
            let is_it = labels.is_empty() || labels.starts_with('{');
            is_it.then_some((labels, value.parse().ok()?))
        })
    }
}

async fn ask(http: SocketAddr) -> Result<String> {
    let mut stream = TcpStream::connect(http).await?;
    let request = format!("GET /metrics HTTP/1.1\r\nHost: {http}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut answer = String::new();
    stream.take(ANSWER_BYTES_MAX).read_to_string(&mut answer).await?;
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_are_told_apart() {
        let text = "# HELP a_total A.\na_total{peer=\"1\"} 3\na_total{peer=\"2\"} 4\na_total_more 9\nb 1.5\n";
        let metrics = Metrics(text.to_owned());
        assert_eq!(metrics.sum("a_total", ""), 7.0);
        assert_eq!(metrics.sum("a_total", "peer=\"2\""), 4.0);
        assert_eq!(metrics.sum("b", ""), 1.5);
        assert_eq!(metrics.sum("c", ""), 0.0);
    }
}
