//! The clients' operations and the checks.
//!
//! This is the lower part of the right panel: the operations with their results, the form for a new one, and the
//! checks.

use quorumscope_core::machine::any::{AnyCommand, MachineKind};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::record::{Command, EarlyAckOutcome, Endpoint, Verdict};
use quorumscope_core::small_sort;
use quorumscope_core::types::{ClientId, NodeId, TimeDelta};
use quorumscope_lab::check::property::{self, EDGE_STATE};
use quorumscope_lab::scenario::ProtocolName;
use quorumscope_lab::trace::view_model::{self, Glyph};
use quorumscope_lab::view::{OperationView, View, Violation};
use yew::prelude::*;

use crate::js;
use crate::model::Action;
use crate::shared::Shared;
use crate::source::{Capabilities, Expectation};
use crate::words::{act, checks as words, inspect};

/// The props of the clients' section.
#[derive(PartialEq)]
pub struct ClientsProps {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// The node that a proposal goes to. With `None` the client chooses.
    pub to: Option<NodeId>,
    /// The state machine that receives the operations.
    pub machine: MachineKind,
    /// Operations that wait for a client to send them.
    pub pending: Vec<String>,
    /// The source's capabilities.
    pub offers: Capabilities,
    /// Callback that dispatches actions to the model.
    pub on: Callback<Action>,
}

/// At most this many operations are listed.
const OPERATIONS: usize = 5;

/// The operation with which a client opens its session. Sessions are folded away.
pub(super) const OPENS_SESSION: &str = "open a session";

/// The properties that the papers state. The other checks are folded away while they hold.
const MAIN_PROPERTIES: [&str; 8] = [
    property::ELECTION_SAFETY,
    property::LEADER_APPEND_ONLY,
    property::LOG_MATCHING,
    property::LEADER_COMPLETENESS,
    property::STATE_MACHINE_SAFETY,
    property::AGREEMENT,
    property::VALIDITY,
    property::INTEGRITY,
];

/// The clients' operations, latest first, and the form for the next.
pub fn clients(props: &ClientsProps) -> Html {
    let (sessions, mut operations): (Vec<_>, Vec<_>) =
        latest_operations(&props.view).into_iter().partition(|(_, it)| it.operation == OPENS_SESSION);
    operations.truncate(OPERATIONS);
    let protocol = props.view.protocol_name();
    html! {
        <section class="clients">
            <h2>{ inspect::CLIENTS }</h2>
            if operations.is_empty() && props.pending.is_empty() { <p class="quiet">{ if props.offers.propose { inspect::NO_OPERATIONS } else { inspect::NONE_RECORDED } }</p> }
            <ul>{ for props.pending.iter().rev().map(|text| html! {
                <li class="waits" data-testid="operation"><i aria-label={words::WAITS}>{ "…" }</i><b>{ text }</b><span>{ words::WAITS }</span></li>
            }) }{ for operations.into_iter().map(|(id, operation)| line(id, operation, props)) }</ul>
            if props.offers.propose {
                if props.machine == MachineKind::Kv { <Propose to={props.to} {protocol} reads={props.offers.reads} on={props.on.clone()} /> }
                else { <Order key={props.machine.name()} to={props.to} {protocol} machine={props.machine} reads={props.offers.reads} on={props.on.clone()} /> }
            }
            if !sessions.is_empty() {
                <details><summary data-testid="sessions">{ words::SESSIONS }</summary>
                    <ul>{ for sessions.into_iter().take(OPERATIONS).map(|(id, operation)| line(id, operation, props)) }</ul>
                </details>
            }
        </section>
    }
}

/// The last operations of each client, including those of browser tabs, latest first.
pub(super) fn latest_operations(view: &View) -> Vec<(ClientId, &OperationView)> {
    let clients = view.clients.iter().chain(view.tabs.clients.iter());
    let mut operations: Vec<_> = clients
        .flat_map(|(id, client)| client.operations.iter().rev().take(OPERATIONS).map(|operation| (*id, operation)))
        .collect();
    small_sort::sort(&mut operations, |a, b| a.1.invoked_at > b.1.invoked_at);
    operations
}

/// The CSS class and the symbol of an operation's outcome.
pub(super) fn outcome_mark(sign: Option<Glyph>) -> (&'static str, &'static str) {
    match sign {
        Some(Glyph::Plus) => ("ok", "✓"),
        Some(Glyph::Minus) => ("bad", "✕"),
        Some(Glyph::Question) => ("unknown", "?"),
        None => ("waits", "…"),
    }
}

