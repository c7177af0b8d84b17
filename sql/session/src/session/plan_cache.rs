//! Plans by statement text.
//!
//! An entry serves any session of this gateway for which everything that planning depended on is the same: the text, the declared parameter types, the
//! settings in [`PlanKey::environment`], and the entries of the catalog that were read ([`Planned::fits`]). So a schema change invalidates only the plans
//! that used what it changes. The cache is bounded; the oldest entries go first.
//!
//! [`Templates`] knows which texts need no parsing, because they, or a text that differs only in its literals, have been planned before: see `auto_parameterize`.

use std::hash::{BuildHasher, Hash, Hasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use equivalent::Equivalent;
use indexmap::IndexMap;
use parking_lot::Mutex;

use super::api::Field;
use super::cumulative::PlanIdentity;
use super::planning::custom_plan::CustomPlans;
use super::planning::named_statements::BYTES_PER_TEXT_BYTE;
use crate::catalog::descriptor::Oid;
use crate::catalog::objects::Kind;
use crate::catalog::snapshot::{Basis, CatalogSnapshot};
use crate::catalog::uses::{Use, Uses};
use crate::exec::CompiledPlan;
use crate::front::Parsed;
use crate::grammar::template::{Literal, Template};
use crate::plan::node::Node;
use crate::plan::{Prepared, walk};
use crate::types::DataType;

/// Plans kept per gateway.
const CAPACITY: usize = 2048;
/// Texts longer than this are planned each time: generated INSERTs of a million rows must not fill the cache.
const MAX_TEXT_BYTES: usize = 16 * 1024;
/// The approximate bytes of a plan, for each byte of its text.
const PLAN_BYTES_PER_TEXT_BYTE: usize = 40;
/// Templates that are remembered from their first coming to their second; a later one may take the place of an earlier one.
const SEEN: usize = 4096;

/// What a plan is found by.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PlanKey {
    /// Statement text.
    pub text: Arc<str>,
    /// Parameter types that the client declared.
    pub declared: Vec<Option<DataType>>,
    /// Database, user, search path and the settings that literals are read by.
    pub environment: Arc<str>,
    /// 0, or the catalog of a transaction that has changed what the statement is about.
    own: u64,
}

impl PlanKey {
    /// For plans that all sessions may use.
    pub fn new(text: &str, declared: &[Option<DataType>], environment: &Arc<str>) -> Self {
        PlanKey { text: Arc::from(text), declared: declared.to_vec(), environment: environment.clone(), own: 0 }
    }
}

/// A statement ready to run.
#[derive(Debug)]
pub(crate) struct Planned {
    /// The plan.
    pub prepared: Prepared,
    /// Whether it may begin on a thread that others need.
    pub light: bool,
    /// Types of all parameters.
    pub parameters: Vec<DataType>,
    /// Result columns (formats are text; Bind sets its own), `None` if it returns no rows.
    pub fields: Option<Arc<[Field]>>,
    /// The settings it was made under.
    pub environment: Arc<str>,
    /// The relations that were looked up for it.
    pub relations: Arc<[Oid]>,
    /// The relations that it names, reads or writes. A `regclass` constant is not among them.
    pub(super) in_use: Arc<[Oid]>,
    /// The tables of which it reads every column.
    pub whole_rows: Arc<[Oid]>,
    /// Whether it reads a vector index.
    pub searches_vectors: bool,
    /// Plans for particular values of the parameters.
    pub custom_plans: CustomPlans,
    /// The row of its `WHERE CURRENT OF`, if other transactions may have deleted that.
    pub(super) unlocked_row: Option<Box<super::portal::current_row::UnlockedRow>>,
    /// What statement statistics know it by.
    pub(super) identity: PlanIdentity,
    /// What the executor has derived from it, at its first run.
    compiled: OnceLock<Arc<CompiledPlan>>,
    buffered_bytes: OnceLock<Option<usize>>,
    /// What was looked at in the catalog.
    basis: Basis,
    /// The last catalog that was found to be no different there.
    fits: AtomicU64,
}

