//! Converts spans to OTLP's messages.

use std::time::{Duration, UNIX_EPOCH};

use meridian_clock::trace::{SpanData, SpanKind, Value};
use meridian_replication::api::{Locality, NodeId};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::{AnyValue, InstrumentationScope, KeyValue, any_value};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span, Status, span, status};

/// The `sampled` bit of W3C Trace Context.
const SAMPLED: u32 = 1;

/// One request with the spans of `node`.
pub(super) fn request(node: NodeId, locality: &Locality, spans: Vec<SpanData>) -> ExportTraceServiceRequest {
    let node = node.0.to_string();
    let identity = [
        ("service.name", Some("meridian")),
        ("service.version", Some(crate::VERSION)),
        ("service.instance.id", Some(node.as_str())),
        ("cloud.region", locality.tier("region")),
        ("cloud.availability_zone", locality.tier("zone")),
    ];
    let attributes = identity.into_iter().filter_map(|(key, value)| Some(attribute(key, Value::Text(value?.to_owned())))).collect();
    let scope = InstrumentationScope { name: "meridian".into(), ..Default::default() };
    let scope_spans = vec![ScopeSpans { scope: Some(scope), spans: spans.into_iter().map(encode_span).collect(), ..Default::default() }];
    let resource = Some(Resource { attributes, ..Default::default() });
    ExportTraceServiceRequest { resource_spans: vec![ResourceSpans { resource, scope_spans, ..Default::default() }] }
}

fn encode_span(data: SpanData) -> Span {
    let nanos = |duration: Duration| u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
    let start = data.start.duration_since(UNIX_EPOCH).unwrap_or_default();
    let kind = match data.kind {
        SpanKind::Internal => span::SpanKind::Internal,
        SpanKind::Server => span::SpanKind::Server,
        SpanKind::Client => span::SpanKind::Client,
    };
    Span {
        trace_id: data.context.trace_id.to_be_bytes().to_vec(),
        span_id: data.context.span_id.to_be_bytes().to_vec(),
        parent_span_id: data.parent_id.map(|id| id.to_be_bytes().to_vec()).unwrap_or_default(),
        flags: SAMPLED,
        name: data.name.to_owned(),
        kind: kind.into(),
        start_time_unix_nano: nanos(start),
        end_time_unix_nano: nanos(start + data.duration),
        attributes: data.attributes.into_iter().map(|(key, value)| attribute(key, value)).collect(),
        status: data.failed.then(|| Status { code: status::StatusCode::Error.into(), message: String::new() }),
        ..Default::default()
    }
}

fn attribute(key: &str, value: Value) -> KeyValue {
    let value = match value {
        Value::Number(number) => any_value::Value::IntValue(i64::try_from(number).unwrap_or(i64::MAX)),
        Value::Text(text) => any_value::Value::StringValue(text),
    };
    KeyValue { key: key.to_owned(), value: Some(AnyValue { value: Some(value) }), ..Default::default() }
}
