//! Describes each item that a public path reaches.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, Result, anyhow};
use syn::punctuated::Punctuated;
use syn::{Attribute, Field, Fields, ImplItem, Item, ItemEnum, ItemImpl, ItemStruct, ItemTrait, Token, TraitItem, Type};

use crate::listing::{Entry, Listing, Members};
use crate::signature::{Printer, type_arguments};
use crate::source::{ItemId, ModuleId, Target, Visibility, Workspace, has_attribute, is_compiled};

/// `syn` parses and drops nested expressions recursively.
const STACK_BYTES: usize = 64 << 20;

/// Crates with a module that is public only because other crates of the workspace use it. No release has offered these.
const INTERNAL_MODULES: [(&str, &str); 1] = [("meridian_clock", "thresholds")];

/// Pairs of a public name and the different name of its definition.
pub type Renames = BTreeSet<(String, String)>;

/// The public items of some crates.
pub struct Api {
    pub crates: BTreeMap<String, Listing>,
    pub renames: Renames,
}

impl Api {
    /// Reads the crates `names` of the workspace in `root`.
    pub fn read(root: &Path, names: &[&str]) -> Result<Api> {
        std::thread::scope(|scope| -> Result<Api> {
            let reader = std::thread::Builder::new().stack_size(STACK_BYTES);
            let running = reader.spawn_scoped(scope, move || Api::of(&Workspace::read(root)?, names))?;
            running.join().map_err(|_| anyhow!("reading {} has panicked", root.display()))?
        })
    }

    fn of(workspace: &Workspace, names: &[&str]) -> Result<Api> {
        let mut exports: Vec<(&str, String, Target)> = Vec::new();
        for &name in names {
            let root = *workspace.crates.get(name).with_context(|| format!("the workspace has no crate {name}"))?;
            let is_covered = |path: &str| !INTERNAL_MODULES.contains(&(name, path.split("::").next().unwrap_or_default()));
            let paths = public_paths(workspace, &[root]).into_iter().filter(|(path, _)| is_covered(path));
            exports.extend(paths.map(|(path, target)| (name, path, target)));
        }
        let exported = exports.iter().filter_map(|(_, _, target)| if let Target::Item(item) = target { Some(*item) } else { None });
        let implemented = members_of_impls(workspace, &exported.collect());
        let crates = names.iter().map(|&name| (name.to_owned(), Listing::default())).collect();
        let mut api = Api { crates, renames: Renames::new() };
        for (name, path, target) in exports {
            let (kind, entry) = match target {
                Target::Module(_) => ("mod", Entry::default()),
                Target::External { name, .. } => ("use", Entry::plain(name)),
                Target::Item(item) => {
                    let (public_name, own_name) = (path.rsplit("::").next().unwrap_or_default(), &workspace.definitions[item].name);
                    if public_name != own_name.as_str() {
                        api.renames.insert((public_name.to_owned(), own_name.clone()));
                    }
                    let (kind, mut entry) = describe(workspace, item);
                    entry.members.extend(implemented.get(&item).cloned().unwrap_or_default());
                    (kind, entry)
                }
            };
            api.crates.entry(name.to_owned()).or_default().entries.insert(format!("{kind} {path}"), entry);
        }
        Ok(api)
    }
}

/// The public paths below the last of `modules`. A module that re-exports one of the others is not entered again.
fn public_paths(workspace: &Workspace, modules: &[ModuleId]) -> Vec<(String, Target)> {
    let mut paths = Vec::new();
    let Some(&module) = modules.last() else { return paths };
    for ((_, name), binding) in workspace.modules[module].scope.iter().filter(|(_, binding)| binding.visibility == Visibility::Public) {
        match binding.target {
            Target::Item(item) => paths.push((name.clone(), Target::Item(behind_alias(workspace, item).unwrap_or(item)))),
            Target::Module(child) if !modules.contains(&child) => {
                paths.push((name.clone(), Target::Module(child)));
                let mut entered = modules.to_vec();
                entered.push(child);
                paths.extend(public_paths(workspace, &entered).into_iter().map(|(path, target)| (format!("{name}::{path}"), target)));
            }
            _ => paths.push((name.clone(), binding.target.clone())),
        }
    }
    paths
}

