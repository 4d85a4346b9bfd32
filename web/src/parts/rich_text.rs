//! Renders an author's text, with its links, code, emphasis and glossary terms.
//!
//! The text is untrusted. It only becomes text nodes, and URLs that the parser has allowed.

use quorumscope_figure::rich_text::{Span, spans};
use yew::prelude::*;

use crate::glossary;
use crate::js::embed;

/// Renders `text`.
pub fn formatted(text: &str) -> Html {
    render(&spans(text))
}

/// Like [`formatted`], and keeps a command such as `x = 1` on one line.
pub fn prose(text: &str) -> Html {
    render(&unbroken_spans(text))
}

/// Like [`prose`], without links and tooltips, which a button cannot contain.
pub fn button_label(text: &str) -> Html {
    unbroken_spans(text).iter().map(|span| styled(span, html! { { span.text.clone() } })).collect()
}

fn unbroken_spans(text: &str) -> Vec<Span> {
    let mut spans = spans(text);
    // Readers copy code, so it keeps its ordinary spaces.
    for span in spans.iter_mut().filter(|span| !span.code) {
        span.text = span.text.replace(" = ", "\u{a0}=\u{a0}");
    }
    spans
}

fn render(spans: &[Span]) -> Html {
    spans.chunk_by(|left, right| left.href == right.href).map(render_group).collect()
}

/// Renders spans that share one link, or that have none.
fn render_group(group: &[Span]) -> Html {
    let content: Html = group.iter().map(render_span).collect();
    let Some(url) = group.first().and_then(|span| span.href.as_deref()) else { return content };
    match embed::resolve_link(url) {
        Some(href) => html! { <a class="text-link" {href} target="_blank" rel="noopener noreferrer">{ content }</a> },
        None => html! { <>{ content }{ format!(" ({url})") }</> },
    }
}

fn render_span(span: &Span) -> Html {
    let text = span.text.clone();
    match span.term {
        // A link cannot contain another control.
        Some(term_index) if span.href.is_none() => styled(span, glossary::view::term(text, term_index)),
        Some(_) | None => styled(span, html! { { text } }),
    }
}

fn styled(span: &Span, mut content: Html) -> Html {
    if span.code {
        content = html! { <code class="text-code">{ content }</code> };
    }
    if span.emphasis {
        content = html! { <em>{ content }</em> };
    }
    if span.strong {
        content = html! { <strong>{ content }</strong> };
    }
    content
}
