//! Text for the About panel.

/// The About panel.
pub mod lesson {
    use quorumscope_lab::scenario::ProtocolName;
    use quorumscope_view::ProtocolExt as _;

    /// Heading above the scenario's title.
    pub const SCENARIO: &str = "Scenario";
    /// Heading above the scenario's title, with the protocol's name.
    #[must_use]
    pub fn scenario_heading(protocol: ProtocolName) -> String {
        format!("{SCENARIO} · {}", protocol.presentation().title)
    }

    /// Heading above the name of a live cluster.
    pub const LIVE: &str = "Live cluster";
    /// Heading of the suggestions.
    pub const SUGGESTIONS_HEADING: &str = "Try this";
    /// Replaces the time of a step that waits for a condition.
    pub const CONDITIONAL_STEP_TIME: &str = "then";
    /// The heading of a scenario's steps.
    #[must_use]
    pub fn steps_heading(count: usize) -> String {
        format!("Steps of this scenario ({count})")
    }

    /// Opens a file.
    pub const OPEN_FILE: &str = "Open or drop a trace, a lesson, or your cluster's logs";
    /// Button that reruns a trace file's scenario.
    pub const RUN_AGAIN: &str = "Run its scenario again";

    /// Note that a run from a trace file is read-only.
    #[must_use]
    pub fn read_only_note(file: &str) -> String {
        format!("Recorded in {file}. You can inspect any moment, but not change the run.")
    }

    /// Tooltip of a clickable time.
    pub const TIME_LINK_TOOLTIP: &str = "Go to this moment";
    /// The heading while a run is being computed.
    pub const COMPUTING: &str = "Not computed yet";
    /// Description of a live cluster.
    pub const LIVE_TEXT: &str = "These are real nodes. The page shows what they report, and they never wait for it.";
    /// Default description of a scenario from a link or a file.
    pub const CUSTOM_RUN_DESCRIPTION: &str =
        "This run was opened from a link or a file. Step through it, or change it at any point.";
    /// Suggestions for a scenario from a link or a file.
    pub const CUSTOM_RUN_SUGGESTIONS: [&str; 2] =
        ["Jump from mark to mark with Shift → and Shift ←.", "Select a node or a message to see its explanation."];
}

/// The form for a custom run.
pub mod custom_run {
    /// Opens the form.
    pub const TITLE: &str = "Start a run of your own";
    /// The run's name.
    pub const NAME: &str = "A run of your own";
    /// Label of the protocol list.
    pub const PROTOCOL: &str = "protocol";

    /// Label of the state machine list.
    pub const MACHINE: &str = "state machine";
    /// Label of the timing profile list.
    pub const PROFILE: &str = "profile";
    /// The number of voters.
    pub const VOTERS: &str = "voters";
    /// The number of spare nodes.
    pub const SPARE: &str = "spare nodes";
    /// Starts the run.
    pub const START: &str = "Start";
    /// The run's description.
    pub const DESCRIPTION: &str = "This run has no scripted steps: you control it. Spare nodes join when you add them.";
}
