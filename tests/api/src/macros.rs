//! Expands calls of `macro_rules!` macros, which define public items such as `NodeId` and the constants of `SqlState`.
//!
//! The source is known to compile, so this matcher is simpler than the compiler's: repetitions are greedy, and there is no hygiene.

use std::collections::BTreeMap;

use proc_macro2::{Delimiter, Group, Ident, TokenStream, TokenTree};
use syn::parse::{ParseStream, Parser};

/// A part of either side of a rule.
enum Pattern {
    Token(TokenTree),
    Group(Delimiter, Vec<Pattern>),
    /// `$name`. On the left side, a colon and the kind of fragment follow as tokens.
    Variable(Ident),
    /// `$(body) separator *`, with `*`, `+` or `?`.
    Repetition(Vec<Pattern>, Vec<TokenTree>),
}

#[derive(Clone)]
enum Capture {
    One(Vec<TokenTree>),
    Many(Vec<Capture>),
}

type Captures = BTreeMap<String, Capture>;

/// Applies the first of `rules` that matches `input`.
pub fn expand(rules: TokenStream, input: TokenStream) -> Option<TokenStream> {
    let input: Vec<TokenTree> = input.into_iter().collect();
    let mut sides = rules.into_iter().filter_map(|token| match token {
        TokenTree::Group(side) => Some(parse(side.stream())),
        _ => None,
    });
    loop {
        let (left, right, mut captures) = (sides.next()?, sides.next()?, Captures::new());
        if match_prefix(&left, &input, &mut captures).is_some_and(|rest| rest.is_empty()) {
            return Some(transcribe(&right, &captures));
        }
    }
}

fn is_punct(token: &TokenTree, characters: &str) -> bool {
    matches!(token, TokenTree::Punct(punct) if characters.contains(punct.as_char()))
}

fn parse(side: TokenStream) -> Vec<Pattern> {
    let (mut tokens, mut patterns) = (side.into_iter(), Vec::new());
    while let Some(token) = tokens.next() {
        let after_dollar = if is_punct(&token, "$") { tokens.next() } else { None };
        patterns.push(match (token, after_dollar) {
            (_, Some(TokenTree::Ident(name))) => Pattern::Variable(name),
            (_, Some(TokenTree::Group(body))) => {
                Pattern::Repetition(parse(body.stream()), tokens.by_ref().take_while(|next| !is_punct(next, "*+?")).collect())
            }
            (TokenTree::Group(group), _) => Pattern::Group(group.delimiter(), parse(group.stream())),
            (other, _) => Pattern::Token(other),
        });
    }
    patterns
}

fn variables(patterns: &[Pattern]) -> Vec<String> {
    let of = |pattern: &Pattern| match pattern {
        Pattern::Token(_) => Vec::new(),
        Pattern::Variable(name) => vec![name.to_string()],
        Pattern::Group(_, inner) | Pattern::Repetition(inner, _) => variables(inner),
    };
    patterns.iter().flat_map(of).collect()
}

/// Matches the beginning of `input`, and returns the rest.
fn match_prefix<'i>(patterns: &[Pattern], mut input: &'i [TokenTree], captures: &mut Captures) -> Option<&'i [TokenTree]> {
    let mut patterns = patterns.iter();
    while let Some(pattern) = patterns.next() {
        input = match pattern {
            Pattern::Token(token) => strip_token(token, input)?,
            Pattern::Group(delimiter, inner) => {
                let (TokenTree::Group(group), rest) = input.split_first()? else { return None };
                let content: Vec<TokenTree> = group.stream().into_iter().collect();
                if group.delimiter() != *delimiter || !match_prefix(inner, &content, captures)?.is_empty() {
                    return None;
                }
                rest
            }
            Pattern::Variable(name) => {
                let Pattern::Token(kind) = patterns.nth(1)? else { return None };
                let (fragment, rest) = input.split_at(fragment_length(&kind.to_string(), input)?);
                captures.insert(name.to_string(), Capture::One(fragment.to_vec()));
                rest
            }
            Pattern::Repetition(body, separator) => match_repetition(body, separator, input, captures),
        };
    }
    Some(input)
}

