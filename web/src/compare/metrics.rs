//! The table of metrics below two compared runs.
//!
//! The bars of a row share one scale and grow outward from the metric's name. Message counts are divided by kind.

use quorumscope_lab::scenario::ProtocolName;
use yew::prelude::*;

use super::model::{Side, Tally, Traffic};
use super::text;
use super::view::side_badge;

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
    fn without_parts(value: u64, text: String, note: String) -> Self {
        Self { value, text, note, parts: Vec::new() }
    }
}

fn messages_per_command_cell(tally: &Tally, protocol: ProtocolName) -> Cell {
    let Some(tenths) = tally.tenths_per_command(tally.replication_messages()) else {
        return Cell::without_parts(0, text::NO_VALUE.into(), text::NO_COMMANDS.into());
    };
    let part = |((traffic, kind), name): ((Traffic, &'static str), &str)| {
        let count = tally.message_count(traffic);
        let tenths = tally.tenths_per_command(count).unwrap_or_default();
        BarPart { kind, count, label: format!("{} {name}", text::format_tenths(tenths)) }
    };
    let kinds = Traffic::REPLICATION.into_iter().zip(["proposal", "vote", "commit"]);
    let parts = kinds.zip(text::phase_names(protocol)).map(part).collect();
    Cell { parts, ..Cell::without_parts(tenths, text::format_tenths(tenths), String::new()) }
}

fn all_messages_cell(tally: &Tally) -> Cell {
    let counts = [
        ("replication", tally.replication_messages()),
        ("election", tally.message_count(Traffic::Election)),
        ("heartbeat", tally.message_count(Traffic::Heartbeat)),
        ("other", tally.message_count(Traffic::Other)),
    ];
    let part = |((kind, count), name)| BarPart { kind, count, label: format!("{} {name}", text::format_count(count)) };
    let parts = counts.into_iter().zip(text::MESSAGE_CATEGORIES).map(part).collect();
    Cell {
        parts,
        ..Cell::without_parts(tally.total_messages(), text::format_count(tally.total_messages()), String::new())
    }
}

fn latency_cell(tally: &Tally) -> Cell {
    let (median, note) = text::format_latency(tally.latency, tally.committed);
    Cell::without_parts(tally.latency.unwrap_or_default().0, median, note)
}

/// Renders the metrics of both runs.
pub fn metrics(Props { tallies, protocols }: &Props) -> Html {
    let columns = Side::BOTH.map(|side| {
        let tally = &tallies[side.index()];
        let bytes = Cell::without_parts(tally.bytes, text::format_count(tally.bytes), String::new());
        [
            messages_per_command_cell(tally, protocols[side.index()]),
            all_messages_cell(tally),
            bytes,
            latency_cell(tally),
        ]
    });
    let row = |(index, (name, meaning)): (usize, (&'static str, &'static str))| {
        let cell_a = &columns[0][index];
        let cell_b = &columns[1][index];
        // Draw bars only if both runs have a value to compare.
        let full_bar_value = (cell_a.value > 0 && cell_b.value > 0).then_some(cell_a.value.max(cell_b.value));
        html! { <tr>{ render_cell(Side::A, cell_a, full_bar_value) }<th scope="row" title={meaning}>{ name }</th>{ render_cell(Side::B, cell_b, full_bar_value) }</tr> }
    };
    html! {
        <table class="figures" aria-label={text::METRICS} data-testid="figures">
            <thead><tr><th scope="col">{ side_badge(Side::A) }</th><td>{ text::UP_TO_CURSOR }</td><th scope="col">{ side_badge(Side::B) }</th></tr></thead>
            <tbody>{ for text::METRIC_DEFINITIONS.into_iter().enumerate().map(row) }</tbody>
        </table>
    }
}

/// Renders one value with its bar. `full_bar_value` is the value of a full bar; `None` draws no bar.
fn render_cell(side: Side, Cell { value, text, note, parts }: &Cell, full_bar_value: Option<u64>) -> Html {
    let parts = || parts.iter().filter(|part| part.count > 0);
    let percent = full_bar_value.map_or(0, |full_bar_value| (value * 100).div_ceil(full_bar_value));
    let width = format!("width:{percent}%");
    html! {
        <td data-side={text::side_letter(side)}>
            <p>
                <b>{ text }</b>
                if !note.is_empty() { <small>{ note }</small> }
                { for parts().map(|part| html! { <small data-kind={part.kind}>{ &part.label }</small> }) }
            </p>
            <div style={width}>{ for parts().map(|part| html! { <i data-kind={part.kind} style={format!("flex:{}", part.count)}></i> }) }</div>
        </td>
    }
}
