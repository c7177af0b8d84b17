//! The plan as text, in PostgreSQL's manner, and as JSON, XML and YAML.
//!
//! ```text
//! Lookup Join  (cost=… rows=… width=…)
//!   Lookup: Index Scan using orders_customer_idx on orders
//!   Lookup Cond: (customer_id = c.id)
//!   ->  Index Scan using customers_pkey on customers
//!         Index Cond: (id < 10)
//! ```
//! ANALYZE figures come from the executor through a function from node to [`Figures`]: nodes are told apart by address, as the
//! executor does, so the plan must be the very one that ran.

mod expr;
mod markup;
mod output;

use serde_json::{Map, Value, json};

use super::expr::Expr;
use super::logical::{conjunction, conjuncts, same};
use super::node::*;
use crate::catalog::descriptor::TableDescriptor;
use crate::deparse::column_text;
use crate::front::{ExplainFormat, ExplainOptions};
use crate::functions::SessionView;
use expr::Printer;
use output::Tables;

/// What was measured of one node.
#[derive(Clone, Debug, Default)]
pub struct Figures {
    /// Milliseconds to the first row.
    pub first_ms: f64,
    /// Milliseconds to the last row.
    pub total_ms: f64,
    /// Rows, of all loops together.
    pub rows: u64,
    /// How often it was started; 0: never.
    pub loops: u64,
    /// More lines: `Ranges: 3  Remote: 2  KV Requests: 4`, spills, ….
    pub extra: Vec<(String, String)>,
}

/// Where figures come from.
pub type FigureSource<'a> = &'a dyn Fn(&Plan) -> Option<Figures>;

/// No figures: plain EXPLAIN.
pub fn no_figures(_: &Plan) -> Option<Figures> {
    None
}

/// A node for printing: name, properties, children with what they are to it.
struct Entry<'p> {
    title: String,
    properties: Vec<(String, String)>,
    children: Vec<(Option<String>, &'p Plan)>,
}

/// What EXPLAIN says beside the plan.
#[derive(Clone, Debug, Default)]
pub struct Around {
    /// Settings that are not what they are by default: names and values.
    pub settings: Vec<(String, String)>,
    /// Milliseconds that planning took.
    pub planning_ms: Option<f64>,
    /// Milliseconds that running took.
    pub execution_ms: Option<f64>,
}

impl Around {
    /// As members of an object, in PostgreSQL's order.
    fn members(&self) -> Vec<(&'static str, Value)> {
        let settings: Map<String, Value> = self.settings.iter().map(|(name, value)| (name.clone(), json!(value))).collect();
        let rounded = |ms: f64| json!((ms * 1e3).round() / 1e3);
        let mut members = vec![];
        if !settings.is_empty() {
            members.push(("Settings", Value::Object(settings)));
        }
        members.extend(self.planning_ms.map(|ms| ("Planning Time", rounded(ms))));
        members.extend(self.execution_ms.iter().flat_map(|ms| [("Triggers", json!([])), ("Execution Time", rounded(*ms))]));
        members
    }

    fn lines(&self) -> Vec<String> {
        let mut lines = vec![];
        if !self.settings.is_empty() {
            let settings: Vec<String> =
                self.settings.iter().map(|(name, value)| format!("{name} = '{}'", value.replace('\'', "''"))).collect();
            lines.push(format!("Settings: {}", settings.join(", ")));
        }
        lines.extend(self.planning_ms.map(|ms| format!("Planning Time: {ms:.3} ms")));
        lines.extend(self.execution_ms.map(|ms| format!("Execution Time: {ms:.3} ms")));
        lines
    }
}

/// What EXPLAIN answers of a plan alone.
pub fn print(plan: &Plan, options: &ExplainOptions, session: &SessionView, figures: FigureSource<'_>) -> Vec<String> {
    print_with(plan, options, session, figures, &Around::default())
}

/// What EXPLAIN answers: a row for each line of text, or one with the whole document.
pub(crate) fn print_with(
    plan: &Plan,
    options: &ExplainOptions,
    session: &SessionView,
    figures: FigureSource<'_>,
    around: &Around,
) -> Vec<String> {
    print_with_trips(plan, options, session, figures, around, None)
}

