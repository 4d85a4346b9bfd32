//! The labels of the user's actions.

/// Labels and hints of actions.
pub mod act {
    /// Crash.
    pub const CRASH: &str = "Crash";
    /// Restart.
    pub const RESTART: &str = "Restart";
    /// Make a node lie.
    pub const LIE: &str = "Make Byzantine…";
    /// Make a liar lie in another way.
    pub const LIE_OTHERWISE: &str = "Lie in another way…";
    /// The hint below the menu of tricks.
    pub const LIE_HINT: &str = "It lies from now on. It can sign with its own key and those of other liars. If you tick no target, the seed picks. With more liars than the protocol tolerates, agreement may break.";
    /// Replaces the menu for a node without a vote.
    pub const LIE_NO_VOTE: &str = "It has no vote, so its lies would mean nothing: give it one first.";
    /// Precedes the victims of a trick.
    pub const AGAINST: &str = "against ";

    /// The accessible name of a trick's victims.
    #[must_use]
    pub fn against(trick: &str) -> String {
        format!("{trick}: {AGAINST}")
    }

    /// Pause a node.
    pub const PAUSE: &str = "Pause";
    /// Resume a node.
    pub const RESUME: &str = "Resume";
    /// Fire its timer.
    pub const TIMEOUT: &str = "Time out now";
    /// Above the faults of its disk.
    pub const DISK: &str = "Speed of its disk";
    /// Each write takes long.
    pub const DISK_SLOW: &str = "Slow: 100 ms";
    /// No write finishes.
    pub const DISK_HANG: &str = "Hang";
    /// The disk's usual speed.
    pub const DISK_NORMAL: &str = "Normal";
    /// Let it make a snapshot.
    pub const SNAPSHOT: &str = "Snapshot";
    /// The leader hands over to it.
    pub const TRANSFER: &str = "Transfer leadership";
    /// Joins as a learner.
    pub const ADD: &str = "Add as learner";
    /// Joins as an observer.
    pub const OBSERVE: &str = "Add as observer";
    /// Joins as an edge.
    pub const SUBSCRIBE: &str = "Add as edge";
    /// The field for an edge's keys.
    pub const KEYS: &str = "Keys that it holds";
    /// The field's placeholder.
    pub const KEYS_EXAMPLE: &str = "keys, as: x cart";
    /// Explains that a key includes the keys below it.
    pub const KEYS_HINT: &str =
        "An edge receives the committed changes to these keys. “cart” includes “cart/1”, “cart/2” and so on.";
    /// Gets a vote.
    pub const PROMOTE: &str = "Promote";
    /// Loses its vote and stays.
    pub const DEMOTE: &str = "Make it a learner";
    /// Leaves.
    pub const REMOVE: &str = "Remove";
    /// The title of the form for several changes.
    pub const CHANGE_MEMBERS: &str = "Change members in one step";
    /// The option that leaves a node unchanged.
    pub const STAYS: &str = "stays";
    /// Submits the form.
    pub const PROPOSE_CHANGE: &str = "Ask the leader";
    /// Gets a vote, in a protocol with epochs.
    pub const GIVE_VOTE: &str = "Give it a vote";
    /// Loses its vote, in a protocol with epochs.
    pub const TAKE_VOTE: &str = "Take its vote";
    /// The form's title in a protocol with epochs.
    pub const CHANGE_VOTERS: &str = "Change voters in one step";
    /// Submits the form in a protocol with epochs.
    pub const ASK_AS_OPERATOR: &str = "Ask as the operator";
    /// Explains how an epoch ends.
    pub const EPOCH_HINT: &str = "The operator's request ends this epoch. A quorum of the old voters signs the final state, and the new voters start the next epoch.";
    /// A change that takes every vote.
    pub const NOBODY_VOTES: &str = "This change would leave no voter: keep or add at least one.";
    /// A form in which everything stays.
    pub const NOTHING_CHOSEN: &str = "Nothing would change: choose a change for at least one node.";
    /// No honest voter is running.
    pub const NOBODY_TO_ASK: &str = "No honest voter is running to take the request.";
    /// There is no leader to ask.
    pub const NO_LEADER: &str = "Members can change once there is a leader.";
    /// The label of reads that bypass the log.
    pub const READS: &str = "Read";
    /// A read confirmed by a round of heartbeats.
    pub const READ_INDEX: &str = "ask a majority";
    /// A read under the leader's lease.
    pub const READ_LEASE: &str = "trust the leader's lease";
    /// A stale read of the node's local state.
    pub const READ_STALE: &str = "may be old";
    /// Split the cluster.
    pub const PARTITION: &str = "Partition";
    /// The hint while the user chooses a side.
    pub const PARTITION_HINT: &str = "Choose the nodes of one side: click them, or draw a loop around them.";
    /// Applies the partition.
    pub const SPLIT: &str = "Partition off";
    /// Cancels the partition.
    pub const CANCEL: &str = "Cancel";
    /// Mend everything.
    pub const HEAL: &str = "Heal";
    /// Cut one direction.
    pub const CUT: &str = "Cut";
    /// Mend one direction.
    pub const MEND: &str = "Mend";
    /// Lose a message.
    pub const DROP: &str = "Drop";
    /// Stop a message.
    pub const HOLD: &str = "Hold";
    /// Deliver at once.
    pub const DELIVER: &str = "Deliver now";
    /// A second copy.
    pub const DUPLICATE: &str = "Duplicate";
    /// Undo.
    pub const UNDO: &str = "Undo";
    /// Redo.
    pub const REDO: &str = "Redo";
    /// Set.
    pub const SET: &str = "Set";
    /// Get.
    pub const GET: &str = "Get";
    /// Delete.
    pub const DELETE: &str = "Delete";
    /// The key's field.
    pub const KEY: &str = "key";
    /// The value's field.
    pub const VALUE: &str = "value";
    /// The field of a command.
    pub const COMMAND: &str = "command";
    /// Sends it.
    pub const ORDER: &str = "Send";

    /// The initial text of the command field.
    #[must_use]
    pub fn example(machine: quorumscope_core::machine::any::MachineKind) -> &'static str {
        use quorumscope_core::machine::any::MachineKind;
        match machine {
            MachineKind::Kv => "",
            MachineKind::Workflow => "create case c2 open",
            MachineKind::Cluster => "epoch 2 join node c zone-3 8",
        }
    }

    /// The field of a name that is read.
    pub const NAME: &str = "name";

    /// The initial text of the name field.
    #[must_use]
    pub fn example_name(machine: quorumscope_core::machine::any::MachineKind) -> &'static str {
        use quorumscope_core::machine::any::MachineKind;
        match machine {
            MachineKind::Kv => "",
            MachineKind::Workflow => "c1",
            MachineKind::Cluster => "node/a",
        }
    }

    /// A proposal needs a key.
    pub const NO_KEY: &str = "Write a key first.";

    /// Makes a node lie together with the existing liars.
    #[must_use]
    pub fn together(others: &[quorumscope_core::types::NodeId]) -> String {
        let names = crate::words::joined(others, ", ");
        format!("with {names}")
    }

    /// The accessible name of that button.
    #[must_use]
    pub fn together_in(trick: &str, others: &[quorumscope_core::types::NodeId]) -> String {
        format!("{trick} {}", together(others))
    }

    /// A proposal to one node.
    #[must_use]
    pub fn to(node: quorumscope_core::types::NodeId) -> String {
        format!("to {node}, which is selected")
    }
}
