//! Fits the names that an author has given to nodes, clients and zones into the space that a panel has for them.
//!
//! A name wraps first, and then its font shrinks. Only then is it shortened, and never so that two names look the same.

use quorumscope_core::record::{Endpoint, Names};
use quorumscope_core::types::NodeId;
use quorumscope_view::View;

use super::layout::Size;
use crate::shape::colour::FOREGROUND;
use crate::shape::{Font, font};

/// The minimum font size for text that is shrunk instead of truncated.
pub const MIN_FONT_SIZE: f64 = 8.5;

/// The line height of a name, as a multiple of its font size.
pub const LINE_HEIGHT: f64 = 1.16;

/// The characters after which a line of a name should end.
const SEPARATORS: [char; 6] = [' ', '-', '_', '.', '/', ':'];

/// A name, and a text that identifies its owner if no part of the name does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name {
    /// The whole name.
    pub text: String,
    /// The owner's ID or number, such as `n1`.
    pub id: String,
}

impl Name {
    /// The name of a node or a client of `view`.
    #[must_use]
    pub fn of(view: &View, endpoint: Endpoint) -> Self {
        Self { text: view.names.endpoint(endpoint), id: endpoint.to_string() }
    }
}

/// A name as it is drawn.
#[derive(Clone, Debug, PartialEq)]
pub struct FittedName {
    /// The lines, from top to bottom.
    pub lines: Vec<String>,
    /// The size and weight of the lines. The panel chooses their colour and alignment.
    pub font: Font,
}

impl FittedName {
    /// The width of the longest line, in pixels.
    #[must_use]
    pub fn width(&self) -> f64 {
        widest(self.lines.iter().map(String::as_str), self.font)
    }

    /// The height of all lines, in pixels.
    #[must_use]
    pub fn height(&self) -> f64 {
        self.lines.len() as f64 * self.font.size * LINE_HEIGHT
    }

    /// Wraps `text` to at most `max_lines` lines of about equal width. Breaks a word only if the lines do not suffice
    /// otherwise. Returns `None` if the text does not fit.
    pub(super) fn wrapped(text: &str, font: Font, max_width: f64, max_lines: usize) -> Option<Self> {
        Self::wrapped_at(Breaks::AtSeparators, text, font, max_width, max_lines)
            .or_else(|| Self::wrapped_at(Breaks::Anywhere, text, font, max_width, max_lines))
    }

    fn wrapped_at(breaks: Breaks, text: &str, font: Font, max_width: f64, max_lines: usize) -> Option<Self> {
        let mut lines = wrap(text, font, max_width, breaks)?;
        if lines.len() > max_lines {
            return None;
        }
        let mut width = font.width(text) / lines.len() as f64;
        while lines.len() > 1 && width < max_width {
            if let Some(even_lines) = wrap(text, font, width, breaks)
                && even_lines.len() == lines.len()
            {
                lines = even_lines;
                break;
            }
            width += font.size / 2.0;
        }
        Some(Self { lines: lines.into_iter().map(String::from).collect(), font })
    }
}

/// The width of the widest of `texts` in pixels, or 0 if there are none.
pub fn widest<'a>(texts: impl Iterator<Item = &'a str>, font: Font) -> f64 {
    texts.map(|text| font.width(text)).fold(0.0, f64::max)
}

/// The width of the widest name that was chosen for a node of `view` in pixels, or 0 if there is none.
#[must_use]
pub fn widest_node_name(view: &View, font: Font) -> f64 {
    widest(view.names.nodes.iter().map(|(_, name)| name.as_str()), font)
}

/// Fits the names of `nodes` into `space`, as [`fit`] does. A node without a name has its ID.
#[must_use]
pub fn fit_nodes(view: &View, nodes: &[NodeId], preferred: Font, space: Size) -> Vec<FittedName> {
    if view.names.nodes.is_empty() {
        return nodes.iter().map(|node| FittedName { lines: vec![node.to_string()], font: preferred }).collect();
    }
    fit(&Vec::from_iter(nodes.iter().map(|node| Name::of(view, Endpoint::Node(*node)))), preferred, space)
}

/// The places at which a line may end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Breaks {
    AtSeparators,
    Anywhere,
}