/// The same, followed by the expected trips between regions.
pub fn print_with_trips(
    plan: &Plan,
    options: &ExplainOptions,
    session: &SessionView,
    figures: FigureSource<'_>,
    around: &Around,
    estimate: Option<&super::trips::TripEstimate>,
) -> Vec<String> {
    let mut members = around.members();
    members.extend(estimate.into_iter().flat_map(|of| [("Region Trips", json!(of.trips)), ("Region Trip Reasons", json!(of.reasons))]));
    let mut printer = Printer { session, tables: Tables::new() };
    if options.verbose {
        let mut tables = Tables::new();
        output::tables(plan, &printer, &mut tables);
        printer.tables = tables;
    }
    let node = || value(plan, options, &printer, figures, None);
    match options.format {
        ExplainFormat::Text => {
            let mut lines = text(plan, options, &printer, figures);
            if let Some(estimate) = estimate {
                lines.push(format!("Region Trips: {}", estimate.trips));
                lines.extend(estimate.reasons.iter().map(|reason| format!("  {reason}")));
            }
            lines.extend(around.lines());
            lines
        }
        ExplainFormat::Json => {
            let mut query = Map::new();
            query.insert("Plan".into(), node());
            query.extend(members.into_iter().map(|(name, value)| (name.to_owned(), value)));
            vec![serde_json::to_string_pretty(&json!([query])).unwrap_or_default()]
        }
        ExplainFormat::Xml => vec![markup::xml(&node(), &members)],
        ExplainFormat::Yaml => vec![markup::yaml(&node(), &members)],
    }
}

fn text(plan: &Plan, options: &ExplainOptions, p: &Printer<'_>, figures: FigureSource<'_>) -> Vec<String> {
    let mut out = Vec::new();
    write(plan, options, p, figures, 0, None, &mut out);
    out
}

fn costs(plan: &Plan, options: &ExplainOptions, figures: FigureSource<'_>) -> String {
    let mut out = String::new();
    if options.costs {
        out.push_str(&format!("  (cost=0.00..{:.2} rows={:.0} width={})", plan.cost, plan.rows.max(0.0).round(), width(plan)));
    }
    if options.analyze
        && let Some(f) = figures(plan)
    {
        let Some(rows) = f.rows.checked_div(f.loops) else {
            out.push_str(" (never executed)");
            return out;
        };
        if options.timing {
            // Times are per loop, like the rows.
            let each = |ms: f64| ms / f.loops as f64;
            out.push_str(&format!(" (actual time={:.3}..{:.3} rows={rows} loops={})", each(f.first_ms), each(f.total_ms), f.loops));
        } else {
            out.push_str(&format!(" (actual rows={rows} loops={})", f.loops));
        }
    }
    out
}

fn write(
    plan: &Plan,
    options: &ExplainOptions,
    p: &Printer<'_>,
    figures: FigureSource<'_>,
    depth: usize,
    label: Option<&str>,
    out: &mut Vec<String>,
) {
    let entry = describe(plan, p, options.verbose);
    let indent = if depth == 0 { String::new() } else { " ".repeat(6 * (depth - 1) + 2) };
    let inner = " ".repeat(6 * depth + 2);
    if let Some(label) = label {
        out.push(format!("{indent}{label}"));
    }
    let arrow = if depth == 0 { "" } else { "->  " };
    out.push(format!("{indent}{arrow}{}{}", entry.title, costs(plan, options, figures)));
    for (key, value) in &entry.properties {
        out.push(format!("{inner}{key}: {value}"));
    }
    if options.analyze
        && let Some(f) = figures(plan)
    {
        for (key, value) in &f.extra {
            out.push(format!("{inner}{key}: {value}"));
        }
    }
    if let Some((title, condition)) = terms_entry(plan, p) {
        out.push(format!("{inner}->  {title}"));
        out.push(format!("{}Index Cond: {condition}", " ".repeat(6 * (depth + 1) + 2)));
    }
    for (label, child) in &entry.children {
        write(child, options, p, figures, depth + 1, label.as_deref(), out);
    }
    for sub in expr::subplans(plan) {
        write(sub, options, p, figures, depth + 1, Some("SubPlan"), out);
    }
}

