//! Prints types and functions in a form that does not depend on imports or formatting.
//!
//! A path becomes the name of its definition, the workspace's type aliases and `Self` are expanded, and parameter names and lifetimes other
//! than `'static` are dropped. `pub fn get<'a>(&'a self, mut key: crate::Key) -> Result<Self>` becomes
//! `(&self, Bytes) -> Result<Row, SqlError>`.

use std::collections::BTreeMap;

use proc_macro2::{Delimiter, Span, TokenStream, TokenTree};
use quote::ToTokens;
use syn::visit_mut::{self, VisitMut};
use syn::{BareFnArg, FnArg, GenericArgument, Generics, Ident, Item, Path, PathArguments, PathSegment, ReturnType, Signature, Type};
use syn::{TypeParamBound, TypePath};

use crate::source::{ItemId, ModuleId, Target, Workspace};

/// Aliases of aliases are expanded to this depth.
const ALIAS_DEPTH_MAX: usize = 16;

/// Prints what is written in one module.
pub struct Printer<'w> {
    workspace: &'w Workspace,
    module: ModuleId,
    /// The values of `Self` and of the parameters of an alias.
    substitutions: BTreeMap<String, Type>,
    alias_depth: usize,
    /// The workspace's types and traits in what was printed so far.
    pub mentions: Vec<ItemId>,
}

impl<'w> Printer<'w> {
    pub fn new(workspace: &'w Workspace, module: ModuleId) -> Self {
        Printer { workspace, module, substitutions: BTreeMap::new(), alias_depth: 0, mentions: Vec::new() }
    }

    /// Makes `Self` stand for `ty`, and prints `ty`.
    pub fn enter_impl(&mut self, ty: &Type) -> String {
        let ty = self.normalized(ty);
        let text = print(&ty);
        self.substitutions.insert("Self".to_owned(), ty);
        text
    }

    pub fn ty(&mut self, ty: &Type) -> String {
        print(&self.normalized(ty))
    }

    pub fn path(&mut self, path: &Path) -> String {
        let mut path = path.clone();
        self.visit_path_mut(&mut path);
        print(&path)
    }

    /// The bounds in alphabetical order, after a colon. Empty if there are none.
    pub fn bounds<'b>(&mut self, bounds: impl IntoIterator<Item = &'b TypeParamBound>) -> String {
        let mut printed = Vec::new();
        for bound in bounds {
            let mut bound = bound.clone();
            self.visit_type_param_bound_mut(&mut bound);
            printed.push(print(&bound));
        }
        printed.sort();
        if printed.is_empty() { String::new() } else { format!(": {}", printed.join(" + ")) }
    }

    /// The parameters and the `where` clause.
    pub fn generics(&mut self, generics: &Generics) -> String {
        let mut generics = generics.clone();
        self.visit_generics_mut(&mut generics);
        let clause = generics.where_clause.as_ref().map(|clause| format!(" {} ", print(clause))).unwrap_or_default();
        format!("{}{clause}", print(&generics))
    }

    pub fn function(&mut self, function: &Signature) -> String {
        let qualifiers = [function.constness.map(|_| "const "), function.asyncness.map(|_| "async "), function.unsafety.map(|_| "unsafe ")];
        let qualifiers: String = qualifiers.into_iter().flatten().collect();
        let inputs: Vec<String> = function.inputs.iter().map(|input| self.input(input)).collect();
        let output = match &function.output {
            ReturnType::Default => String::new(),
            ReturnType::Type(_, ty) => format!(" -> {}", self.ty(ty)),
        };
        format!("{qualifiers}{}({}){output}", self.generics(&function.generics), inputs.join(", "))
    }

    fn input(&mut self, input: &FnArg) -> String {
        match input {
            FnArg::Typed(parameter) => self.ty(&parameter.ty),
            FnArg::Receiver(receiver) if receiver.colon_token.is_some() => format!("self: {}", self.ty(&receiver.ty)),
            FnArg::Receiver(receiver) if receiver.reference.is_none() => "self".to_owned(),
            FnArg::Receiver(receiver) if receiver.mutability.is_some() => "&mut self".to_owned(),
            FnArg::Receiver(_) => "&self".to_owned(),
        }
    }

    fn normalized(&mut self, ty: &Type) -> Type {
        let mut ty = ty.clone();
        self.visit_type_mut(&mut ty);
        ty
    }

    /// The normalized type that `path` stands for, if it is `Self`, an alias or a parameter of an alias.
    fn replacement(&mut self, path: &Path) -> Option<Type> {
        if let Some(ty) = path.get_ident().and_then(|name| self.substitutions.get(&name.to_string())) {
            return Some(ty.clone());
        }
        let workspace = self.workspace;
        let definition = &workspace.definitions[workspace.item_of(self.module, path)?];
        let Item::Type(alias) = &definition.item else { return None };
        if self.alias_depth == ALIAS_DEPTH_MAX {
            return None;
        }
        let mut inner = Printer { alias_depth: self.alias_depth + 1, ..Printer::new(workspace, definition.module) };
        let mut arguments = type_arguments(path).into_iter();
        for parameter in alias.generics.type_params() {
            let value = match arguments.next() {
                Some(argument) => self.normalized(argument),
                None => inner.normalized(parameter.default.as_ref()?),
            };
            inner.substitutions.insert(parameter.ident.to_string(), value);
        }
        let expanded = inner.normalized(&alias.ty);
        self.mentions.append(&mut inner.mentions);
        Some(expanded)
    }
}

