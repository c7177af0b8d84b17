//! Regular expressions under the collation `C`, where only ASCII has letters, digits and cases.
//!
//! The engines' own ASCII mode matches bytes, which would split characters. So the atoms of a translated pattern are rewritten instead.

/// Word boundaries in the automata's syntax, and as look-around for the backtracking engine. `W` stands for a word character.
const BOUNDARIES: [(&str, &str); 4] =
    [("\\b{start}", "(?<!W)(?=W)"), ("\\b{end}", "(?<=W)(?!W)"), ("\\b", "(?<!W)(?=W)|(?<=W)(?!W)"), ("\\B", "(?<=W)(?=W)|(?<!W)(?!W)")];

/// The replacement of one translated token, if it needs one.
pub(super) fn token(token: &str, insensitive: bool) -> Option<String> {
    if BOUNDARIES.iter().any(|(boundary, _)| *boundary == token) {
        return Some(format!("(?-u:{token})"));
    }
    if !insensitive {
        return None;
    }
    let (negation, members) = match token.strip_prefix('[').and_then(|class| class.strip_suffix(']')) {
        Some(class) => class.strip_prefix('^').map_or(("", class), |members| ("^", members)),
        None if token.starts_with("\\x") || token.starts_with(|c: char| c.is_alphabetic() || !c.is_ascii()) => ("", token),
        None => return None,
    };
    // The engine reports an invalid class when it compiles the whole pattern.
    let class = regex::Regex::new(&format!("[{members}]")).ok()?;
    let has = |letter: char| class.is_match(letter.encode_utf8(&mut [0; 4]));
    let pairs = ('a'..='z').map(|letter| [letter, letter.to_ascii_uppercase()]);
    let both_cases: String = pairs.filter(|pair| pair.iter().copied().any(has)).flatten().collect();
    Some(format!("(?-i:[{negation}{members}{both_cases}])"))
}

/// A pattern for the backtracking engine, which has no ASCII word boundaries.
pub(super) fn with_look_around(mut pattern: String) -> String {
    for (boundary, around) in BOUNDARIES {
        pattern = pattern.replace(&format!("(?-u:{boundary})"), &format!("(?-i:{})", around.replace('W', "[[:word:]]")));
    }
    pattern
}