impl Planned {
    /// A plan that was made with a catalog, and what was looked at there.
    pub fn new(
        prepared: Prepared,
        light: bool,
        parameters: Vec<DataType>,
        fields: Option<Arc<[Field]>>,
        environment: Arc<str>,
        (catalog, uses): (&CatalogSnapshot, &Uses),
    ) -> Self {
        Planned {
            in_use: relations_in_use(&prepared),
            searches_vectors: crate::plan::walk::any_node(
                &prepared.plan,
                &mut |part| matches!(&part.node, crate::plan::node::Node::Scan(scan) if scan.vector_index().is_some()),
            ),
            whole_rows: prepared.asked.whole_rows(catalog).collect(),
            prepared,
            light,
            parameters,
            fields,
            environment,
            relations: uses.iter().filter_map(|one| if let Use::Object(Kind::Relation, oid) = one { Some(*oid) } else { None }).collect(),
            custom_plans: CustomPlans::default(),
            unlocked_row: None,
            identity: PlanIdentity::default(),
            compiled: OnceLock::new(),
            buffered_bytes: OnceLock::new(),
            basis: catalog.basis(uses),
            fits: AtomicU64::new(catalog.version),
        }
    }

    pub(super) fn compiled(&self) -> &Arc<CompiledPlan> {
        self.compiled.get_or_init(|| Arc::new(CompiledPlan::new(&self.prepared.plan)))
    }

    /// The estimated memory of its operators. `None` if none of them buffers rows.
    pub(super) fn buffered_bytes(&self) -> Option<usize> {
        *self.buffered_bytes.get_or_init(|| super::limits::memory_admission::buffered_bytes(&self.prepared.plan))
    }

    /// Whether the same plan would come of planning with `catalog`.
    pub fn fits(&self, catalog: &CatalogSnapshot) -> bool {
        if self.fits.load(Ordering::Relaxed) == catalog.version {
            return true;
        }
        let fits = catalog.supports(&self.basis);
        if fits {
            self.fits.store(catalog.version, Ordering::Relaxed);
        }
        fits
    }
}

fn relations_in_use(prepared: &Prepared) -> Arc<[Oid]> {
    let mut found = prepared.relations.clone();
    walk::any_node(&prepared.plan, &mut |plan| {
        found.extend(match &plan.node {
            Node::Scan(scan) | Node::LookupJoin { lookup: scan, .. } => Some(scan.table.id),
            Node::Insert(insert) => Some(insert.table.id),
            _ => None,
        });
        false
    });
    found.into()
}

/// The cache.
#[derive(Debug, Default)]
pub(crate) struct PlanCache {
    entries: Mutex<IndexMap<PlanKey, Arc<Planned>, rustc_hash::FxBuildHasher>>,
    /// Which texts need no parsing.
    pub templates: Templates,
}

impl PlanCache {
    /// The plan for `key`, if it fits `catalog`.
    pub fn get(&self, key: &mut PlanKey, catalog: &CatalogSnapshot) -> Option<Arc<Planned>> {
        if key.text.len() > MAX_TEXT_BYTES {
            return None;
        }
        let shared = self.entries.lock().get(key).cloned();
        if let Some(planned) = shared.filter(|planned| planned.fits(catalog)) {
            return Some(planned);
        }
        if !catalog.is_own() {
            return None;
        }
        key.own = catalog.version;
        let own = self.entries.lock().get(key).cloned();
        key.own = 0;
        own
    }

    /// Keeps a plan that was made with `catalog`.
    pub fn insert(&self, mut key: PlanKey, planned: Arc<Planned>, catalog: &CatalogSnapshot) {
        if key.text.len() > MAX_TEXT_BYTES || !planned.prepared.cacheable {
            return;
        }
        if planned.basis.private {
            key.own = catalog.version;
        }
        let mut entries = self.entries.lock();
        if entries.len() >= CAPACITY && !entries.contains_key(&key) {
            // Insertion order: the oldest eighth goes. Plans in use live on in their sessions.
            entries.drain(..CAPACITY / 8);
        }
        entries.insert(key, planned);
    }

    /// Entries now.
    pub fn entries(&self) -> usize {
        self.entries.lock().len()
    }

    /// Keeps the newest plans that take about `bytes`, and as much of templates.
    pub fn shrink_to(&self, bytes: usize) {
        keep_newest(&self.entries, bytes, |key| key.text.len() * PLAN_BYTES_PER_TEXT_BYTE);
        keep_newest(&self.templates.known, bytes, |key| key.text.len() * BYTES_PER_TEXT_BYTE);
    }
}

