//! Checks the values of settings, and converts them to the form that `SHOW` prints.

use super::{Kind, Setting, state};
use crate::catalog::locality::local_reads;
use crate::encoding::Encoding;
use crate::error::{Result, SqlError, SqlState};

pub(super) fn read_only(def: &Setting) -> SqlError {
    let error = SqlError::new(SqlState::CANT_CHANGE_RUNTIME_PARAM, format!("parameter \"{}\" cannot be changed", def.name));
    if def.name == local_reads::SETTING { error.hint("It belongs to a database: use ALTER DATABASE … SET local_reads.") } else { error }
}

pub(super) fn invalid(def: &Setting, value: &str) -> SqlError {
    let error = SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid value for parameter \"{}\": \"{value}\"", def.name));
    let known_number = split_unit(value).is_some();
    match def.kind {
        Kind::Millis | Kind::Socket(..) if known_number => {
            error.hint("Valid units for this parameter are \"us\", \"ms\", \"s\", \"min\", \"h\", and \"d\".")
        }
        Kind::Kibibytes(..) | Kind::Blocks(..) if known_number => {
            error.hint("Valid units for this parameter are \"B\", \"kB\", \"MB\", \"GB\", and \"TB\".")
        }
        _ => error,
    }
}

pub(super) fn normalise(def: &Setting, value: &str) -> Result<String> {
    let bounds = |number: i64, low: i64, high: i64| {
        if (low..=high).contains(&number) {
            Ok(())
        } else {
            let unit = state::unit(def).map(|unit| format!(" {unit}")).unwrap_or_default();
            let message = format!("{number}{unit} is outside the valid range for parameter \"{}\" ({low} .. {high})", def.name);
            Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message))
        }
    };
    match def.kind {
        Kind::Text if matches!(def.name, "TimeZone" | "cron.timezone") => time_zone(def, value),
        Kind::Text if def.name == "restrict_nonsystem_relation_kind" => {
            let is_kind = |kind: &String| kind.eq_ignore_ascii_case("view") || kind.eq_ignore_ascii_case("foreign-table");
            identifier_list(value).filter(|kinds| kinds.iter().all(is_kind)).map(|_| value.to_owned()).ok_or_else(|| invalid(def, value))
        }
        Kind::Text if def.name == "search_path" => match identifier_list(value) {
            Some(_) => Ok(value.to_owned()),
            None => Err(invalid(def, value).detail("List syntax is invalid.")),
        },
        Kind::Text if def.name == "client_encoding" => client_encoding(def, value),
        // PostgreSQL shows it in logs and process titles: what is not printable ASCII is a question mark.
        Kind::Text if def.name == "application_name" => {
            Ok(value.bytes().map(|byte| if (b' '..=b'~').contains(&byte) { char::from(byte) } else { '?' }).collect())
        }
        Kind::Text => Ok(value.to_owned()),
        Kind::Bool => match boolean(value) {
            Some(true) => Ok("on".into()),
            Some(false) => Ok("off".into()),
            None => Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("parameter \"{}\" requires a Boolean value", def.name))),
        },
        Kind::Int(low, high) => {
            let number: i64 = state::in_base_unit(def, value.trim().to_owned()).parse().map_err(|_| invalid(def, value))?;
            bounds(number, low, high)?;
            Ok(match state::unit(def) {
                Some("ms") if number > 0 => show_millis(number.unsigned_abs()),
                Some("kB") if number > 0 => show_kibibytes(number),
                Some("MB") if number > 0 => show_kibibytes(number << 10),
                _ => number.to_string(),
            })
        }
        Kind::Real(low, high) => {
            let number: f64 = value.trim().parse().map_err(|_| invalid(def, value))?;
            if !(low..=high).contains(&number) {
                let high = state::real_bound(high);
                let message = format!("{number} is outside the valid range for parameter \"{}\" ({low} .. {high})", def.name);
                return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
            }
            Ok(number.to_string())
        }
        Kind::Millis => {
            if let Some(negative) = value.trim().parse::<i64>().ok().filter(|n| *n < 0) {
                let message = format!("{negative} ms is outside the valid range for parameter \"{}\" (0 .. {})", def.name, i32::MAX);
                return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
            }
            let ms = millis(value).ok_or_else(|| invalid(def, value))?;
            bounds(ms as i64, 0, i64::from(i32::MAX))?;
            Ok(show_millis(ms))
        }
        Kind::Socket(unit, high) => {
            let factor = if unit == "s" { 1000 } else { 1 };
            // A number without a unit is one of its own.
            let number = match value.trim().parse::<i64>() {
                Ok(number) => number,
                Err(_) => (millis(value).ok_or_else(|| invalid(def, value))? as i64 + factor / 2) / factor,
            };
            if !(0..=high).contains(&number) {
                let message = format!("{number} {unit} is outside the valid range for parameter \"{}\" (0 .. {high})", def.name);
                return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
            }
            Ok(number.to_string())
        }
        Kind::Kibibytes(low, high) => {
            let kib = kibibytes(value).ok_or_else(|| invalid(def, value))?;
            bounds(kib, low, high)?;
            Ok(show_kibibytes(kib))
        }
        Kind::Blocks(low, high) => {
            let blocks = match value.trim().parse() {
                Ok(blocks) => blocks,
                Err(_) => (kibibytes(value).ok_or_else(|| invalid(def, value))? + 4) / 8,
            };
            bounds(blocks, low, high)?;
            Ok(show_blocks(blocks))
        }
        Kind::Enum(words) => {
            if def.name == "default_text_search_config"
                && let Some(name) = crate::types::other::language::configuration_setting(value)
            {
                return Ok(name);
            }
            let lower = value.to_ascii_lowercase();
            if words.contains(&lower.as_str()) {
                return Ok(lower);
            }
            // Where `on` and `off` are among the words, the other spellings of a boolean mean them.
            let switch = [("on", ["true", "yes", "1"]), ("off", ["false", "no", "0"])];
            if switch.iter().all(|(word, _)| words.contains(word))
                && let Some((word, _)) = switch.iter().find(|(_, spellings)| spellings.contains(&lower.as_str()))
            {
                return Ok((*word).into());
            }
            if lower == "debug" && words.contains(&"debug2") {
                return Ok("debug2".into());
            }
            // PostgreSQL names these as SET does, in lower case.
            let message = format!("invalid value for parameter \"{}\": \"{value}\"", def.name.to_ascii_lowercase());
            // PostgreSQL takes this one and does not name it.
            let named: Vec<&str> = words.iter().copied().filter(|word| *word != "info").collect();
            Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message).hint(format!("Available values: {}.", named.join(", "))))
        }
        Kind::Only(values) => {
            if values.contains(&value.to_ascii_lowercase().as_str()) {
                return Ok(value.to_owned());
            }
            Err(not_supported(def, value))
        }
        Kind::Fixed => {
            let value = normalise(&Setting { kind: Kind::Bool, ..*def }, value)?;
            if value == def.default { Ok(value) } else { Err(not_supported(def, &value)) }
        }
        Kind::ReadOnly => Err(read_only(def)),
    }
}

