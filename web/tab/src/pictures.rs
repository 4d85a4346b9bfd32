//! Converts a tab's [`Screen`] to the input of `quorumscope_figure::draw::tab`.

use quorumscope_core::types::{NodeId, Term};
use quorumscope_figure::draw::tab::{self, KnownCluster, KnownEntry, KnownNode, RingStyle, Tally};
use quorumscope_tabs::tab::{Line, Screen};

/// The inputs of the latest pictures. Most turns handle a heartbeat, and change neither.
#[derive(Default)]
pub(crate) struct Pictures {
    cluster: Option<KnownCluster>,
    log: Vec<KnownEntry>,
}

impl Pictures {
    /// Returns the SVG of the cluster, of the cluster after the tab's crash, and of the log. An unchanged picture is
    /// `None`, as are all before the tab has a node.
    pub(crate) fn update(&mut self, screen: &Screen) -> [Option<String>; 3] {
        let Some(cluster) = known_cluster(screen) else { return [None, None, None] };
        let known_entry = |line: &Line| KnownEntry {
            index: line.index,
            term: Term(line.term),
            text: line.text.clone(),
            is_committed: line.index <= screen.commit,
        };
        let log: Vec<KnownEntry> = screen.log.iter().rev().map(known_entry).collect();

        let mut log_svg = None;
        if self.cluster.is_none() || self.log != log {
            log_svg = Some(tab::log(&log, cluster.term_word));
            self.log = log;
        }

        let mut cluster_svg = None;
        let mut crashed_svg = None;
        if self.cluster.as_ref() != Some(&cluster) {
            cluster_svg = Some(cluster.svg());
            crashed_svg = Some(cluster.clone().crashed().svg());
            self.cluster = Some(cluster);
        }
        [cluster_svg, crashed_svg, log_svg]
    }
}

/// Returns the cluster as the tab knows it, or `None` before the tab has a node.
fn known_cluster(screen: &Screen) -> Option<KnownCluster> {
    let id = screen.node?;
    let pbft = screen.pbft.as_ref();
    let outline = match screen.role {
        "client" => None,
        "leader" | "primary" => Some(RingStyle::Crowned),
        "candidate" | "pre-candidate" => Some(RingStyle::Dashed),
        "learner" | "joining" => Some(RingStyle::Small),
        _ => Some(RingStyle::Plain),
    };
    let own_node = KnownNode {
        name: "you".into(),
        is_person: true,
        role: outline.map(|outline| (outline, screen.role)),
        is_byzantine: pbft.is_some_and(|pbft| pbft.attack.is_some()),
        ..known_node(screen, id)
    };
    Some(KnownCluster {
        own: own_node,
        peers: screen.voters.iter().filter(|voter| **voter != id).map(|voter| known_node(screen, *voter)).collect(),
        is_voter: screen.voters.contains(&id),
        term: Term(screen.term),
        term_word: if pbft.is_some() { "view" } else { "term" },
        is_bft: pbft.is_some(),
        tally: own_tally(screen),
    })
}

/// The votes that the tab has counted as a replica or a candidate.
fn own_tally(screen: &Screen) -> Option<Tally> {
    if let Some(pbft) = &screen.pbft {
        return tab::pbft_status_tally(pbft.replica.as_deref()?, &screen.voters);
    }
    let (term, label) = match screen.role {
        "pre-candidate" => (screen.term + 1, "pre-votes"),
        "candidate" => (screen.term, "votes"),
        _ => return None,
    };
    Some(Tally::of_candidate(format!("term {term}"), label, Term(screen.term), &screen.members, &screen.votes, false))
}

fn known_node(screen: &Screen, id: NodeId) -> KnownNode {
    let default_name = if id < screen.first_tab { "native" } else { "tab" };
    let name = screen.names.iter().find(|(node, _)| *node == id).map(|(_, name)| name.as_str());
    let leader_title = if screen.pbft.is_some() { "primary" } else { "leader" };
    KnownNode {
        id,
        name: name.unwrap_or(default_name).into(),
        is_person: name.is_some(),
        role: (screen.leader == Some(id)).then_some((RingStyle::Crowned, leader_title)),
        is_byzantine: false,
        is_convicted: screen.pbft.as_ref().is_some_and(|pbft| pbft.convicted.contains(&id)),
        is_cut_off: screen.cut.contains(&id),
    }
}
