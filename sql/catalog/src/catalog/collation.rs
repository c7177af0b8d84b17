//! Collations: which orders of texts there are.
//!
//! `C` and `POSIX` order texts by their bytes. The collations of ICU bear the names of languages or are made by users. They change what queries
//! compare and sort (`plan::collation`), and the order of secondary indexes ([`super::sort_keys`]).

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::descriptor::{ColumnDescriptor, Oid, RelationDescriptor, RelationKind};
use super::snapshot::CatalogSnapshot;

/// A collation that a user has made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollationDescriptor {
    /// OID.
    pub id: Oid,
    /// Name: no other schema of the database has a collation of that name.
    pub name: String,
    /// Schema.
    pub schema: Oid,
    /// Owner.
    pub owner: Oid,
    /// The locale of ICU; `None`: the order of bytes, whatever it was called.
    pub icu: Option<String>,
    /// `deterministic`: only the same bytes are equal.
    pub deterministic: bool,
}

/// How ICU orders texts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    /// `sv`, `und-u-ks-level2`, …
    pub locale: String,
    /// Only the same bytes are equal.
    pub deterministic: bool,
}

/// The languages whose order ICU knows; `und` is none of them in particular.
const LANGUAGES: &str = "und af agq ak am ar as asa ast az bas be bem bez bg bm bn bo br brx bs ca ccp ce ceb cgg chr ckb cs cy da dav de dje doi dsb dua dyo \
     dz ebu ee el en eo es et eu ewo fa ff fi fil fo fr fur fy ga gd gl gsw gu guz gv ha haw he hi hr hsb hu hy ia id ig ii is it ja jgo jmc jv ka kab kam kde kea \
     kgp khq ki kk kkj kl kln km kn ko kok ks ksb ksf ksh ku kw ky lag lb lg lkt ln lo lrc lt lu luo luy lv mai mas mer mfe mg mgh mgo mi mk ml mn mni mr ms mt mua \
     my mzn naq nb nd ne nl nmg nn nnh no nus nyn om or os pa pcm pl ps pt qu rm rn ro rof ru rw rwk sa sah saq sat sbp sc sd se seh ses sg shi si sk sl smn sn so sq \
     sr su sv sw ta te teo tg th ti tk to tr tt twq tzm ug uk ur uz vai vi vun wae wo xh xog yav yi yo yrl yue zgh zh zu";
/// What stands between a language and its country.
const SCRIPTS: &str = "adlm arab beng cyrl deva guru hans hant latn mong olck telu tfng vaii";
/// The first OID of a language's collation: the number of its language, country and script is added to it.
const FIRST: Oid = 13_000_000;

/// The collations of all languages: OID and name. Those of countries are there when they are named.
pub fn languages() -> impl Iterator<Item = (Oid, String)> {
    LANGUAGES.split_whitespace().filter_map(|language| {
        let name = format!("{language}-x-icu");
        Some((built_in(&name)?, name))
    })
}

/// The OID of a collation that every database has.
pub fn built_in(name: &str) -> Option<Oid> {
    match name {
        "default" => return Some(100),
        "C" | "ucs_basic" => return Some(950),
        "POSIX" => return Some(951),
        _ => {}
    }
    let mut parts = name.strip_suffix("-x-icu")?.split('-').peekable();
    let language = LANGUAGES.split_whitespace().position(|known| parts.peek() == Some(&known))?;
    parts.next();
    let script = parts.next_if(|part| part.len() == 4);
    let script =
        script.map_or(Some(0), |script| SCRIPTS.split(' ').position(|known| known.eq_ignore_ascii_case(script)).map(|at| at + 1))?;
    let country = match parts.next().map(str::as_bytes) {
        None => 0,
        Some([a @ b'A'..=b'Z', b @ b'A'..=b'Z']) => 1 + usize::from(a - b'A') * 26 + usize::from(b - b'A'),
        Some(_) => return None,
    };
    let number = (language * 677 + country) * 16 + script;
    parts.next().is_none().then_some(FIRST + number as Oid)
}

