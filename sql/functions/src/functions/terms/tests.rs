use proptest::prelude::*;

use super::*;
use crate::functions::like;
use crate::functions::regexp::matches_text;
use crate::types::Jsonb;
use crate::types::json::parse;
use crate::value::neutral_session;

fn has(terms: &TermSet, wanted: &Terms) -> bool {
    match wanted {
        Terms::One(term) => terms.contains(term),
        Terms::Prefix(prefix) => terms.iter().any(|term| term.starts_with(prefix)),
        Terms::Between(first, last) => terms.range(first.clone()..=last.clone()).next().is_some(),
        Terms::All(all) => all.iter().all(|one| has(terms, one)),
        Terms::Any(any) => any.iter().any(|one| has(terms, one)),
    }
}

/// Whether a value's terms let a question through.
fn passes(class: TermClass, value: &Datum, question: Question, asked: &Datum) -> bool {
    let wanted = class.asked(question, asked, neutral_session()).unwrap();
    wanted.is_none_or(|wanted| has(&class.terms(value).unwrap(), &wanted))
}

fn json(text: &str) -> Datum {
    Datum::Jsonb(std::sync::Arc::new(parse(text).unwrap()))
}

fn of_type(ty: DataType, text: &str) -> Datum {
    crate::value::from_text(text, ty, -1).unwrap()
}

fn any_json() -> impl Strategy<Value = Jsonb> {
    let leaf = prop_oneof![
        Just(Jsonb::Null),
        any::<bool>().prop_map(Jsonb::Bool),
        (0..3_i64).prop_map(|n| Jsonb::Number(crate::types::Numeric::from(n))),
        "[ab]".prop_map(|text| Jsonb::string(&text)),
    ];
    leaf.prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..3).prop_map(Jsonb::Array),
            prop::collection::vec(("[ab]".prop_map(std::sync::Arc::<str>::from), inner), 0..3).prop_map(Jsonb::object),
        ]
    })
}

proptest! {
    /// TM1 for documents: whatever contains another value has the terms that are asked for.
    #[test]
    fn what_contains_has_the_terms(document in any_json(), wanted in any_json()) {
        if document.contains(&wanted).unwrap() {
            let (document, wanted) = (Datum::Jsonb(document.into()), Datum::Jsonb(wanted.into()));
            for class in [TermClass::Json, TermClass::JsonPaths] {
                prop_assert!(passes(class, &document, Question::Contains, &wanted), "{document:?} @> {wanted:?}");
            }
        }
    }

    /// TM1 for texts and patterns.
    #[test]
    fn what_matches_has_the_trigrams(text in "[aAbBΣσςſsiİ ]{0,9}", pattern in "[aAbσΣsiİ %_]{0,8}", regex in "(a|bb|Σ|s|[ab]|b\\?|a\\+|\\(ab\\|ba\\)| |\\.){0,6}") {
        let value = Datum::text(&text);
        let found = |question: Question, pattern: &str| passes(TermClass::Trigrams, &value, question, &Datum::text(pattern));
        if like::matches(text.as_bytes(), pattern.as_bytes(), true).unwrap() || like::matches_folded(&text, &pattern).unwrap() {
            prop_assert!(found(Question::Like, &pattern), "{text:?} like {pattern:?}");
        }
        for insensitive in [false, true] {
            if matches_text(&text, &regex, insensitive).unwrap_or(false) {
                prop_assert!(found(Question::Regex { insensitive }, &regex), "{text:?} ~ {regex:?}");
            }
        }
    }
}

