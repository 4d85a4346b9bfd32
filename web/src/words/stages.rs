//! Text for the stage, the logs and the hint line.

/// The stage.
pub mod stage {
    use std::collections::BTreeSet;

    use quorumscope_core::types::{NodeId, Term};
    use quorumscope_lab::presentation::view_model;
    use quorumscope_lab::view::View;

    /// Accessible name of the legend.
    pub const LEGEND: &str = "What the shapes mean";
    /// Legend label for the timer arc.
    pub const TIMER: &str = "timer";
    /// Legend label for the threat meter.
    pub const THREAT: &str = "threat level";
    /// Legend label for the seal on a convicted node.
    pub const CONVICTED: &str = "convicted";
    /// Legend label for the cross on a lost message.
    pub const LOST: &str = "lost";
    /// Legend label for the outline of a held message.
    pub const HELD: &str = "held";

    /// A term's or view's name.
    #[must_use]
    pub fn term_name(view: &View, term: Term) -> String {
        view_model::term_label(view.protocol_name(), view.epoch_of(term), term)
    }

    /// The notice that a value has been committed.
    #[must_use]
    pub fn commit_notice(value: &str) -> String {
        format!("{value} is committed")
    }

    /// The button that splits the chosen nodes off.
    #[must_use]
    pub fn partition_button_label(chosen: &BTreeSet<NodeId>) -> String {
        if chosen.is_empty() {
            return crate::words::act::APPLY_PARTITION.into();
        }
        let names: Vec<String> = chosen.iter().map(ToString::to_string).collect();
        format!("{} {}", crate::words::act::APPLY_PARTITION, names.join(", "))
    }
}

/// One-line hints that suggest what to try next.
pub mod hints {
    use quorumscope_core::membership::Membership;
    use quorumscope_core::types::NodeId;
    use quorumscope_figure::glossary::literal;
    use quorumscope_lab::presentation::view_model::{Conflict, ConflictSide};

