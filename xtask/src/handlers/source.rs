//! Finds the functions of a Rust file that call `explain!`.

use anyhow::{Result, anyhow};
use serde::Serialize;
use std::ops::RangeInclusive;
use syn::punctuated::Punctuated;
use syn::visit::{self, Visit};
use syn::{Attribute, Block, Expr, ExprLit, ImplItemFn, ItemFn, Lit, Macro, Signature, Token, token};

/// A range of lines in a file, counted from 1.
type Lines = RangeInclusive<usize>;

/// A function with at least one anchor.
#[derive(Debug, Serialize)]
pub struct Function {
    pub name: String,
    /// The path from the repository's root.
    pub file: String,
    /// From the doc comment to the closing brace.
    pub lines: Lines,
    /// The text of `lines`, without the function's own indentation.
    pub source: String,
    pub anchors: Vec<Anchor>,
}

/// One call of `explain!`.
#[derive(Debug, Serialize)]
pub struct Anchor {
    pub rule: String,
    pub call: Lines,
    /// The lines around the call, up to a blank line or a brace of the function.
    pub paragraph: Lines,
    #[serde(skip)]
    pub operand_count: usize,
    #[serde(skip)]
    pub has_nodes: bool,
}

/// Returns the functions with anchors in `text`, which is the content of `file`.
pub fn functions(file: &str, text: &str) -> Result<Vec<Function>> {
    if !text.contains("explain!") {
        return Ok(Vec::new());
    }
    let with_location = |error: syn::Error| anyhow!("{file}:{}: {error}", error.span().start().line);
    let syntax = syn::parse_file(text).map_err(with_location)?;
    let mut finder = CallFinder::default();
    finder.visit_file(&syntax);
    let lines: Vec<_> = text.lines().collect();
    finder.functions.iter().map(|function| function.extract(file, &lines).map_err(with_location)).collect()
}

/// The syntax of a function, and of the `explain!` calls in its body.
struct FunctionSyntax<'a> {
    attributes: &'a [Attribute],
    signature: &'a Signature,
    braces: &'a token::Brace,
    calls: Vec<&'a Macro>,
}

impl FunctionSyntax<'_> {
    fn extract(&self, file: &str, text: &[&str]) -> syn::Result<Function> {
        let first_token =
            self.attributes.first().map_or(self.signature.fn_token.span, |attribute| attribute.pound_token.span);
        let first_line = first_token.start().line;
        let last_line = self.braces.span.close().end().line;
        let body = self.braces.span.open().start().line + 1..=last_line - 1;

        let indentation: String = text[first_line - 1].chars().take_while(char::is_ascii_whitespace).collect();
        let source: Vec<_> = text[first_line - 1..last_line]
            .iter()
            .map(|line| line.strip_prefix(&indentation).unwrap_or(line))
            .collect();
        Ok(Function {
            name: self.signature.ident.to_string(),
            file: file.into(),
            lines: first_line..=last_line,
            source: source.join("\n"),
            anchors: self.calls.iter().map(|call| parse_anchor(call, &body, text)).collect::<syn::Result<_>>()?,
        })
    }
}

fn parse_anchor(call: &Macro, body: &Lines, text: &[&str]) -> syn::Result<Anchor> {
    let arguments = call.parse_body_with(Punctuated::<Expr, Token![,]>::parse_terminated)?;
    let arguments: Vec<_> = arguments.iter().collect();
    let [_, Expr::Lit(ExprLit { lit: Lit::Str(rule), .. }), _, Expr::Array(operands), nodes @ ..] = &arguments[..]
    else {
        return Err(syn::Error::new(call.bang_token.span, "expected `explain!(out, \"rule\", outcome, [operands])`"));
    };
    let lines = call.bang_token.span.start().line..=call.delimiter.span().close().end().line;
    Ok(Anchor {
        rule: rule.value(),
        paragraph: enclosing_paragraph(&lines, body, text),
        call: lines,
        operand_count: operands.elems.len(),
        has_nodes: !nodes.is_empty(),
    })
}

fn enclosing_paragraph(call: &Lines, body: &Lines, text: &[&str]) -> Lines {
    let is_in_paragraph = |line: usize| body.contains(&line) && !text[line - 1].trim().is_empty();
    let mut first_line = *call.start();
    while is_in_paragraph(first_line - 1) {
        first_line -= 1;
    }
    let mut last_line = *call.end();
    while is_in_paragraph(last_line + 1) {
        last_line += 1;
    }
    first_line..=last_line
}

/// Assigns each call of `explain!` to the innermost function around it.
#[derive(Default)]
struct CallFinder<'a> {
    functions: Vec<FunctionSyntax<'a>>,
    /// The calls in the functions that are being visited.
    calls: Vec<&'a Macro>,
}

impl<'a> CallFinder<'a> {
    fn visit_function(&mut self, attributes: &'a [Attribute], signature: &'a Signature, body: &'a Block) {
        let outer_count = self.calls.len();
        visit::visit_block(self, body);
        let calls = self.calls.split_off(outer_count);
        if !calls.is_empty() {
            self.functions.push(FunctionSyntax { attributes, signature, braces: &body.brace_token, calls });
        }
    }
}

impl<'a> Visit<'a> for CallFinder<'a> {
    fn visit_item_fn(&mut self, function: &'a ItemFn) {
        self.visit_function(&function.attrs, &function.sig, &function.block);
    }

    fn visit_impl_item_fn(&mut self, function: &'a ImplItemFn) {
        self.visit_function(&function.attrs, &function.sig, &function.block);
    }

    fn visit_macro(&mut self, call: &'a Macro) {
        if call.path.segments.last().is_some_and(|name| name.ident == "explain") {
            self.calls.push(call);
        }
    }
}
