//! Carries a change of the scenario over into the text in the editor.
//!
//! A slider, a dragged step or a click on the stage changes the scenario while the editor holds the user's own text,
//! which may have comments or errors. The merge compares the canonical texts before and after the change, table by
//! table and key by key, and makes the same change to the user's text. It works on lines, because that text may not
//! parse. The caller parses the result.

/// Matching tables takes quadratic time, so a text with more tables than this is not merged.
const MAX_TABLES: usize = 1_000;

/// The side that wins if the user's text and the change both alter one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Prefer {
    /// The user's line stays.
    Text,
    /// The change overwrites the user's line.
    Change,
}

/// The lines of one TOML table.
#[derive(Clone, Default)]
struct Table<'a> {
    /// The blank lines and comments above the header.
    lead: Vec<&'a str>,
    /// The header line. The root table has none.
    header: Option<&'a str>,
    body: Vec<String>,
}

/// Applies the difference between the canonical texts `before` and `after` to `text`.
pub(super) fn merge(text: &str, before: &str, after: &str, prefer: Prefer) -> String {
    let (mut own, old, new) = (split(text), split(before), split(after));
    if own.len().max(old.len()).max(new.len()) > MAX_TABLES {
        return text.into();
    }
    merge_settings(&mut own, &old, &new, prefer);
    merge_arrays(&mut own, &old, &new, prefer);
    let mut merged = String::new();
    for table in &own {
        for line in table.lead.iter().copied().chain(table.header).chain(table.body.iter().map(String::as_str)) {
            merged.extend([line, "\n"]);
        }
    }
    merged
}

/// Merges the tables that occur once, such as `[network]`.
fn merge_settings<'a>(own: &mut Vec<Table<'a>>, old: &[Table<'a>], new: &[Table<'a>], prefer: Prefer) {
    let body = |tables: &[Table], name: &str| {
        tables.iter().find(|table| table.name() == name).map(|table| table.body.clone()).unwrap_or_default()
    };
    let gone = old.iter().filter(|table| new.iter().all(|other| other.name() != table.name()));
    for table in new.iter().chain(gone).filter(|table| !table.is_array_item()) {
        let name = table.name();
        let (before, after) = (body(old, &name), body(new, &name));
        if let Some(found) = own.iter_mut().find(|table| table.name() == name) {
            found.change(&before, &after, prefer);
            continue;
        }
        let mut added = Table { lead: vec![""], header: table.header, body: Vec::new() };
        added.change(&before, &after, prefer);
        if !added.body.is_empty() {
            own.insert(own.iter().position(Table::is_array_item).unwrap_or(own.len()), added);
        }
    }
}

/// Merges the arrays of tables, such as `[[step]]`.
fn merge_arrays<'a>(own: &mut Vec<Table<'a>>, old: &[Table<'a>], new: &[Table<'a>], prefer: Prefer) {
    let (removed, added) = (only_in(old, new), only_in(new, old));
    // One table that replaces another is a moved step. Changing it in place keeps its comments.
    if let (&[from], &[to]) = (&removed[..], &added[..])
        && old[from].header == new[to].header
        && let Some(index) = find(own, &old[from]).or_else(|| find_by_order(own, old, from))
    {
        own[index].change(&old[from].body, &new[to].body, prefer);
        return;
    }
    for table in removed.into_iter().map(|index| &old[index]) {
        if let Some(index) = find(own, table) {
            let mut deleted = own.remove(index);
            // Keep the comments above the table, which may describe the tables after it too.
            deleted.lead.retain(|line| !line.trim().is_empty());
            own[index - 1].body.extend(deleted.lead.into_iter().map(String::from));
        }
    }
    for index in added {
        let neighbour = |at: usize| find(own, new.get(at).filter(|table| table.header == new[index].header)?);
        let place = neighbour(index - 1).map(|before| before + 1).or_else(|| neighbour(index + 1));
        own.insert(place.unwrap_or(own.len()), new[index].clone());
    }
}

/// The indexes of the array items that `tables` has and `others` lacks. Each is above 0, the index of the root table.
fn only_in(tables: &[Table], others: &[Table]) -> Vec<usize> {
    let mut unmatched: Vec<&Table> = others.iter().collect();
    let mut only = Vec::new();
    for (index, table) in tables.iter().enumerate().filter(|(_, table)| table.is_array_item()) {
        match unmatched.iter().position(|other| other.header == table.header && other.body == table.body) {
            Some(found) => _ = unmatched.remove(found),
            None => only.push(index),
        }
    }
    only
}

/// Finds the table with the same header and keys as `wanted`, ignoring comments and spaces.
fn find(tables: &[Table], wanted: &Table) -> Option<usize> {
    let content = wanted.content();
    tables.iter().position(|table| table.content() == content)
}

/// Finds the counterpart of `old[index]` by counting, if the user has neither added nor removed such a table.
fn find_by_order(own: &[Table], old: &[Table], index: usize) -> Option<usize> {
    let name = old[index].name();
    let alike = |tables: &[Table]| (0..tables.len()).filter(|at| tables[*at].name() == name).collect::<Vec<_>>();
    let (own, old) = (alike(own), alike(old));
    own.get(old.iter().position(|at| *at == index)?).copied().filter(|_| own.len() == old.len())
}

