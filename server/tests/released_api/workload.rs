//! `meridian_workload`, against the SQL listener of a node in this process.

use std::time::Duration;

use meridian::auth::{LoginPolicy, RuleFiles};
use meridian::node::Node;
use meridian::wire::listener::{SqlListener, WireConfig};
use meridian_workload::frame::RunOptions;
use meridian_workload::frame::gateway::Gateway;
use meridian_workload::frame::random::Distribution;
use meridian_workload::frame::run::Course;
use meridian_workload::{bank, kv};
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::{in_real_time, node};

/// Serves SQL on a free loopback port until `draining` becomes true.
async fn listen(node: &Node, draining: watch::Receiver<bool>) -> Gateway {
    let config = WireConfig {
        max_connections: 20,
        reserved_connections: 0,
        lobby_places: 20,
        max_message_bytes: 1 << 20,
        keys: None,
        door: LoginPolicy::open(RuleFiles { rules: None, maps: None }, true).unwrap(),
        audit: None,
    };
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = socket.local_addr().unwrap().port();
    tokio::spawn(SqlListener::new(node.database.clone(), config).run(socket, draining));
    format!("host=127.0.0.1 hostaddr=127.0.0.1 port={port} user=root dbname=defaultdb sslmode=disable").parse().unwrap()
}

#[test]
fn workloads_load_run_and_check() {
    in_real_time(|| async {
        let directory = tempfile::tempdir().unwrap();
        let node = node::start(directory.path()).await;
        let (drain, draining) = watch::channel(false);
        let course = Course { ramp: Duration::ZERO, duration: Duration::from_millis(300), grace: Duration::from_secs(60), page: None };
        let run = RunOptions { urls: vec![listen(&node, draining).await], connections: 1, course, seed: 7 };

        assert_eq!(bank::init(&run.urls, 10, 1).await.unwrap(), 10);
        let outcome = bank::measure(&run, bank::Options { audit_percent: 10, lock: false }).await.unwrap();
        assert!(outcome.is_clean(), "{}", outcome.table());
        assert_eq!((outcome.workload.as_str(), outcome.summary.kinds.len()), ("bank", bank::KINDS.len()));
        assert!(bank::check::check(&run.urls[0]).await.unwrap());

        assert_eq!(kv::init(&run.urls, 20, 8, 1, run.seed).await.unwrap(), 20);
        let options = kv::Options { keys: 20, read_percent: 50, distribution: Distribution::Uniform, value_bytes: 8, batch: 1 };
        let outcome = kv::measure(&run, options).await.unwrap();
        assert!(outcome.is_clean(), "{}", outcome.table());

        drain.send_replace(true);
        node.tasks.abort_all();
    });
}
