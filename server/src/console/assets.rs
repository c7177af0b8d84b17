//! The console's files, embedded in the binary. They contain no data, so they need no login.

use axum::Router;
use axum::http::header;
use axum::routing::get;

use super::PATH;

macro_rules! assets {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_bytes!(concat!("assets/", $name)))),*]
    };
}

const ASSETS: &[(&str, &[u8])] = assets![
    "index.html",
    "icon.svg",
    "style.css",
    "api.js",
    "charts.js",
    "dom.js",
    "findings.js",
    "format.js",
    "login.js",
    "main.js",
    "panel.js",
    "region-map.js",
    "table.js",
    "wait-graph.js",
    "pages/data.js",
    "pages/health.js",
    "job-list.js",
    "pages/jobs.js",
    "pages/sessions.js",
    "pages/statements.js",
    "vendor/uPlot.esm.js",
    "vendor/uPlot.min.css",
    "vendor/uPlot.LICENSE",
];

pub(super) fn router<S: Clone + Send + Sync + 'static>() -> Router<S> {
    ASSETS.iter().fold(Router::new(), |router, &(name, content)| {
        let path = if name == "index.html" { PATH.to_owned() } else { format!("{PATH}{name}") };
        router.route(&path, get(move || async move { ([(header::CONTENT_TYPE, content_type(name))], content) }))
    })
}

fn content_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/plain; charset=utf-8",
    }
}