fn value(plan: &Plan, options: &ExplainOptions, p: &Printer<'_>, figures: FigureSource<'_>, label: Option<&str>) -> Value {
    let shown = if options.verbose { output::shown(plan) } else { plan };
    let entry = describe_node(shown, p);
    let mut node = Map::new();
    node.insert("Node Type".into(), json!(entry.title));
    if let Some(label) = label {
        node.insert("Parent Relationship".into(), json!(label));
    }
    if let Some(kind) = output::join_type(&shown.node) {
        node.insert("Join Type".into(), json!(kind));
    }
    if options.verbose {
        node.insert("Output".into(), json!(p.outputs(&plan.columns)));
    }
    if options.costs {
        node.insert("Startup Cost".into(), json!(0.0));
        node.insert("Total Cost".into(), json!((plan.cost * 100.0).round() / 100.0));
        node.insert("Plan Rows".into(), json!(plan.rows.max(0.0).round() as u64));
        node.insert("Plan Width".into(), json!(width(plan)));
    }
    if options.analyze
        && let Some(f) = figures(plan)
    {
        if options.timing {
            let each = |ms: f64| json!((ms / f.loops.max(1) as f64 * 1e3).round() / 1e3);
            node.insert("Actual Startup Time".into(), each(f.first_ms));
            node.insert("Actual Total Time".into(), each(f.total_ms));
        }
        node.insert("Actual Rows".into(), json!(f.rows.checked_div(f.loops).unwrap_or(0)));
        node.insert("Actual Loops".into(), json!(f.loops));
        for (key, value) in f.extra {
            // Programs that draw plans compute with these.
            let number = value.parse::<serde_json::Number>().ok().filter(|_| matches!(&key[..], "Shared Read Blocks" | "I/O Read Time"));
            node.insert(key, number.map_or_else(|| json!(value), |number| json!(number)));
        }
    }
    // If the join stands for a projection, the projection's properties are shown, too.
    let projected = if std::ptr::eq(shown, plan) { vec![] } else { describe_node(plan, p).properties };
    for (key, value) in entry.properties.into_iter().chain(projected) {
        node.insert(key, json!(value));
    }
    let sides = ["Outer", "Inner"].into_iter().chain(std::iter::repeat("Member"));
    let child = |((label, child), side): (&(Option<String>, &Plan), &str)| {
        value_of_child(child, options, p, figures, Some(label.as_deref().unwrap_or(side)))
    };
    let mut children: Vec<Value> = entry.children.iter().zip(sides).map(child).collect();
    children.extend(output::looked_up(shown, p).filter(|_| options.verbose));
    let mut subplans = expr::subplans(plan);
    if !std::ptr::eq(shown, plan) {
        subplans.extend(expr::subplans(shown));
    }
    children.extend(subplans.into_iter().map(|s| value_of_child(s, options, p, figures, Some("SubPlan"))));
    if let Some((title, condition)) = terms_entry(plan, p) {
        children.push(json!({ "Node Type": title, "Parent Relationship": "Outer", "Index Cond": condition }));
    }
    if !children.is_empty() {
        node.insert("Plans".into(), Value::Array(children));
    }
    Value::Object(node)
}

fn value_of_child(plan: &Plan, options: &ExplainOptions, p: &Printer<'_>, figures: FigureSource<'_>, label: Option<&str>) -> Value {
    value(plan, options, p, figures, label)
}

/// What a value of variable length is taken to need.
const VARIABLE_WIDTH: usize = 32;

/// Bytes of a row, about.
fn width(plan: &Plan) -> usize {
    plan.columns.iter().map(|column| usize::try_from(column.ty.len()).unwrap_or(VARIABLE_WIDTH)).sum()
}

fn kind_name(kind: JoinKind) -> &'static str {
    match kind {
        JoinKind::Inner => "",
        JoinKind::Left => " Left",
        JoinKind::Full => " Full",
        JoinKind::Semi => " Semi",
        JoinKind::Anti => " Anti",
    }
}

fn names(plan: &Plan) -> Vec<String> {
    plan.columns.iter().map(|c| c.name.clone()).collect()
}

fn both(left: &Plan, right: &[String]) -> Vec<String> {
    let mut all = names(left);
    all.extend_from_slice(right);
    all
}

/// The part of a scan that looks terms up in an inverted index, which PostgreSQL shows as a node of its own: its title and condition.
fn terms_entry(plan: &Plan, p: &Printer<'_>) -> Option<(String, String)> {
    let Node::Scan(scan) = &plan.node else { return None };
    let condition = scan.search.as_ref().filter(|_| scan.vector_index().is_none())?.condition.as_ref()?;
    let table = scan.table.table()?;
    let index = table.all_indexes().find(|i| i.id == scan.index)?;
    Some((format!("Bitmap Index Scan on {}", index.name), p.top(condition, &column_names(table, &scan.columns))))
}