fn not_supported(def: &Setting, value: &str) -> SqlError {
    if def.name == "default_with_oids" {
        return SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "tables declared WITH OIDS are not supported");
    }
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("{} = \"{value}\" is not supported", def.name))
        .hint(format!("Only \"{}\" is true of this server.", def.default))
}

/// PostgreSQL's spellings of a boolean setting.
pub(in crate::session) fn boolean(value: &str) -> Option<bool> {
    match value.to_ascii_lowercase().as_str() {
        "on" | "true" | "tru" | "tr" | "t" | "yes" | "ye" | "y" | "1" => Some(true),
        "off" | "of" | "false" | "fals" | "fal" | "fa" | "f" | "no" | "n" | "0" => Some(false),
        _ => None,
    }
}

fn time_zone(def: &Setting, value: &str) -> Result<String> {
    let name = match value.to_ascii_lowercase().as_str() {
        "local" | "default" => "UTC".to_owned(),
        _ => value.to_owned(),
    };
    crate::types::datetime::timezone_setting(&name).ok_or_else(|| invalid(def, value))
}

fn client_encoding(def: &Setting, value: &str) -> Result<String> {
    let encoding = Encoding::named(value).ok_or_else(|| invalid(def, value))?;
    if !encoding.is_convertible() {
        let message = format!("invalid value for parameter \"{}\": \"{value}\"", def.name);
        let detail = format!("Conversion between {} and UTF8 is not supported.", encoding.name());
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).detail(detail));
    }
    encoding.prepare();
    Ok(encoding.name().to_owned())
}