/// Fills lines of `max_width` pixels. Returns `None` if a part without a break is wider than that.
pub(super) fn wrap(text: &str, font: Font, max_width: f64, breaks: Breaks) -> Option<Vec<&str>> {
    let mut lines = Vec::new();
    let mut start = 0;
    let mut end = 0;
    let mut line_width = 0.0;
    for part in text.split_inclusive(|character| breaks == Breaks::Anywhere || SEPARATORS.contains(&character)) {
        let visible_width = font.width(part.trim_end());
        if visible_width > max_width {
            return None;
        }
        if visible_width > 0.0 && line_width + visible_width > max_width {
            lines.push(text[start..end].trim_end());
            start = end;
            line_width = 0.0;
        }
        end += part.len();
        line_width += font.width(part);
    }
    lines.push(text[start..].trim_end());
    Some(lines)
}

/// The fonts that a name may have in place of `preferred`, from the largest to the narrowest.
pub(super) fn fonts(preferred: Font) -> [Font; 4] {
    let min_size = MIN_FONT_SIZE.min(preferred.size);
    let scaled = |scale: f64| Font { size: (preferred.size * scale).max(min_size), ..preferred };
    [preferred, scaled(0.9), scaled(0.8), Font { size: min_size, bold: false, ..preferred }]
}

/// Fits each of `names` into `space`, all in the same font. One line is always allowed.
#[must_use]
pub fn fit(names: &[Name], preferred: Font, space: Size) -> Vec<FittedName> {
    let wrap_all = |font: Font, max_height: f64, breaks: Breaks| -> Option<Vec<FittedName>> {
        let max_lines = ((max_height / (font.size * LINE_HEIGHT)) as usize).max(1);
        let wrap_one = |name: &Name| match breaks {
            Breaks::AtSeparators => FittedName::wrapped_at(breaks, &name.text, font, space.width, max_lines),
            Breaks::Anywhere => FittedName::wrapped(&name.text, font, space.width, max_lines),
        };
        names.iter().map(wrap_one).collect()
    };
    let fonts @ [_, slightly_smaller, _, narrowest] = fonts(preferred);
    // A slightly smaller font is easier to read than a second line, and any font is easier than a broken word.
    let on_one_line = [preferred, slightly_smaller].map(|font| (font, 0.0, Breaks::AtSeparators));
    let with_whole_words = fonts.map(|font| (font, space.height, Breaks::AtSeparators));
    let with_broken_words = fonts.map(|font| (font, space.height, Breaks::Anywhere));
    for (font, max_height, breaks) in on_one_line.into_iter().chain(with_whole_words).chain(with_broken_words) {
        if let Some(fitted) = wrap_all(font, max_height, breaks) {
            return fitted;
        }
    }
    let one_line = |line| FittedName { lines: vec![line], font: narrowest };
    shorten(names, narrowest, space.width).into_iter().map(one_line).collect()
}

/// The part of a name that a shortened one leaves out.
#[derive(Clone, Copy)]
enum Cut {
    Middle,
    End,
    Start,
    /// The start that the name shares with another one, and then its end.
    SharedStart,
    /// The end, which the ID replaces.
    EndWithId,
}

/// Shortens the `names` that are wider than `max_width` pixels, all in the same way, so that they still differ. Returns
/// their IDs if that is impossible.
#[must_use]
pub fn shorten(names: &[Name], font: Font, max_width: f64) -> Vec<String> {
    for cut in [Cut::Middle, Cut::End, Cut::Start, Cut::SharedStart, Cut::EndWithId] {
        let mut texts: Vec<String> = Vec::new();
        for name in names {
            let fits = font.width(&name.text) <= max_width;
            let text = if fits { Some(name.text.clone()) } else { cut.apply(name, names, font, max_width) };
            match text {
                Some(text) if !texts.contains(&text) => texts.push(text),
                Some(_) | None => break,
            }
        }
        if texts.len() == names.len() {
            return texts;
        }
    }
    names.iter().map(|name| name.id.clone()).collect()
}

