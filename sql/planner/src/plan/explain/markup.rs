//! EXPLAIN's XML and YAML, made from its JSON.

use serde_json::Value;

/// EXPLAIN (FORMAT XML) of a plan.
pub(crate) fn xml(plan: &Value, around: &[(&str, Value)]) -> String {
    let mut out = "<explain xmlns=\"http://www.postgresql.org/2009/explain\">\n  <Query>\n".to_owned();
    element("Plan", plan, 4, &mut out);
    around.iter().for_each(|(name, value)| element(name, value, 4, &mut out));
    out + "  </Query>\n</explain>"
}

fn element(name: &str, value: &Value, indent: usize, out: &mut String) {
    let tag: String = name.chars().map(|c| if c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.') { c } else { '-' }).collect();
    let margin = " ".repeat(indent);
    let members: Vec<(&str, &Value)> = match value {
        Value::Object(members) => members.iter().map(|(name, member)| (name.as_str(), member)).collect(),
        Value::Array(items) => items.iter().map(|item| (if item.is_object() { "Plan" } else { "Item" }, item)).collect(),
        scalar => {
            let text = scalar.as_str().map_or_else(|| scalar.to_string(), escaped);
            out.push_str(&format!("{margin}<{tag}>{text}</{tag}>\n"));
            return;
        }
    };
    out.push_str(&format!("{margin}<{tag}>\n"));
    for (name, member) in members {
        element(name, member, indent + 2, out);
    }
    out.push_str(&format!("{margin}</{tag}>\n"));
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('\r', "&#x0d;")
}

/// EXPLAIN (FORMAT YAML) of a plan.
pub(crate) fn yaml(plan: &Value, around: &[(&str, Value)]) -> String {
    let mut out = "- Plan: ".to_owned();
    members(plan, 4, false, &mut out);
    for (name, value) in around {
        out.push_str(&format!("\n  {name}: "));
        match value {
            Value::Object(_) => members(value, 4, false, &mut out),
            Value::Array(items) => items.iter().for_each(|item| out.push_str(&format!("\n    - {item}"))),
            other => out.push_str(&other.to_string()),
        }
    }
    out
}

/// The members of an object, each on a line of its own; `begun`: the first one's line is there already.
fn members(node: &Value, indent: usize, mut begun: bool, out: &mut String) {
    for (name, value) in node.as_object().into_iter().flatten() {
        if !std::mem::take(&mut begun) {
            out.push_str(&format!("\n{}", " ".repeat(indent)));
        }
        out.push_str(&format!("{name}: "));
        match value {
            Value::Array(items) => {
                for item in items {
                    out.push_str(&format!("\n{}- ", " ".repeat(indent + 2)));
                    members(item, indent + 4, true, out);
                }
            }
            // Strings are quoted as in JSON.
            other => out.push_str(&other.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn plans_are_nested_in_both() {
        let plan = json!({ "Node Type": "Limit", "Plans": [{ "Filter": "(a < 1)", "Plan Rows": 3 }] });
        assert_eq!(yaml(&plan, &[]), "- Plan: \n    Node Type: \"Limit\"\n    Plans: \n      - Filter: \"(a < 1)\"\n        Plan Rows: 3");
        let xml = xml(&plan, &[]);
        assert!(xml.contains("    <Plan>\n      <Node-Type>Limit</Node-Type>\n      <Plans>\n        <Plan>\n"), "{xml}");
        assert!(xml.contains("<Filter>(a &lt; 1)</Filter>") && xml.ends_with("</explain>"), "{xml}");
    }
}
