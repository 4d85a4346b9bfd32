//! Indexes the elements of an HTML page by their position, so that the page can be edited without rewriting the rest.
//!
//! This is not a browser's tree construction. An element without an end tag ends with its parent, which is enough to
//! find code blocks and their wrappers.

use std::collections::BTreeMap;
use std::ops::Range;

use html5gum::{DefaultEmitter, StartTag, State, Token, Tokenizer};

/// The elements that have no content and no end tag.
const VOID_ELEMENTS: [&str; 13] =
    ["area", "base", "br", "col", "embed", "hr", "img", "input", "link", "meta", "source", "track", "wbr"];

/// Attribute values by name.
pub type Attributes = BTreeMap<String, String>;

/// One element of a [`Document`].
pub struct Element {
    /// The tag name, in lower case.
    pub name: String,
    pub attributes: Attributes,
    /// The byte range of the element in the page, with its tags.
    pub outer: Range<usize>,
    /// The byte range between its tags.
    pub inner: Range<usize>,
    parent: Option<usize>,
    /// The indices of its descendants.
    descendants: Range<usize>,
    /// The range of its text in `Document::text`.
    text: Range<usize>,
}

impl Element {
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.get(name).map(String::as_str)
    }

    pub fn classes(&self) -> impl Iterator<Item = &str> {
        self.attribute("class").unwrap_or_default().split_whitespace()
    }
}

/// The elements of a page.
#[derive(Default)]
pub struct Document {
    /// In the order of their start tags.
    pub elements: Vec<Element>,
    /// All text of the page, with character references decoded.
    text: String,
}

impl Document {
    pub fn parse(html: &str) -> Self {
        let mut emitter = DefaultEmitter::<usize>::new_with_span();
        emitter.naively_switch_states(true);
        let mut document = Self::default();
        let mut open: Vec<usize> = Vec::new();
        let mut tokenizer = Tokenizer::new_with_emitter(html, emitter);
        while let Some(Ok(token)) = tokenizer.next() {
            match token {
                // In inline SVG these can be empty. The tokenizer would read the rest of the page as their text.
                Token::StartTag(tag) if tag.self_closing && matches!(tag.name.as_slice(), b"title" | b"style") => {
                    tokenizer.set_state(State::Data);
                }
                Token::StartTag(tag) => {
                    let index = document.elements.len();
                    document.add_element(&tag, open.last().copied());
                    if !VOID_ELEMENTS.contains(&document.elements[index].name.as_str()) {
                        open.push(index);
                    }
                }
                Token::EndTag(tag) => {
                    let has_name = |index: &usize| document.elements[*index].name.as_bytes() == tag.name.as_slice();
                    let Some(depth) = open.iter().rposition(has_name) else { continue };
                    for unclosed in open.split_off(depth + 1) {
                        document.close(unclosed, tag.span.start..tag.span.start);
                    }
                    document.close(open.remove(depth), tag.span.start..tag.span.end);
                }
                Token::String(text) => document.text += &String::from_utf8_lossy(&text),
                Token::Comment(_) | Token::Doctype(_) | Token::ProcessingInstruction(_) | Token::Error(_) => {}
            }
        }
        for unclosed in open {
            document.close(unclosed, html.len()..html.len());
        }
        document
    }

    fn add_element(&mut self, tag: &StartTag<usize>, parent: Option<usize>) {
        let decode = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let next_index = self.elements.len() + 1;
        self.elements.push(Element {
            name: decode(&tag.name),
            attributes: tag.attributes.iter().map(|(name, value)| (decode(name), decode(value))).collect(),
            outer: tag.span.start..tag.span.end,
            inner: tag.span.end..tag.span.end,
            parent,
            descendants: next_index..next_index,
            text: self.text.len()..self.text.len(),
        });
    }

    fn close(&mut self, index: usize, end_tag: Range<usize>) {
        let element_count = self.elements.len();
        let element = &mut self.elements[index];
        element.inner.end = end_tag.start;
        element.outer.end = end_tag.end;
        element.descendants.end = element_count;
        element.text.end = self.text.len();
    }

    pub fn text(&self, element: &Element) -> &str {
        &self.text[element.text.clone()]
    }

    pub fn descendants(&self, element: &Element) -> &[Element] {
        &self.elements[element.descendants.clone()]
    }

    /// The ancestors of `element`, from the nearest.
    pub fn ancestors(&self, element: &Element) -> impl Iterator<Item = &Element> + use<'_> {
        let parent = |element: &Element| element.parent.map(|index| &self.elements[index]);
        std::iter::successors(parent(element), move |ancestor| parent(ancestor))
    }
}

/// Escapes `text` for use as element content or as an attribute value in double quotes.
pub fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

pub fn start_tag(name: &str, attributes: &Attributes) -> String {
    let mut tag = format!("<{name}");
    for (name, value) in attributes {
        tag += &format!(" {name}=\"{}\"", escape(value));
    }
    tag + ">"
}

/// Replaces each byte range of `html` with its text. The ranges must not overlap.
pub fn edit(html: &str, mut edits: Vec<(Range<usize>, String)>) -> String {
    edits.sort_by_key(|(range, _)| (range.start, range.end));
    let mut edited = String::new();
    let mut position = 0;
    for (range, replacement) in edits {
        if range.start >= position {
            edited += &html[position..range.start];
            edited += &replacement;
            position = range.end;
        }
    }
    edited + &html[position..]
}