/// The conditions of a scan that its search does not answer.
fn not_searched(scan: &Scan) -> Option<Expr> {
    let (mut searched, mut all) = (vec![], vec![]);
    conjuncts(scan.search.as_ref()?.condition.clone()?, &mut searched);
    conjuncts(scan.filter.clone()?, &mut all);
    all.retain(|condition| !searched.iter().any(|other| same(condition, other)));
    conjunction(all)
}

/// Title and properties of a scan; `left`: the names its bounds see.
fn scan_entry(scan: &Scan, p: &Printer<'_>, left: &[String]) -> (String, Vec<(String, String)>) {
    let relation = &scan.table.name;
    let Some(table) = scan.table.table() else { return (format!("Scan on {relation}"), Vec::new()) };
    let index = table.all_indexes().find(|i| i.id == scan.index);
    let primary = scan.index == table.primary.id;
    let name = index.map_or("?", |i| i.name.as_str());
    let back = if scan.reverse { " Backward" } else { "" };
    let numbered = index.is_some_and(|i| i.declared().len() < i.keys.len());
    let ranges = if numbered { within_each(&scan.ranges) } else { scan.ranges.clone() };
    let title = if scan.vector_index().is_some() {
        format!("Index Scan using {name} on {relation}")
    } else if scan.search.is_some() {
        format!("Bitmap Heap Scan on {relation}")
    } else if primary && ranges.is_empty() && !scan.reverse && !scan.extent.merges_buckets() {
        format!("Seq Scan on {relation}")
    } else if !scan.fetch_primary && !primary {
        format!("Index Only Scan{back} using {name} on {relation}")
    } else {
        format!("Index Scan{back} using {name} on {relation}")
    };
    let mut properties = Vec::new();
    let own = column_names(table, &scan.columns);
    if let Some(search) = &scan.search {
        let label = if scan.vector_index().is_some() { "Order By" } else { "Recheck Cond" };
        optional(&mut properties, label, search.condition.as_ref(), p, &own);
        optional(&mut properties, "Filter", not_searched(scan).as_ref(), p, &own);
    } else if let Some(index) = index {
        let names: Vec<String> = index.stored_keys().iter().filter_map(|k| table.column(k.column)).map(|c| column_text(table, c)).collect();
        let without = usize::from(numbered || matches!(scan.extent, Extent::Under(_)));
        let keys: Vec<&str> = names[without..].iter().map(String::as_str).collect();
        let mut bounds: Vec<String> = ranges.iter().map(|r| p.range(r, &keys, left)).collect();
        bounds.dedup();
        match bounds.len() {
            0 => {}
            1 => properties.push(("Index Cond".to_owned(), bounds[0].clone())),
            _ => properties.push(("Index Cond".to_owned(), bounds.join(" OR "))),
        }
        match scan.extent {
            Extent::Firsts(columns) => properties.push(("First of Each".to_owned(), names[..columns].join(", "))),
            Extent::Under(_) => properties.push(("Under Each".to_owned(), names[0].clone())),
            Extent::Whole | Extent::Top(_) | Extent::Best(_) => {}
        }
    }
    if let Some(filter) = scan.filter.as_ref().filter(|_| scan.search.is_none()) {
        properties.push(("Filter".to_owned(), p.top(filter, &own)));
    }
    if let Some(partitions) = &scan.partitions {
        let divided = if scan.table.by_row().is_some() { "Regions" } else { "Partitions" };
        properties.push((divided.to_owned(), partitions.to_string()));
    }
    if let Some(limit) = &scan.limit {
        properties.push(("Limit".to_owned(), p.expr(limit, &[])));
    }
    match &scan.extent {
        extent if extent.merges_buckets() => properties.push(("Buckets".to_owned(), "merged in order".to_owned())),
        Extent::Top(most) => properties.push(("Limit of Each Range".to_owned(), p.expr(most, &[]))),
        Extent::Best(best) => {
            if !best.keys.is_empty() {
                properties.push(("Sort Key of Each Row".to_owned(), p.keys(&best.keys, &own)));
            }
            properties.push(("Limit of Each Row".to_owned(), p.expr(&best.most, &[])));
        }
        Extent::Whole | Extent::Firsts(_) | Extent::Under(_) => {}
    }
    if let Some(aggregate) = &scan.aggregate {
        let calls: Vec<String> = aggregate.calls.iter().map(|c| p.aggregate(c, &own)).collect();
        if !aggregate.groups.is_empty() {
            properties.push(("Partial Group Key".to_owned(), p.list(&aggregate.groups, &own)));
        }
        properties.push(("Partial Aggregate".to_owned(), calls.join(", ")));
    }
    if let Some(lock) = &scan.lock {
        properties.push(("Lock".to_owned(), lock_name(lock)));
    }
    (title, properties)
}

