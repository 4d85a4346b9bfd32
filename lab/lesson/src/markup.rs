//! The inline markup of an author's text: a subset of Markdown, and references to the glossary.
//!
//! | source | meaning |
//! | --- | --- |
//! | `[text](url)`, or a bare `http://` or `https://` URL | a link |
//! | text between backticks | code, in which nothing else is markup |
//! | `*text*`, `_text_` | emphasis |
//! | `**text**`, `__text__` | strong emphasis |
//! | `[[leader]]`, `[[leaders\|leader]]` | a glossary term |
//! | a backslash before ASCII punctuation | that character |
//!
//! Anything else is literal text, including HTML, entities and images. Unlike in CommonMark, emphasis never begins or
//! ends inside a word, so `2*3*4` is literal too.
//!
//! The text is untrusted. The result is a flat list of [`Span`]s without any HTML, and a link has only an allowed URL.
//! Parsing takes linear time. A Markdown library would add block syntax, and does not fit the figure engine's size.

#[cfg(test)]
mod tests;

/// The maximum length of a code span or a URL, in bytes. It bounds the search for an end that is missing.
const MAX_TOKEN_BYTES: usize = 2_048;

/// The maximum number of spans in the text of a link. Each has a copy of the URL, so a text with more loses its styles.
const MAX_LINK_SPANS: usize = 32;

/// The schemes that a link may have. None of them runs a script.
const ALLOWED_SCHEMES: [&str; 3] = ["http", "https", "mailto"];

/// A piece of text with one style. Its strings are not escaped for HTML or SVG.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Span {
    /// The text to show; never empty.
    pub text: String,
    /// Whether the text is code.
    pub code: bool,
    /// Whether the text has strong emphasis.
    pub strong: bool,
    /// Whether the text has emphasis.
    pub emphasis: bool,
    /// The target of a link: an `http`, `https` or `mailto` URL, or a relative one.
    pub href: Option<String>,
    /// The index of the glossary term that the text refers to.
    pub term: Option<usize>,
}

/// The result of [`parse`].
#[derive(Debug, Default)]
pub struct Parsed<'a> {
    /// The text in reading order.
    pub spans: Vec<Span>,
    /// The referenced terms that the glossary lacks. Their references are literal text.
    pub unknown_terms: Vec<&'a str>,
    /// The URLs that are not allowed. Their links are literal text.
    pub rejected_urls: Vec<&'a str>,
}

/// A `[[...]]` reference with no further brackets inside.
#[derive(Clone, Copy, Debug)]
pub struct TermReference<'a> {
    /// The text to show.
    pub display_text: &'a str,
    /// The name of the term.
    pub name: &'a str,
    /// The length of the reference with its brackets, in bytes.
    pub len: usize,
}

impl<'a> TermReference<'a> {
    /// Returns the reference with which `text` begins, if any.
    #[must_use]
    pub fn at_start(text: &'a str) -> Option<Self> {
        let after_opening = text.strip_prefix("[[")?;
        let (contents, after_contents) = after_opening.split_at(after_opening.find(['[', ']'])?);
        let (display_text, name) = contents.split_once('|').unwrap_or((contents, contents));
        let len = "[[".len() + contents.len() + "]]".len();
        after_contents.starts_with("]]").then_some(Self { display_text, name, len })
    }
}

/// Parses `text`. `find_term` returns the glossary's index of a term.
#[must_use]
pub fn parse(text: &str, find_term: fn(&str) -> Option<usize>) -> Parsed<'_> {
    let mut parser = Parser { find_term, parsed: Parsed::default(), brackets: Vec::new(), openers: [[None; 2]; 2] };
    let mut position = 0;
    while position < text.len() {
        let (before, rest) = text.split_at(position);
        position += parser.read_token(before.chars().next_back(), rest);
    }
    Parsed { spans: merge(parser.parsed.spans), ..parser.parsed }
}

/// Strips the markup from `text`, for a host without links and without a glossary. A link's URL follows its text in
/// parentheses.
#[must_use]
pub fn plain(text: &str) -> String {
    let spans = parse(text, |_| None).spans;
    let mut plain = String::new();
    for group in spans.chunk_by(|left, right| left.href == right.href) {
        plain.extend(group.iter().map(|span| &*span.text));
        if let Some(url) = group.first().and_then(|span| span.href.as_deref())
            && !plain.ends_with(url)
        {
            plain.extend([" (", url, ")"]);
        }
    }
    plain
}

/// Returns whether `url` has no scheme.
#[must_use]
pub fn is_relative(url: &str) -> bool {
    scheme(url).is_none()
}

