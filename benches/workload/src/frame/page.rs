//! The figures of a run while it goes on, as Prometheus reads them: `http://ADDRESS/metrics`. What is counted is what is measured: nothing during
//! the ramp. Several load generators can be added up, histograms included.

use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::str::FromStr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::run::{Stop, stopped};
use super::stats::Stats;

/// The longest head of a request.
const REQUEST_MAX: usize = 8 << 10;
/// How long a client may take to ask and to listen. They are served one after another.
const CLIENT_MAX: Duration = Duration::from_secs(5);

/// Where the page is: a port is one of loopback; other addresses are named in full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PageAddress(pub SocketAddr);

impl FromStr for PageAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(port) = text.parse::<u16>() {
            return Ok(PageAddress((Ipv4Addr::LOCALHOST, port).into()));
        }
        text.parse().map(PageAddress).map_err(|_| "a port (of 127.0.0.1), or an address and a port such as 10.0.0.5:2112".into())
    }
}

/// Serves the page until the run is over.
pub(crate) async fn serve(listener: TcpListener, stats: Stats, mut stop: Stop) {
    while !stopped(&stop) {
        let accepted = tokio::select! {
            // Without anybody who could say that it is over, it is.
            changed = stop.changed() => if changed.is_ok() { continue } else { return },
            accepted = listener.accept() => accepted,
        };
        if let Ok((client, _)) = accepted {
            // A client that goes away or never asks is its own affair.
            let _ = tokio::time::timeout(CLIENT_MAX, answer(client, &stats)).await;
        }
    }
}

async fn answer(mut client: TcpStream, stats: &Stats) -> std::io::Result<()> {
    let mut request = Vec::new();
    while !request.windows(4).any(|end| end == b"\r\n\r\n") && request.len() < REQUEST_MAX {
        if client.read_buf(&mut request).await? == 0 {
            return Ok(());
        }
    }
    let path = String::from_utf8_lossy(&request).split(' ').nth(1).unwrap_or_default().to_owned();
    let (status, body) = match path.split('?').next() {
        Some("/metrics" | "/") if request.starts_with(b"GET ") => ("200 OK", text(stats)),
        _ => ("404 Not Found", "the figures are at /metrics\n".to_owned()),
    };
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/plain; version=0.0.4\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    );
    client.write_all(head.as_bytes()).await?;
    client.write_all(body.as_bytes()).await?;
    client.shutdown().await
}

/// Upper bounds of the buckets in seconds.
const BUCKETS: [f64; 16] = [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 80.0];

/// The page.
fn text(stats: &Stats) -> String {
    let summary = stats.summary(stats.elapsed());
    let mut out = String::from(
        "# HELP workload_latency_seconds Response times of transactions that were measured.\n# TYPE workload_latency_seconds histogram\n",
    );
    for kind in &summary.kinds {
        let name = &kind.name;
        for bound in BUCKETS {
            let count = kind.histogram.within(Duration::from_secs_f64(bound));
            let _ = writeln!(out, "workload_latency_seconds_bucket{{transaction=\"{name}\",le=\"{bound}\"}} {count}");
        }
        let _ = writeln!(out, "workload_latency_seconds_bucket{{transaction=\"{name}\",le=\"+Inf\"}} {}", kind.count);
        let _ = writeln!(out, "workload_latency_seconds_sum{{transaction=\"{name}\"}} {}", kind.mean_ms / 1000.0 * kind.count as f64);
        let _ = writeln!(out, "workload_latency_seconds_count{{transaction=\"{name}\"}} {}", kind.count);
    }
    for (metric, help) in [("retries", "Transactions that began again"), ("errors", "Transactions that failed")] {
        let _ = writeln!(out, "# HELP workload_{metric}_total {help}, by SQLSTATE.\n# TYPE workload_{metric}_total counter");
        for kind in &summary.kinds {
            for (code, count) in if metric == "errors" { &kind.errors } else { &kind.retries } {
                let _ = writeln!(out, "workload_{metric}_total{{transaction=\"{}\",code=\"{code}\"}} {count}", kind.name);
            }
        }
    }
    out += "# HELP workload_under_way Transactions that the server has not answered yet; of queued deliveries, all that wait.\n# TYPE workload_under_way gauge\n";
    for kind in &summary.kinds {
        let _ = writeln!(out, "workload_under_way{{transaction=\"{}\"}} {}", kind.name, kind.unanswered);
    }
    out
}

#[cfg(test)]
mod tests {
    use tokio::sync::watch;

    use super::*;

    #[test]
    fn a_port_is_one_of_loopback() {
        assert_eq!("2112".parse(), Ok(PageAddress("127.0.0.1:2112".parse().unwrap())));
        assert_eq!("10.0.0.5:2112".parse(), Ok(PageAddress("10.0.0.5:2112".parse().unwrap())));
        assert!(":2112".parse::<PageAddress>().is_err());
    }

    #[tokio::test]
    async fn the_page_has_what_was_measured_and_goes_with_the_run() {
        let stats = Stats::new(&["read"]);
        stats.measure();
        stats.done(0, Duration::from_millis(3), false);
        stats.failed(0, "40001");
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (over, stop) = watch::channel(false);
        let server = tokio::spawn(serve(listener, stats, stop));
        let ask = async |request: &str| {
            let mut client = TcpStream::connect(address).await.unwrap();
            client.write_all(request.as_bytes()).await.unwrap();
            let mut answer = String::new();
            client.read_to_string(&mut answer).await.unwrap();
            answer
        };
        let page = ask("GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n").await;
        for line in [
            "workload_latency_seconds_bucket{transaction=\"read\",le=\"0.002\"} 0",
            "workload_latency_seconds_bucket{transaction=\"read\",le=\"0.005\"} 1",
            "workload_errors_total{transaction=\"read\",code=\"40001\"} 1",
        ] {
            assert!(page.contains(line), "{page}");
        }
        assert!(ask("GET /else HTTP/1.1\r\n\r\n").await.starts_with("HTTP/1.1 404"));
        over.send(true).unwrap();
        server.await.unwrap();
    }
}