impl VisitMut for Printer<'_> {
    fn visit_type_mut(&mut self, ty: &mut Type) {
        let replacement = match &*ty {
            Type::Path(TypePath { qself: None, path }) => self.replacement(path),
            _ => None,
        };
        match replacement {
            Some(replacement) => *ty = replacement,
            None => visit_mut::visit_type_mut(self, ty),
        }
    }

    fn visit_path_mut(&mut self, path: &mut Path) {
        let Some(mut last) = path.segments.last().cloned() else { return };
        let mut segments: Vec<PathSegment> = Vec::new();
        match self.workspace.target_of(self.module, path) {
            Some(Target::Item(item)) => {
                self.mentions.push(item);
                last.ident = identifier(&self.workspace.definitions[item].name);
            }
            Some(Target::External { parent, name }) => {
                // Many types have these two names: `io::Error`, `anyhow::Result`.
                if matches!(name.as_str(), "Error" | "Result") && !matches!(parent.as_str(), "" | "result") {
                    segments.push(identifier(&parent).into());
                }
                last.ident = identifier(&name);
            }
            Some(Target::Module(_)) | None => {}
        }
        self.visit_path_arguments_mut(&mut last.arguments);
        segments.push(last);
        *path = Path { leading_colon: None, segments: segments.into_iter().collect() };
    }

    fn visit_bare_fn_arg_mut(&mut self, parameter: &mut BareFnArg) {
        parameter.name = None;
        self.visit_type_mut(&mut parameter.ty);
    }
}

fn identifier(name: &str) -> Ident {
    Ident::new(name.trim_start_matches("r#"), Span::call_site())
}

/// The types in the angle brackets at the end of a path.
pub fn type_arguments(path: &Path) -> Vec<&Type> {
    let Some(PathArguments::AngleBracketed(brackets)) = path.segments.last().map(|last| &last.arguments) else { return Vec::new() };
    let types = brackets.args.iter().filter_map(|argument| match argument {
        GenericArgument::Type(ty) => Some(ty),
        _ => None,
    });
    types.collect()
}

fn print(syntax: &impl ToTokens) -> String {
    let is_word = |character: char| character.is_alphanumeric() || character == '_';
    let (mut tokens, mut text) = (Vec::new(), String::new());
    flatten(syntax.to_token_stream(), &mut tokens);
    for token in without_lifetimes(tokens) {
        let (before, after) = match token.as_str() {
            "," | ";" | ":" => ("", " "),
            "+" | "=" | "->" => (" ", " "),
            "[" | "(" if text.ends_with("mut") || text.ends_with("'static") => (" ", ""),
            _ if text.ends_with(is_word) && token.starts_with(is_word) => (" ", ""),
            _ => ("", ""),
        };
        text.extend([before, token.as_str(), after]);
    }
    text.trim_end().to_owned()
}

/// Appends the tokens as text. `::`, `->` and a lifetime are one token each.
fn flatten(stream: TokenStream, tokens: &mut Vec<String>) {
    for tree in stream {
        if let TokenTree::Group(group) = &tree {
            let (open, close) = match group.delimiter() {
                Delimiter::Parenthesis | Delimiter::None => ("(", ")"),
                Delimiter::Bracket => ("[", "]"),
                Delimiter::Brace => ("{", "}"),
            };
            tokens.push(open.to_owned());
            flatten(group.stream(), tokens);
            tokens.push(close.to_owned());
            continue;
        }
        let text = tree.to_string();
        let start = tokens.pop_if(|last| matches!((last.as_str(), text.as_str()), (":", ":") | ("-", ">") | ("'", _)));
        tokens.push(format!("{}{text}", start.unwrap_or_default()));
    }
}

/// Also drops the separators and the angle brackets that have nothing left to separate or enclose.
fn without_lifetimes(tokens: Vec<String>) -> Vec<String> {
    let is_separator = |token: &mut String| matches!(token.as_str(), "," | "+");
    let mut kept: Vec<String> = Vec::new();
    for token in tokens.into_iter().filter(|token| !token.starts_with('\'') || token == "'static") {
        if matches!(token.as_str(), "," | "+" | ">" | ")" | "]") {
            _ = kept.pop_if(is_separator);
        }
        match (kept.last().map(String::as_str), token.as_str()) {
            (Some("<"), ">") => _ = kept.pop(),
            (Some("<"), ",") | (Some(":"), "+") => {}
            _ => kept.push(token),
        }
    }
    _ = kept.pop_if(is_separator);
    kept
}
