//! Carries a change of the scenario over into the text in the editor.
//!
//! A slider, a dragged step or a click on the stage changes the scenario while the editor holds the user's own text,
//! which may have comments or errors. The merge compares the canonical texts before and after the change, table by
//! table and key by key, and makes the same change to the user's text. It works on lines, because that text may not
//! parse. The caller parses the result.

/// Matching tables takes quadratic time, so a text with more tables than this is not merged.
const MAX_TABLES: usize = 1_000;
/// The delimiter of a multi-line string in TOML.
const MULTILINE_QUOTES: &str = "\"\"\"";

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
    leading_lines: Vec<&'a str>,
    /// The header line. The root table has none.
    header: Option<&'a str>,
    body: Vec<String>,
}

/// Applies the difference between the canonical texts `before` and `after` to `text`.
pub(super) fn merge(text: &str, before: &str, after: &str, prefer: Prefer) -> String {
    let mut user_tables = split_tables(text);
    let old_tables = split_tables(before);
    let new_tables = split_tables(after);
    if user_tables.len().max(old_tables.len()).max(new_tables.len()) > MAX_TABLES {
        return text.into();
    }

    merge_settings(&mut user_tables, &old_tables, &new_tables, prefer);
    merge_arrays(&mut user_tables, &old_tables, &new_tables, prefer);

    let mut merged = String::new();
    for table in &user_tables {
        let head_lines = table.leading_lines.iter().copied().chain(table.header);
        let body_lines = table.body.iter().map(String::as_str);
        for line in head_lines.chain(body_lines) {
            merged.push_str(line);
            merged.push('\n');
        }
    }
    merged
}