impl Cut {
    /// Keeps as much of `name` as fits. Returns `None` if that is too little to recognise.
    fn apply(self, name: &Name, names: &[Name], font: Font, max_width: f64) -> Option<String> {
        const MIN_KEPT: usize = 2;
        let characters: Vec<char> = name.text.chars().collect();
        let length = characters.len();
        let part = |from: usize, to: usize| String::from(String::from_iter(&characters[from..to]).trim());
        let shared_length = match self {
            Self::SharedStart => shared_start(name, names),
            Self::Middle | Self::End | Self::Start | Self::EndWithId => 0,
        };

        let mut longest = None;
        for kept in MIN_KEPT..length {
            let text = match self {
                Self::Middle => format!("{}…{}", part(0, kept / 2), part(length - kept.div_ceil(2), length)),
                Self::End => format!("{}…", part(0, kept)),
                Self::Start => format!("…{}", part(length - kept, length)),
                Self::SharedStart => {
                    // The first character that differs is in the middle, unless the name ends before.
                    let start = shared_length.saturating_sub(kept / 2).min(length - kept);
                    let mark = |is_cut: bool| if is_cut { "…" } else { "" };
                    format!("{}{}{}", mark(start > 0), part(start, start + kept), mark(start + kept < length))
                }
                Self::EndWithId => format!("{}… {}", part(0, kept), name.id),
            };
            if font.width(&text) > max_width {
                break;
            }
            longest = Some(text);
        }
        longest
    }
}

/// The number of leading characters that `name` shares with the most similar other one.
fn shared_start(name: &Name, names: &[Name]) -> usize {
    let shared = |other: &Name| name.text.chars().zip(other.text.chars()).take_while(|(a, b)| a == b).count();
    names.iter().filter(|other| other.id != name.id).map(shared).max().unwrap_or(0)
}

/// The texts that stand for the nodes in their circles and in the seats of a tally.
///
/// They come from the author's names, so that the replica `0` or `etcd-0` is not also called `n1`. If no part of the
/// names tells all nodes apart, the IDs remain.
#[derive(Clone, Debug, Default)]
pub struct Abbreviations(Vec<(NodeId, String)>);

impl Abbreviations {
    /// The most characters that fit into a seat.
    const MAX_CHARS: usize = 2;

    /// Abbreviates all names of `view` in the same way: not at all, to their final numbers, or to their first or last
    /// characters. A class keeps its IDs, because its names change while tabs join and leave.
    #[must_use]
    pub fn new(view: &View) -> Self {
        if view.names.nodes.is_empty() || !view.tabs.roster.tabs.is_empty() {
            return Self::default();
        }
        let methods: [fn(&str) -> Option<String>; 4] = [
            |name| Some(name.into()),
            final_number,
            |name| name.chars().next().filter(|first| first.is_alphanumeric()).map(String::from),
            |name| name.chars().last().filter(|last| last.is_alphanumeric()).map(String::from),
        ];
        for abbreviate in methods {
            let mut texts: Vec<(NodeId, String)> = Vec::new();
            for node in view.nodes.keys() {
                let Some(text) = abbreviate(&view.names.node(*node)) else { break };
                if text.chars().count() > Self::MAX_CHARS || texts.iter().any(|(_, other)| *other == text) {
                    break;
                }
                texts.push((*node, text));
            }
            if texts.len() == view.nodes.len() {
                return Self(texts);
            }
        }
        Self::default()
    }

    /// The abbreviation of `node`, or `None` if the IDs remain.
    #[must_use]
    pub fn get(&self, node: NodeId) -> Option<&str> {
        self.0.iter().find(|(id, _)| *id == node).map(|(_, text)| text.as_str())
    }

    /// Whether each circle holds its node's whole name, which then needs no space beside it.
    #[must_use]
    pub fn are_whole_names(&self, names: &Names) -> bool {
        !self.0.is_empty() && self.0.iter().all(|(node, text)| names.node(*node) == *text)
    }
}

/// The number with which `name` ends, without leading zeros.
fn final_number(name: &str) -> Option<String> {
    let start = name.trim_end_matches(|character: char| character.is_ascii_digit()).len();
    name[start..].parse::<u32>().ok().map(|number| number.to_string())
}