/// What ranges of a partitioned table say of the rows of each partition: a range without the number that it begins with. Those that have nothing but numbers are left out.
fn within_each(ranges: &[IndexRange]) -> Vec<IndexRange> {
    let mut out = Vec::new();
    for range in ranges.iter().filter(|r| r.equal.len() > 1 || r.equal.len() == 1 && (r.lower.is_some() || r.upper.is_some())) {
        let mut within = range.clone();
        within.equal.remove(0);
        within.null_equal.iter_mut().chain(&mut within.lists_from).for_each(|at| *at = at.saturating_sub(1));
        out.push(within);
    }
    out
}

fn column_names(table: &TableDescriptor, ids: &[u32]) -> Vec<String> {
    let unlisted = |id: u32| if id == crate::catalog::xmin::XMIN_COLUMN { "xmin" } else { "?" };
    ids.iter().map(|id| table.column(*id).map_or(unlisted(*id), |c| c.name.as_str()).to_owned()).collect()
}

fn lock_name(lock: &RowLock) -> String {
    use meridian_txn::api::{LockStrength, LockWait};
    let strength = match lock.strength {
        LockStrength::KeyShare => "For Key Share",
        LockStrength::Share => "For Share",
        LockStrength::NoKeyUpdate => "For No Key Update",
        LockStrength::Update => "For Update",
    };
    match lock.wait {
        LockWait::NoWait => format!("{strength} Nowait"),
        LockWait::SkipLocked => format!("{strength} Skip Locked"),
        LockWait::Block(_) => strength.to_owned(),
    }
}

fn optional(properties: &mut Vec<(String, String)>, key: &str, e: Option<&Expr>, p: &Printer<'_>, names: &[String]) {
    if let Some(e) = e {
        properties.push((key.to_owned(), p.top(e, names)));
    }
}

fn describe<'p>(plan: &'p Plan, p: &Printer<'_>, verbose: bool) -> Entry<'p> {
    let mut e = describe_node(plan, p);
    if verbose {
        e.properties.insert(0, ("Output".to_owned(), p.outputs(&plan.columns).join(", ")));
    }
    e
}

