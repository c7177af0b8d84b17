//! Parses the library crates of a workspace into modules, definitions and imports, as a debug build without tests sees them.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};
use proc_macro2::TokenStream;
use syn::{Attribute, Ident, Item, ItemImpl, ItemMacro, ItemMod, Meta, UseTree};

use crate::macros;

/// An index into [`Workspace::modules`].
pub type ModuleId = usize;
/// An index into [`Workspace::definitions`].
pub type ItemId = usize;
pub type Scope = BTreeMap<(Namespace, String), Binding>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Namespace {
    Type,
    Value,
    Macro,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Visibility {
    Private,
    /// `pub(crate)`, `pub(super)` or `pub(in …)`.
    Restricted,
    Public,
}

impl Visibility {
    pub fn of(written: &syn::Visibility) -> Self {
        match written {
            syn::Visibility::Public(_) => Visibility::Public,
            syn::Visibility::Restricted(_) => Visibility::Restricted,
            syn::Visibility::Inherited => Visibility::Private,
        }
    }
}

/// What a name refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    Module(ModuleId),
    Item(ItemId),
    /// Anything else, such as an item of a dependency, by the last two segments of its path.
    External {
        parent: String,
        name: String,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Binding {
    pub target: Target,
    pub visibility: Visibility,
}

pub struct Import {
    pub path: Vec<String>,
    /// `None` for a glob.
    pub name: Option<String>,
    pub visibility: Visibility,
}

#[derive(Default)]
pub struct Module {
    pub parent: Option<ModuleId>,
    pub root: ModuleId,
    pub defined: Scope,
    pub imports: Vec<Import>,
    /// The defined and the imported names.
    pub scope: Scope,
}

pub struct Definition {
    pub name: String,
    pub module: ModuleId,
    pub item: Item,
}

#[derive(Default)]
pub struct Workspace {
    /// The root module of each crate.
    pub crates: BTreeMap<String, ModuleId>,
    pub modules: Vec<Module>,
    pub definitions: Vec<Definition>,
    pub impls: Vec<(ModuleId, ItemImpl)>,
    /// The rules of the latest macro of each name in the crate that is being read.
    macros: BTreeMap<String, TokenStream>,
}

impl Workspace {
    /// Reads every member with a `src/lib.rs`, except those in `tests`.
    pub fn read(root: &Path) -> Result<Self> {
        let mut workspace = Workspace::default();
        let manifest = read_file(&root.join("Cargo.toml"))?;
        let members = between(&manifest, "\nmembers = [", ']').context("Cargo.toml lists no members")?;
        for member in members.split('"').skip(1).step_by(2).filter(|member| !member.starts_with("tests")) {
            let directory = root.join(member).join("src");
            if !directory.join("lib.rs").exists() {
                continue;
            }
            let manifest = read_file(&root.join(member).join("Cargo.toml"))?;
            let name = between(&manifest, "\nname = \"", '"').with_context(|| format!("{member} has no package name"))?;
            let module = workspace.modules.len();
            workspace.modules.push(Module { root: module, ..Module::default() });
            workspace.crates.insert(name.replace('-', "_"), module);
            workspace.macros.clear();
            workspace.add_file(module, &directory.join("lib.rs"), &directory)?;
        }
        workspace.resolve_imports()?;
        Ok(workspace)
    }

    /// `directory` holds the files of the module's children.
    fn add_file(&mut self, module: ModuleId, file: &Path, directory: &Path) -> Result<()> {
        let parsed = syn::parse_file(&read_file(file)?).with_context(|| format!("parsing {}", file.display()))?;
        if !is_compiled(&parsed.attrs) {
            return Ok(());
        }
        self.add_items(module, parsed.items, directory).with_context(|| format!("in {}", file.display()))
    }

    fn add_items(&mut self, module: ModuleId, items: Vec<Item>, directory: &Path) -> Result<()> {
        for item in items {
            match item {
                Item::Mod(child) if is_compiled(&child.attrs) => self.add_module(module, child, directory)?,
                Item::Macro(call) if is_compiled(&call.attrs) => self.add_macro(module, call, directory)?,
                Item::Impl(block) if is_compiled(&block.attrs) => self.impls.push((module, block)),
                Item::Use(import) if is_compiled(&import.attrs) => {
                    add_imports(&import.tree, Vec::new(), Visibility::of(&import.vis), &mut self.modules[module].imports);
                }
                other => {
                    if let Some((key, visibility)) = declared_name(&other) {
                        self.define(module, key, visibility, other);
                    }
                }
            }
        }
        Ok(())
    }

    fn define(&mut self, module: ModuleId, key: (Namespace, String), visibility: Visibility, item: Item) {
        let target = Target::Item(self.definitions.len());
        self.definitions.push(Definition { name: key.1.clone(), module, item });
        self.modules[module].defined.insert(key, Binding { target, visibility });
    }

    fn add_module(&mut self, parent: ModuleId, declaration: ItemMod, directory: &Path) -> Result<()> {
        let (name, module, root) = (declaration.ident.to_string(), self.modules.len(), self.modules[parent].root);
        self.modules.push(Module { parent: Some(parent), root, ..Module::default() });
        let binding = Binding { target: Target::Module(module), visibility: Visibility::of(&declaration.vis) };
        let directory = directory.join(name.trim_start_matches("r#"));
        self.modules[parent].defined.insert((Namespace::Type, name), binding);
        if let Some((_, items)) = declaration.content {
            return self.add_items(module, items, &directory);
        }
        let file = directory.with_extension("rs");
        let file = if file.exists() { file } else { directory.join("mod.rs") };
        self.add_file(module, &file, &directory)
    }

    /// Adds the definition of a macro, or the items of a call. Ignores calls of macros from other crates.
    fn add_macro(&mut self, module: ModuleId, call: ItemMacro, directory: &Path) -> Result<()> {
        if let Some(name) = call.ident.as_ref().map(Ident::to_string) {
            self.macros.insert(name.clone(), call.mac.tokens.clone());
            if has_attribute(&call.attrs, "macro_export") {
                let root = self.modules[module].root;
                self.define(root, (Namespace::Macro, name), Visibility::Public, Item::Macro(call));
            }
            return Ok(());
        }
        let name = call.mac.path.get_ident().map(Ident::to_string).unwrap_or_default();
        let Some(rules) = self.macros.get(&name) else { return Ok(()) };
        let expanded = macros::expand(rules.clone(), call.mac.tokens).with_context(|| format!("no rule of {name}! matches"))?;
        let parsed = syn::parse2::<syn::File>(expanded).with_context(|| format!("parsing the expansion of {name}!"))?;
        self.add_items(module, parsed.items, directory)
    }
}

fn read_file(file: &Path) -> Result<String> {
    std::fs::read_to_string(file).with_context(|| format!("reading {}", file.display()))
}

fn between<'t>(text: &'t str, start: &str, end: char) -> Option<&'t str> {
    Some(text.split_once(start)?.1.split_once(end)?.0)
}

