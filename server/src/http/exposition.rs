//! Encodes metrics in Prometheus' text format.

use std::collections::BTreeMap;

use prometheus::proto::{self, MetricFamily, MetricType};

use super::process;
use super::{HistogramMetric, Metric};

/// Metric families by name.
#[derive(Default)]
pub(super) struct Families(BTreeMap<String, MetricFamily>);

impl Families {
    /// The first sample of a family gives it its help text and type.
    fn push(&mut self, name: &str, help: &str, kind: MetricType, sample: proto::Metric) {
        let family = self.0.entry(name.to_owned()).or_insert_with(|| {
            let mut family = MetricFamily::default();
            family.set_name(name.to_owned());
            family.set_help(help.to_owned());
            family.set_field_type(kind);
            family
        });
        family.mut_metric().push(sample);
    }

    /// Adds a sample of a counter or a gauge.
    pub(super) fn add(&mut self, name: &str, help: &str, counter: bool, label: Option<(&str, &str)>, value: f64) {
        let mut sample = proto::Metric::default();
        if let Some((key, text)) = label {
            let mut pair = proto::LabelPair::default();
            pair.set_name(key.to_owned());
            pair.set_value(text.to_owned());
            sample.set_label(vec![pair]);
        }
        if counter {
            let mut counter = proto::Counter::default();
            counter.set_value(value);
            sample.set_counter(counter);
        } else {
            let mut gauge = proto::Gauge::default();
            gauge.set_value(value);
            sample.set_gauge(gauge);
        }
        self.push(name, help, if counter { MetricType::COUNTER } else { MetricType::GAUGE }, sample);
    }

    fn add_histogram(&mut self, metric: &HistogramMetric) {
        let bucket = |&(bound, count): &(f64, u64)| {
            let mut bucket = proto::Bucket::default();
            bucket.set_upper_bound(bound);
            bucket.set_cumulative_count(count);
            bucket
        };
        let mut histogram = proto::Histogram::default();
        histogram.set_bucket(metric.buckets.iter().map(bucket).collect());
        histogram.set_sample_sum(metric.sum);
        histogram.set_sample_count(metric.count);
        let mut sample = proto::Metric::default();
        sample.set_histogram(histogram);
        self.push(&metric.name, metric.help, MetricType::HISTOGRAM, sample);
    }
}

/// The page: the node's metrics, and the standard ones of the process.
pub(super) fn encode(metrics: &[Metric], histograms: &[HistogramMetric]) -> prometheus::Result<String> {
    let mut families = Families::default();
    for metric in metrics {
        families.add(&metric.name, metric.help, metric.counter, metric.label, metric.value);
    }
    for histogram in histograms {
        families.add_histogram(histogram);
    }
    process::add_metrics(&mut families);
    prometheus::TextEncoder::new().encode_to_string(&families.0.into_values().collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_are_in_prometheus_text_form() {
        let by_cause = |cause, value| Metric::labelled("sql_retries_by_cause_total", "Retries.", ("cause", cause), value);
        let counter = Metric::counter("sql_statements_total", "Statements.", 3);
        let metrics = [by_cause("pushed", 1), counter, Metric::gauge("ranges", "Ranges\\\n.", 2), by_cause("a\"b", 0)];
        let text = encode(&metrics, &[]).unwrap();
        let family = "meridian_sql_retries_by_cause_total";
        assert!(text.contains(&format!("{family} counter\n{family}{{cause=\"pushed\"}} 1\n{family}{{cause=\"a\\\"b\"}} 0\n")), "{text}");
        assert!(text.contains("# TYPE meridian_sql_statements_total counter\nmeridian_sql_statements_total 3\n"), "{text}");
        assert!(text.contains("Ranges\\\\\\n.\n# TYPE meridian_ranges gauge\nmeridian_ranges 2\n"), "{text}");
    }

    #[test]
    fn a_histogram_ends_with_an_infinite_bucket() {
        let histogram = HistogramMetric { name: "h".into(), help: "H.", buckets: vec![(0.00005, 1), (1.0, 2)], sum: 7.5, count: 3 };
        let expected = "h_bucket{le=\"0.00005\"} 1\nh_bucket{le=\"1\"} 2\nh_bucket{le=\"+Inf\"} 3\nh_sum 7.5\nh_count 3\n";
        assert!(encode(&[], &[histogram]).unwrap().contains(&format!("# TYPE h histogram\n{expected}")));
    }

    #[test]
    fn a_duration_is_in_seconds() {
        let metrics = [Metric::seconds("stall_seconds_total", "Stalls.", std::time::Duration::from_millis(1500))];
        assert!(encode(&metrics, &[]).unwrap().contains("meridian_stall_seconds_total counter\nmeridian_stall_seconds_total 1.5\n"));
    }
}