fn describe_node<'p>(plan: &'p Plan, p: &Printer<'_>) -> Entry<'p> {
    let mut properties = Vec::new();
    let one = |title: &str, properties, child: &'p Plan| Entry { title: title.to_owned(), properties, children: vec![(None, child)] };
    match &plan.node {
        Node::OneRow => Entry { title: "Result".into(), properties, children: vec![] },
        Node::Empty => Entry { title: "Result".into(), properties: vec![("One-Time Filter".into(), "false".into())], children: vec![] },
        Node::Values { .. } => Entry { title: "Values Scan".into(), properties, children: vec![] },
        Node::Scan(scan) => {
            let (title, properties) = scan_entry(scan, p, &[]);
            Entry { title, properties, children: vec![] }
        }
        Node::SystemScan { table, filter, .. } => {
            optional(&mut properties, "Filter", filter.as_ref(), p, &names(plan));
            Entry { title: format!("System Scan on {table}"), properties, children: vec![] }
        }
        Node::FunctionScan { function, args, .. } => {
            let (name, call) = p.call(*function, args, &[]);
            properties.push(("Function Call".into(), call));
            Entry { title: format!("Function Scan on {name}"), properties, children: vec![] }
        }
        Node::Filter { input, predicate } => {
            properties.push(("Filter".into(), p.top(predicate, &names(input))));
            one("Filter", properties, input)
        }
        Node::Project { input, exprs } => {
            // Columns merely picked are no news.
            let computed: Vec<Expr> = exprs.iter().filter(|e| !matches!(e, Expr::Column { .. })).cloned().collect();
            if !computed.is_empty() {
                properties.push(("Render".into(), p.list(&computed, &names(input))));
            }
            one("Project", properties, input)
        }
        Node::ProjectSet { input, .. } => one("ProjectSet", properties, input),
        Node::Sort { input, keys, limit } => {
            properties.push(("Sort Key".into(), p.keys(keys, &names(input))));
            optional(&mut properties, "Top", limit.as_ref(), p, &[]);
            one("Sort", properties, input)
        }
        Node::Limit { input, limit, offset, with_ties } => {
            optional(&mut properties, "Count", limit.as_ref(), p, &[]);
            optional(&mut properties, "Offset", offset.as_ref(), p, &[]);
            if with_ties.is_some() {
                properties.push(("With Ties".into(), "true".into()));
            }
            one("Limit", properties, input)
        }
        Node::Distinct { input } => one("HashAggregate", vec![("Group Key".into(), names(input).join(", "))], input),
        Node::DistinctOn { input, keys } => one("Unique", vec![("Key".into(), p.list(keys, &names(input)))], input),
        Node::Aggregate(a) => aggregate_entry(a, p),
        Node::Window { input, partition, order, calls } => {
            let own = names(input);
            if !partition.is_empty() {
                properties.push(("Partition By".into(), p.list(partition, &own)));
            }
            if !order.is_empty() {
                properties.push(("Order By".into(), p.keys(order, &own)));
            }
            let shown = |call: &super::node::WindowCall| match call.as_routine_call() {
                Some(call) => p.expr(&call, &own),
                None => format!("{}({})", call.function.0.name, p.list(&call.args, &own)),
            };
            properties.push(("Functions".into(), calls.iter().map(shown).collect::<Vec<_>>().join(", ")));
            one("WindowAgg", properties, input)
        }
        Node::HashJoin { left, right, kind, left_keys, right_keys, residual } => {
            let (l, r) = (names(left), names(right));
            let keys: Vec<String> =
                left_keys.iter().zip(right_keys).map(|(a, b)| format!("({} = {})", p.expr(a, &l), p.expr(b, &r))).collect();
            properties.push(("Hash Cond".into(), keys.join(" AND ")));
            optional(&mut properties, "Join Filter", residual.as_ref(), p, &both(left, &r));
            Entry { title: format!("Hash{} Join", kind_name(*kind)), properties, children: vec![(None, left), (None, right)] }
        }
        Node::MergeJoin { left, right, kind, left_keys, right_keys, residual } => {
            let (l, r) = (names(left), names(right));
            let keys: Vec<String> =
                left_keys.iter().zip(right_keys).map(|(a, b)| format!("({} = {})", p.expr(&a.expr, &l), p.expr(&b.expr, &r))).collect();
            properties.push(("Merge Cond".into(), keys.join(" AND ")));
            optional(&mut properties, "Join Filter", residual.as_ref(), p, &both(left, &r));
            Entry { title: format!("Merge{} Join", kind_name(*kind)), properties, children: vec![(None, left), (None, right)] }
        }
        Node::LookupJoin { left, kind, lookup, residual } => {
            let (title, scan) = scan_entry(lookup, p, &names(left));
            properties.push(("Lookup".into(), title));
            properties
                .extend(scan.into_iter().map(|(k, v)| (k.replace("Index Cond", "Lookup Cond").replace("Filter", "Lookup Filter"), v)));
            let own = lookup.table.table().map_or_else(Vec::new, |t| column_names(t, &lookup.columns));
            optional(&mut properties, "Join Filter", residual.as_ref(), p, &both(left, &own));
            Entry { title: format!("Lookup{} Join", kind_name(*kind)), properties, children: vec![(None, left)] }
        }
        Node::NestedLoop { left, right, kind, predicate, lateral } => {
            optional(&mut properties, "Join Filter", predicate.as_ref(), p, &both(left, &names(right)));
            if *lateral {
                properties.push(("Lateral".into(), "true".into()));
            }
            let title =
                if kind_name(*kind).is_empty() { "Nested Loop".to_owned() } else { format!("Nested Loop{} Join", kind_name(*kind)) };
            Entry { title, properties, children: vec![(None, left), (None, right)] }
        }
        Node::Append { inputs } => Entry { title: "Append".into(), properties, children: inputs.iter().map(|i| (None, i)).collect() },
        Node::SetOp { left, right, kind, all } => {
            let name = match kind {
                SetOpKind::Union => "Union",
                SetOpKind::Intersect => "Intersect",
                SetOpKind::Except => "Except",
            };
            Entry {
                title: format!("SetOp {name}{}", if *all { " All" } else { "" }),
                properties,
                children: vec![(None, left), (None, right)],
            }
        }
        Node::With { ctes, body } => {
            let mut children: Vec<(Option<String>, &Plan)> = ctes.iter().map(|c| (Some(format!("CTE {}", c.name)), &c.plan)).collect();
            children.push((None, body));
            Entry { title: "With".into(), properties, children }
        }
        Node::CteScan { .. } => Entry { title: "CTE Scan".into(), properties, children: vec![] },
        Node::RecursiveUnion { base, step, distinct, .. } => {
            if *distinct {
                properties.push(("Distinct".into(), "true".into()));
            }
            Entry { title: "Recursive Union".into(), properties, children: vec![(None, base), (None, step)] }
        }
        Node::WorkTable { .. } => Entry { title: "WorkTable Scan".into(), properties, children: vec![] },
        Node::LockRows { input, targets, .. } => {
            let list: Vec<String> = targets.iter().map(|t| format!("{} {}", t.table.name, lock_name(&t.lock))).collect();
            properties.push(("Lock".into(), list.join(", ")));
            one("LockRows", properties, input)
        }
        Node::Insert(i) => {
            if let Some(conflict) = &i.conflict {
                properties.push(("Conflict Resolution".into(), if conflict.update.is_some() { "UPDATE".into() } else { "NOTHING".into() }));
                if let Some(table) = i.table.table()
                    && !conflict.arbiters.is_empty()
                {
                    let arbiters: Vec<&str> =
                        table.all_indexes().filter(|x| conflict.arbiters.contains(&x.id)).map(|x| x.name.as_str()).collect();
                    properties.push(("Conflict Arbiter Indexes".into(), arbiters.join(", ")));
                }
            }
            one(&format!("Insert on {}", i.table.name), properties, &i.source)
        }
        Node::Update(u) => {
            let own = names(&u.source);
            let set: Vec<String> = u
                .assignments
                .iter()
                .map(|(id, e)| {
                    format!("{} = {}", u.table.table().and_then(|t| t.column(*id)).map_or("?", |c| c.name.as_str()), p.expr(e, &own))
                })
                .collect();
            properties.push(("Set".into(), set.join(", ")));
            one(&format!("Update on {}", u.table.name), properties, &u.source)
        }
        Node::Delete(d) => one(&format!("Delete on {}", d.table.name), properties, &d.source),
        Node::Merge(m) => one(&format!("Merge on {}", m.table.name), properties, &m.source),
    }
}