fn strip_token<'i>(token: &TokenTree, input: &'i [TokenTree]) -> Option<&'i [TokenTree]> {
    let (first, rest) = input.split_first()?;
    (first.to_string() == token.to_string()).then_some(rest)
}

fn match_repetition<'i>(body: &[Pattern], separator: &[TokenTree], mut input: &'i [TokenTree], captures: &mut Captures) -> &'i [TokenTree] {
    let mut rounds: Vec<Captures> = Vec::new();
    loop {
        let mut round = Captures::new();
        let start = if rounds.is_empty() { Some(input) } else { separator.iter().try_fold(input, |rest, token| strip_token(token, rest)) };
        match start.and_then(|start| match_prefix(body, start, &mut round)) {
            Some(rest) if rest.len() < input.len() => input = rest,
            _ => break,
        }
        rounds.push(round);
    }
    for name in variables(body) {
        let values = rounds.iter_mut().filter_map(|round| round.remove(&name)).collect();
        captures.insert(name, Capture::Many(values));
    }
    input
}

/// The number of tokens in the fragment of this kind with which `input` begins.
fn fragment_length(kind: &str, input: &[TokenTree]) -> Option<usize> {
    match kind {
        "tt" => return input.first().map(|_| 1),
        "ident" => return matches!(input.first()?, TokenTree::Ident(_)).then_some(1),
        "literal" if matches!(input.first()?, TokenTree::Literal(_)) => return Some(1),
        _ => {}
    }
    let count_rest = |stream: ParseStream<'_>| -> syn::Result<usize> {
        match kind {
            "ty" => _ = stream.parse::<syn::Type>()?,
            "expr" => _ = stream.parse::<syn::Expr>()?,
            "pat" => _ = syn::Pat::parse_multi(stream)?,
            "path" => _ = stream.parse::<syn::Path>()?,
            "meta" => _ = stream.parse::<syn::Meta>()?,
            "literal" => _ = stream.parse::<syn::Lit>()?,
            "lifetime" => _ = stream.parse::<syn::Lifetime>()?,
            "vis" => _ = stream.parse::<syn::Visibility>()?,
            "block" => _ = stream.parse::<syn::Block>()?,
            "item" => _ = stream.parse::<syn::Item>()?,
            _ => return Err(stream.error("unsupported kind of fragment")),
        }
        Ok(stream.parse::<TokenStream>()?.into_iter().count())
    };
    input.len().checked_sub(count_rest.parse2(input.iter().cloned().collect()).ok()?)
}

fn transcribe(patterns: &[Pattern], captures: &Captures) -> TokenStream {
    let mut output: Vec<TokenTree> = Vec::new();
    for pattern in patterns {
        match pattern {
            Pattern::Token(token) => output.push(token.clone()),
            Pattern::Group(delimiter, inner) => output.push(Group::new(*delimiter, transcribe(inner, captures)).into()),
            Pattern::Variable(name) => match captures.get(&name.to_string()) {
                Some(Capture::One(tokens)) => output.extend_from_slice(tokens),
                // `$crate`
                _ => output.push(name.clone().into()),
            },
            Pattern::Repetition(body, separator) => {
                let names = variables(body);
                for (index, round) in (0..).map_while(|index| captures_of_round(&names, captures, index)).enumerate() {
                    if index > 0 {
                        output.extend_from_slice(separator);
                    }
                    output.extend(transcribe(body, &round));
                }
            }
        }
    }
    output.into_iter().collect()
}

/// The values of `names` in one round of a repetition. `None` after the last round.
fn captures_of_round(names: &[String], captures: &Captures, index: usize) -> Option<Captures> {
    let (mut round, mut is_repeated) = (Captures::new(), false);
    for name in names {
        let value = match captures.get(name) {
            Some(Capture::Many(values)) => {
                is_repeated = true;
                values.get(index)?
            }
            Some(constant) => constant,
            None => continue,
        };
        round.insert(name.clone(), value.clone());
    }
    is_repeated.then_some(round)
}
