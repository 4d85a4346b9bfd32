//! Finds the figures of one page, and adds their posters and the script to it.
//!
//! Code blocks are recognised as in `wasm/package/element/blocks.js`, which serves the pages that this command has not
//! prepared. Everything that this module adds is marked, so a second run replaces it.

use std::ops::Range;

use quorumscope_figure::is_blank;

use super::files::{LOADER, STANDALONE};
use super::html::{self, Attributes, Document, Element};

const TAG: &str = "quorum-scope";

/// Marks the script, the style sheet and the templates that this command adds.
const MARKER: &str = "data-quorum-scope";

/// Marks a figure that stands for the next element, a code block. The value `hidden` hides that block.
const BLOCK_MARKER: &str = "data-block";

/// The classes of the elements that site generators put around a code block, for its background and copy button.
const WRAPPER_CLASSES: [&str; 6] =
    ["highlight", "sourceCode", "theme-code-block", "expressive-code", "listingblock", "example-wrap"];

/// An element that contains one of these is more than the wrapper of a code block.
const PROSE_ELEMENTS: [&str; 9] = ["p", "h1", "h2", "h3", "h4", "h5", "h6", "ul", "ol"];

/// A figure in a page.
pub struct Embedding {
    /// The element's attributes, or the options in a code block's first line.
    pub options: Attributes,
    /// The text of the code block, or of the `<script>` that the element contains or refers to.
    pub text: Option<String>,
    pub is_block: bool,
    /// Whether an element lacks its end tag, and so contains the text after it.
    pub is_unclosed: bool,
    /// The element's start tag, or the empty range before the code block.
    position: Range<usize>,
}

/// The changes for one [`Embedding`].
pub struct Preparation {
    /// The markup of the poster.
    pub poster: String,
    /// The attributes of the element.
    pub attributes: Attributes,
    /// Whether a code block contains answers, which its readers must not see.
    pub has_answers: bool,
}

/// An HTML page without the additions of earlier runs.
pub struct Page {
    html: String,
    document: Document,
}

impl Page {
    pub fn parse(html: &str) -> Self {
        let mut removals = Vec::new();
        let document = Document::parse(html);
        for element in &document.elements {
            let is_ours = match element.name.as_str() {
                TAG => element.attribute(BLOCK_MARKER).is_some(),
                "script" | "link" | "template" => element.attribute(MARKER).is_some(),
                "span" => {
                    let is_in_figure = document.ancestors(element).next().is_some_and(|parent| parent.name == TAG);
                    is_in_figure && element.classes().any(|class| class == "qs-poster")
                }
                _ => false,
            };
            if is_ours {
                removals.push((element.outer.clone(), String::new()));
            }
        }
        let html = html::edit(html, removals);
        Self { document: Document::parse(&html), html }
    }

    /// Whether Docusaurus or VitePress renders the page again in the browser. They report an error if it has changed.
    pub fn hydrates(&self) -> bool {
        self.document.elements.iter().any(|element| {
            let generator =
                if element.attribute("name") == Some("generator") { element.attribute("content") } else { None };
            element.attribute("data-has-hydrated").is_some()
                || generator.is_some_and(|name| name.starts_with("VitePress"))
        })
    }

    /// The URL of our script, if the page loads it by itself.
    pub fn script_url(&self) -> Option<&str> {
        let scripts = self.document.elements.iter().filter(|element| element.name == "script");
        let mut urls = scripts.filter_map(|script| script.attribute("src")?.split('?').next());
        urls.find(|url| url.ends_with(LOADER) || url.ends_with(STANDALONE))
    }

    /// Whether the page has a `<base>`, from which its relative URLs start.
    pub fn has_base(&self) -> bool {
        self.document.elements.iter().any(|element| element.name == "base" && element.attribute("href").is_some())
    }

    /// The figures, in the order of the page.
    pub fn embeddings(&self) -> Vec<Embedding> {
        let mut embeddings = Vec::new();
        for element in &self.document.elements {
            if element.name == TAG {
                embeddings.push(Embedding {
                    options: element.attributes.clone(),
                    text: self.script_of(element).map(|script| self.document.text(script).into()),
                    is_block: false,
                    is_unclosed: element.inner.end == element.outer.end,
                    position: element.outer.start..element.inner.start,
                });
            } else if element.name == "pre" {
                let text = self.code_of(element);
                let Some(options) = parse_header(&text) else { continue };
                let start = self.outermost_wrapper(element).outer.start;
                embeddings.push(Embedding {
                    options,
                    text: Some(text),
                    is_block: true,
                    is_unclosed: false,
                    position: start..start,
                });
            }
        }
        embeddings
    }

    /// The element that holds the TOML of a `<quorum-scope>`: the one that an option names as `#id`, or a child.
    fn script_of(&self, figure: &Element) -> Option<&Element> {
        let reference = ["lesson", "challenge", "scenario"].iter().find_map(|name| element_id(figure.attribute(name)?));
        match reference {
            Some(id) => self.document.elements.iter().find(|element| element.attribute("id") == Some(id)),
            None => self.document.descendants(figure).iter().find(|element| element.name == "script"),
        }
    }