/// The name of a collation that every database has.
pub fn built_in_name(oid: Oid) -> Option<String> {
    let fixed = [(100, "default"), (950, "C"), (951, "POSIX")];
    if let Some((_, name)) = fixed.iter().find(|(known, _)| *known == oid) {
        return Some((*name).to_owned());
    }
    let number = oid.checked_sub(FIRST)? as usize;
    let (script, country, language) = (number % 16, number / 16 % 677, number / 16 / 677);
    let mut name = LANGUAGES.split_whitespace().nth(language)?.to_owned();
    if let Some(script) = script.checked_sub(1) {
        let script = SCRIPTS.split(' ').nth(script)?;
        name += &format!("-{}{}", script[..1].to_uppercase(), &script[1..]);
    }
    if let Some(country) = country.checked_sub(1) {
        let letter = |n: usize| char::from(b'A' + n as u8);
        name.extend(['-', letter(country / 26), letter(country % 26)]);
    }
    Some(name + "-x-icu")
}

/// A collation by its OID or by its name, if a user has made it.
pub fn own(catalog: &CatalogSnapshot, database: Oid, wanted: impl Fn(&CollationDescriptor) -> bool) -> Option<CollationDescriptor> {
    catalog.databases.get(&database)?.collations.iter().find(|c| wanted(c)).cloned()
}

/// The OID of a collation, by the name that a column remembers.
pub fn oid(catalog: &CatalogSnapshot, database: Oid, name: &str) -> Option<Oid> {
    built_in(name).or_else(|| Some(own(catalog, database, |c| c.name == name)?.id))
}

/// The name of a collation as SQL writes it, with its schema if the search path does not have that.
pub fn shown_name(name: &str) -> String {
    crate::types::own::seen().and_then(|catalog| catalog.collation_name(name)).unwrap_or_else(|| crate::functions::quote_ident(name))
}

/// How a collation orders texts, if that is not by their bytes.
pub fn order(catalog: &CatalogSnapshot, database: Oid, name: &str) -> Option<Arc<Order>> {
    if name == "default" {
        return super::locale::of(catalog, database)?.order().map(Arc::new);
    }
    if built_in(name).is_some() {
        return Some(Arc::new(Order { locale: name.strip_suffix("-x-icu")?.to_owned(), deterministic: true }));
    }
    let own = own(catalog, database, |c| c.name == name)?;
    Some(Arc::new(Order { locale: own.icu?, deterministic: own.deterministic }))
}

/// The columns of a table or a view, which record their collations.
pub(super) fn columns_of(relation: &RelationDescriptor) -> &[ColumnDescriptor] {
    match &relation.kind {
        RelationKind::Table(table) => &table.columns,
        RelationKind::View(view) => &view.columns,
        RelationKind::Sequence(_) => &[],
    }
}

/// Whether a column of the relation is ordered by other things than its bytes.
pub fn is_ordered_by_icu(catalog: &CatalogSnapshot, relation: &RelationDescriptor) -> bool {
    columns_of(relation).iter().filter_map(|c| c.collation.as_deref()).any(|name| order(catalog, relation.database, name).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn languages_and_countries_have_names_and_numbers_of_their_own() {
        let names =
            ["und-x-icu", "sv-x-icu", "sv-SE-x-icu", "sv-FI-x-icu", "zh-Hans-x-icu", "zh-Hant-x-icu", "zh-Hant-TW-x-icu", "C", "POSIX"];
        let numbers: std::collections::BTreeSet<Oid> = names.iter().map(|name| built_in(name).unwrap()).collect();
        assert_eq!(numbers.len(), names.len());
        assert!(names.iter().all(|name| built_in_name(built_in(name).unwrap()).as_deref() == Some(*name)));
        assert_eq!(languages().count(), LANGUAGES.split_whitespace().count());
        for unknown in ["sv", "xx-x-icu", "sv-Xxxx-x-icu", "sv-SE-x-x-icu", "sv-se-x-icu", "-x-icu", "my own"] {
            assert_eq!(built_in(unknown), None, "{unknown}");
        }
    }
}
