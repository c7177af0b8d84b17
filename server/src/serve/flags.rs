//! Values of flags as people type them.

use std::path::PathBuf;
use std::time::Duration;

use meridian_replication::api::Locality;

/// `region=eu-west,zone=b`
pub(crate) fn locality(text: &str) -> Result<Locality, String> {
    let tier = |part: &str| match part.split_once('=') {
        Some((name, value)) if !name.is_empty() && !value.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err(format!("{part:?} is not of the form tier=value")),
    };
    text.split(',').filter(|p| !p.is_empty()).map(tier).collect::<Result<Vec<_>, _>>().map(Locality)
}

/// A directory that is there. Links in its name stay: people use it as they write it.
pub(crate) fn directory(text: &str) -> Result<PathBuf, String> {
    let path = std::path::absolute(text).map_err(|e| e.to_string())?;
    if path.is_dir() { Ok(path) } else { Err(format!("{text:?} is not a directory")) }
}

/// `5ms`, `10s`, `4h`, `30d`
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let end = text.find(|c: char| !(c.is_ascii_digit() || c == '.')).unwrap_or(text.len());
    let number: f64 = text[..end].parse().map_err(|_| format!("{text:?} is not a duration such as 5ms, 10s or 4h"))?;
    let seconds = match &text[end..] {
        "us" => 1e-6,
        "ms" => 1e-3,
        "s" | "" => 1.0,
        "m" | "min" => 60.0,
        "h" => 3600.0,
        "d" => 86_400.0,
        unit => return Err(format!("unknown unit {unit:?}: use us, ms, s, m, h or d")),
    };
    Duration::try_from_secs_f64(number * seconds).map_err(|e| e.to_string())
}

/// A duration with a sign, in nanoseconds.
#[cfg(debug_assertions)]
pub(crate) fn skew(text: &str) -> Result<i64, String> {
    let (sign, size) = text.strip_prefix('-').map_or((1, text), |size| (-1, size));
    Ok(sign * i64::try_from(duration(size)?.as_nanos()).map_err(|e| e.to_string())?)
}
