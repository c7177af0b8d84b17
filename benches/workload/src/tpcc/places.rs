//! New-Orders by gateway, those whose warehouses are all in its region apart from the others: with warehouses that live in regions, distance shows in the others only.

use std::fmt::Write as _;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::new_order::NewOrder;
use super::regions::region_of;
use crate::frame::gateway::Gateway;
use crate::frame::stats::Latencies;

/// What is counted while a run goes on. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Places(Arc<[Place]>);

#[derive(Debug)]
struct Place {
    gateway: String,
    region: String,
    home: Mutex<Latencies>,
    away: Mutex<Latencies>,
}

impl Places {
    /// Asks each gateway where it stands.
    pub async fn of(urls: &[Gateway]) -> Result<Self> {
        let mut places = Vec::new();
        for url in urls {
            let region = region_of(url).await?;
            places.push(Place { gateway: url.to_string(), region, home: Mutex::default(), away: Mutex::default() });
        }
        Ok(Places(places.into()))
    }

    /// The place of a warehouse: they are dealt to gateways in turn.
    fn of_warehouse(&self, warehouse: i32) -> Option<&Place> {
        self.0.get((warehouse - 1).max(0) as usize % self.0.len().max(1))
    }

    /// An order went through.
    pub fn count(&self, order: &NewOrder, took: Duration) {
        let Some(place) = self.of_warehouse(order.warehouse()) else { return };
        let elsewhere = |supplier: i32| self.of_warehouse(supplier).is_some_and(|other| other.region != place.region);
        let latencies = if order.suppliers().any(elsewhere) { &place.away } else { &place.home };
        latencies.lock().unwrap_or_else(PoisonError::into_inner).add(took);
    }

    /// The figures.
    pub fn figures(&self) -> Vec<PlaceFigures> {
        let of = |latencies: &Mutex<Latencies>| Share::of(&latencies.lock().unwrap_or_else(PoisonError::into_inner));
        let figures = |place: &Place| PlaceFigures {
            gateway: place.gateway.clone(),
            region: place.region.clone(),
            home: of(&place.home),
            away: of(&place.away),
        };
        self.0.iter().map(figures).collect()
    }
}

/// New-Orders of one gateway.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct PlaceFigures {
    /// Host, port and database.
    pub gateway: String,
    /// Its region.
    pub region: String,
    /// Those that stay in it.
    pub home: Share,
    /// Those with an item from another region.
    pub away: Share,
}

/// Some of them. Latencies in milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Share {
    /// How many.
    pub count: u64,
    /// Median.
    pub p50_ms: f64,
    /// 90th percentile.
    pub p90_ms: f64,
}

impl Share {
    fn of(latencies: &Latencies) -> Self {
        Share { count: latencies.count(), p50_ms: latencies.millis_at(50.0), p90_ms: latencies.millis_at(90.0) }
    }
}

/// The table for people.
pub(crate) fn told(places: &[PlaceFigures]) -> String {
    let mut out = format!(
        "\n{:<40}{:>10}{:>9}{:>9}{:>14}{:>9}{:>9}\n",
        "new-orders by gateway", "at home", "p50", "p90", "with others", "p50", "p90 ms"
    );
    for place in places {
        let _ = write!(out, "{:<40}", format!("{} {}", place.region, place.gateway));
        for (share, width) in [(&place.home, 10), (&place.away, 14)] {
            let _ = write!(out, "{:>width$}", share.count);
            for ms in [share.p50_ms, share.p90_ms] {
                let _ = if share.count > 0 { write!(out, "{ms:>9.1}") } else { write!(out, "{:>9}", "–") };
            }
        }
        out.push('\n');
    }
    out
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;

    #[test]
    fn an_order_is_at_home_if_all_of_its_warehouses_are_in_one_region() {
        let place = |gateway: &str, region: &str| Place {
            gateway: gateway.into(),
            region: region.into(),
            home: Mutex::default(),
            away: Mutex::default(),
        };
        // Warehouses 1 and 3 are in Europe, 2 is not.
        let places = Places([place("a", "eu"), place("b", "us"), place("c", "eu")].into());
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut expected = [0; 2];
        for _ in 0..2000 {
            let order = NewOrder::generate(&mut rng, 1, 3);
            expected[usize::from(order.suppliers().any(|supplier| supplier == 2))] += 1;
            places.count(&order, Duration::from_millis(20));
        }
        let figures = places.figures();
        assert_eq!([figures[0].home.count, figures[0].away.count], expected);
        assert!(expected[1] > 10 && (figures[0].home.p50_ms - 20.0).abs() < 0.1, "{figures:?}");
        assert_eq!((figures[1].home.count, figures[1].away.count), (0, 0));
        assert_eq!(told(&figures).lines().count(), 5);
    }
}