    /// Returns a block's text. Docusaurus and Starlight wrap each line in an element and omit the line breaks.
    fn code_of(&self, block: &Element) -> String {
        let code = self.document.descendants(block).iter().find(|element| element.name == "code").unwrap_or(block);
        let is_line =
            |element: &&Element| element.classes().any(|class| ["token-line", "ec-line", "line"].contains(&class));
        let lines = self.document.descendants(code).iter().filter(is_line);
        let lines: Vec<&str> = lines.map(|line| self.document.text(line).trim_end_matches('\n')).collect();
        let text = self.document.text(code);
        if text.split('\n').count() >= lines.len() { text.into() } else { lines.join("\n") }
    }

    fn outermost_wrapper<'a>(&'a self, block: &'a Element) -> &'a Element {
        let mut outermost = block;
        for wrapper in self.document.ancestors(block).filter(|ancestor| is_wrapper(ancestor)) {
            // Line numbers may have a `<pre>` of their own.
            let is_other_content = |element: &Element| {
                let has_code = || self.document.text(element).contains(|character: char| character.is_alphabetic());
                let is_other_block = element.name == "pre" && element.outer != block.outer && has_code();
                is_other_block || PROSE_ELEMENTS.contains(&element.name.as_str())
            };
            if self.document.descendants(wrapper).iter().any(is_other_content) {
                break;
            }
            outermost = wrapper;
        }
        outermost
    }

    /// Returns the page with its posters, and with `head` at the end of its head.
    pub fn render(&self, figures: Vec<(Embedding, Preparation)>, head: &str) -> String {
        let hydrates = self.hydrates();
        let mut edits = Vec::new();
        let mut head = head.to_owned();
        for (embedding, Preparation { poster, mut attributes, has_answers }) in figures {
            let text = embedding.text.unwrap_or_default();
            match (hydrates, embedding.is_block) {
                (true, true) => {
                    head += &format!("<template {MARKER}=\"{}\">{poster}</template>", html::escape(text.trim()))
                }
                (true, false) => {}
                (false, true) => {
                    let has_code = text.lines().map(str::trim).any(|line| !line.is_empty() && !line.starts_with("#:"));
                    let visibility = if has_code && !has_answers { "shown" } else { "hidden" };
                    attributes.insert(BLOCK_MARKER.into(), visibility.into());
                    edits.push((embedding.position, format!("{}{poster}</{TAG}>", html::start_tag(TAG, &attributes))));
                }
                (false, false) => edits.push((embedding.position, html::start_tag(TAG, &attributes) + &poster)),
            }
        }
        let head_end = self.head_end();
        edits.insert(0, (head_end..head_end, head));
        html::edit(&self.html, edits)
    }

    /// The position at which the head ends. A page may omit its tags.
    fn head_end(&self) -> usize {
        let belongs_to_head = |element: &&Element| {
            ["html", "head", "base", "link", "meta", "noscript", "script", "style", "title"]
                .contains(&element.name.as_str())
        };
        let elements = &self.document.elements;
        let body_start = elements.iter().find(|element| !belongs_to_head(element)).map(|element| element.outer.start);
        let end_tag = elements.iter().find(|element| element.name == "head").map(|head| head.inner.end);
        body_start.into_iter().chain(end_tag).min().unwrap_or(self.html.len())
    }
}

/// The tag that loads the script at `url`. The posters reserve the figures' space, so it need not block the page.
pub fn script_tag(url: &str) -> String {
    format!("<script defer src=\"{url}\" {MARKER}></script>")
}

pub fn stylesheet_tag(url: &str) -> String {
    format!("<link rel=\"stylesheet\" href=\"{url}\" {MARKER}>")
}

/// Returns the id in an option's value such as `#run`.
pub fn element_id(value: &str) -> Option<&str> {
    let id = value.strip_prefix('#')?;
    if id.is_empty() || id.starts_with(':') || id.contains(char::is_whitespace) { None } else { Some(id) }
}

fn is_wrapper(element: &Element) -> bool {
    element.classes().any(|class| {
        let names_language = class.starts_with("highlight-") || class.contains("language-");
        WRAPPER_CLASSES.contains(&class) || (element.name == "div" && names_language)
    })
}

/// Returns the options in the first line of a code block, if that is `#: quorum-scope name=value name="two words" flag`.
fn parse_header(text: &str) -> Option<Attributes> {
    let header = text.trim_start().lines().next()?;
    if !is_blank(header) {
        return None;
    }
    let mut options = Attributes::new();
    let (_, mut rest) = header.split_once(TAG)?;
    while !rest.trim_start().is_empty() {
        let (name, after_name) =
            split_before(rest.trim_start(), |character| character == '=' || character.is_whitespace());
        let (value, after_value) = match after_name.strip_prefix('=') {
            None => ("", after_name),
            Some(written) => match written.strip_prefix('"').and_then(|quoted| quoted.split_once('"')) {
                Some(parts) => parts,
                None => split_before(written, char::is_whitespace),
            },
        };
        options.insert(name.into(), value.into());
        rest = after_value;
    }
    Some(options)
}

fn split_before(text: &str, is_end: fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(is_end).unwrap_or(text.len()))
}