/// The struct or enum that `item` is only another name of, as in `pub type Old<T> = New<T>`.
fn behind_alias(workspace: &Workspace, item: ItemId) -> Option<ItemId> {
    let definition = &workspace.definitions[item];
    let Item::Type(alias) = &definition.item else { return None };
    let Type::Path(ty) = &*alias.ty else { return None };
    let mut printer = Printer::new(workspace, definition.module);
    let arguments = type_arguments(&ty.path).into_iter().map(|argument| printer.ty(argument));
    if !arguments.eq(alias.generics.type_params().map(|parameter| parameter.ident.to_string())) {
        return None;
    }
    let target = workspace.item_of(definition.module, &ty.path).filter(|target| *target != item)?;
    if matches!(workspace.definitions[target].item, Item::Type(_)) { behind_alias(workspace, target) } else { Some(target) }
}

/// The kind of an item and its entry, without the members that `impl` blocks add.
fn describe(workspace: &Workspace, item: ItemId) -> (&'static str, Entry) {
    let definition = &workspace.definitions[item];
    let mut printer = Printer::new(workspace, definition.module);
    match &definition.item {
        Item::Struct(item) => ("type", describe_struct(&mut printer, item)),
        Item::Enum(item) => ("type", describe_enum(&mut printer, item)),
        Item::Trait(item) => ("type", describe_trait(&mut printer, item)),
        Item::Type(item) => ("type", Entry::plain(format!("alias{} = {}", printer.generics(&item.generics), printer.ty(&item.ty)))),
        Item::Fn(item) => ("fn", Entry::plain(printer.function(&item.sig))),
        Item::Const(item) => ("const", Entry::plain(printer.ty(&item.ty))),
        Item::Static(item) => ("static", Entry::plain(printer.ty(&item.ty))),
        Item::Macro(_) => ("macro", Entry::default()),
        _ => ("type", Entry::default()),
    }
}

/// The compiled fields with their names or positions.
fn named_fields(fields: &Fields) -> Vec<(String, &Field)> {
    let compiled = fields.iter().filter(|field| is_compiled(&field.attrs)).enumerate();
    compiled.map(|(position, field)| (field.ident.as_ref().map_or_else(|| position.to_string(), ToString::to_string), field)).collect()
}

fn describe_struct(printer: &mut Printer<'_>, item: &ItemStruct) -> Entry {
    let (mut members, mut is_exhaustive) = (derived_traits(&item.attrs), !has_attribute(&item.attrs, "non_exhaustive"));
    for (name, field) in named_fields(&item.fields) {
        if Visibility::of(&field.vis) == Visibility::Public {
            members.insert(format!("field {name}"), printer.ty(&field.ty));
        } else {
            is_exhaustive = false;
        }
    }
    let kind = if is_exhaustive { "exhaustive struct" } else { "struct" };
    Entry { signature: format!("{kind}{}", printer.generics(&item.generics)).trim_end().to_owned(), members }
}

fn describe_enum(printer: &mut Printer<'_>, item: &ItemEnum) -> Entry {
    let mut members = derived_traits(&item.attrs);
    for variant in item.variants.iter().filter(|variant| is_compiled(&variant.attrs)) {
        let mut fields: Vec<(String, String)> = Vec::new();
        for (name, field) in named_fields(&variant.fields) {
            let ty = printer.ty(&field.ty);
            // An attribute of `thiserror`.
            if has_attribute(&field.attrs, "from") {
                members.insert(format!("impl From<{ty}>"), String::new());
            }
            fields.push((name, ty));
        }
        let payload = match &variant.fields {
            _ if has_attribute(&variant.attrs, "non_exhaustive") => {
                members.extend(fields.into_iter().map(|(name, ty)| (format!("field {}::{name}", variant.ident), ty)));
                "{ .. }".to_owned()
            }
            Fields::Unit => String::new(),
            Fields::Unnamed(_) => format!("({})", fields.into_iter().map(|(_, ty)| ty).collect::<Vec<_>>().join(", ")),
            Fields::Named(_) => {
                fields.sort();
                format!("{{ {} }}", fields.iter().map(|(name, ty)| format!("{name}: {ty}")).collect::<Vec<_>>().join(", "))
            }
        };
        members.insert(format!("variant {}", variant.ident), payload);
    }
    let kind = if has_attribute(&item.attrs, "non_exhaustive") { "enum" } else { "exhaustive enum" };
    Entry { signature: format!("{kind}{}", printer.generics(&item.generics)).trim_end().to_owned(), members }
}