fn line(client: ClientId, operation: &OperationView, props: &ClientsProps) -> Html {
    let machine = props.machine;
    let (mut sign, verdict) = view_model::operation(operation);
    let refused = operation.completion.as_ref().is_some_and(|(_, _, result)| view_model::is_rejection(result));
    if machine != MachineKind::Kv && refused {
        sign = Some(Glyph::Minus);
    }
    let (class, mark) = outcome_mark(sign);
    let sender = props.view.tabs.name(Endpoint::Client(client)).map(|name| format!("{name}: "));
    let told = operation.completion.as_ref().map_or_else(
        || match operation.replies.iter().max_by_key(|word| word.equal) {
            None => format!("{} · {}{}", words::WAITS, operation.to, words::attempts(operation.attempts)),
            Some(word) => words::unconfirmed(verdict, word.by, word.equal, word.needed),
        },
        |(at, _, result)| {
            // The outcome of a command with an early response is known only after that response, so show no duration.
            let took = if judged(operation) { TimeDelta(0) } else { *at - operation.invoked_at };
            words::outcome(result_text(operation, sign, verdict, machine, result), took)
                + &words::attempts(operation.attempts)
        },
    );
    html! {
        <li {class} key={format!("{client}/{}", operation.number.0)} data-testid="operation">
            <i aria-label={verdict}>{ mark }</i><b>{ sender }{ &operation.operation }</b><span>{ told }</span>
        </li>
    }
}

/// Returns the text for a client's result. A get, a workflow command and a failure show the result itself. Other
/// successes, and early responses with a known outcome, show the verdict.
fn result_text<'a>(
    operation: &OperationView,
    sign: Option<Glyph>,
    verdict: &'a str,
    machine: MachineKind,
    result: &'a str,
) -> &'a str {
    let plain = machine != MachineKind::Workflow && !operation.operation.starts_with("get");
    if result.is_empty() || judged(operation) || (plain && sign == Some(Glyph::Plus)) { verdict } else { result }
}

/// Whether the operation got an early response and its final outcome is now known.
fn judged(operation: &OperationView) -> bool {
    matches!(&operation.completion, Some((_, Verdict::Early, _))) && operation.early != Some(EarlyAckOutcome::Open)
}

#[derive(Properties, PartialEq)]
struct ProposeProps {
    to: Option<NodeId>,
    protocol: ProtocolName,
    reads: bool,
    on: Callback<Action>,
}

/// The form for set, get and delete, and for reads that bypass the log.
#[component]
fn Propose(props: &ProposeProps) -> Html {
    let key = use_state(|| "x".to_owned());
    let value = use_state(|| "1".to_owned());
    let write = |state: &UseStateHandle<String>| {
        let state = state.clone();
        Callback::from(move |event: InputEvent| state.set(js::field_text(&event)))
    };
    let ask = |operation: Operation| {
        let (on, to) = (props.on.clone(), props.to);
        move || on.emit(Action::Act(Command::Propose { to, operation: operation.encode() }))
    };
    let name = || (*key).trim().to_owned();
    let set = ask(Operation::Set { key: name(), value: (*value).clone() });
    let get = ask(Operation::Get { key: name() });
    let delete = ask(Operation::Delete { key: name() });
    let empty = name().is_empty();
    let query = (!empty).then(|| AnyCommand::from(Operation::Get { key: name() }));
    let submit = Callback::from(move |event: SubmitEvent| {
        event.prevent_default();
        js::leave_field(&["INPUT"]);
        set();
    });
    html! {
        <form class="propose" onsubmit={submit} aria-label={inspect::PROPOSE}>
            <input id="propose-key" data-testid="propose-key" aria-label={act::KEY} placeholder={act::KEY} value={(*key).clone()} oninput={write(&key)} maxlength="24" autocomplete="off" spellcheck="false" />
            <span aria-hidden="true">{ "=" }</span>
            <input data-testid="propose-value" aria-label={act::VALUE} placeholder={act::VALUE} value={(*value).clone()} oninput={write(&value)} maxlength="48" autocomplete="off" spellcheck="false" />
            <button class="primary" data-testid="propose-set" type="submit" disabled={empty}>{ act::SET }</button>
            <button data-testid="propose-get" type="button" disabled={empty} onclick={Callback::from(move |_: MouseEvent| get())}>{ act::GET }</button>
            <button data-testid="propose-delete" type="button" disabled={empty} onclick={Callback::from(move |_: MouseEvent| delete())}>{ act::DELETE }</button>
            <p class="quiet">{ if empty { act::NO_KEY.to_owned() } else { props.to.map_or_else(|| props.protocol.presentation().request_routing.to_owned(), act::to) } }</p>
            if props.reads {
                <details><summary data-testid="read-modes">{ act::READS }</summary>
                    <p class="reads">{ for ways(props.protocol, query.as_ref(), props.to, &props.on) }</p>
                </details>
            }
        </form>
    }
}

