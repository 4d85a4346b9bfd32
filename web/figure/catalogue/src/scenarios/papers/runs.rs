//! The table of the papers' runs. The scenario files assert what the captions say.

use quorumscope_core::types::NodeId;

use super::{PaperRun, Stage};
use crate::scenarios::built_in;

const FIGURE_8A: Stage = Stage {
    at_ms: 240,
    label: "(a)",
    text: "n1 leads term 2. Its entry x=2 reaches only n2.",
    rule: Some(("commit.majority", NodeId(1))),
};
const FIGURE_8B: Stage = Stage {
    at_ms: 340,
    label: "(b)",
    text: "n1 has crashed. n3 and n4 have elected n5 for term 3, and n5 has put x=3 at the same \
           index.",
    rule: Some(("vote.log", NodeId(3))),
};
const FIGURE_8C: Stage = Stage {
    at_ms: 500,
    label: "(c)",
    text: "n1 leads term 4, and has copied x=2 to n3. A majority stores x=2, but it is from term \
           2 and so not committed.",
    rule: Some(("commit.own-term", NodeId(1))),
};

/// The papers' runs, in the order of the papers.
pub static PAPER_RUNS: [PaperRun; 11] = [
    PaperRun {
        scenario: built_in(
            "raft-figure-5",
            "Raft Figure 5: terms",
            "|term|election|split vote|no leader|logical clock|timeout|stale term",
            430,
            &["Time out n1 during term 3. Who leads term 4?"],
            include_str!("../../../../scenarios/paper/raft-figure-5.toml"),
        ),
        sections: "§5.1, §5.2",
        key: "A term without a leader has no band on the timeline.",
        view: "ring",
        rules: &["term", "follower", "election", "vote-reply", "tally", "vote.free"],
        stages: &[
            Stage {
                at_ms: 60,
                label: "Term 1",
                text: "n1 wins the election that opens term 1. It leads until it crashes.",
                rule: Some(("tally.majority", NodeId(1))),
            },
            Stage {
                at_ms: 260,
                label: "Term 2",
                text: "n2 leads term 2. n1 has restarted, and stays in term 1 until a message brings the \
                       higher term.",
                rule: Some(("election.term", NodeId(2))),
            },
            Stage {
                at_ms: 430,
                label: "Term 3",
                text: "n2 has crashed. n3 and n4 get two votes each, so term 3 has no leader.",
                rule: Some(("vote.free", NodeId(1))),
            },
            Stage {
                at_ms: 550,
                label: "Term 4",
                text: "n5 times out alone, and wins term 4.",
                rule: Some(("tally.majority", NodeId(5))),
            },
        ],
    },
    PaperRun {
        scenario: built_in(
            "raft-figure-6",
            "Raft Figure 6: committed entries",
            "|log replication|commitIndex|matchIndex|majority|log matching|slow follower",
            550,
            &["At [550 ms], crash n1 and time out n2. Can it win?"],
            include_str!("../../../../scenarios/paper/raft-figure-6.toml"),
        ),
        sections: "§5.3",
        key: "The rows are in the paper's order.",
        view: "log",
        rules: &["apply", "heartbeat", "command", "response", "replicate", "match", "commit", "append.commit"],
        stages: &[
            Stage {
                at_ms: 195,
                label: "Term 1",
                text: "n3 leads term 1 and commits three entries. n4 is cut off before the third.",
                rule: Some(("commit.advance", NodeId(3))),
            },
            Stage {
                at_ms: 295,
                label: "Term 2",
                text: "n5 leads term 2 and commits x=2.",
                rule: Some(("commit.advance", NodeId(5))),
            },
            Stage {
                at_ms: 550,
                label: "Figure 6",
                text: "Index 7 is on three of five nodes, so it is committed. Index 8 is on only two.",
                rule: Some(("commit.majority", NodeId(1))),
            },
            Stage {
                at_ms: 750,
                label: "Healed",
                text: "The network has healed. n1 has sent each follower what it lacked, and has committed \
                       index 8.",
                rule: Some(("commit.advance", NodeId(1))),
            },
        ],
    },
    PaperRun {
        scenario: built_in(
            "raft-figure-7",
            "Raft Figure 7: log repair",
            "|nextIndex|backtracking|consistency \
             check|prevLogIndex|prevLogTerm|AppendEntries|conflicting, inconsistent or divergent \
             logs|truncate|election restriction|up-to-date|longest log|RequestVote|who can be \
             elected leader|edit logs",
            100,
            &["At [100 ms], select any node and time it out. Who votes for it?"],
            include_str!("../../../../scenarios/paper/raft-figure-7.toml"),
        ),
        sections: "§5.3, §5.4.1",
        key: "n1 is the paper's leader. n2 to n7 are (a) to (f).",
        view: "both",
        rules: &["append", "vote", "elected", "append-reply", "mismatch"],
        stages: &[
            Stage {
                at_ms: 100,
                label: "Figure 7",
                text: "n1 will time out first. Or select another node, time it out, and play to see who votes \
                       for it.",
                rule: None,
            },
            Stage {
                at_ms: 225,
                label: "Votes",
                text: "n1 wins term 8 without n4, whose log is longer, and without n5, whose last term is \
                       later.",
                rule: Some(("vote.log", NodeId(5))),
            },
            Stage {
                at_ms: 236,
                label: "Check",
                text: "Each nextIndex starts at 11. n2, n3, n6 and n7 reject AppendEntries: they have no \
                       entry of term 6 at index 10.",
                rule: Some(("append.previous-entry", NodeId(7))),
            },
            Stage {
                at_ms: 246,
                label: "Retry",
                text: "n1 lowers nextIndex by one for those four, and tries again after each rejection.",
                rule: Some(("mismatch.back-up", NodeId(1))),
            },
            Stage {
                at_ms: 380,
                label: "Repair",
                text: "n6 and n7 have replaced their conflicting entries. n4 and n5 keep their extra ones, \
                       which conflict with nothing yet.",
                rule: Some(("append.conflict", NodeId(7))),
            },
            Stage {
                at_ms: 475,
                label: "Write",
                text: "n1 writes x=8 at index 11. That removes the extra entries, and commits the whole log.",
                rule: Some(("append.conflict", NodeId(5))),
            },
        ],
    },
    PaperRun {
        scenario: built_in(
            "raft-figure-8d",
            "Raft Figure 8 (d): overwritten",
            "|commit entries from a previous term|old, earlier or current \
             term|majority|overwrite|uncommitted|no-op",
            500,
            &["Under Rules, let a leader commit entries of any term. What breaks?"],
            include_str!("../../../../scenarios/paper/raft-figure-8d.toml"),
        ),
        sections: "§5.4.2",
        key: "n1 to n5 are S1 to S5.",
        view: "both",
        rules: &["commit.own-term", "candidate"],
        stages: &[
            FIGURE_8A,
            FIGURE_8B,
            FIGURE_8C,
            Stage {
                at_ms: 630,
                label: "(d)",
                text: "n1 has crashed and restarted. n5 has won term 5, as its last term, 3, beats 2. It has \
                       overwritten x=2 everywhere.",
                rule: Some(("vote.log", NodeId(3))),
            },
        ],
    },
    PaperRun {
        scenario: built_in(
            "raft-figure-8e",
            "Raft Figure 8 (e): committed",
            "|commit entries from a previous term|old, earlier or current term|majority|leader \
             completeness|no-op",
            645,
            &["At [740 ms], time out n4 or n2. Which of them can win?"],
            include_str!("../../../../scenarios/paper/raft-figure-8e.toml"),
        ),
        sections: "§5.4.2",
        key: "n1 to n5 are S1 to S5.",
        view: "both",
        rules: &[],
        stages: &[
            FIGURE_8A,
            FIGURE_8B,
            FIGURE_8C,
            Stage {
                at_ms: 645,
                label: "(e)",
                text: "x=4, from n1's own term, is on a majority. That commits x=2 as well.",
                rule: Some(("commit.advance", NodeId(1))),
            },
            Stage {
                at_ms: 740,
                label: "n5 loses",
                text: "n1 has crashed, but n5 cannot win: the logs of n2 and n3 end in a later term than its \
                       own.",
                rule: Some(("vote.log", NodeId(3))),
            },
        ],
    },
    PaperRun {
        scenario: built_in(
            "raft-figure-10",
            "Raft Figure 10: two majorities",
            "|membership change|configuration change|reconfiguration|add servers|disjoint \
             majorities|two leaders",
            305,
            &["Switch the rule back on. Can n5 still win?"],
            include_str!("../../../../scenarios/paper/raft-figure-10.toml"),
        ),
        sections: "§6",
        key: "n1 to n5 are Servers 1 to 5.",
        view: "ring",
        rules: &[],
        stages: &[
            Stage {
                at_ms: 160,
                label: "C_old",
                text: "The voters are n1, n2 and n3. n4 and n5 have copied the log, but do not vote yet.",
                rule: Some(("configuration.adopt", NodeId(4))),
            },
            Stage {
                at_ms: 225,
                label: "C_new",
                text: "n3 switches directly to five voters. n1 and n2 are cut off, and still count three.",
                rule: Some(("change.joint", NodeId(3))),
            },
            Stage {
                at_ms: 305,
                label: "Two leaders",
                text: "Term 2 has two leaders: n1 with two of the three old voters, and n5 with three of the \
                       five new ones.",
                rule: Some(("tally.majority", NodeId(1))),
            },
        ],
    },
    PaperRun {
        scenario: built_in(
            "raft-figure-11",
            "Raft Figure 11: joint consensus",
            "|membership change|configuration change|reconfiguration|add or remove \
             servers|C_old,new|C_new|removed leader steps down",
            225,
            &["At [260 ms], time out n2. Are the old voters enough to elect it?"],
            include_str!("../../../../scenarios/paper/raft-figure-11.toml"),
        ),
        sections: "§6",
        key: "C_old is n1, n2, n3. C_new is n3, n4, n5.",
        view: "both",
        rules: &["change", "configuration", "joint", "transition", "removal"],
        stages: &[
            Stage {
                at_ms: 160,
                label: "C_old",
                text: "C_old decides alone. n4 and n5 have copied the log, but do not vote yet.",
                rule: Some(("configuration.adopt", NodeId(4))),
            },
            Stage {
                at_ms: 225,
                label: "C_old,new",
                text: "All old voters store C_old,new, but only one new voter does. So it is not committed.",
                rule: Some(("commit.majority", NodeId(1))),
            },
            Stage {
                at_ms: 358,
                label: "C_new",
                text: "With n4 and n5, both majorities store C_old,new. n1 commits it, and only now appends \
                       C_new.",
                rule: Some(("transition.final", NodeId(1))),
            },
            Stage {
                at_ms: 420,
                label: "Step down",
                text: "C_new is committed. n1 is not part of it, and steps down.",
                rule: Some(("removal.step-down", NodeId(1))),
            },
            Stage {
                at_ms: 530,
                label: "Election",
                text: "C_new decides alone, and elects n4.",
                rule: Some(("tally.majority", NodeId(4))),
            },
        ],
    },
    PaperRun {
        scenario: built_in(
            "raft-figure-12",
            "Raft Figure 12: snapshot",
            "|log compaction|InstallSnapshot|Figure 13|lastIncludedIndex|lastIncludedTerm|lagging \
             follower",
            570,
            &["At [570 ms], crash n1 and restart it. What does it recover?"],
            include_str!("../../../../scenarios/paper/raft-figure-12.toml"),
        ),
        sections: "§7",
        key: "n1 has the figure's log.",
        view: "log",
        rules: &["catch-up", "snapshot", "restore", "snapshot-reply"],
        stages: &[
            Stage {
                at_ms: 500,
                label: "Before",
                text: "n1 has seven entries. The first five are committed.",
                rule: None,
            },
            Stage {
                at_ms: 570,
                label: "Snapshot",
                text: "A snapshot with x=0 and y=9 replaces five entries. Its last included index is 5, of \
                       term 3.",
                rule: None,
            },
            Stage {
                at_ms: 750,
                label: "Install",
                text: "n3 needed index 3, which n1 had discarded. So n1 has sent the snapshot, and then the \
                       rest.",
                rule: Some(("snapshot.save", NodeId(3))),
            },
        ],
    },
    PaperRun {
        scenario: built_in(
            "pbft-figure-1",
            "PBFT Figure 1: normal case",
            "|pre-prepare phase|prepare phase|commit phase|three \
             phases|prepared|committed-local|quorum|2f+1|3f+1|f+1 replies|reply|client|faulty \
             replica",
            155,
            &["At [100 ms], crash n3 as well. In which phase does the request stop?"],
            include_str!("../../../../scenarios/paper/pbft-figure-1.toml"),
        ),
        sections: "§4.1, §4.2",
        key: "n1 to n4 are replicas 0 to 3.",
        view: "round",
        rules: &[
            "message",
            "request",
            "order",
            "pre-prepare",
            "accept",
            "prepare",
            "prepared",
            "commit",
            "committed",
            "execute",
            "reply",
        ],
        stages: &[
            Stage {
                at_ms: 105,
                label: "Request",
                text: "The client sends x=1 to the primary, n1. n4 is faulty and stays silent.",
                rule: None,
            },
            Stage {
                at_ms: 121,
                label: "Pre-prepare",
                text: "n1 has assigned sequence number 1. n2 and n3 check its pre-prepare, and accept it.",
                rule: Some(("pre-prepare.digest", NodeId(2))),
            },
            Stage {
                at_ms: 132,
                label: "Prepare",
                text: "The pre-prepare and two prepares are 2f+1 = 3 votes, so a replica is prepared: the order is \
                       fixed within this view.",
                rule: Some(("prepared.quorum", NodeId(2))),
            },
            Stage {
                at_ms: 143,
                label: "Commit",
                text: "With 2f+1 = 3 commits, a replica executes x=1: enough replicas are prepared for any \
                       later view to keep it.",
                rule: Some(("committed.quorum", NodeId(2))),
            },
            Stage {
                at_ms: 155,
                label: "Reply",
                text: "The client accepts the result after f+1 = 2 matching replies, since one of them must be from \
                       a correct replica.",
                rule: None,
            },
        ],
    },
    PaperRun {
        scenario: built_in(
            "pbft-checkpoint",
            "PBFT §4.3: checkpoints",
            "|stable checkpoint|garbage collection|low and high water marks|window|discard or \
             truncate the log",
            400,
            &["At [100 ms], crash n4. Do the checkpoints still become stable?"],
            include_str!("../../../../scenarios/paper/pbft-checkpoint.toml"),
        ),
        sections: "§4.3",
        key: "Checkpoints are 2 sequence numbers apart, and H = h + 4.",
        view: "log",
        rules: &["backlog", "snapshot", "checkpoint", "stable", "garbage"],
        stages: &[
            Stage {
                at_ms: 218,
                label: "Checkpoint",
                text: "Each replica has taken checkpoint 2. Their checkpoint messages are delayed, so it is \
                       not stable.",
                rule: Some(("stable.quorum", NodeId(1))),
            },
            Stage {
                at_ms: 400,
                label: "Window full",
                text: "Sequence number 4 has reached the high watermark, H = 4. The request x=5 must wait.",
                rule: Some(("backlog.watermark", NodeId(1))),
            },
            Stage {
                at_ms: 468,
                label: "Stable",
                text: "2f+1 = 3 matching messages make checkpoint 4 stable. It replaces the log up to there: \
                       h = 4, H = 8.",
                rule: Some(("stable.quorum", NodeId(1))),
            },
            Stage {
                at_ms: 520,
                label: "Resumed",
                text: "Sequence number 5 is now between the watermarks, and x=5 is executed.",
                rule: Some(("pre-prepare.watermarks", NodeId(2))),
            },
        ],
    },
    PaperRun {
        scenario: built_in(
            "pbft-view-change",
            "PBFT §4.4: view change",
            "|new-view|prepared certificate|faulty primary|primary failure|timeout|timer",
            256,
            &["At [200 ms], crash n2 as well. Can two replicas change the view?"],
            include_str!("../../../../scenarios/paper/pbft-view-change.toml"),
        ),
        sections: "§4.4",
        key: "n1 is the primary of view 0, and n2 of view 1.",
        view: "ring",
        rules: &[
            "request.relay",
            "timer",
            "progress",
            "timeout",
            "leave",
            "view-change",
            "wait",
            "announce",
            "new-view",
            "plan.range",
            "plan.prepared",
            "enter",
            "redo",
        ],
        stages: &[
            Stage {
                at_ms: 160,
                label: "Prepared",
                text: "x=1 is prepared at sequence number 1, but all commits were lost, and n1 has crashed.",
                rule: Some(("prepared.quorum", NodeId(3))),
            },
            Stage {
                at_ms: 195,
                label: "Retry",
                text: "The client has no reply, and asks all replicas. The backups' timers have run since the \
                       pre-prepare.",
                rule: Some(("request.relay", NodeId(3))),
            },
            Stage {
                at_ms: 256,
                label: "View-change",
                text: "The timers have expired. Each backup asks for view 1, and includes its proof that x=1 \
                       was prepared.",
                rule: Some(("leave.prepared", NodeId(3))),
            },
            Stage {
                at_ms: 272,
                label: "New-view",
                text: "From three view-change messages, n2 proposes x=1 again at sequence number 1. The \
                       backups verify that choice.",
                rule: Some(("new-view.follows", NodeId(3))),
            },
            Stage {
                at_ms: 310,
                label: "Executed",
                text: "After new prepares and commits in view 1, the replicas execute x=1 and reply.",
                rule: Some(("committed.quorum", NodeId(3))),
            },
        ],
    },
];