/// The items of a list of identifiers, in lower case unless they are quoted; `None` if it is not such a list.
pub(in crate::session) fn identifier_list(text: &str) -> Option<Vec<String>> {
    let mut items = vec![];
    let mut rest = text.trim_start();
    while !rest.is_empty() || !items.is_empty() {
        let item = match rest.strip_prefix('"') {
            Some(mut quoted) => {
                let mut item = String::new();
                loop {
                    let end = quoted.find('"')?;
                    item.push_str(&quoted[..end]);
                    rest = &quoted[end + 1..];
                    // A doubled quote is one inside.
                    let Some(more) = rest.strip_prefix('"') else { break item };
                    item.push('"');
                    quoted = more;
                }
            }
            None => {
                let end = rest.find(|c: char| c == ',' || c.is_ascii_whitespace()).unwrap_or(rest.len());
                if end == 0 {
                    return None;
                }
                let item = rest[..end].to_lowercase();
                rest = &rest[end..];
                item
            }
        };
        items.push(item);
        rest = rest.trim_start();
        match rest.strip_prefix(',') {
            Some(more) => rest = more.trim_start(),
            None if rest.is_empty() => break,
            None => return None,
        }
    }
    Some(items)
}

fn split_unit(value: &str) -> Option<(f64, &str)> {
    let value = value.trim();
    let end = value.find(|c: char| !(c.is_ascii_digit() || c == '.' || c == '-')).unwrap_or(value.len());
    Some((value[..end].parse().ok()?, value[end..].trim()))
}

pub(in crate::session) fn millis(value: &str) -> Option<u64> {
    let (number, unit) = split_unit(value)?;
    let factor = match unit {
        "" | "ms" => 1.0,
        "us" => 0.001,
        "s" => 1000.0,
        "min" => 60_000.0,
        "h" => 3_600_000.0,
        "d" => 86_400_000.0,
        _ => return None,
    };
    (number >= 0.0).then(|| (number * factor).round() as u64)
}

pub(super) fn show_millis(ms: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min"), (1000, "s"), (1, "ms")];
    if ms == 0 {
        return "0".into();
    }
    units.iter().find(|(size, _)| ms.is_multiple_of(*size)).map_or_else(|| format!("{ms}ms"), |(size, unit)| format!("{}{unit}", ms / size))
}

pub(super) fn kibibytes(value: &str) -> Option<i64> {
    let (number, unit) = split_unit(value)?;
    let factor = match unit {
        "" | "kB" => 1.0,
        "B" => 1.0 / 1024.0,
        "MB" => 1024.0,
        "GB" => 1024.0 * 1024.0,
        "TB" => 1024.0 * 1024.0 * 1024.0,
        _ => return None,
    };
    Some((number * factor).round() as i64)
}

pub(super) fn show_blocks(blocks: i64) -> String {
    show_kibibytes(blocks * 8)
}

pub(super) fn show_kibibytes(kib: i64) -> String {
    if kib <= 0 {
        return kib.to_string();
    }
    let units = [(1 << 30, "TB"), (1 << 20, "GB"), (1 << 10, "MB")];
    units.iter().find(|(size, _)| kib % size == 0).map_or_else(|| format!("{kib}kB"), |(size, unit)| format!("{}{unit}", kib / size))
}