/// The names of all nodes on one line each, for a sentence or a table in a picture.
#[derive(Clone, Debug, Default)]
pub struct ShortNames(Vec<(NodeId, String)>);

impl ShortNames {
    /// Shortens the names to `max_width_em` times the font size, in bold.
    #[must_use]
    pub fn new(view: &View, max_width_em: f64) -> Self {
        if view.names.nodes.is_empty() {
            return Self::default();
        }
        let names: Vec<Name> = view.nodes.keys().map(|node| Name::of(view, Endpoint::Node(*node))).collect();
        Self(view.nodes.keys().copied().zip(shorten(&names, font(FOREGROUND, 1.0).bold(), max_width_em)).collect())
    }

    /// The name of `node`, or its ID if it has none.
    #[must_use]
    pub fn get(&self, node: NodeId) -> String {
        match self.0.iter().find(|(id, _)| *id == node) {
            Some((_, name)) => name.clone(),
            None => node.to_string(),
        }
    }

    /// The names of `nodes`, separated by commas.
    #[must_use]
    pub fn list(&self, nodes: &[NodeId]) -> String {
        Vec::from_iter(nodes.iter().map(|node| self.get(*node))).join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(texts: &[&str]) -> Vec<Name> {
        (1..).zip(texts).map(|(number, text)| Name { text: (*text).into(), id: format!("n{number}") }).collect()
    }

    #[test]
    fn names_wrap_evenly_at_separators() {
        let space = Size { width: 130.0, height: 40.0 };
        let fitted = fit(&names(&["etcd-prod-eu-west-1a-001", "db"]), font(FOREGROUND, 11.0).bold(), space);
        assert_eq!(fitted[0].lines, ["etcd-prod-eu-", "west-1a-001"]);
        assert_eq!(fitted[1].lines, ["db"]);
    }

    #[test]
    fn font_shrinks_before_a_word_breaks() {
        let preferred = font(FOREGROUND, 12.0).bold();
        let space = Size { width: preferred.width("Ann") * 0.85, height: 40.0 };
        assert_eq!(fit(&names(&["Ann", "0"]), preferred, space)[0].lines, ["Ann"]);
    }

    #[test]
    fn abbreviations_tell_the_nodes_apart_or_leave_the_ids() {
        for (given, expected) in [
            (&["0", "1", "2"][..], Some(["0", "1", "2"])),
            (&["S1", "S2"], Some(["S1", "S2", "n3"])),
            (&["etcd-0", "etcd-001", "etcd-12"], Some(["0", "1", "12"])),
            (&["Oslo", "Lima", "Perth"], Some(["O", "L", "P"])),
            (&["store-a", "store-b", "store-c"], Some(["a", "b", "c"])),
            (&["eu-1", "us-1", "eu-2"], None),
            (&["etcd-3", "etcd-4"], None),
        ] {
            let mut view = View::default();
            for node in (1..=3).map(NodeId) {
                view.nodes.insert(node, Default::default());
            }
            view.names.nodes = (1..).map(NodeId).zip(given.iter().map(|name| String::from(*name))).collect();
            let abbreviations = Abbreviations::new(&view);
            let texts = [1, 2, 3].map(|node| abbreviations.get(NodeId(node)));
            assert_eq!(texts, expected.map_or([None; 3], |expected| expected.map(Some)), "{given:?}");
        }
    }

    #[test]
    fn shortened_names_keep_the_part_that_differs() {
        let shortened = |texts: &[&str], width| shorten(&names(texts), font(FOREGROUND, 10.0).mono(), width);
        let numbered = ["etcd-prod-eu-west-1a-001", "etcd-prod-eu-west-1a-002", "backup"];
        assert_eq!(shortened(&numbered, 56.0), ["etcd…-001", "etcd…-002", "backup"]);
        assert_eq!(shortened(&["store-a-production", "store-b-production"], 56.0), ["store-a-…", "store-b-…"]);
        let middle = ["production-a-database-one", "production-b-database-one"];
        assert_eq!(shortened(&middle, 56.0), ["…on-a-da…", "…on-b-da…"]);
        assert_eq!(shortened(&middle, 15.0), ["n1", "n2"]);
    }
}