/// One button for each kind of read that bypasses the log.
fn ways(protocol: ProtocolName, query: Option<&AnyCommand>, to: Option<NodeId>, on: &Callback<Action>) -> Vec<Html> {
    let ways = [
        (ReadConsistency::Index, "read-index", act::READ_INDEX),
        (ReadConsistency::Lease, "read-lease", act::READ_LEASE),
        (ReadConsistency::Stale, "read-stale", act::READ_STALE),
    ];
    let button = |(how, test, text): (ReadConsistency, &'static str, &'static str)| {
        let (on, query) = (on.clone(), query.map(AnyCommand::encode));
        let disabled = query.is_none();
        let click = Callback::from(move |_: MouseEvent| {
            if let Some(query) = query.clone() {
                on.emit(Action::Act(Command::Read { to, how, query }));
            }
        });
        html! { <button data-testid={test} type="button" {disabled} onclick={click}>{ text }</button> }
    };
    ways.into_iter().filter(|(how, ..)| protocol.reads(*how)).map(button).collect()
}

#[derive(Properties, PartialEq)]
struct OrderProps {
    to: Option<NodeId>,
    protocol: ProtocolName,
    machine: MachineKind,
    reads: bool,
    on: Callback<Action>,
}

/// The form for machines with many commands: a command as text, and a name for reads that bypass the log.
#[component]
fn Order(props: &OrderProps) -> Html {
    let text = use_state(|| act::example(props.machine).to_owned());
    let name = use_state(|| act::example_name(props.machine).to_owned());
    let read = AnyCommand::read(props.machine, &text);
    let query = AnyCommand::lookup(props.machine, name.trim());
    let write = |state: &UseStateHandle<String>| {
        let state = state.clone();
        Callback::from(move |event: InputEvent| state.set(js::field_text(&event)))
    };
    let submit = {
        let (on, to, read) = (props.on.clone(), props.to, read.clone());
        Callback::from(move |event: SubmitEvent| {
            event.prevent_default();
            if let Ok(command) = &read {
                js::leave_field(&["INPUT"]);
                on.emit(Action::Act(Command::Propose { to, operation: command.encode() }));
            }
        })
    };
    let look = {
        let (on, to, query) = (props.on.clone(), props.to, query.clone());
        Callback::from(move |event: SubmitEvent| {
            event.prevent_default();
            if let Ok(query) = &query {
                js::leave_field(&["INPUT"]);
                on.emit(Action::Act(Command::Read { to, how: ReadConsistency::Index, query: query.encode() }));
            }
        })
    };
    html! {
        <>
            <form class="propose order" onsubmit={submit} aria-label={inspect::PROPOSE}>
                <input id="propose-key" data-testid="propose-command" aria-label={act::COMMAND} value={(*text).clone()} oninput={write(&text)} maxlength="120" autocomplete="off" spellcheck="false" />
                <button class="primary" data-testid="propose-order" type="submit" disabled={read.is_err()}>{ act::ORDER }</button>
                <p class="quiet">{ match read { Err(why) => why, Ok(_) => props.to.map_or_else(|| props.protocol.presentation().request_routing.to_owned(), act::to) } }</p>
            </form>
            if props.reads {
                <details><summary data-testid="read-modes">{ act::READS }</summary><form class="propose order" onsubmit={look} aria-label={act::READS}>
                    <p class="reads">
                        <input data-testid="read-name" aria-label={act::NAME} value={(*name).clone()} oninput={write(&name)} maxlength="48" autocomplete="off" spellcheck="false" />
                        { for ways(props.protocol, query.as_ref().ok(), props.to, &props.on) }
                    </p>
                    if let Err(why) = query { <p class="quiet">{ why }</p> }
                </form></details>
            }
        </>
    }
}

