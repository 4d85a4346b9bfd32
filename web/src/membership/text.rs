//! Text for membership changes.

/// Button that adds a node as a learner.
pub const ADD_LEARNER: &str = "Add as learner";
/// Button that adds a node as an observer.
pub const ADD_OBSERVER: &str = "Add as observer";
/// Button that adds a node as an edge replica.
pub const ADD_EDGE: &str = "Add as edge";
/// The field for an edge's keys.
pub const KEYS: &str = "Subscribed keys";
/// Placeholder of the field for an edge's keys.
pub const KEYS_EXAMPLE: &str = "keys, e.g. x cart";
/// Explains that a key includes the keys below it.
pub const KEYS_HINT: &str =
    "An edge receives the committed changes to these keys. “cart” includes “cart/1”, “cart/2” and so on.";
/// Button that promotes a node to voter.
pub const PROMOTE: &str = "Promote";
/// Button that demotes a voter to learner.
pub const DEMOTE: &str = "Demote to learner";
/// Button that removes a node from the cluster.
pub const REMOVE: &str = "Remove";
/// Title of the form for several membership changes.
pub const CHANGE_MEMBERS: &str = "Change members in one step";
/// The option that leaves a node unchanged.
pub const NO_CHANGE: &str = "no change";
/// Submit button of the membership form.
pub const PROPOSE_CHANGE: &str = "Send to leader";
/// Button that adds a voter in an epoch-based protocol.
pub const ADD_VOTER: &str = "Add as voter";
/// Button that removes a voter in an epoch-based protocol.
pub const REMOVE_VOTER: &str = "Remove as voter";
/// Title of the membership form in an epoch-based protocol.
pub const CHANGE_VOTERS: &str = "Change voters in one step";
/// Submit button of the membership form in an epoch-based protocol.
pub const SEND_AS_OPERATOR: &str = "Send as operator";
/// Explains how an epoch ends.
pub const EPOCH_HINT: &str = "The operator's request ends this epoch. A quorum of the old voters signs the final state, and the new voters start the next epoch.";
/// Error for a membership change that would leave no voters.
pub const NO_VOTERS_LEFT: &str = "This change would leave no voter: keep or add at least one.";
/// Error for a membership form without any changes.
pub const NOTHING_CHOSEN: &str = "Nothing would change: choose a change for at least one node.";
/// Shown if no honest voter is running to receive a membership change.
pub const NO_HONEST_VOTER: &str = "No honest voter is running to receive the request.";
/// Shown if there is no leader to receive a membership change.
pub const NO_LEADER: &str = "A membership change needs a leader.";
