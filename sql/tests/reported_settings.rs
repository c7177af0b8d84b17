//! The settings whose changes a client is told of.

use crate::client::{Gateways, simulated};

#[test]
fn the_search_path_is_reported_at_release_18() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        for (release, expected) in [(15, vec![]), (18, vec![("search_path".to_owned(), "s18".to_owned())])] {
            client.all(&format!("set postgresql_version = {release}")).await;
            client.reported();
            client.all(&format!("set search_path = s{release}")).await;
            assert_eq!(client.reported(), expected);
        }
    });
}