fn scheme(url: &str) -> Option<&str> {
    let (scheme, rest) = url.split_at(url.find([':', '/', '?', '#'])?);
    rest.starts_with(':').then_some(scheme)
}

fn is_allowed_url(url: &str) -> bool {
    // Browsers drop some control characters before they read the scheme.
    let is_unsafe = |character: char| character.is_control() || matches!(character, '\\' | '"' | '<' | '>' | '`');
    if url.is_empty() || url.contains(is_unsafe) {
        return false;
    }
    scheme(url).is_none_or(|scheme| ALLOWED_SCHEMES.iter().any(|allowed| allowed.eq_ignore_ascii_case(scheme)))
}

/// Each opening marker becomes a span of literal text. Its closing marker empties that span, and styles those after it.
struct Parser<'a> {
    find_term: fn(&str) -> Option<usize>,
    parsed: Parsed<'a>,
    /// The span index of each open `[`. `None` for that of an image.
    brackets: Vec<Option<usize>>,
    /// The span index of the latest open marker: for `*` and `_`, the single and the double one.
    openers: [[Option<usize>; 2]; 2],
}

impl<'a> Parser<'a> {
    /// Reads the token at the start of `rest`, which follows the character `previous`. Returns its length in bytes.
    fn read_token(&mut self, previous: Option<char>, rest: &'a str) -> usize {
        match rest.as_bytes() {
            [b'\\', escaped, ..] if escaped.is_ascii_punctuation() => 1 + self.push_literal(&rest[1..2]),
            [b'`', ..] => self.read_code(rest),
            [b'*' | b'_', ..] => self.read_emphasis(previous, rest),
            [b'[', ..] => self.read_opening_bracket(previous, rest),
            [b']', ..] => self.read_closing_bracket(rest),
            _ => self.read_text(previous, rest),
        }
    }

    /// Appends `text` without a style, and returns its length.
    fn push_literal(&mut self, text: &str) -> usize {
        self.parsed.spans.push(Span { text: text.into(), ..Span::default() });
        text.len()
    }

    /// Removes the opening marker in span `opener`, and returns the spans after it.
    fn close(&mut self, opener: usize) -> &mut [Span] {
        self.parsed.spans[opener].text.clear();
        &mut self.parsed.spans[opener + 1..]
    }

    /// Reads a bare URL, a word, or one other character.
    fn read_text(&mut self, previous: Option<char>, rest: &str) -> usize {
        if !previous.is_some_and(|character| character.is_ascii_alphanumeric())
            && let Some(url) = bare_url(rest)
        {
            self.parsed.spans.push(Span { text: url.into(), href: Some(url.into()), ..Span::default() });
            return url.len();
        }
        let word_len = rest.bytes().take_while(u8::is_ascii_alphanumeric).count();
        self.push_literal(&rest[..rest.ceil_char_boundary(word_len.max(1))])
    }

    /// Reads a code span, which ends at the next run of as many backticks as began it.
    fn read_code(&mut self, rest: &str) -> usize {
        let (fence, after_fence) = rest.split_at(run_len(rest.as_bytes()));
        let window = search_window(after_fence).as_bytes();
        let mut end = 0;
        while end < window.len() {
            let len = run_len(&window[end..]);
            if window[end] == b'`' && len == fence.len() {
                let code = &after_fence[..end];
                // One space on each side is padding, so that code can begin or end with a backtick.
                let unpadded = code.strip_prefix(' ').and_then(|code| code.strip_suffix(' ')).unwrap_or(code);
                self.parsed.spans.push(Span { text: unpadded.into(), code: true, ..Span::default() });
                return end + 2 * fence.len();
            }
            end += len;
        }
        self.push_literal(fence)
    }

    /// Reads a run of `*` or `_`. Three of them are a double marker and a single one.
    fn read_emphasis(&mut self, previous: Option<char>, rest: &str) -> usize {
        let (run, after_run) = rest.split_at(run_len(rest.as_bytes()));
        if run.len() > 3 {
            return self.push_literal(run);
        }

        let is_underscore = run.starts_with('_');
        // Asterisks may touch other letters than ASCII ones, because some scripts have no spaces between words.
        let is_in_word = |character: char| {
            character.is_ascii_alphanumeric() || (is_underscore && !character.is_ascii() && character.is_alphanumeric())
        };
        let previous = previous.unwrap_or(' ');
        let next = after_run.chars().next().unwrap_or(' ');
        let is_operator_or_wildcard = matches!(previous, ')' | ']' | '/') || (run == "*" && next == '.');
        let can_open = !next.is_whitespace() && !is_in_word(previous) && !is_operator_or_wildcard;
        let can_close = !previous.is_whitespace() && !is_in_word(next);

        for (is_strong, width) in [(true, 2), (false, 1)] {
            if run.len() != width && run.len() != 3 {
                continue;
            }
            let slot = &mut self.openers[usize::from(is_underscore)][usize::from(is_strong)];
            if can_close && let Some(opener) = slot.take() {
                for span in self.close(opener) {
                    span.strong |= is_strong;
                    span.emphasis |= !is_strong;
                }
                continue;
            }
            if can_open {
                *slot = Some(self.parsed.spans.len());
            }
            self.push_literal(&run[..width]);
        }
        run.len()
    }