#[test]
fn terms_tell_values_apart() {
    let contains = |document: &str, wanted: &str| passes(TermClass::Json, &json(document), Question::Contains, &json(wanted));
    assert!(contains(r#"{"a": {"b": 1.0}}"#, r#"{"a": {"b": 1}}"#));
    assert!(!contains(r#"{"b": {"a": 1}}"#, r#"{"a": {"b": 1}}"#));
    assert!(contains(r#"{"a": []}"#, r#"{"a": []}"#) && !contains(r#"{"b": []}"#, r#"{"a": []}"#));
    let exists = |name: &str| passes(TermClass::Json, &json(r#"{"a": {"b": 1}}"#), Question::Exists, &Datum::text(name));
    assert!(exists("a") && !exists("b"));
}

#[test]
fn paths_ask_for_the_constants_in_them() {
    let document = json(r#"{"a": [{"b": 1, "c": "x"}], "d": true}"#);
    let passes = |question, path: &str| passes(TermClass::JsonPaths, &document, question, &of_type(DataType::JSONPATH, path));
    for path in [
        "$.a[*].b == 1",
        "$.a.b == 1 && $.d == true",
        "$.d",
        "$.a.b == 7 || $.a.c == \"x\"",
        "exists($.a[*] ? (@.b == 1))",
        "$.a.size() == 1",
    ] {
        assert!(passes(Question::PathMatches, path), "{path}");
    }
    for path in ["$.a.b == 2", "$.a", "$.a.b == 7 || $.a.c == \"y\"", "1 == $.d"] {
        assert!(!passes(Question::PathMatches, path), "{path}");
    }
    assert!(passes(Question::PathExists, "$.a ? (@.b == 1)") && !passes(Question::PathExists, "$.a ? (@.b == 2)"));
    assert!(passes(Question::PathExists, "$.a.b == 2"), "the answer exists, and is false");
}

#[test]
fn arrays() {
    let passes = |array: &str, question, asked: &str| {
        let of = |text| of_type(DataType::INT4.array_of(), text);
        passes(TermClass::Elements, &of(array), question, &of(asked))
    };
    assert!(passes("{1,2}", Question::Contains, "{2}") && !passes("{1,2}", Question::Contains, "{2,3}"));
    assert!(
        passes("{1,2}", Question::Overlaps, "{2,3}")
            && !passes("{1,2}", Question::Overlaps, "{3}")
            && !passes("{}", Question::Overlaps, "{}")
    );
    assert!(
        passes("{}", Question::IsContained, "{3}")
            && passes("{}", Question::IsContained, "{}")
            && !passes("{1}", Question::IsContained, "{3}")
    );
    assert!(passes("{}", Question::Equals, "{}") && !passes("{1}", Question::Equals, "{}") && passes("{NULL}", Question::Equals, "{NULL}"));
}

proptest! {
    /// TM1 for ranges.
    #[test]
    fn what_overlaps_shares_a_cell(a in -300_i64..300, b in -300_i64..300, wide in 0..40_u32, lengths in (0_i64..50, 0_i64..50), open in 0..8_u32) {
        let range = |from: i64, length: i64, open: bool| {
            let (from, to) = (from << wide, (from + length) << wide);
            of_type(DataType(3926), &if open { format!("[{from},)") } else { format!("[{from},{to})") })
        };
        let (one, other) = (range(a, lengths.0, open == 0), range(b, lengths.1, open == 1));
        let end = |from: i64, length: i64, open: bool| if open { i64::MAX } else { (from + length) << wide };
        let (ends, begins) = ([end(a, lengths.0, open == 0), end(b, lengths.1, open == 1)], [a << wide, b << wide]);
        let filled = ends[0] > begins[0] && ends[1] > begins[1];
        if filled && begins[0] < ends[1] && begins[1] < ends[0] {
            prop_assert!(passes(TermClass::Ranges, &one, Question::Overlaps, &other), "{one:?} && {other:?}");
        }
        if filled && begins[0] <= begins[1] && ends[1] <= ends[0] {
            prop_assert!(passes(TermClass::Ranges, &one, Question::Contains, &other), "{one:?} @> {other:?}");
            prop_assert!(passes(TermClass::Ranges, &other, Question::IsContained, &one), "{other:?} <@ {one:?}");
            prop_assert!(passes(TermClass::Ranges, &one, Question::Contains, &Datum::Int8(begins[1])), "{one:?} @> {}", begins[1]);
        }
    }
}

#[test]
fn ranges_far_apart_share_nothing() {
    let of = |text: &str| of_type(DataType(3906), text);
    let passes = |a: &str, question, b: &str| passes(TermClass::Ranges, &of(a), question, &of(b));
    assert!(passes("[0.1,0.2)", Question::Overlaps, "[0.15,9)") && !passes("[0.1,0.2)", Question::Overlaps, "[7.7,7.8)"));
    assert!(
        passes("empty", Question::IsContained, "[1,2)")
            && !passes("empty", Question::Overlaps, "[1,2)")
            && passes("empty", Question::Equals, "empty")
    );
    assert!(passes("(,)", Question::Contains, "(,)") && !passes("[1,2)", Question::Contains, "(,)"));
}

#[test]
fn documents_and_queries() {
    let document = of_type(DataType::TSVECTOR, "'cat':1 'catalog':2 'dog':3");
    let passes = |query: &str| passes(TermClass::Lexemes, &document, Question::Matches, &of_type(DataType::TSQUERY, query));
    assert!(
        passes("cat & dog") && passes("cata:*") && passes("!cow") && passes("cat & !cow") && passes("cow | dog") && passes("cat <-> dog")
    );
    assert!(!passes("cat & cow") && !passes("co:*") && !passes("cow & !dog"));
    assert!(passes("cow | !dog"), "what is not there cannot be looked up");
}

proptest! {
    /// Where terms decide, they say the same as the condition.
    #[test]
    fn what_terms_decide_needs_no_second_look(
        document in prop::collection::btree_set("[ab]{1,3}", 0..4), query in "[ab]{1,2}(:\\*|:A)?( (&|\\||<->) !?[ab]{1,2}(:\\*)?){0,3}",
    ) {
        let words = document.iter().enumerate().map(|(place, word)| format!("'{word}':{}", place + 1)).collect::<Vec<_>>();
        let (document, query) = (of_type(DataType::TSVECTOR, &words.join(" ")), of_type(DataType::TSQUERY, &query));
        let (Datum::Other(vector), Datum::Other(asked)) = (&document, &query) else { panic!("{document:?} {query:?}") };
        let (Other::TsVector(vector), Other::TsQuery(asked)) = (&**vector, &**asked) else { panic!("{document:?} {query:?}") };
        if TermClass::Lexemes.decides(Question::Matches, &query) {
            prop_assert_eq!(passes(TermClass::Lexemes, &document, Question::Matches, &query), asked.matches(vector), "{:?}", asked);
        }
    }

    /// The same for arrays.
    #[test]
    fn what_terms_decide_of_arrays(has in prop::collection::btree_set(0..4, 0..4), wanted in prop::collection::btree_set(0..4, 0..4)) {
        let array = |of: &BTreeSet<i32>| of_type(DataType::INT4.array_of(), &format!("{of:?}").replace(' ', ""));
        let passes = |question| passes(TermClass::Elements, &array(&has), question, &array(&wanted));
        prop_assert!(TermClass::Elements.decides(Question::Contains, &array(&wanted)));
        prop_assert_eq!(passes(Question::Contains), wanted.is_subset(&has));
        prop_assert_eq!(passes(Question::Overlaps), !wanted.is_disjoint(&has));
    }
}

#[test]
fn terms_do_not_decide_what_is_not_in_them() {
    let decides = |query: &str| TermClass::Lexemes.decides(Question::Matches, &of_type(DataType::TSQUERY, query));
    assert!(decides("a & (b | c:*)") && !decides("a & !b") && !decides("a <-> b") && !decides("a:B"));
    assert!(!TermClass::Elements.decides(Question::Contains, &of_type(DataType::INT4.array_of(), "{1,NULL}")));
    assert!(!TermClass::Json.decides(Question::Contains, &json(r#"{"a": 1}"#)));
}

#[test]
fn likeness_needs_some_of_the_trigrams() {
    let alike = |text: &str, wanted: &str| {
        passes(TermClass::Trigrams, &Datum::text(text), Question::Similar(Likeness::Whole), &Datum::text(wanted))
    };
    assert!(alike("two words", "word") && alike("word", "wort") && !alike("house", "word") && !alike("word", ""));
    let Some(Terms::Any(any)) =
        TermClass::Trigrams.asked(Question::Similar(Likeness::Word), &Datum::text("word"), neutral_session()).unwrap()
    else {
        panic!("a choice")
    };
    assert_eq!(any.len(), 3, "of five trigrams three must be there, and so one of any three");
}

#[test]
fn two_letters_ask_for_nothing() {
    let asked = |pattern: &str| TermClass::Trigrams.asked(Question::Like, &Datum::text(pattern), neutral_session()).unwrap();
    assert_eq!(asked("%ab%"), None);
    assert_eq!(asked("ab%"), Some(Terms::All(vec![Terms::One(b"  a".to_vec()), Terms::One(b" ab".to_vec())])));
}

#[test]
fn long_terms_keep_their_beginning() {
    let long = "x".repeat(5000);
    let terms = TermClass::Lexemes.terms(&of_type(DataType::TSVECTOR, &long[..2000])).unwrap();
    assert!(terms.iter().all(|term| term.len() == TERM_BYTES_MAX));
    assert!(has(&terms, &Terms::Prefix(b"xxx".to_vec())));
    assert!(passes(TermClass::Json, &json(&format!("\"{long}\"")), Question::Contains, &json(&format!("\"{long}\""))));
}
