//! The columns of `OLD` and `NEW` that a relation's triggers do not read. Their large values need not be loaded.
//!
//! PL/pgSQL reaches those rows only by their names, also in dynamic SQL, so the tokens of a function tell:
//!
//! | tokens | read |
//! |---|---|
//! | `NEW.state` | that column |
//! | `RETURN NEW;`, `RETURN COALESCE(NEW, OLD);` | nothing: each value stays in its column |
//! | any other `NEW` | all columns |

use sqlparser::tokenizer::Token;

use crate::catalog::descriptor::RelationDescriptor;
use crate::catalog::routine::Body;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::trigger::{BuiltinTrigger, Trigger, TriggerEvent, row_columns};
use crate::front::Source;
use crate::grammar::lexer;

/// The names of the columns that no trigger of `relation` reads at `event`.
pub(super) fn ignored_columns(relation: &RelationDescriptor, event: TriggerEvent, catalog: &CatalogSnapshot) -> Vec<String> {
    let columns = || row_columns(relation).map(|column| &column.name);
    let triggers = relation.triggers.list.iter().filter(|trigger| trigger.events.contains(&event));
    let Some(read) = triggers.map(|trigger| read_by(trigger, relation, catalog)).collect::<Option<Vec<_>>>() else { return Vec::new() };
    columns().filter(|name| !read.iter().any(|names| names.contains(name))).cloned().collect()
}

/// `None`: all columns.
fn read_by(trigger: &Trigger, relation: &RelationDescriptor, catalog: &CatalogSnapshot) -> Option<Vec<String>> {
    // The function of a deferred event can be replaced before it runs.
    if trigger.has_transition_table() || trigger.constraint.is_some() {
        return None;
    }
    if !trigger.for_each_row {
        return Some(Vec::new());
    }
    // `NEW.f` can also be the call `f(NEW)`.
    let is_column = |name: &String| row_columns(relation).any(|column| column.name == *name);
    let columns_in = |text: &str| fields_in(text).filter(|fields| fields.iter().all(is_column));
    let mut read = match BuiltinTrigger::of(trigger.function) {
        Some(BuiltinTrigger::SuppressRedundantUpdates) => return None,
        Some(BuiltinTrigger::TsvectorUpdate | BuiltinTrigger::TsvectorUpdateColumn) => trigger.arguments.clone(),
        None => match &catalog.routine(trigger.function)?.body {
            Body::Source(text) => columns_in(text)?,
            _ => return None,
        },
    };
    read.extend(columns_in(trigger.condition.as_deref().unwrap_or_default())?);
    Some(read)
}

/// The fields of `OLD` and `NEW` that a text names. `None`: it uses a whole row.
fn fields_in(text: &str) -> Option<Vec<String>> {
    let tokens = lexer::tokens(&Source::new(text), &mut Vec::new()).ok()?;
    let token = |at: usize| tokens.get(at).map(|token| &token.token);
    let word = |at: usize| if let Some(Token::Word(word)) = token(at) { Some(word.value.as_str()) } else { None };
    let is_row = |at: usize| matches!(word(at), Some("old" | "new"));
    // In quotes, the name would be that of a user's function.
    let is_coalesce = |at: usize| matches!(token(at), Some(Token::Word(word)) if word.value == "coalesce" && word.quote_style.is_none());
    let returns_either = |at: usize| {
        let marks = [(2, Token::LParen), (4, Token::Comma), (6, Token::RParen), (7, Token::SemiColon)];
        let has_words = word(at) == Some("return") && is_coalesce(at + 1) && is_row(at + 3) && is_row(at + 5);
        has_words && marks.iter().all(|(offset, mark)| token(at + offset) == Some(mark))
    };
    let mut fields = Vec::new();
    for at in (0..tokens.len()).filter(|at| is_row(*at)) {
        match token(at + 1)? {
            Token::Period => fields.push(word(at + 2)?.to_owned()),
            Token::SemiColon if word(at.checked_sub(1)?) == Some("return") => {}
            Token::Comma if returns_either(at.checked_sub(3)?) => {}
            Token::RParen if returns_either(at.checked_sub(5)?) => {}
            _ => return None,
        }
    }
    Some(fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_fields_and_a_plain_return_leave_the_other_columns_unread() {
        let fields = fields_in("BEGIN NEW.At := Old . \"N\"; /* new */ RAISE NOTICE 'new'; RETURN NEW; END");
        assert_eq!(fields, Some(vec!["at".to_owned(), "N".to_owned()]));
        for text in ["to_jsonb(new)", "select new.*", "r alias for old;", "r := U&\"n\\0065w\";", "execute q using new;", "(new).a", "'"] {
            assert_eq!(fields_in(text), None, "{text}");
        }
    }

    #[test]
    fn returning_either_row_reads_no_column() {
        assert_eq!(fields_in("BEGIN RETURN COALESCE(NEW, OLD); END"), Some(Vec::new()));
        for text in
            ["r := coalesce(new, old);", "return \"coalesce\"(new, old);", "return coalesce(new, r);", "return coalesce(new, old)::u;"]
        {
            assert_eq!(fields_in(text), None, "{text}");
        }
    }
}
