//! Renumbers the OIDs in stored queries and expressions ([`crate::catalog::pinned`]).

use std::ops::Range;

use super::numbering::Class;
use super::references::References;
use crate::catalog::descriptor::Oid;
use crate::catalog::types::references::referenced;
use crate::error::{Result, SqlError};
use crate::grammar::{Source, lexer};
use crate::types::DataType;

impl References<'_> {
    /// Visits the OIDs in the pinned names and the `reg…` constants of a definition.
    pub(super) fn definition(&mut self, text: &mut String) -> Result<()> {
        if !text.contains('@') {
            return Ok(());
        }
        let source = Source::new(text);
        let tokens = lexer::tokens(&source, &mut Vec::new())?;
        let spans: Vec<Range<usize>> = tokens.iter().map(|token| source.byte(token.span.start)..source.byte(token.span.end)).collect();
        let token = |at: usize| spans.get(at).and_then(|span| source.text().get(span.clone())).unwrap_or_default();
        let (mut out, mut copied) = (String::with_capacity(text.len()), 0);
        for (at, span) in spans.iter().enumerate() {
            let replacement = match (unquoted(token(at)), token(at + 1), unquoted(token(at + 2)).and_then(referenced)) {
                (Some(name), ..) => self.pinned_name(name).map(|name| format!("\"{name}\"")),
                (None, "::", Some(ty)) if token(at).ends_with('\'') => Some(self.constant(token(at), ty)?),
                _ => None,
            };
            if let Some(replacement) = replacement {
                out.extend([&text[copied..span.start], replacement.as_str()]);
                copied = span.end;
            }
        }
        out.push_str(&text[copied..]);
        *text = out;
        Ok(())
    }

    /// `@16400`, `@16400.2`, `#@16400.2`, `@f…`, `@o…` or `@c…` with new OIDs. `None` for any other name.
    fn pinned_name(&mut self, name: &str) -> Option<String> {
        let (prefix, rest) = name.split_once('@').filter(|(prefix, _)| matches!(*prefix, "" | "#"))?;
        let mut number = |class: Class, digits: &str| digits.parse().ok().map(|oid: Oid| (self.visit)(class, oid));
        let rest = match rest.split_at_checked(1)? {
            ("f", oid) => format!("f{}", number(Class::Function, oid)?),
            ("o", oid) => format!("o{}", number(Class::UserObject, oid)?),
            ("c", cast) => {
                let [from, to, function, rest] = cast.splitn(4, ' ').collect::<Vec<&str>>()[..] else { return None };
                format!("c{} {} {} {rest}", number(Class::Object, from)?, number(Class::Object, to)?, number(Class::Function, function)?)
            }
            _ => {
                let (oid, attribute) = rest.split_at(rest.find('.').unwrap_or(rest.len()));
                format!("{}{attribute}", number(Class::Object, oid)?)
            }
        };
        Some(format!("{prefix}@{rest}"))
    }

    /// The text of a value of type `ty`, in quotes or not, with new OIDs.
    pub(super) fn constant(&mut self, text: &str, ty: DataType) -> Result<String> {
        if !self.shapes.has_references(ty) {
            return Ok(text.to_owned());
        }
        let ty = self.shapes.base(ty);
        let element = if ty.element().is_some() { self.shapes.part(ty, 0) } else { ty };
        let Some(class) = Class::of_values(element) else {
            return Err(SqlError::unsupported("renumbering a composite or range constant that contains a value of a reg… type"));
        };
        let delimiters = ['\'', '{', '}', ','];
        let item = |item: &str| {
            let value = item.trim_end_matches(delimiters);
            value.parse().map_or_else(|_| item.to_owned(), |oid: Oid| format!("{}{}", (self.visit)(class, oid), &item[value.len()..]))
        };
        Ok(text.split_inclusive(delimiters).map(item).collect())
    }
}

fn unquoted(token: &str) -> Option<&str> {
    token.strip_prefix('"')?.strip_suffix('"')
}

#[cfg(test)]
mod tests {
    use super::super::shapes::Shapes;
    use super::*;
    use crate::catalog::snapshot::CatalogSnapshot;

    fn renumbered(text: &str) -> String {
        let (catalog, mut text) = (CatalogSnapshot::default(), text.to_owned());
        let mut visit = |_, oid: Oid| if oid < 16_384 { oid } else { oid + 1 };
        References { visit: &mut visit, shapes: Shapes(&catalog) }.definition(&mut text).unwrap();
        text
    }

    #[test]
    fn pinned_names_and_constants_get_new_oids() {
        let stored = r##"SELECT "@using"("@f20000"(é), "@o20000"(), "@c20000 25 20000 i f"()), (a)."@20000.2", '{20000,1259}'::"@2210",
            nextval('20000'::"@2205") FROM "@20000".public.t "t" (s "#20001"), f() u (y "#@20000.2")"##;
        assert_eq!(renumbered(stored), stored.replace("20000", "20001"));
    }

    #[test]
    fn the_text_of_users_stays() {
        let stored =
            r#"SELECT '"@20000"'::"@25", '20000'::"@23", 20000, E'\'"@20000"', $$"@20000"$$, "a@20000", "@" FROM "@pg18".pg_catalog.t"#;
        assert_eq!(renumbered(stored), stored);
    }
}