    /// The input device, which determines whether hints mention keyboard shortcuts.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Device {
        /// A device with a keyboard. Hints mention shortcuts.
        Keyboard,
        /// A touch screen. Hints omit shortcuts.
        Touch,
    }

    impl Device {
        fn shortcut_hint(self, shortcut: &str) -> &str {
            if self == Self::Keyboard { shortcut } else { "" }
        }
    }

    /// A node that is paused or down.
    #[derive(Clone, Copy, Debug)]
    pub struct Stopped {
        /// The node.
        pub node: NodeId,
        /// True if the node is paused, false if it is down.
        pub paused: bool,
    }

    impl Stopped {
        fn state_text(self) -> &'static str {
            if self.paused { "is paused" } else { "is down" }
        }

        fn remedy(self, device: Device) -> String {
            let crash_key = device.shortcut_hint(" (K)");
            let pause_key = device.shortcut_hint(" (Z)");
            let node = self.node;
            if self.paused { format!("Resume {node}{pause_key}") } else { format!("Restart {node}{crash_key}") }
        }
    }

    /// Hint during joint consensus.
    #[must_use]
    pub fn joint_consensus(members: &Membership) -> String {
        let names = |nodes: &[NodeId]| crate::words::join_names(nodes, " ");
        let new_voters = names(&members.voters);
        let old_voters = names(&members.outgoing);
        format!(
            "[[Joint consensus]]: every decision needs a [[majority]] of {new_voters} and a majority of {old_voters}."
        )
    }

    /// Hint before the first records arrive.
    pub const WAITING: &str = "Waiting for the first records.";
    /// Hint for an election while playback is paused.
    #[must_use]
    pub fn election_paused(device: Device) -> String {
        let step = device.shortcut_hint(", or step with →");
        format!("An [[election]] is running. Press play{step} and see who gets the votes.")
    }
    /// Hint for an election during playback.
    pub const ELECTION: &str = "An [[election]] is running. A candidate needs the votes of a [[majority]].";
    /// No node leads, and an election is about to start.
    pub const ELECTION_SOON: &str =
        "No leader yet. The first node whose [[timer|election timeout]] runs out asks for votes.";
    /// Hint while a Paxos proposer runs phase 1.
    pub const BALLOT: &str = "A proposer asks a [[majority]] of the acceptors to back its [[ballot]].";
    /// Hint while no Paxos proposer is active.
    pub const BALLOT_SOON: &str = "No node is proposing. The next one to time out tries a new [[ballot]].";
    /// Hint if there is no leader and a node is down or paused.
    pub const NO_LEADER: &str =
        "There is no leader. The next [[timer|election timeout]] to run out starts an [[election]].";
    /// Hint that explains why the cluster cannot make progress, and how to bring a stopped node back.
    #[must_use]
    pub fn no_progress(reason: String, stopped: Option<Stopped>, device: Device) -> String {
        match stopped {
            Some(stopped) => format!("{reason} {}.", stopped.remedy(device)),
            None => reason,
        }
    }

    /// Hint for a paused leader.
    #[must_use]
    pub fn leader_paused(leader: NodeId) -> String {
        format!(
            "{leader} is paused. To the others it looks crashed: the next [[timer|election timeout]] to run out starts an [[election]]."
        )
    }
    /// Hint during a network partition.
    pub const PARTITIONED: &str = "The network is [[partitioned|partition]]. Send a request to each side and see which can [[commit|committed]]; then heal the links.";

    /// Hint while HotStuff rotates to the next leader.
    pub const LEADER_ROTATION: &str =
        "Leaders take turns: the next one begins once it has votes or timeouts from a [[quorum]].";

    /// Hint while some voters have not yet entered the new epoch.
    #[must_use]
    pub fn epoch_begins(epoch: u64) -> String {
        format!("[[Epoch]] {epoch} begins: each replica enters it once it holds the epoch's [[certificate]].")
    }

    /// Hint during a view change.
    pub const VIEW_CHANGE: &str = "There is no leader. A replica that waits too long for a request leaves the [[view]]; the next leader begins once it hears that from a [[quorum]].";

    /// Hint for an honest leader of a BFT protocol, after the first client request.
    #[must_use]
    pub fn honest_bft_leader(node: NodeId, device: Device) -> String {
        let crash_key = device.shortcut_hint(" (K)");
        format!(
            "{node} leads. Select it and make it [[Byzantine]], or crash it{crash_key}: which of the two costs more?"
        )
    }

    /// Hint for a Byzantine leader.
    #[must_use]
    pub fn byzantine_leader(node: NodeId) -> String {
        format!(
            "{node} leads and is Byzantine. Select it to see its attack, then compare the votes that the others received."
        )
    }

    /// A voter is down, and a spare node is available.
    #[must_use]
    pub fn down_and_spare(down: NodeId, spare: NodeId, device: Device) -> String {
        let crash_key = device.shortcut_hint(" (K)");
        format!(
            "{down} is down and {spare} has no vote. Restart {down}{crash_key}, or select {spare} and change voters: replace {down} with {spare}."
        )
    }

    /// Hint while playback fast-forwards through an idle period.
    pub const FAST_FORWARDING: &str = "» Nothing new happens for a while: fast-forwarding.";

    /// Hint before the first election.
    #[must_use]
    pub fn before_first_election(node: NodeId, device: Device) -> String {
        let play_key = device.shortcut_hint(" or Space");
        format!(
            "{node}'s [[timer|election timeout]] has the least time left. Press ▶{play_key} and see who asks for votes."
        )
    }

    /// Hint for a leader before the first client request.
    #[must_use]
    pub fn leader_before_requests(node: NodeId, device: Device) -> String {
        let propose_key = device.shortcut_hint(" (P)");
        let crash_key = device.shortcut_hint(" (K)");
        format!(
            "{node} leads. Send a request from the Inspector{propose_key} and follow it into the [[logs|log]], or select {node} and crash it{crash_key}."
        )
    }

    /// Hint for a leader after the first client request.
    #[must_use]
    pub fn leader_after_requests(node: NodeId, device: Device) -> String {
        let crash_key = device.shortcut_hint(" (K)");
        let partition_key = device.shortcut_hint(" (X)");
        format!(
            "{node} leads. Select it to crash it{crash_key}, or to start a [[partition]]{partition_key} that leaves it with a minority."
        )
    }

    /// Hint for a cluster with a single voter.
    #[must_use]
    pub fn only_voter(node: NodeId, device: Device) -> String {
        let propose_key = device.shortcut_hint(" (P)");
        let crash_key = device.shortcut_hint(" (K)");
        format!(
            "{node} is the only voter, a [[majority]] by itself. Send a request{propose_key}, or select it and crash it{crash_key}."
        )
    }

    /// Hint for a proposer that has won its ballot in leaderless Paxos.
    #[must_use]
    pub fn proposer_won_ballot(node: NodeId, device: Device) -> String {
        let timeout_key = device.shortcut_hint(" (T)");
        format!(
            "A majority has promised the [[ballot]] of {node}. Time out another node{timeout_key} to start a higher one."
        )
    }

    /// Hint for the leader of a live Byzantine cluster, whose replicas suspect a leader only while a request waits.
    #[must_use]
    pub fn live_bft_leader(node: NodeId, device: Device) -> String {
        let crash_key = device.shortcut_hint(" (K)");
        let propose_key = device.shortcut_hint(" (P)");
        format!(
            "{node} leads. Select it and crash it{crash_key}, then send a request{propose_key}: the others move to the next leader."
        )
    }

    /// Hint for a leader that only its own browser can crash.
    #[must_use]
    pub fn leader_in_tab(node: NodeId) -> String {
        format!("{node} leads. Write from any tab, or close {node}'s tab to crash the leader.")
    }

    /// Hint for a node that only its own browser can restart.
    #[must_use]
    pub fn tab_is_down(leader: NodeId, tab: NodeId) -> String {
        format!("{leader} leads and {tab} is down. Once that tab is open again, its [[log]] catches up.")
    }

    /// Hint while a cut-off Raft leader has not heard of its successor.
    #[must_use]
    pub fn two_leaders(old_leader: NodeId, new_leader: NodeId) -> String {
        format!(
            "{old_leader} and {new_leader} both act as leader, in different [[terms|term]]. Write on each side: which write commits?"
        )
    }

    /// Hint for a live Byzantine cluster that has lost its leader and has nothing to do.
    #[must_use]
    pub fn idle_without_leader(device: Device) -> String {
        let propose_key = device.shortcut_hint(" (P)");
        format!(
            "No leader is active. Replicas move to the next leader only while a request waits, so send one{propose_key}."
        )
    }

    /// Hint for the leader of a read-only run.
    #[must_use]
    pub fn read_only_leader(node: NodeId) -> String {
        format!("{node} is the [[leader]]. Select a node to see what it knows, and why.")
    }

    /// Hint if there is a leader and another node is down or paused.
    #[must_use]
    pub fn leader_and_stopped(leader: NodeId, stopped: Stopped, device: Device) -> String {
        let Stopped { node, .. } = stopped;
        format!(
            "{leader} leads and {node} {}. {} and watch its [[log]] catch up.",
            stopped.state_text(),
            stopped.remedy(device)
        )
    }

    /// Formats a list of nodes as `n3, n4 and n5`.
    fn format_node_list(nodes: &[NodeId]) -> String {
        let names: Vec<String> = nodes.iter().map(ToString::to_string).collect();
        match names.split_last() {
            Some((last, before)) if !before.is_empty() => format!("{} and {last}", before.join(", ")),
            _ => names.concat(),
        }
    }

    /// Hint after a property violation.
    #[must_use]
    pub fn property_violated(property: &str, conflict: Option<&Conflict>, is_new: bool, device: Device) -> String {
        let back_key = device.shortcut_hint(" (Shift ←)");
        if let Some(conflict) = conflict {
            let side = |side: &ConflictSide| format!("{} on {}", side.label, format_node_list(&side.nodes));
            let sides = conflict.sides.iter().map(side).collect::<Vec<_>>().join(", ");
            let difference = if sides.is_empty() {
                conflict.text.clone()
            } else {
                format!("Entry {} differs: {sides}.", conflict.index.0)
            };
            return format!("{property} is violated. {}", literal(&difference));
        }
        if is_new {
            return format!("A property was just violated: {property}. Open Events to see why.");
        }
        format!("A property is violated: {property}. Jump back to the red triangle{back_key} to see why.")
    }
}
