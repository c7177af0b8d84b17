//! Resolves imports and paths.
//!
//! Imports depend on each other in any order. So each module's scope is computed again from the scopes of the others until none changes.
//! As in the compiler, a definition hides an import of the same name, and a named import hides a glob.

use anyhow::{Result, bail};

use crate::source::{Binding, Import, ItemId, ModuleId, Namespace, Scope, Target, Visibility, Workspace};

/// Each round resolves at least one more step of every chain of re-exports.
const ROUNDS_MAX: usize = 100;

impl Workspace {
    pub fn resolve_imports(&mut self) -> Result<()> {
        for module in &mut self.modules {
            module.scope = module.defined.clone();
        }
        for _ in 0..ROUNDS_MAX {
            let mut is_settled = true;
            for module in 0..self.modules.len() {
                let scope = self.next_scope(module);
                is_settled &= scope == self.modules[module].scope;
                self.modules[module].scope = scope;
            }
            if is_settled {
                return Ok(());
            }
        }
        bail!("the imports are not resolved after {ROUNDS_MAX} rounds")
    }

    fn next_scope(&self, module: ModuleId) -> Scope {
        let (mut scope, imports) = (Scope::new(), &self.modules[module].imports);
        for import in imports.iter().filter(|import| import.name.is_none()) {
            self.add_glob(module, import, &mut scope);
        }
        for import in imports {
            let Some(name) = &import.name else { continue };
            for namespace in [Namespace::Type, Namespace::Value, Namespace::Macro] {
                let Some(Binding { target, visibility }) = self.resolve(module, &import.path, namespace) else { continue };
                scope.insert((namespace, name.clone()), Binding { target, visibility: visibility.min(import.visibility) });
            }
        }
        scope.extend(self.modules[module].defined.clone());
        scope
    }

    fn add_glob(&self, module: ModuleId, import: &Import, scope: &mut Scope) {
        let Some(Binding { target: Target::Module(source), .. }) = self.resolve(module, &import.path, Namespace::Type) else { return };
        let least = self.least_visible(module, source);
        for (key, binding) in self.modules[source].scope.iter().filter(|(_, binding)| binding.visibility >= least) {
            let visibility = binding.visibility.min(import.visibility);
            if scope.get(key).is_none_or(|other| other.visibility < visibility) {
                scope.insert(key.clone(), Binding { target: binding.target.clone(), visibility });
            }
        }
    }

    /// The lowest visibility with which a name in `source` is visible in `module`.
    fn least_visible(&self, module: ModuleId, source: ModuleId) -> Visibility {
        if std::iter::successors(Some(module), |&inner| self.modules[inner].parent).any(|outer| outer == source) {
            Visibility::Private
        } else if self.modules[module].root == self.modules[source].root {
            Visibility::Restricted
        } else {
            Visibility::Public
        }
    }

    /// Resolves a path that is written in `module`. External names are all in the namespace of types.
    fn resolve(&self, module: ModuleId, path: &[String], namespace: Namespace) -> Option<Binding> {
        let (name, prefix) = path.split_last()?;
        let external = |parent: String| (namespace == Namespace::Type).then(|| public(Target::External { parent, name: name.clone() }));
        if prefix.is_empty() {
            let root = self.crates.get(name).filter(|_| namespace == Namespace::Type).map(|root| public(Target::Module(*root)));
            return self.look_up(module, name, namespace).or(root).or_else(|| external(String::new()));
        }
        match self.resolve(module, prefix, Namespace::Type)?.target {
            Target::Module(outer) => {
                self.look_up(outer, name, namespace).filter(|binding| binding.visibility >= self.least_visible(module, outer))
            }
            Target::Item(outer) => external(self.definitions[outer].name.clone()),
            Target::External { name: outer, .. } => external(outer),
        }
    }

    fn look_up(&self, module: ModuleId, name: &str, namespace: Namespace) -> Option<Binding> {
        let found = match (namespace, name) {
            (Namespace::Type, "self") => module,
            (Namespace::Type, "super") => self.modules[module].parent?,
            (Namespace::Type, "crate") => self.modules[module].root,
            _ => return self.modules[module].scope.get(&(namespace, name.to_owned())).cloned(),
        };
        Some(public(Target::Module(found)))
    }

    /// What the path of a type or a trait refers to.
    pub fn target_of(&self, module: ModuleId, path: &syn::Path) -> Option<Target> {
        let names: Vec<String> = path.segments.iter().map(|segment| segment.ident.to_string()).collect();
        self.resolve(module, &names, Namespace::Type).map(|binding| binding.target)
    }

    /// Like [`Self::target_of`], for definitions in the workspace only.
    pub fn item_of(&self, module: ModuleId, path: &syn::Path) -> Option<ItemId> {
        match self.target_of(module, path)? {
            Target::Item(item) => Some(item),
            Target::Module(_) | Target::External { .. } => None,
        }
    }
}

fn public(target: Target) -> Binding {
    Binding { target, visibility: Visibility::Public }
}
