//! The form for a custom run.
//!
//! The user chooses protocol, state machine, voters, spare nodes and profile. Other settings need a scenario file.

use quorumscope_core::machine::any::MachineKind;
use quorumscope_core::protocols::raft::Profile;
use quorumscope_lab::protocols::{ProtocolName, Settings};
use yew::prelude::*;

use crate::js::field;
use crate::model::Action;
use crate::words::own as words;

/// The settings of a new run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct RunSettings {
    protocol: ProtocolName,
    machine: MachineKind,
    profile: Profile,
    voters: u32,
    spare: u32,
}

/// The test IDs of the `<select>` elements.
const PROTOCOL: &str = "own-protocol";
const MACHINE: &str = "own-machine";
const PROFILE: &str = "own-profile";
const VOTERS: &str = "own-voters";
const SPARE: &str = "own-spare";

/// The maximum numbers of voters and spare nodes. Larger clusters need a scenario file.
const MOST: (u32, u32) = (9, 4);

/// Whether there are profiles to choose from.
fn has_profiles(protocol: ProtocolName) -> bool {
    Settings::default().profile(protocol).is_some()
}

/// The fewest voters that tolerate one crashed or Byzantine node, and the number of spare nodes.
fn usual(protocol: ProtocolName) -> (u32, u32) {
    if protocol.signs() { (4, 1) } else { (3, 2) }
}

impl RunSettings {
    /// The scenario. Raft is that of the paper. The WAN profile also gets slow links, and a client with a longer
    /// timeout.
    fn toml(self) -> String {
        let Self { protocol, machine, profile, voters, spare } = self;
        let rest = match profile {
            _ if !has_profiles(protocol) => String::new(),
            Profile::Wan => "[network]\nlatency = [\"50ms\", \"150ms\"]\n[[client]]\nid = \"c1\"\ntimeout = \"3s\"\n\
                 [protocol-config]\nprofile = \"wan\"\n"
                .into(),
            Profile::Lan | Profile::Throughput => format!("[protocol-config]\nprofile = \"{}\"\n", profile.name()),
        };
        // Raft has profiles, so `rest` ends in its `[protocol-config]`.
        let extensions = if protocol == ProtocolName::Raft { "pre_vote = false\ncheck_quorum = false\n" } else { "" };
        format!(
            "name = \"{}\"\nabout = \"{}\"\nprotocol = \"{}\"\nmachine = \"{}\"\nnodes = {}\nvoters = {voters}\nuntil = \"600s\"\n{rest}{extensions}",
            words::NAME,
            words::TEXT,
            protocol.name(),
            machine.name(),
            voters + spare,
        )
    }
}

/// The props of the form.
#[derive(Properties, PartialEq)]
pub struct Props {
    /// Callback that dispatches actions to the model.
    pub on: Callback<Action>,
}

/// The form for a new run.
#[component]
pub fn OwnRun(props: &Props) -> Html {
    let protocol = use_state(|| ProtocolName::Raft);
    let chosen_protocol = || ProtocolName::named(&field::value(PROTOCOL)).unwrap_or(ProtocolName::Raft);
    let list = |label: &'static str, name: &'static str, options: Vec<String>, first: String| {
        // Each protocol has its own lists, so the key resets them when it changes.
        html! {
            <label key={format!("{name}-{}", protocol.name())}><span>{ label }</span><select data-testid={name}>
                { for options.into_iter().map(|text| html! { <option value={text.clone()} selected={text == first}>{ text }</option> }) }
            </select></label>
        }
    };
    let numbers = |from: u32, to: u32| (from..=to).map(|number| number.to_string()).collect();
    let change = {
        let protocol = protocol.clone();
        Callback::from(move |_: Event| protocol.set(chosen_protocol()))
    };
    let submit = {
        let on = props.on.clone();
        Callback::from(move |event: SubmitEvent| {
            event.prevent_default();
            let protocol = chosen_protocol();
            let number = |name, usual| field::value(name).parse().unwrap_or(usual);
            let machine = field::value(MACHINE);
            let profile = field::value(PROFILE);
            let (voters, spare) = usual(protocol);
            let choice = RunSettings {
                protocol,
                machine: MachineKind::ALL.into_iter().find(|kind| kind.name() == machine).unwrap_or_default(),
                profile: Profile::ALL.into_iter().find(|kind| kind.name() == profile).unwrap_or_default(),
                voters: number(VOTERS, voters),
                spare: number(SPARE, spare),
            };
            on.emit(Action::Open { scenario: choice.toml().as_str().into(), at: None });
        })
    };
    let machines = MachineKind::ALL.map(|kind| kind.name().to_owned()).to_vec();
    let profiles = Profile::ALL.map(|profile| profile.name().to_owned()).to_vec();
    let (voters, spare) = usual(*protocol);
    html! {
        <details class="own"><summary data-testid="own-run">{ words::TITLE }</summary>
            <form onsubmit={submit}>
                <label><span>{ words::PROTOCOL }</span><select data-testid={PROTOCOL} onchange={change}>
                    { for ProtocolName::ALL.into_iter().map(|name| html! { <option value={name.name()} selected={name == *protocol}>{ name.presentation().title }</option> }) }
                </select></label>
                { list(words::MACHINE, MACHINE, machines, "kv".into()) }
                if has_profiles(*protocol) { { list(words::PROFILE, PROFILE, profiles, "lan".into()) } }
                { list(words::VOTERS, VOTERS, numbers(1, MOST.0), voters.to_string()) }
                { list(words::SPARE, SPARE, numbers(0, MOST.1), spare.to_string()) }
                <button class="primary" type="submit" data-testid="own-start">{ words::START }</button>
            </form>
        </details>
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumscope_lab::scenario::Scenario;

    #[test]
    fn every_choice_yields_runnable_scenario() {
        for protocol in ProtocolName::ALL {
            for machine in MachineKind::ALL {
                for profile in Profile::ALL {
                    for (voters, spare) in [(1, 0), usual(protocol), MOST] {
                        let choice = RunSettings { protocol, machine, profile, voters, spare };
                        let scenario = Scenario::from_toml(&choice.toml()).expect("it can be read");
                        assert_eq!((scenario.protocol, scenario.machine.kind), (protocol, machine));
                        let raft = &scenario.settings.raft.config;
                        assert!(protocol != ProtocolName::Raft || !(raft.pre_vote || raft.check_quorum));
                        assert!(!has_profiles(protocol) || scenario.settings.profile(protocol) == Some(profile));
                        assert_eq!(
                            (scenario.voters.len(), scenario.nodes.len()),
                            (voters as usize, (voters + spare) as usize)
                        );
                        quorumscope_lab::scenario::Run::new(&scenario).expect("it can run");
                    }
                }
            }
        }
    }
}