fn aggregate_entry<'p>(a: &'p Aggregate, p: &Printer<'_>) -> Entry<'p> {
    let own = names(&a.input);
    let mut properties = Vec::new();
    let title = match (a.groups.is_empty() && a.sets.is_empty(), a.sorted, a.phase == AggregatePhase::Final) {
        (true, _, true) => "Finalize Aggregate",
        (true, _, false) => "Aggregate",
        (false, true, _) => "GroupAggregate",
        (false, false, true) => "Finalize HashAggregate",
        (false, false, false) => "HashAggregate",
    };
    if !a.groups.is_empty() {
        if a.sets.is_empty() {
            properties.push(("Group Key".to_owned(), p.list(&a.groups, &own)));
        } else {
            for set in &a.sets {
                let keys: Vec<Expr> = set.iter().filter_map(|n| a.groups.get(*n).cloned()).collect();
                properties.push(("Group Key".to_owned(), if keys.is_empty() { "()".to_owned() } else { p.list(&keys, &own) }));
            }
        }
    }
    if a.phase == AggregatePhase::Complete && !a.calls.is_empty() {
        properties.push(("Aggregates".to_owned(), a.calls.iter().map(|c| p.aggregate(c, &own)).collect::<Vec<_>>().join(", ")));
    }
    Entry { title: title.to_owned(), properties, children: vec![(None, &a.input)] }
}
