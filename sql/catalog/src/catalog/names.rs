//! Names that PostgreSQL makes up for objects, and names in expressions that the catalog stores as text.

use sqlparser::ast::Expr;

use super::descriptor::ColumnDescriptor;
use crate::front::{MAX_IDENTIFIER, parse_expression};
use crate::grammar::walk;

/// PostgreSQL's `makeObjectName`: the longer of the first two parts is cut until all fits.
pub fn object_name(first: &str, second: &str, label: &str) -> String {
    let overhead = label.len() + 1 + usize::from(!second.is_empty());
    let room = MAX_IDENTIFIER.saturating_sub(overhead);
    let (mut a, mut b) = (first.len(), second.len());
    while a + b > room {
        if a > b { a -= 1 } else { b -= 1 }
    }
    let (first, second) = (cut(first, a), cut(second, b));
    if second.is_empty() { format!("{first}_{label}") } else { format!("{first}_{second}_{label}") }
}

fn cut(text: &str, mut bytes: usize) -> &str {
    while !text.is_char_boundary(bytes) {
        bytes -= 1;
    }
    &text[..bytes]
}

/// Columns of a table that an expression names, in the order in which it does.
pub fn columns_used(text: &str, columns: &[ColumnDescriptor]) -> Vec<u32> {
    let mut names: Vec<String> = vec![];
    if let Ok((_, expr)) = parse_expression(text) {
        let _ = walk::visit_expressions(&expr, |e: &Expr| {
            match e {
                Expr::Identifier(name) => names.push(name.value.clone()),
                Expr::CompoundIdentifier(parts) => names.extend(parts.last().map(|p| p.value.clone())),
                _ => {}
            }
            std::ops::ControlFlow::<()>::Continue(())
        });
    }
    let mut out: Vec<u32> = vec![];
    for id in names.iter().filter_map(|n| columns.iter().find(|c| c.name == *n)).map(|c| c.id) {
        if !out.contains(&id) {
            out.push(id);
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn made_up_names_are_postgresql_s() {
        assert_eq!(object_name("t", "", "pkey"), "t_pkey");
        assert_eq!(object_name("orders", "customer_id", "fkey"), "orders_customer_id_fkey");
        let long = object_name(&"t".repeat(80), &"c".repeat(20), "key");
        assert_eq!((long.len(), long.ends_with(&format!("_{}_key", "c".repeat(20)))), (63, true));
    }
}