pub fn has_attribute(attributes: &[Attribute], name: &str) -> bool {
    attributes.iter().any(|attribute| attribute.path().is_ident(name))
}

/// False for what only tests or only optimized builds compile.
pub fn is_compiled(attributes: &[Attribute]) -> bool {
    !attributes.iter().any(|attribute| match &attribute.meta {
        Meta::List(list) if list.path.is_ident("cfg") => {
            let condition = list.tokens.to_string().replace(' ', "");
            condition == "test" || condition.starts_with("all(test,") || condition == "not(debug_assertions)"
        }
        _ => false,
    })
}

fn declared_name(item: &Item) -> Option<((Namespace, String), Visibility)> {
    let (attributes, visibility, name, namespace) = match item {
        Item::Struct(item) => (&item.attrs, &item.vis, &item.ident, Namespace::Type),
        Item::Enum(item) => (&item.attrs, &item.vis, &item.ident, Namespace::Type),
        Item::Union(item) => (&item.attrs, &item.vis, &item.ident, Namespace::Type),
        Item::Trait(item) => (&item.attrs, &item.vis, &item.ident, Namespace::Type),
        Item::Type(item) => (&item.attrs, &item.vis, &item.ident, Namespace::Type),
        Item::Fn(item) => (&item.attrs, &item.vis, &item.sig.ident, Namespace::Value),
        Item::Const(item) => (&item.attrs, &item.vis, &item.ident, Namespace::Value),
        Item::Static(item) => (&item.attrs, &item.vis, &item.ident, Namespace::Value),
        _ => return None,
    };
    is_compiled(attributes).then(|| ((namespace, name.to_string()), Visibility::of(visibility)))
}

fn add_imports(tree: &UseTree, mut path: Vec<String>, visibility: Visibility, imports: &mut Vec<Import>) {
    let (last, rename) = match tree {
        UseTree::Name(leaf) => (&leaf.ident, None),
        UseTree::Rename(leaf) => (&leaf.ident, Some(leaf.rename.to_string())),
        UseTree::Glob(_) => {
            imports.push(Import { path, name: None, visibility });
            return;
        }
        UseTree::Path(step) => {
            path.push(step.ident.to_string());
            add_imports(&step.tree, path, visibility, imports);
            return;
        }
        UseTree::Group(group) => {
            for tree in &group.items {
                add_imports(tree, path.clone(), visibility, imports);
            }
            return;
        }
    };
    if last != "self" {
        path.push(last.to_string());
    }
    if let Some(name) = rename.or_else(|| path.last().cloned()).filter(|name| name != "_") {
        imports.push(Import { path, name: Some(name), visibility });
    }
}
