//! Text for the help dialog.

/// Heading of the symbol legend.
pub const SYMBOLS_TITLE: &str = "Symbols";
/// Each symbol and its meaning.
pub const SYMBOLS: [(&str, &str); 28] = [
    ("△ on the timeline", "a node asks for votes; red with an exclamation mark: a check failed"),
    ("♛", "a node becomes leader"),
    ("● green", "an entry is committed"),
    ("✕ red", "a node crashed; in the cluster view, a message was lost"),
    ("↻", "a node restarted"),
    ("⇄  ↩", "a replica switches to PBFT, or back to two rounds"),
    ("⚑", "a new epoch begins: the voters change"),
    ("▤  →  ⤓", "a snapshot is taken, sent, or installed"),
    ("squiggle", "another intervention: a pause, a cut link, a held message, a network change, a reconfiguration"),
    ("‖", "records are missing here"),
    ("arc around a node", "the time until its timer runs out"),
    ("seats beside a node", "the votes that it has counted: solid if received, pale if in flight, crossed if rejected"),
    ("small ring", "a learner; with an eye, an observer; dotted, not a member"),
    ("+ − at a node", "during a membership change: votes only in the new (+) or old (−) configuration"),
    ("E at a node", "an edge: it holds the part of the state that it subscribes to"),
    ("striped entry", "a command that an edge does not store: only its index, term and digest"),
    ("grey block in a log", "a snapshot, with the state that it contains; dashed: in transit"),
    ("horned mask", "a Byzantine node; on the timeline, an attack starts or changes"),
    ("≠ at a node", "honest nodes committed different entries; the label shows this node's entry"),
    ("square seat, ≠ seat", "the primary's pre-prepare, which counts; a vote for another request, which does not"),
    ("§ at a node", "convicted: the cluster has decided that it lied"),
    ("bars at a node", "its threat level, from none to critical"),
    ("platter at a node", "the node is writing to its disk"),
    ("box around nodes", "a side of a partition: solid if it holds a quorum, dashed if not"),
    ("dotted ring, bars", "the node is paused"),
    ("log entry", "solid: committed. Dashed: on disk, not known to be committed. Hollow: not on disk yet"),
    ("underlined entry", "matchIndex: the last entry that the leader knows the follower to have stored"),
    ("bar between entries", "nextIndex: the next entry that the leader will send to that follower"),
];
/// Heading of the message legend.
pub const MESSAGES_TITLE: &str = "Messages";
/// Each appearance of a message and its meaning.
pub const MESSAGES: [(&str, &str); 6] = [
    ("Commit x=3", "a message, with the request that it is about"),
    ("Prepare ×15", "a bundle: 15 messages of one kind on one link"),
    ("✓  ✕ in a pill", "a response that accepts, or rejects"),
    ("dot on an arrow", "a message without space for its name; select it to see the name"),
    ("small hollow dot", "a heartbeat, a status report, or a request for missing data"),
    ("dotted outline", "the message is held"),
];
