//! Text for the papers' runs.

/// Heading of the runs in the picker and in the list of lessons.
pub const RUNS_HEADING: &str = "Figures from the papers";
/// Introduces the runs in the list of lessons.
pub const INTRODUCTION: &str =
    "Each figure is a run that you can step through and change. Raft's numbers are those of the extended paper.";
/// Accessible name of the stages.
pub const STAGES: &str = "Stages of the figure";
/// Button that opens the debugger at the step behind a stage.
pub const EXPLAIN: &str = "Show the rule";
/// Replaces the stages of an edited run.
pub const RUN_EDITED: &str = "You have changed the paper's run.";
/// Button that opens the unedited run.
pub const RESTORE: &str = "Back to the figure";
