//! The comparison on small workspaces with a listed crate `api` and an unlisted crate `inner`.

use crate::compare::{Differences, allows_more};
use crate::items::Api;
use crate::listing::Listing;

/// `files`: paths in the workspace, with their content.
fn read(files: &[(&str, &str)]) -> Api {
    let root = tempfile::tempdir().unwrap();
    let manifests = [
        ("Cargo.toml", "[workspace]\nmembers = [\"api\", \"inner\"]"),
        ("api/Cargo.toml", "[package]\nname = \"api\""),
        ("inner/Cargo.toml", "[package]\nname = \"api-inner\""),
    ];
    for (path, content) in manifests.iter().chain(files) {
        let file = root.path().join(path);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, content).unwrap();
    }
    Api::read(root.path(), &["api"]).unwrap()
}

fn single(source: &str) -> Api {
    read(&[("api/src/lib.rs", source)])
}

/// The breaking changes and the additions. The old items pass through the text of their listing.
fn differences(old: &Api, new: &Api) -> (Vec<String>, Vec<String>) {
    let listed = Listing::parse(&old.crates["api"].to_string()).unwrap();
    assert_eq!(listed, old.crates["api"]);
    let mut differences = Differences::new(&new.renames);
    differences.compare("api", &listed, &new.crates["api"]);
    (differences.breaking, differences.added)
}

#[track_caller]
fn assert_breaks(old: &str, new: &str, expected: &str) {
    let (breaking, _) = differences(&single(old), &single(new));
    assert!(breaking.iter().any(|change| change.contains(expected)), "{breaking:?}");
}

#[track_caller]
fn assert_adds(old: &str, new: &str, count: usize) {
    let (breaking, added) = differences(&single(old), &single(new));
    assert!(breaking.is_empty() && added.len() == count, "{breaking:?} {added:?}");
}

#[test]
fn a_public_module_made_private_breaks() {
    let alias = "pub mod old { pub use super::new::*; }";
    let (public, private) = (format!("pub mod new {{ pub fn f() {{}} }} {alias}"), format!("mod new {{ pub fn f() {{}} }} {alias}"));
    assert_eq!(differences(&single(&public), &single(&private)).0, ["api: fn new::f: removed", "api: mod new: removed"]);
}

#[test]
fn an_item_can_move_to_another_crate() {
    let old = single("pub mod keys { #[derive(Clone)] pub struct Key(pub u8); impl Key { pub fn next(&self) -> Key { Key(0) } } }");
    let new = read(&[
        ("api/src/lib.rs", "pub use api_inner::keys;"),
        ("inner/src/lib.rs", "pub mod keys; mod methods;"),
        ("inner/src/keys.rs", "mod key; pub use key::*;"),
        ("inner/src/keys/key.rs", "pub struct Key(pub u8); pub(crate) fn hidden() {}"),
        ("inner/src/methods/mod.rs", "use crate::keys::Key as K; impl K { pub fn next(&self) -> Self { K(0) } } impl Clone for K {}"),
    ]);
    assert_eq!(differences(&old, &new), (vec![], vec![]));
}

#[test]
fn a_type_can_be_renamed_if_its_old_name_stays() {
    let old = "pub struct Door; pub fn open(door: &Door) {}";
    assert_adds(old, "pub struct Policy; pub type Door = Policy; pub fn open(policy: &Policy) {}", 1);
    assert_adds(old, "pub struct Policy; pub use Policy as Door; pub fn open(policy: &Policy) {}", 1);
    assert_breaks(old, "pub struct Policy; pub struct Door; pub fn open(policy: &Policy) {}", "fn open: changed");
}