impl Table<'_> {
    fn name(&self) -> String {
        self.header.map(bare).unwrap_or_default()
    }

    fn is_array_item(&self) -> bool {
        self.header.is_some_and(|header| header.trim_start().starts_with("[["))
    }

    fn content(&self) -> String {
        self.name() + &self.body.iter().map(|line| bare(line)).collect::<String>()
    }

    /// Sets, adds and removes the keys that differ between two canonical bodies.
    fn change(&mut self, before: &[String], after: &[String], prefer: Prefer) {
        let position = |lines: &[String], name: &str| lines.iter().position(|line| key(line) == name);
        let gone = before.iter().filter(|line| position(after, key(line)).is_none());
        for name in after.iter().chain(gone).map(|line| key(line)) {
            let old = position(before, name).map(|index| &before[index]);
            let new = position(after, name).map(|index| &after[index]);
            let own = position(&self.body, name);
            let is_untouched = own.map(|index| bare(&self.body[index])) == old.map(|line| bare(line));
            if old == new || !is_untouched && prefer == Prefer::Text {
                continue;
            }
            match (own, new) {
                (Some(index), Some(new)) => self.body[index] = format!("{new}{}", split_comment(&self.body[index]).1),
                (Some(index), None) => _ = self.body.remove(index),
                (None, Some(new)) => self.body.push(new.clone()),
                (None, None) => {}
            }
        }
    }
}

/// Splits a text at its table headers. The first table is the root.
fn split(text: &str) -> Vec<Table<'_>> {
    let (mut tables, mut table) = (Vec::new(), Table::default());
    let (mut spare, mut in_string) = (Vec::new(), false);
    for line in text.lines() {
        let code = split_comment(line).0.trim();
        let name = code.trim_start_matches('[');
        if in_string || !code.is_empty() {
            if !in_string && code.starts_with('[') && name.starts_with(|first: char| first.is_ascii_alphabetic()) {
                let next = Table { lead: core::mem::take(&mut spare), header: Some(line), body: Vec::new() };
                tables.push(core::mem::replace(&mut table, next));
            } else {
                table.body.extend(spare.drain(..).chain([line]).map(String::from));
            }
            in_string ^= line.matches("\"\"\"").count() % 2 == 1;
        } else {
            spare.push(line);
        }
    }
    table.body.extend(spare.into_iter().map(String::from));
    tables.push(table);
    tables
}

/// Splits a line before its comment. The spaces in front of the comment go with it.
fn split_comment(line: &str) -> (&str, &str) {
    let mut in_string = false;
    let start = line.bytes().position(|byte| {
        in_string ^= byte == b'"';
        byte == b'#' && !in_string
    });
    line.split_at(line[..start.unwrap_or(line.len())].trim_end().len())
}

/// A line without its comment and spaces.
fn bare(line: &str) -> String {
    split_comment(line).0.split_whitespace().collect()
}

fn key(line: &str) -> &str {
    split_comment(line).0.split('=').next().unwrap_or_default().trim().trim_matches('"')
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &str = "nodes = 3\n";
    const CRASH: &str = "\n[[step]]\nat = \"1s\"\ncrash = \"n1\"\n";
    const HEAL: &str = "\n[[step]]\nat = \"3s\"\nheal = true\n";
    const PAUSE: &str = "\n[[step]]\nat = \"2s\"\npause = \"n2\"\n";

    #[test]
    fn new_setting_gets_table_before_steps() {
        let network = "\n[network]\ndrop = 0.1\n";
        let text = format!("nodes = tree # mine\n{CRASH}");
        let merged = merge(&text, &[HEAD, CRASH].concat(), &[HEAD, network, CRASH].concat(), Prefer::Text);
        assert_eq!(merged, format!("nodes = tree # mine\n{network}{CRASH}"));
    }

    #[test]
    fn conflicting_key_follows_preference() {
        let merged = |prefer| merge("seed=7 # lucky\n", "seed = 1\n", "seed = 2\n", prefer);
        assert_eq!(merged(Prefer::Text), "seed=7 # lucky\n");
        assert_eq!(merged(Prefer::Change), "seed = 2 # lucky\n");
    }

    #[test]
    fn added_step_lands_between_neighbours() {
        let text = format!("{HEAD}{CRASH}\n# the end{HEAL}");
        let merged = merge(&text, &[HEAD, CRASH, HEAL].concat(), &[HEAD, CRASH, PAUSE, HEAL].concat(), Prefer::Text);
        assert_eq!(merged, format!("{HEAD}{CRASH}{PAUSE}\n# the end{HEAL}"));
    }

    #[test]
    fn moved_step_keeps_half_typed_line() {
        let (before, text) = ([HEAD, CRASH].concat(), [HEAD, &CRASH.replace("\"n1\"", "\"n")].concat());
        let merged = merge(&text, &before, &before.replace("1s", "5s"), Prefer::Text);
        assert_eq!(merged, text.replace("1s", "5s"));
    }

    #[test]
    fn deleted_step_stays_if_user_changed_it() {
        let (before, after) = ([HEAD, CRASH, HEAL].concat(), [HEAD, HEAL].concat());
        assert_eq!(merge(&before, &before, &after, Prefer::Text), after);
        let text = before.replace("crash", "crush");
        assert_eq!(merge(&text, &before, &after, Prefer::Text), text);
    }

    #[test]
    fn multiline_string_is_not_a_header() {
        let text = "about = \"\"\"\n[[leader]] é #1\n\n\"\"\"\nseed = 1\n";
        assert_eq!(merge(text, "seed = 1\n", "seed = 2\n", Prefer::Text), text.replace("= 1", "= 2"));
    }
}
