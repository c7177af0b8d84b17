//! `DateStyle`: a list of words for how dates are shown and for the order of day, month and year. What no word speaks of stays.

use super::identifier_list;

/// Both halves of the setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct DateStyle {
    style: &'static str,
    order: &'static str,
}

const STYLES: [&str; 4] = ["ISO", "SQL", "Postgres", "German"];
const ORDERS: [&str; 3] = ["MDY", "DMY", "YMD"];

impl DateStyle {
    /// As the setting shows it: `ISO, MDY`.
    fn shown(text: &str) -> Self {
        let (style, order) = text.split_once(", ").unwrap_or((text, ""));
        let one_of = |words: &[&'static str], word: &str| words.iter().copied().find(|w| *w == word).unwrap_or(words[0]);
        DateStyle { style: one_of(&STYLES, style), order: one_of(&ORDERS, order) }
    }
}

/// The setting after `SET datestyle = value`, or what is wrong with the value. `now`: the setting before; `default`: what DEFAULT means.
pub(crate) fn set(value: &str, now: &str, default: &str) -> Result<String, String> {
    let (now, default) = (DateStyle::shown(now), DateStyle::shown(default));
    let (mut style, mut order) = (None, None);
    let words = identifier_list(value).ok_or("List syntax is invalid.")?;
    // A style or order that was spoken of may be named again, but not changed.
    let conflict = |before: Option<&'static str>, word: &'static str| before.is_some_and(|before| before != word);
    let (mut german, mut conflicts) = (false, false);
    for word in &words {
        let (new_style, new_order) = match word.to_ascii_lowercase().as_str() {
            "iso" => (Some("ISO"), None),
            "sql" => (Some("SQL"), None),
            word if word.starts_with("postgres") => (Some("Postgres"), None),
            "german" => (Some("German"), None),
            "ymd" => (None, Some("YMD")),
            "dmy" => (None, Some("DMY")),
            word if word.starts_with("euro") => (None, Some("DMY")),
            "mdy" | "us" => (None, Some("MDY")),
            word if word.starts_with("noneuro") => (None, Some("MDY")),
            "default" => {
                style = style.or(Some(default.style));
                order = order.or(Some(default.order));
                continue;
            }
            _ => return Err(format!("Unrecognized key word: \"{word}\".")),
        };
        german |= new_style == Some("German");
        conflicts |= new_style.is_some_and(|new| conflict(style, new)) || new_order.is_some_and(|new| conflict(order, new));
        style = new_style.or(style);
        order = new_order.or(order);
    }
    if conflicts {
        return Err("Conflicting \"datestyle\" specifications.".into());
    }
    let order = order.unwrap_or(if german { "DMY" } else { now.order });
    Ok(format!("{}, {order}", style.unwrap_or(now.style)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_named_stays() {
        let mut now = "ISO, MDY".to_owned();
        for (value, expected) in [
            ("ISO, DMY", "ISO, DMY"),
            ("ISO", "ISO, DMY"),
            ("German", "German, DMY"),
            ("ISO", "ISO, DMY"),
            ("ymd", "ISO, YMD"),
            ("postgres", "Postgres, YMD"),
            ("default", "ISO, MDY"),
            ("sql, european", "SQL, DMY"),
            ("iso, DEFAULT", "ISO, MDY"),
            ("", "ISO, MDY"),
            ("\"ISO\", \"DMY\"", "ISO, DMY"),
            ("german,ymd", "German, YMD"),
            ("noneuropean", "German, MDY"),
            ("  sql  ,  dmy ", "SQL, DMY"),
        ] {
            now = set(value, &now, "ISO, MDY").unwrap();
            assert_eq!(now, expected, "{value}");
        }
        for (value, detail) in [
            ("iso,sql", "Conflicting \"datestyle\" specifications."),
            ("mdy, dmy", "Conflicting \"datestyle\" specifications."),
            ("iso;sql", "Unrecognized key word: \"iso;sql\"."),
            ("iso mdy", "List syntax is invalid."),
            ("iso,", "List syntax is invalid."),
        ] {
            assert_eq!(set(value, &now, "ISO, MDY").unwrap_err(), detail, "{value}");
        }
    }
}