fn keep_newest<K, V>(entries: &Mutex<IndexMap<K, V, rustc_hash::FxBuildHasher>>, bytes_max: usize, bytes_of: impl Fn(&K) -> usize) {
    let (mut entries, mut bytes) = (entries.lock(), 0);
    let newest_evicted = entries.keys().rposition(|key| {
        bytes += bytes_of(key);
        bytes > bytes_max
    });
    if let Some(position) = newest_evicted {
        entries.drain(..=position);
    }
}

/// What is known of texts that differ only in their literals.
#[derive(Debug)]
pub(crate) struct Templates {
    /// What was found out: [`Found::Plan`] and [`Found::Never`].
    known: Mutex<IndexMap<TemplateKey, Found, rustc_hash::FxBuildHasher>>,
    /// Hashes of templates that came once, each in its place.
    seen: Box<[AtomicU64]>,
}

/// What is known of a template.
#[derive(Clone, Debug)]
pub(crate) enum Found {
    /// It has not come before, as far as anybody remembers.
    New,
    /// It has, and nobody has found out more.
    Again,
    /// This statement serves all its texts.
    Plan(Arc<TemplatePlan>),
    /// Each of its texts needs a plan of its own; or the one text that it is, each time a new one.
    Never,
}

/// A planned statement with parameters where a template has literals.
#[derive(Debug)]
pub(crate) struct TemplatePlan {
    /// Its plan for values like most.
    pub planned: Arc<Planned>,
    /// The statement, for others.
    pub statement: Parsed,
    /// Types that its parameters have by themselves.
    pub types: Vec<Option<DataType>>,
}

#[derive(Debug, PartialEq, Eq)]
struct TemplateKey {
    text: Box<str>,
    signs: u64,
    types: Box<[Option<DataType>]>,
    environment: Arc<str>,
}

/// The key of a template without a copy of it.
struct Looked<'a>(&'a Template, &'a str);

fn hash_template<H: Hasher>((text, signs): (&str, u64), types: impl Iterator<Item = Option<DataType>>, environment: &str, state: &mut H) {
    text.hash(state);
    signs.hash(state);
    types.for_each(|ty| ty.hash(state));
    environment.hash(state);
}

impl Hash for TemplateKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        hash_template((&self.text, self.signs), self.types.iter().copied(), &self.environment, state);
    }
}

impl Hash for Looked<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        hash_template((&self.0.text, self.0.signs), self.0.literals.iter().map(Literal::ty), self.1, state);
    }
}

impl Equivalent<TemplateKey> for Looked<'_> {
    fn equivalent(&self, key: &TemplateKey) -> bool {
        let Looked(template, environment) = self;
        (&*template.text, template.signs) == (&*key.text, key.signs)
            && **environment == *key.environment
            && template.literals.iter().map(Literal::ty).eq(key.types.iter().copied())
    }
}

impl Default for Templates {
    fn default() -> Self {
        Templates { known: Mutex::default(), seen: (0..SEEN).map(|_| AtomicU64::new(0)).collect() }
    }
}

impl Templates {
    /// What a text that comes now is known by, and what is known of it: its template, or itself if its literals matter to its plan.
    pub fn find(&self, text: &str, environment: &str) -> (Option<Template>, Found) {
        for template in [Template::of, Template::whole] {
            if let Some(template) = template(text) {
                match self.look(&template, environment) {
                    Found::Never => {}
                    known => return (Some(template), known),
                }
            }
        }
        (None, Found::Never)
    }

    /// What is known of a template that comes now.
    fn look(&self, template: &Template, environment: &str) -> Found {
        let looked = Looked(template, environment);
        if let Some(known) = self.known.lock().get(&looked) {
            return known.clone();
        }
        let hash = rustc_hash::FxBuildHasher.hash_one(&looked);
        let before = self.seen[hash as usize % SEEN].swap(hash, Ordering::Relaxed);
        if before == hash { Found::Again } else { Found::New }
    }

    /// Keeps what was found out about a template, but for plans that only one transaction can use.
    pub fn keep(&self, template: &Template, environment: &Arc<str>, found: Found) {
        match &found {
            Found::Plan(plan) if plan.planned.basis.private => return,
            Found::Plan(_) | Found::Never => {}
            Found::New | Found::Again => return,
        }
        let types = template.literals.iter().map(Literal::ty).collect();
        let key = TemplateKey { text: template.text.as_str().into(), signs: template.signs, types, environment: environment.clone() };
        let mut known = self.known.lock();
        if known.len() >= CAPACITY && !known.contains_key(&key) {
            known.drain(..CAPACITY / 8);
        }
        known.insert(key, found);
    }
}
