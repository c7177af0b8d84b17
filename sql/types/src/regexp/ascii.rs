//! Word boundaries under the collation `C`, where only ASCII has letters and digits.
//!
//! The engines' own ASCII mode matches bytes, which would split characters. So only the boundaries of a translated pattern use it.

/// Word boundaries in the automata's syntax, and as look-around for the backtracking engine. `W` stands for a word character.
const BOUNDARIES: [(&str, &str); 4] =
    [("\\b{start}", "(?<!W)(?=W)"), ("\\b{end}", "(?<=W)(?!W)"), ("\\b", "(?<!W)(?=W)|(?<=W)(?!W)"), ("\\B", "(?<=W)(?=W)|(?<!W)(?!W)")];

/// The replacement of a translated token that is a word boundary.
pub(super) fn boundary(token: &str) -> Option<String> {
    BOUNDARIES.iter().any(|(boundary, _)| *boundary == token).then(|| format!("(?-u:{token})"))
}

/// A pattern for the backtracking engine, which has no ASCII word boundaries.
pub(super) fn with_look_around(mut pattern: String) -> String {
    for (boundary, around) in BOUNDARIES {
        pattern = pattern.replace(&format!("(?-u:{boundary})"), &format!("(?:{})", around.replace('W', "[[:word:]]")));
    }
    pattern
}
