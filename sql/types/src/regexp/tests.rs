//! Limits and cancellation, and examples of the rule for groups. `random::patterns_match_as_in_postgresql_15` compares far more.

use super::{Options, Wanted, compile};
use crate::cancel::CancelToken;
use crate::error::SqlState;

fn groups<'a>(text: &'a str, pattern: &str) -> Vec<Option<&'a str>> {
    let found = compile(pattern, Options::default()).unwrap().find(text, Wanted::Groups).unwrap().expect("a match");
    (0..=found.groups()).map(|group| found.group(group).map(|span| &text[span])).collect()
}

fn is_match(text: &str, pattern: &str) -> bool {
    compile(pattern, Options::default()).unwrap().is_match(text).unwrap()
}

#[test]
fn groups_take_what_they_prefer_from_left_to_right() {
    assert_eq!(groups("Mrs. Smith", r"^(Mr|Mrs)\.?\s*(.*)$")[1..], [Some("Mrs"), Some("Smith")]);
    assert_eq!(groups("ab", "a?(?:ab)?"), [Some("ab")]);
    assert_eq!(groups("XY1234Z", "Y*?([0-9]{1,3})"), [Some("Y1"), Some("1")]);
    assert_eq!(groups("ab", "(?:(a)|(b))*"), [Some("ab"), None, Some("b")]);
    assert_eq!(groups("ab", "(?=(a))(.)"), [Some("a"), Some("a")]);
    assert!(!is_match("b", r"(a)?b\1*"));
}

#[test]
fn bounds_go_up_to_255_and_nest() {
    assert!(is_match("alice", r"^\w{3,30}$"));
    assert!(is_match(&"é".repeat(255), r"^[[:alpha:]]{255}$"));
    assert!(!is_match(&"é".repeat(256), r"^[[:alpha:]]{1,255}$"));
    assert_eq!(groups("www.example.org", r"^(?:(\w{1,63})\.){1,127}(\w{2,63})$")[1..], [Some("example"), Some("org")]);
    assert!(is_match(&"a".repeat(255 * 255), r"^(\w{255}){255}$"));
}

#[test]
fn a_pattern_beyond_the_limits_is_an_error() {
    for pattern in ["((a{255}){255}){255}".to_owned(), format!("{}a{}", "(".repeat(5000), ")".repeat(5000))] {
        let error = compile(&pattern, Options::default()).err().expect("too large");
        assert_eq!(error.message, "invalid regular expression: regular expression is too complex");
    }
    assert_eq!(groups("a", &format!("{}a{}", "(".repeat(900), ")".repeat(900))), [Some("a"); 901]);
}

#[test]
fn a_dfa_with_more_states_than_its_cache_still_matches() {
    let text: String = (0..4000u32).map(|n| format!("{n:b}")).collect();
    assert!(is_match(&format!("{text}1{}x", "0".repeat(20)), "1[01]{20}(?=x)"));
    assert!(!is_match(&format!("{text}{}x", "0".repeat(21)), "1[01]{20}(?=x)"));
}

#[tokio::test]
async fn a_long_search_ends_when_its_statement_is_cancelled() {
    let token = CancelToken::default();
    let error = meridian_clock::heavy::movable(async move {
        token.attach();
        let pattern = compile(r"\w{200}x", Options::default()).unwrap();
        token.cancel();
        pattern.is_match(&"a".repeat(1 << 20)).expect_err("cancelled")
    });
    assert_eq!(error.await.code, SqlState::QUERY_CANCELED);
}

#[test]
fn a_cycle_through_more_patterns_than_fit_finds_most_of_them() {
    let all = || (0..1200).map(|n| compile(&format!("^item {n}$"), Options::default()).unwrap()).collect::<Vec<_>>();
    let (first, second) = (all(), all());
    let kept = first.iter().zip(&second).filter(|(a, b)| std::rc::Rc::ptr_eq(a, b)).count();
    assert!((600..1200).contains(&kept), "{kept}");
}
