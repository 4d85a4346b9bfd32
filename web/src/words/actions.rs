//! The labels of the user's actions.

/// Labels and hints of actions.
pub mod act {
    use quorumscope_core::machine::any::MachineKind;
    use quorumscope_core::record::Names;
    use quorumscope_core::types::NodeId;
    use quorumscope_figure::shape::Selection;
    use quorumscope_lab::state::MessageView;
    use quorumscope_view::view_model;

    /// Opens the rare actions of a node.
    pub const MORE: &str = "More…";
    /// Returns to the common actions of a node.
    pub const BACK: &str = "‹ Back";
    /// Opens the inspector.
    pub const DETAILS: &str = "Details";
    /// Lists a node's links.
    pub const LINKS: &str = "Links…";
    /// Button that selects a link.
    pub const LINK: &str = "Link";
    /// Lists the messages in flight from or to a node.
    pub const MESSAGES: &str = "Messages…";
    /// Replaces an empty list of messages.
    pub const NO_MESSAGES: &str = "None in flight";

    /// The accessible name of the menu.
    #[must_use]
    pub fn menu_label(subject: Selection, names: &Names) -> String {
        match subject {
            Selection::Node(node) => format!("Actions for {node}", node = names.node(node)),
            Selection::Link(..) => "Actions for the link".into(),
            Selection::Message(..) => "Actions for the message".into(),
            Selection::Entry(..) | Selection::Client(_) | Selection::Record(_) => "Actions".into(),
        }
    }

    /// Button that selects the next message of a bundle.
    pub const NEXT_IN_BUNDLE: &str = "Next in bundle";

    /// Button that selects a message. `unlisted_count` further messages of its bundle have no button.
    #[must_use]
    pub fn message_label(message: &MessageView, unlisted_count: usize, names: &Names) -> String {
        let name = view_model::message_display(&message.content, names).name;
        let state = if message.held { ", held" } else { "" };
        let others = if unlisted_count > 0 { format!(" and {unlisted_count} more") } else { String::new() };
        format!("{name}{others} {}→{}{state}", names.given_or_id(message.from), names.given_or_id(message.to))
    }

    /// The label `text`, followed by one direction of a link.
    #[must_use]
    pub fn link_action_label(text: &str, from: NodeId, to: NodeId, names: &Names) -> String {
        format!("{text} {}→{to}", names.node(from), to = names.node(to))
    }

    /// Button that crashes a node.
    pub const CRASH: &str = "Crash";
    /// Button that restarts a node.
    pub const RESTART: &str = "Restart";
    /// Opens the attack menu for an honest node.
    pub const MAKE_BYZANTINE: &str = "Make Byzantine";
    /// Opens the attack menu for a node that is already Byzantine.
    pub const CHANGE_ATTACK: &str = "Change attack";
    /// Button that pauses a node.
    pub const PAUSE: &str = "Pause";
    /// Button that resumes a paused node.
    pub const RESUME: &str = "Resume";
    /// Button that fires a node's timer immediately.
    pub const TIMEOUT: &str = "Time out";
    /// Button that sets the disk latency to 100 ms.
    pub const DISK_SLOW: &str = "Slow disk (100 ms)";
    /// Button that stalls all disk writes.
    pub const DISK_HANG: &str = "Hang disk";
    /// Button that restores normal disk latency.
    pub const DISK_NORMAL: &str = "Normal disk";
    /// Button that makes a node take a snapshot.
    pub const SNAPSHOT: &str = "Snapshot";
    /// Button that transfers leadership to the selected node.
    pub const TRANSFER: &str = "Transfer leadership";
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
    /// Heading of the reads that bypass the log.
    pub const READS: &str = "Read modes";
    /// Button for a ReadIndex read, which a round of heartbeats confirms.
    pub const READ_INDEX: &str = "Linearizable (ReadIndex)";
    /// Button for a lease read.
    pub const READ_LEASE: &str = "Lease";
    /// Button for a stale read of the node's local state.
    pub const READ_STALE: &str = "Stale";
    /// Button that starts a network partition.
    pub const PARTITION: &str = "Partition";
    /// The hint while the user chooses a side.
    pub const PARTITION_HINT: &str = "Choose the nodes of one side: click them, or draw a loop around them.";
    /// Applies the partition.
    pub const APPLY_PARTITION: &str = "Partition off";
    /// Cancels the partition.
    pub const CANCEL: &str = "Cancel";
    /// Button that heals all links.
    pub const HEAL: &str = "Heal";
    /// Button that cuts one direction of a link.
    pub const CUT: &str = "Cut";
    /// Button in a node's menu that heals all links.
    pub const HEAL_ALL: &str = "Heal all links";
    /// Button that cuts all links of a node.
    pub const ISOLATE: &str = "Isolate";
    /// Button that drops a message.
    pub const DROP: &str = "Drop";
    /// Button that holds a message in the network.
    pub const HOLD: &str = "Hold";
    /// Button that delivers a message immediately.
    pub const DELIVER: &str = "Deliver";
    /// Button that duplicates a message.
    pub const DUPLICATE: &str = "Duplicate";
    /// Selects the copy of a duplicated message that actions apply to.
    pub const FIRST_COPY: &str = "Select first copy";
    /// Button that undoes the last edit.
    pub const UNDO: &str = "Undo";
    /// Button that redoes the last undone edit.
    pub const REDO: &str = "Redo";
    /// Button that sets a key.
    pub const SET: &str = "Set";
    /// Button that reads a key through the log.
    pub const GET: &str = "Get";
    /// Button that deletes a key.
    pub const DELETE: &str = "Delete";
    /// Label of the key field.
    pub const KEY: &str = "key";
    /// Label of the value field.
    pub const VALUE: &str = "value";
    /// Label of the command field.
    pub const COMMAND: &str = "command";
    /// Button that submits the command.
    pub const SEND_COMMAND: &str = "Send";

    /// The initial text of the command field.
    #[must_use]
    pub fn example_command(machine: MachineKind) -> &'static str {
        match machine {
            MachineKind::Kv => "",
            MachineKind::Workflow => "create case c2 open",
            MachineKind::Cluster => "epoch 2 join node c zone-3 8",
        }
    }

    /// Label of the field for the name to read.
    pub const NAME: &str = "name";

    /// The initial text of the name field.
    #[must_use]
    pub fn example_name(machine: MachineKind) -> &'static str {
        match machine {
            MachineKind::Kv => "",
            MachineKind::Workflow => "c1",
            MachineKind::Cluster => "node/a",
        }
    }

    /// Shown while the key field is empty.
    pub const NO_KEY: &str = "Enter a key first.";

    /// Names the selected node as the target of a proposal.
    #[must_use]
    pub fn target_node_hint(node: NodeId, names: &Names) -> String {
        format!("to the selected node, {node}", node = names.node(node))
    }
}