#[test]
fn the_spelling_of_a_signature_does_not_matter() {
    let old = "pub fn f<'a>(mut a: &'a std::path::Path, b: std::borrow::Cow<'a, str>) -> Result<u8, std::io::Error> {}";
    let new = "use std::{borrow::Cow, io, path::Path}; type Outcome<T> = Result<T, io::Error>;
        /// A comment.
        pub fn f(path: &Path, text: Cow<'_, str>,) -> Outcome<u8> { Ok(1) }";
    assert_adds(old, new, 0);
}

#[test]
fn a_changed_signature_breaks() {
    assert_breaks("pub fn f(a: u8) {}", "pub fn f(a: u16) {}", "changed from `(u8)` to `(u16)`");
    assert_breaks("pub fn f() -> std::io::Result<()> {}", "pub fn f() -> anyhow::Result<()> {}", "changed");
    assert_breaks("pub struct S; impl S { pub fn f(&self) {} }", "pub struct S; impl S { pub fn f(&mut self) {} }", "fn f: changed");
    assert_breaks("pub const ALL: [u8; 1] = [0];", "pub const ALL: [u8; 2] = [0, 1];", "const ALL: changed");
    assert_breaks("#[derive(Clone, Debug)] pub struct S;", "#[derive(Debug)] pub struct S;", "impl Clone: removed");
}

#[test]
fn exhaustive_types_cannot_grow() {
    assert_breaks("pub enum E { A }", "pub enum E { A, B }", "variant B: added");
    assert_breaks("pub enum E { A { a: u8 } }", "pub enum E { A { a: u8, b: u8 } }", "variant A: changed");
    assert_breaks("pub enum E { A }", "#[non_exhaustive] pub enum E { A }", "type E: changed");
    assert_breaks("pub struct S { pub a: u8 }", "pub struct S { pub a: u8, pub b: u8 }", "field b: added");
    assert_breaks("pub struct S { pub a: u8 }", "pub struct S { pub a: u8, b: u8 }", "type S: changed");
}

#[test]
fn other_types_can_grow() {
    assert_adds("#[non_exhaustive] pub enum E { A }", "#[non_exhaustive] pub enum E { A, B }", 1);
    assert_adds("pub enum E { #[non_exhaustive] A { a: u8 } }", "pub enum E { #[non_exhaustive] A { a: u8, b: u8 } }", 1);
    assert_adds("pub struct S { a: u8 }", "pub struct S { a: u8, b: u8, pub c: u8 }", 1);
}

#[test]
fn a_new_trait_method_needs_a_default() {
    assert_breaks("pub trait T {}", "pub trait T { fn f(&self); }", "fn f: added");
    assert_breaks("pub trait T { fn f(&self) {} }", "pub trait T { fn f(&self); }", "fn f: changed");
    assert_adds("pub trait T {}", "pub trait T { fn f(&self) {} }", 1);
    assert_adds("pub trait T { fn f(&self); }", "pub trait T { fn f(&self) {} }", 1);
}

#[test]
fn private_and_test_items_are_not_listed() {
    let new = "pub struct S; #[cfg(test)] pub mod missing; pub(crate) fn f() {} trait Hidden {} impl Hidden for S {}
        impl S { fn g() {} #[cfg(test)] pub fn h() {} }";
    assert_adds("pub struct S;", new, 0);
}

#[test]
fn macros_are_expanded() {
    let rules = "macro_rules! codes { ($(#[$doc:meta])* $name:ident: $ty:ty { $($code:ident = $value:expr),* $(,)? }) => {
        pub struct $name(pub $ty); impl $name { $(pub const $code: $name = $name($value);)* }
    }; }";
    let by_hand = "pub struct Code(pub u8); impl Code { pub const A: Code = Code(1); pub const B: Code = Code(2); }";
    assert_adds(by_hand, &format!("{rules} codes! {{ #[doc = \"x\"] Code: u8 {{ A = 1, B = 1 + 1, }} }}"), 0);
    assert_breaks(by_hand, &format!("{rules} codes! {{ Code: u8 {{ A = 1 }} }}"), "const B: removed");
    assert_breaks("mod m { #[macro_export] macro_rules! shout { () => {}; } }", "", "macro shout: removed");
}

#[test]
fn members_are_written_once() {
    let api = single("pub mod key { #[derive(Clone, Debug)] pub struct Span { pub start: Vec<u8> } } pub use key::Span;");
    let expected =
        ["type Span: exhaustive struct", "    impls Clone Debug", "    field start: Vec<u8>", "mod key", "type key::Span: like Span"];
    assert_eq!(api.crates["api"].to_string().lines().skip(1).collect::<Vec<_>>(), expected);
}

#[test]
fn merging_keeps_what_is_listed() {
    let mut listing = Listing::parse("fn changed: (u16)\nfn listed: ()").unwrap();
    listing.merge(&single("pub fn changed(a: u8) {} pub fn other() {}").crates["api"], allows_more);
    assert_eq!(listing, Listing::parse("fn changed: (u16)\nfn listed: ()\nfn other: ()").unwrap());
}