/// The props of the checks.
#[derive(PartialEq)]
pub struct ChecksProps {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// The results of the scenario's expectations.
    pub expectations: Shared<Vec<Expectation>>,
    /// The verdict of each expectation at the cursor.
    pub verdicts: Vec<Option<bool>>,
    /// Whether the run is still being computed. No checks are shown then.
    pub computing: bool,
    /// The source's capabilities. A live cluster is not checked.
    pub offers: Capabilities,
}

/// The properties that are checked after every event, and the scenario's expectations.
pub fn checks(props: &ChecksProps) -> Html {
    if !props.offers.past {
        return html! { <section class="checks"><p class="quiet">{ words::LIVE }</p></section> };
    }
    if props.computing {
        return html! { <section class="checks" data-testid="checks"><h2>{ inspect::CHECKS }</h2><p class="quiet">{ words::COMPUTING }</p></section> };
    }
    let broken = |name: &str| props.view.violations.iter().find(|violation| same_property(&violation.property, name));
    // Without edge replicas, the edge state property cannot fail, so omit it.
    let edges = !props.view.members().edges.is_empty();
    let checked = |name: &&&str| edges || **name != EDGE_STATE || broken(name).is_some();
    let properties = props.view.checked_properties();
    // Show only the first violation of each property, which is the most informative.
    let mut others: Vec<&Violation> = Vec::new();
    for violation in &props.view.violations {
        let listed = others.iter().any(|other| other.property == violation.property);
        if !listed && !properties.iter().any(|name| same_property(&violation.property, name)) {
            others.push(violation);
        }
    }
    let is_main = |name: &&&str| MAIN_PROPERTIES.contains(name) || broken(name).is_some();
    let minor: Vec<&str> = properties.iter().filter(|name| checked(name) && !is_main(name)).copied().collect();
    let holds = |name: &'static str| html! { <li class="ok" key={name}><i>{ "✓" }</i><b>{ name }</b></li> };
    html! {
        <section class="checks" data-testid="checks">
            <h2>{ inspect::CHECKS }</h2>
            <ul>
                { for properties.iter().filter(is_main).map(|name| match broken(name) {
                    None => holds(name),
                    Some(violation) => html! { <li class="bad" key={*name}><i>{ "✕" }</i><b>{ *name }</b><span>{ &violation.detail }</span></li> },
                }) }
                { for others.into_iter().map(|violation| html! {
                    <li class="bad"><i>{ "✕" }</i><b>{ &violation.property }</b><span>{ &violation.detail }</span></li>
                }) }
            </ul>
            if !minor.is_empty() {
                <details><summary data-testid="minor-checks">{ words::minor(minor.len()) }</summary><ul>{ for minor.into_iter().map(holds) }</ul></details>
            }
            if !props.expectations.is_empty() {
                <h2>{ inspect::EXPECTED }</h2>
                <ul>{ for props.expectations.iter().zip(&props.verdicts).map(|(expected, verdict)| {
                    let undecided = expected.held.is_none() && expected.settled.is_some_and(|at| at <= props.view.at);
                    let (class, mark) = match verdict { Some(true) => ("ok", "✓"), Some(false) => ("bad", "✕"), None if undecided => ("waits", "?"), None => ("waits", "…") };
                    html! { <li {class}><i>{ mark }</i><b>{ &expected.text }</b>
                        if *verdict == Some(false) || undecided { <span>{ &expected.detail }</span> }
                        else if verdict.is_none() { <span>{ words::OPEN }</span> }</li> }
                }) }</ul>
            }
        </section>
    }
}

/// Whether two spellings name one property: case, blanks and hyphens do not matter.
fn same_property(one: &str, other: &str) -> bool {
    let letters = |text: &str| -> String {
        text.chars().filter(char::is_ascii_alphabetic).map(|letter| letter.to_ascii_lowercase()).collect()
    };
    let (one, other) = (letters(one), letters(other));
    one == other || one.ends_with(&other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn result_text_omits_zero_duration() {
        assert_eq!(words::outcome("done", TimeDelta(0)), "done");
        assert_eq!(words::outcome("done", TimeDelta(31_000)), "done after 31 ms");
        assert_eq!(
            words::outcome("key not stored on that node", TimeDelta(48_000)),
            "key not stored on that node, after 48 ms"
        );
    }

    #[test]
    fn property_names_match_across_spellings() {
        assert!(same_property("raft.leader-append-only", "Leader append-only"));
        assert!(same_property("election_safety", "Election safety"));
        assert!(!same_property("log matching", "Election safety"));
    }
}
