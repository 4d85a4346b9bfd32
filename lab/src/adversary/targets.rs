//! Validation of an attack's targets.
//!
//! A scenario step names the victims, or they are picked from the seed. Twins must leave some nodes for the first copy,
//! and censorship needs a client. An attack that can have no effect is rejected, because the run would test nothing.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::NodeId;

use super::Attack;

impl Attack {
    /// Returns whether the attack targets specific nodes.
    #[must_use]
    pub fn targets_nodes(self) -> bool {
        matches!(self, Self::Twins | Self::Withhold)
    }

    /// Returns whether the attack targets specific clients.
    #[must_use]
    pub fn targets_clients(self) -> bool {
        matches!(self, Self::Censor)
    }
}

/// Returns an error message if no attack in `attacks` targets this kind of victim (node or client).
pub(crate) fn check_targeted(attacks: &[Attack], name: &str, is_client: bool) -> Option<String> {
    let meant = if is_client { Attack::targets_clients } else { Attack::targets_nodes };
    let what = if is_client { "client" } else { "node" };
    if attacks.iter().any(|attack| meant(*attack)) {
        return None;
    }
    let (those, is) = if is_client { ("\"censor\"", "does") } else { ("\"twins\" and \"withhold\"", "do") };
    Some(format!("\"against\" names {name}, but none of these attacks targets individual {what}s; only {those} {is}"))
}

/// Returns an error message if an attack has no effect on the victims in `against`. `others` are the honest nodes.
pub(crate) fn check_effective(
    attacks: &[Attack],
    byzantine: &[NodeId],
    others: &[NodeId],
    against: &[Endpoint],
) -> Option<String> {
    if against.is_empty() {
        return None; // The victims are picked at random.
    }
    let itself = byzantine.iter().find(|liar| against.contains(&Endpoint::Node(**liar)));
    if let Some(liar) = itself {
        return Some(format!("{liar} is the Byzantine node itself: remove it from \"against\""));
    }
    let is_node = |end: &Endpoint| matches!(end, Endpoint::Node(_));
    for attack in attacks {
        let (of_nodes, of_clients) = (attack.targets_nodes(), attack.targets_clients());
        let missed = (of_nodes && !against.iter().any(is_node)) || (of_clients && against.iter().all(is_node));
        if missed {
            let what = if of_nodes { "node" } else { "client" };
            return Some(format!("\"{}\" targets {what}s, but \"against\" names no {what}", attack.name()));
        }
    }
    let hears_second = |other: &NodeId| against.contains(&Endpoint::Node(*other));
    let all = attacks.contains(&Attack::Twins) && others.iter().all(hears_second);
    all.then(|| {
        "\"twins\" splits the other nodes into two groups, but \"against\" names all of them: leave one out".to_owned()
    })
}
