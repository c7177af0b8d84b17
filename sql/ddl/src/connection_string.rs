//! Connection strings as views and other programs may see them.

/// A connection string in either of libpq's forms, without its password.
pub fn without_password(connection: &str) -> String {
    let is_public = |key: &str| key.chars().all(|c| c.is_ascii_lowercase() || c == '_') && !key.contains("password");
    if let Some((scheme, rest)) = connection.split_once("://").filter(|(scheme, _)| scheme.starts_with("postgres")) {
        let (user, rest) = rest.rsplit_once('@').map_or((None, rest), |(user, rest)| (user.split([':', '?']).next(), rest));
        let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
        let kept: Vec<&str> = query.split('&').filter(|pair| pair.split_once('=').is_some_and(|(key, _)| is_public(key))).collect();
        let (user, mark) = (user.map(|user| format!("{user}@")).unwrap_or_default(), if kept.is_empty() { "" } else { "?" });
        return format!("{scheme}://{user}{place}{mark}{}", kept.join("&"));
    }
    let (mut kept, mut rest) = (Vec::new(), connection);
    while let Some((key, after)) = rest.split_once('=') {
        let (after, mut is_quoted, mut is_escaped) = (after.trim_start(), false, false);
        let end = after.find(|c: char| {
            let is_literal = std::mem::replace(&mut is_escaped, false);
            is_escaped = c == '\\' && !is_literal;
            is_quoted ^= c == '\'' && !is_literal;
            c.is_whitespace() && !is_quoted && !is_literal
        });
        let (value, after) = after.split_at(end.unwrap_or(after.len()));
        kept.extend(is_public(key.trim()).then(|| format!("{}={value}", key.trim())));
        rest = after;
    }
    kept.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_left_out_of_connection_strings() {
        assert_eq!(without_password(r"host=h password = 'a b\' user=c' dbname=d"), "host=h dbname=d");
        assert_eq!(without_password("postgresql://u:p/w@h:1/d?password=x&sslmode=require"), "postgresql://u@h:1/d?sslmode=require");
        assert_eq!(without_password("postgres://h/d"), "postgres://h/d");
    }
}