    fn read_opening_bracket(&mut self, previous: Option<char>, rest: &'a str) -> usize {
        let Some(reference) = TermReference::at_start(rest) else {
            let is_image = previous == Some('!');
            self.brackets.push(if is_image { None } else { Some(self.parsed.spans.len()) });
            return self.push_literal("[");
        };
        let term = (self.find_term)(reference.name);
        if term.is_none() {
            self.parsed.unknown_terms.push(reference.name);
            return self.push_literal(&rest[..reference.len]);
        }
        self.parsed.spans.push(Span { text: reference.display_text.into(), term, ..Span::default() });
        reference.len
    }

    fn read_closing_bracket(&mut self, rest: &'a str) -> usize {
        let opener = self.brackets.pop().flatten();
        let url = rest.strip_prefix("](").and_then(link_destination);
        let (Some(opener), Some(url)) = (opener, url) else { return self.push_literal("]") };
        if !is_allowed_url(url) {
            self.parsed.rejected_urls.push(url);
            return self.push_literal("]");
        }

        let mut label = merge(self.parsed.spans.split_off(opener + 1));
        if label.is_empty() {
            label.push(Span { text: url.into(), ..Span::default() });
        }
        if label.len() > MAX_LINK_SPANS {
            label = vec![Span { text: label.iter().map(|span| &*span.text).collect(), ..Span::default() }];
        }
        self.parsed.spans.truncate(opener);
        self.parsed.spans.extend(label.into_iter().map(|span| Span { href: Some(url.into()), ..span }));

        // Links do not nest, and a marker inside a link ends with it.
        self.brackets.clear();
        for slot in self.openers.as_flattened_mut() {
            if *slot > Some(opener) {
                *slot = None;
            }
        }
        "](".len() + url.len() + ")".len()
    }
}

/// The number of times that the first byte repeats.
fn run_len(bytes: &[u8]) -> usize {
    bytes.iter().take_while(|byte| Some(*byte) == bytes.first()).count()
}

fn search_window(text: &str) -> &str {
    &text[..text.floor_char_boundary(MAX_TOKEN_BYTES)]
}

/// Returns the text before the `)` that ends a link, unless it has whitespace. A URL may have balanced parentheses.
fn link_destination(text: &str) -> Option<&str> {
    let mut depth = 0;
    for (offset, character) in search_window(text).char_indices() {
        match character {
            ')' if depth == 0 => return Some(&text[..offset]),
            ')' => depth -= 1,
            '(' => depth += 1,
            _ if character.is_whitespace() => return None,
            _ => {}
        }
    }
    None
}

/// Returns the HTTP or HTTPS URL with which `text` begins, without the punctuation of the sentence around it.
fn bare_url(text: &str) -> Option<&str> {
    let address = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"))?;
    let mut depth = 0;
    let mut len = 0;
    for (offset, character) in search_window(address).char_indices() {
        match character {
            '(' => depth += 1,
            ')' if depth > 0 => depth -= 1,
            ')' | '[' | ']' | '<' | '>' | '"' | '`' | '\\' => break,
            '.' | ',' | ':' | ';' | '!' | '?' | '*' | '_' | '\'' => continue,
            _ if character.is_ascii_graphic() || character.is_alphanumeric() => {}
            _ => break,
        }
        len = offset + character.len_utf8();
    }
    if len == 0 { None } else { Some(&text[..text.len() - address.len() + len]) }
}

/// Drops empty spans, and joins neighbours of the same style. Code spans and terms stay separate.
fn merge(spans: Vec<Span>) -> Vec<Span> {
    let is_prose = |span: &Span| !span.code && span.term.is_none();
    let mut merged: Vec<Span> = Vec::new();
    for span in spans.into_iter().filter(|span| !span.text.is_empty()) {
        if let Some(last) = merged.last_mut()
            && is_prose(last)
            && is_prose(&span)
            && (last.strong, last.emphasis, &last.href) == (span.strong, span.emphasis, &span.href)
        {
            last.text.push_str(&span.text);
        } else {
            merged.push(span);
        }
    }
    merged
}