/// Merges the tables that occur once, such as `[network]`.
fn merge_settings<'a>(
    user_tables: &mut Vec<Table<'a>>,
    old_tables: &[Table<'a>],
    new_tables: &[Table<'a>],
    prefer: Prefer,
) {
    let body_of = |tables: &[Table], name: &str| {
        tables.iter().find(|table| table.name() == name).map(|table| table.body.clone()).unwrap_or_default()
    };
    let removed = old_tables.iter().filter(|table| new_tables.iter().all(|other| other.name() != table.name()));
    for table in new_tables.iter().chain(removed).filter(|table| !table.is_array_item()) {
        let name = table.name();
        let old_body = body_of(old_tables, &name);
        let new_body = body_of(new_tables, &name);
        if let Some(user_table) = user_tables.iter_mut().find(|table| table.name() == name) {
            user_table.apply_change(&old_body, &new_body, prefer);
            continue;
        }

        let mut added = Table { leading_lines: vec![""], header: table.header, body: Vec::new() };
        added.apply_change(&old_body, &new_body, prefer);
        if !added.body.is_empty() {
            let first_array_item = user_tables.iter().position(Table::is_array_item).unwrap_or(user_tables.len());
            user_tables.insert(first_array_item, added);
        }
    }
}

/// Merges the arrays of tables, such as `[[step]]`.
fn merge_arrays<'a>(
    user_tables: &mut Vec<Table<'a>>,
    old_tables: &[Table<'a>],
    new_tables: &[Table<'a>],
    prefer: Prefer,
) {
    let removed = array_items_only_in(old_tables, new_tables);
    let added = array_items_only_in(new_tables, old_tables);

    // One table that replaces another is a moved step. Changing it in place keeps its comments.
    if let (&[old_index], &[new_index]) = (&removed[..], &added[..])
        && old_tables[old_index].header == new_tables[new_index].header
        && let Some(index) = find_by_content(user_tables, &old_tables[old_index])
            .or_else(|| find_by_order(user_tables, old_tables, old_index))
    {
        user_tables[index].apply_change(&old_tables[old_index].body, &new_tables[new_index].body, prefer);
        return;
    }

    for table in removed.into_iter().map(|index| &old_tables[index]) {
        if let Some(index) = find_by_content(user_tables, table) {
            let mut deleted = user_tables.remove(index);
            // Keep the comments above the table, which may describe the tables after it too.
            deleted.leading_lines.retain(|line| !line.trim().is_empty());
            user_tables[index - 1].body.extend(deleted.leading_lines.into_iter().map(String::from));
        }
    }

    for index in added {
        // Insert the table after its predecessor in the array, or else before its successor.
        let find_neighbour = |neighbour_index: usize| {
            let neighbour = new_tables.get(neighbour_index).filter(|table| table.header == new_tables[index].header)?;
            find_by_content(user_tables, neighbour)
        };
        let insert_at = match find_neighbour(index - 1) {
            Some(predecessor) => predecessor + 1,
            None => find_neighbour(index + 1).unwrap_or(user_tables.len()),
        };
        user_tables.insert(insert_at, new_tables[index].clone());
    }
}

/// The indexes of the array items that `tables` has and `others` lacks. Each is above 0, the index of the root table.
fn array_items_only_in(tables: &[Table], others: &[Table]) -> Vec<usize> {
    let mut unmatched: Vec<&Table> = others.iter().collect();
    let mut indexes = Vec::new();
    for (index, table) in tables.iter().enumerate().filter(|(_, table)| table.is_array_item()) {
        match unmatched.iter().position(|other| other.header == table.header && other.body == table.body) {
            Some(position) => _ = unmatched.remove(position),
            None => indexes.push(index),
        }
    }
    indexes
}

/// Finds the table with the same header and keys as `wanted`, ignoring comments and spaces.
fn find_by_content(tables: &[Table], wanted: &Table) -> Option<usize> {
    let content = wanted.content();
    tables.iter().position(|table| table.content() == content)
}

/// Finds the counterpart of `old_tables[index]` by counting, if the user has neither added nor removed such a table.
fn find_by_order(user_tables: &[Table], old_tables: &[Table], index: usize) -> Option<usize> {
    let name = old_tables[index].name();
    let indexes_in = |tables: &[Table]| (0..tables.len()).filter(|at| tables[*at].name() == name).collect::<Vec<_>>();
    let user_indexes = indexes_in(user_tables);
    let old_indexes = indexes_in(old_tables);
    if user_indexes.len() != old_indexes.len() {
        return None;
    }
    let rank = old_indexes.iter().position(|old_index| *old_index == index)?;
    user_indexes.get(rank).copied()
}

impl Table<'_> {
    fn name(&self) -> String {
        self.header.map(normalize).unwrap_or_default()
    }

    fn is_array_item(&self) -> bool {
        self.header.is_some_and(|header| header.trim_start().starts_with("[["))
    }

    fn content(&self) -> String {
        self.name() + &self.body.iter().map(|line| normalize(line)).collect::<String>()
    }

    /// Sets, adds and removes the keys that differ between two canonical bodies.
    fn apply_change(&mut self, old_body: &[String], new_body: &[String], prefer: Prefer) {
        let find_key = |lines: &[String], name: &str| lines.iter().position(|line| key_of(line) == name);
        let removed = old_body.iter().filter(|line| find_key(new_body, key_of(line)).is_none());
        for name in new_body.iter().chain(removed).map(|line| key_of(line)) {
            let old_line = find_key(old_body, name).map(|index| &old_body[index]);
            let new_line = find_key(new_body, name).map(|index| &new_body[index]);
            let user_index = find_key(&self.body, name);
            let is_untouched =
                user_index.map(|index| normalize(&self.body[index])) == old_line.map(|line| normalize(line));
            let keeps_user_line = !is_untouched && prefer == Prefer::Text;
            if old_line == new_line || keeps_user_line {
                continue;
            }

            match (user_index, new_line) {
                (Some(index), Some(new_line)) => {
                    let (_, comment) = split_comment(&self.body[index]);
                    self.body[index] = format!("{new_line}{comment}");
                }
                (Some(index), None) => _ = self.body.remove(index),
                (None, Some(new_line)) => self.body.push(new_line.clone()),
                (None, None) => {}
            }
        }
    }
}

/// Splits a text at its table headers. The first table is the root.
fn split_tables(text: &str) -> Vec<Table<'_>> {
    let mut tables = Vec::new();
    let mut table = Table::default();
    // Blank lines and comments, which belong to the next table if a header follows them.
    let mut pending_lines = Vec::new();
    let mut in_string = false;
    for line in text.lines() {
        let code = without_comment(line).trim();
        if !in_string && code.is_empty() {
            pending_lines.push(line);
            continue;
        }

        if !in_string && is_header(code) {
            let next =
                Table { leading_lines: core::mem::take(&mut pending_lines), header: Some(line), body: Vec::new() };
            tables.push(core::mem::replace(&mut table, next));
        } else {
            table.body.extend(pending_lines.drain(..).chain([line]).map(String::from));
        }
        if line.matches(MULTILINE_QUOTES).count() % 2 == 1 {
            in_string = !in_string;
        }
    }
    table.body.extend(pending_lines.into_iter().map(String::from));
    tables.push(table);
    tables
}

fn is_header(code: &str) -> bool {
    let name = code.trim_start_matches('[');
    code.starts_with('[') && name.starts_with(|first: char| first.is_ascii_alphabetic())
}

/// Splits a line before its comment. The spaces in front of the comment go with it.
fn split_comment(line: &str) -> (&str, &str) {
    let mut in_string = false;
    for (index, byte) in line.bytes().enumerate() {
        if byte == b'"' {
            in_string = !in_string;
        } else if byte == b'#' && !in_string {
            return line.split_at(line[..index].trim_end().len());
        }
    }
    line.split_at(line.trim_end().len())
}

fn without_comment(line: &str) -> &str {
    let (code, _) = split_comment(line);
    code
}

/// A line without its comment and spaces.
fn normalize(line: &str) -> String {
    without_comment(line).split_whitespace().collect()
}

fn key_of(line: &str) -> &str {
    without_comment(line).split('=').next().unwrap_or_default().trim().trim_matches('"')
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
        let before = [HEAD, CRASH].concat();
        let text = [HEAD, &CRASH.replace("\"n1\"", "\"n")].concat();
        let merged = merge(&text, &before, &before.replace("1s", "5s"), Prefer::Text);
        assert_eq!(merged, text.replace("1s", "5s"));
    }

    #[test]
    fn deleted_step_stays_if_user_changed_it() {
        let before = [HEAD, CRASH, HEAL].concat();
        let after = [HEAD, HEAL].concat();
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