fn describe_trait(printer: &mut Printer<'_>, item: &ItemTrait) -> Entry {
    let mut members = Members::new();
    for member in &item.items {
        let (attributes, key, has_default, signature) = match member {
            TraitItem::Fn(it) => (&it.attrs, format!("fn {}", it.sig.ident), it.default.is_some(), printer.function(&it.sig)),
            TraitItem::Const(it) => (&it.attrs, format!("const {}", it.ident), it.default.is_some(), printer.ty(&it.ty)),
            TraitItem::Type(it) => {
                (&it.attrs, format!("type {}", it.ident), it.default.is_some(), format!("type{}", printer.bounds(&it.bounds)))
            }
            _ => continue,
        };
        if is_compiled(attributes) {
            members.insert(key, if has_default { signature } else { format!("required {signature}") });
        }
    }
    let kind = if item.unsafety.is_some() { "unsafe trait" } else { "trait" };
    let signature = format!("{kind}{}{}", printer.generics(&item.generics), printer.bounds(&item.supertraits));
    Entry { signature: signature.trim_end().to_owned(), members }
}

/// A derived trait gets the same line as one that is implemented by hand.
fn derived_traits(attributes: &[Attribute]) -> Members {
    let mut traits: Vec<String> = Vec::new();
    for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident("derive")) {
        let paths = attribute.parse_args_with(Punctuated::<syn::Path, Token![,]>::parse_terminated).unwrap_or_default();
        for last in paths.iter().filter_map(|path| path.segments.last()) {
            if last.ident == "Error" {
                traits.extend(["error::Error".to_owned(), "Display".to_owned()]);
            } else {
                traits.push(last.ident.to_string());
            }
        }
    }
    traits.into_iter().map(|name| (format!("impl {name}"), String::new())).collect()
}

/// The members that `impl` blocks add to the `exported` items. A block belongs to the first of the workspace's items that it names.
fn members_of_impls(workspace: &Workspace, exported: &BTreeSet<ItemId>) -> BTreeMap<ItemId, Members> {
    let mut all: BTreeMap<ItemId, Members> = BTreeMap::new();
    for (module, block) in &workspace.impls {
        let mut printer = Printer::new(workspace, *module);
        let self_type = printer.enter_impl(&block.self_ty);
        let implemented = block.trait_.as_ref().map(|(_, path, _)| printer.path(path));
        let Some(&owner) = printer.mentions.first() else { continue };
        if !printer.mentions.iter().all(|item| exported.contains(item)) {
            continue;
        }
        let (name, is_generic) = (&workspace.definitions[owner].name, block.generics.type_params().next().is_some());
        let is_for_owner = self_type == *name || (is_generic && self_type.starts_with(&format!("{name}<")));
        let suffix = if is_for_owner { String::new() } else { format!(" for {self_type}") };
        let members = match implemented {
            Some(implemented) => vec![(format!("impl {implemented}"), associated_types(&mut printer, block))],
            None => inherent_members(&mut printer, block),
        };
        all.entry(owner).or_default().extend(members.into_iter().map(|(key, signature)| (format!("{key}{suffix}"), signature)));
    }
    all
}

fn associated_types(printer: &mut Printer<'_>, block: &ItemImpl) -> String {
    let mut types = Vec::new();
    for member in &block.items {
        if let ImplItem::Type(member) = member {
            types.push(format!("{} = {}", member.ident, printer.ty(&member.ty)));
        }
    }
    types.sort();
    types.join(", ")
}

fn inherent_members(printer: &mut Printer<'_>, block: &ItemImpl) -> Vec<(String, String)> {
    let generics = printer.generics(&block.generics);
    let condition = if generics.is_empty() { generics } else { format!(" in impl{}", generics.trim_end()) };
    let mut members = Vec::new();
    for member in &block.items {
        let (attributes, visibility, key, signature) = match member {
            ImplItem::Fn(it) => (&it.attrs, &it.vis, format!("fn {}", it.sig.ident), printer.function(&it.sig)),
            ImplItem::Const(it) => (&it.attrs, &it.vis, format!("const {}", it.ident), printer.ty(&it.ty)),
            _ => continue,
        };
        if is_compiled(attributes) && Visibility::of(visibility) == Visibility::Public {
            members.push((key, format!("{signature}{condition}")));
        }
    }
    members
}
