//! The table of metrics below two compared runs.
//!
//! The bars of a row share one scale and grow outward from the metric's name. Message counts are divided by kind.

use quorumscope_lab::scenario::ProtocolName;
use yew::prelude::*;

use super::pair::badge;
use crate::model::pair::{Side, Tally, Traffic};
use crate::words::pair as words;

/// The props of the table.
#[derive(PartialEq)]
pub struct Props {
    /// The totals of runs A and B at the cursor.
    pub tallies: [Tally; 2],
    /// The protocols of runs A and B, which name the kinds of messages.
    pub protocols: [ProtocolName; 2],
}

/// One run's value of one metric.
struct Cell {
    /// The length of the bar, in the unit of its row.
    value: u64,
    text: String,
    note: String,
    parts: Vec<BarPart>,
}

/// The part of a bar that stands for one kind of message.
struct BarPart {
    /// The kind's name in the style sheet.
    kind: &'static str,
    count: u64,
    /// The text in the legend.
    label: String,
}

impl Cell {
    fn plain(value: u64, text: String, note: String) -> Self {
        Self { value, text, note, parts: Vec::new() }
    }
}

fn per_command(tally: &Tally, protocol: ProtocolName) -> Cell {
    let Some(tenths) = tally.tenths_per_command(tally.replication_messages()) else {
        return Cell::plain(0, words::NO_VALUE.into(), words::NO_COMMANDS.into());
    };
    let part = |((traffic, kind), name): ((Traffic, &'static str), &str)| {
        let count = tally.message_count(traffic);
        let tenths = tally.tenths_per_command(count).unwrap_or_default();
        BarPart { kind, count, label: format!("{} {name}", words::tenths(tenths)) }
    };
    let kinds = Traffic::REPLICATION.into_iter().zip(["proposal", "vote", "commit"]);
    let parts = kinds.zip(words::phases(protocol)).map(part).collect();
    Cell { parts, ..Cell::plain(tenths, words::tenths(tenths), String::new()) }
}

fn all_messages(tally: &Tally) -> Cell {
    let counts = [
        ("replication", tally.replication_messages()),
        ("election", tally.message_count(Traffic::Election)),
        ("heartbeat", tally.message_count(Traffic::Heartbeat)),
        ("other", tally.message_count(Traffic::Other)),
    ];
    let part = |((kind, count), name)| BarPart { kind, count, label: format!("{} {name}", words::count(count)) };
    let parts = counts.into_iter().zip(words::PURPOSES).map(part).collect();
    Cell { parts, ..Cell::plain(tally.total_messages(), words::count(tally.total_messages()), String::new()) }
}

fn latency(tally: &Tally) -> Cell {
    let (median, note) = words::latency(tally.latency, tally.committed);
    Cell::plain(tally.latency.unwrap_or_default().0, median, note)
}

/// Renders the metrics of both runs.
pub fn metrics(Props { tallies, protocols }: &Props) -> Html {
    let columns = Side::BOTH.map(|side| {
        let tally = &tallies[side.index()];
        let bytes = Cell::plain(tally.bytes, words::count(tally.bytes), String::new());
        [per_command(tally, protocols[side.index()]), all_messages(tally), bytes, latency(tally)]
    });
    let row = |(index, (name, meaning)): (usize, (&'static str, &'static str))| {
        let a = &columns[0][index];
        let b = &columns[1][index];
        // Draw bars only if both runs have a value to compare.
        let scale = (a.value > 0 && b.value > 0).then_some(a.value.max(b.value));
        html! { <tr>{ cell(Side::A, a, scale) }<th scope="row" title={meaning}>{ name }</th>{ cell(Side::B, b, scale) }</tr> }
    };
    html! {
        <table class="figures" aria-label={words::METRICS} data-testid="figures">
            <thead><tr><th scope="col">{ badge(Side::A) }</th><td>{ words::UP_TO_CURSOR }</td><th scope="col">{ badge(Side::B) }</th></tr></thead>
            <tbody>{ for words::MEASURES.into_iter().enumerate().map(row) }</tbody>
        </table>
    }
}

/// Renders one value with its bar. `scale` is the value of a full bar; `None` draws no bar.
fn cell(side: Side, Cell { value, text, note, parts }: &Cell, scale: Option<u64>) -> Html {
    let parts = || parts.iter().filter(|part| part.count > 0);
    let percent = scale.map_or(0, |scale| (value * 100).div_ceil(scale));
    let width = format!("width:{percent}%");
    html! {
        <td data-side={words::letter(side)}>
            <p>
                <b>{ text }</b>
                if !note.is_empty() { <small>{ note }</small> }
                { for parts().map(|part| html! { <small data-kind={part.kind}>{ &part.label }</small> }) }
            </p>
            <div style={width}>{ for parts().map(|part| html! { <i data-kind={part.kind} style={format!("flex:{}", part.count)}></i> }) }</div>
        </td>
    }
}
