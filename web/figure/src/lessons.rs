//! What do the lessons say, and what do they ask?
//!
//! A lesson is a scenario with pages: one idea each, and mostly a question that
//! the learner answers before the run does. All of it is data. To add a lesson,
//! write its pages here and name them beside its scenario (`scenarios`). What is
//! right is never written down: each choice has an expectation, as in scenario
//! files, and the run decides which one comes true first.

/// A page of a lesson.
#[derive(Debug, PartialEq, Eq)]
pub struct Page {
    /// When the page begins: a time, or an expectation that is settled then; empty for the end of the first timer.
    pub when: &'static str,
    /// The lines that this page adds to its scenario.
    pub with: &'static str,
    /// The idea.
    pub text: &'static str,
    /// The question for the learner.
    pub question: &'static str,
    /// The possible outcomes, each with the expectation that tests it.
    pub choices: &'static [(&'static str, &'static str)],
    /// The reason for the outcome.
    pub why: &'static str,
    /// The source of that reason.
    pub source: &'static str,
}

const RAFT_5_2: &str = "Raft paper, §5.2";
const RAFT_5_3: &str = "Raft paper, §5.3";
const RAFT_5_4: &str = "Raft paper, §5.4.2 and Figure 8";
const NO: &str = "No";
const YES: &str = "Yes";

/// Leader election.
pub static ELECTION: [Page; 4] = [
    Page {
        when: "",
        with: "",
        text: "Five nodes have just started, and none of them leads. Each one waits for a leader. The arc around a node is its timer; each timer has a random length.",
        question: "Which node will ask for votes first?",
        choices: &[
            ("n1", "by = '2s'\nrole = { node = 'n1', is = 'pre-candidate' }"),
            ("n2", "by = '2s'\nrole = { node = 'n2', is = 'pre-candidate' }"),
            ("n3", "by = '2s'\nrole = { node = 'n3', is = 'pre-candidate' }"),
            ("n4", "by = '2s'\nrole = { node = 'n4', is = 'pre-candidate' }"),
            ("n5", "by = '2s'\nrole = { node = 'n5', is = 'pre-candidate' }"),
        ],
        why: "Its timer ran out first. It asks whether it could win (▲ P), and then for votes (◆ V). Because the lengths are random, usually only one node asks.",
        source: RAFT_5_2,
    },
    Page {
        when: "",
        with: "[[step]]\nat = '1ms'\ncrash = ['n4', 'n5']",
        text: "Two of the five nodes are down. To lead, a node needs the votes of a majority of all five, not only of those that are up.",
        question: "Will the other three elect a leader?",
        choices: &[(YES, "by = '900ms'\nleaders = 1"), (NO, "at = '900ms'\nleaders = 0")],
        why: "Three of five are a majority. A cluster of five works while two of its nodes are down.",
        source: RAFT_5_2,
    },
    Page {
        when: "",
        with: "[[step]]\nat = '1ms'\ncrash = ['n3', 'n4', 'n5']",
        text: "Now three of the five are down. The last two can still talk to each other.",
        question: "Will one of them lead the other?",
        choices: &[(YES, "by = '600ms'\nleaders = 1"), (NO, "at = '600ms'\nleaders = 0")],
        why: "Two votes are not a majority. If two were enough, the other three could elect a leader of their own, and there would be two.",
        source: RAFT_5_2,
    },
    Page {
        when: "700ms",
        with: "[[step]]\nat = '700ms'\ncrash = 'leader'",
        text: "A leader shows that it is alive: the small dots are its heartbeats. In a moment it crashes, and nobody is told.",
        question: "What do the others do?",
        choices: &[
            ("They wait until it is back", "at = '1500ms'\nleaders = 0"),
            ("They elect another leader, in a higher term", "by = '1500ms'\nleaders = 1\nterm = { at_least = 2 }"),
        ],
        why: "They hear nothing, a timer runs out, and a new term begins. Each node has one vote a term. So a majority of votes makes a leader, and no term has two.",
        source: RAFT_5_2,
    },
];

/// Log replication: what committed means, and why a minority cannot commit.
pub static REPLICATION: [Page; 4] = [
    Page {
        when: "420ms",
        with: "",
        text: "A client asks the leader for x = 1. The leader writes the command into its log, as an entry, and sends it to the others (■ A). Each of them writes it to its disk and answers.",
        question: "What comes first?",
        choices: &[
            ("All five nodes have applied x = 1", "by = '2s'\nstate = { key = 'x', value = '1' }"),
            ("The entry is committed", "by = '2s'\ncommitted = { set = { key = 'x', value = '1' } }"),
            ("The client is told that it is done", "by = '2s'\ntold = { operation = 'set x = 1', is = 'nothing' }"),
        ],
        why: "The leader's new entry is committed as soon as a majority has it on disk: three of five, the leader among them. The leader answers the client once it learns that. The others follow when they hear of it.",
        source: RAFT_5_3,
    },
    Page {
        when: "600ms",
        with: "",
        text: "Two followers crash. Then a client asks for x = 2.",
        question: "Will x = 2 be committed?",
        choices: &[
            (YES, "by = '900ms'\ncommitted = { set = { key = 'x', value = '2' } }"),
            (NO, "at = '900ms'\nnot_committed = { set = { key = 'x', value = '2' } }"),
        ],
        why: "Three of five have it. The leader does not wait for slow or crashed nodes: a majority is enough.",
        source: RAFT_5_3,
    },
    Page {
        when: "900ms",
        with: "",
        text: "A third follower crashes. A client asks for x = 3, and the leader and its last follower both write it to their disks.",
        question: "What is the client told?",
        choices: &[
            ("Done: both nodes that are up have it", "by = '1100ms'\ntold = { operation = 'set x = 3', is = '2' }"),
            ("Nothing", "at = '1100ms'\ntold = { operation = 'set x = 3', nothing = true }"),
        ],
        why: "Two of five are a minority. The three others could start again without these two, elect a leader, and commit something else in the same place. So nobody may promise x = 3 yet.",
        source: RAFT_5_3,
    },
    Page {
        when: "1600ms",
        with: "",
        text: "The leader has heard from no majority for a while and has stepped down. One of the three starts again. It has never seen x = 3.",
        question: "What happens to x = 3?",
        choices: &[
            ("It is committed", "by = '4s'\ncommitted = { set = { key = 'x', value = '3' } }"),
            ("It is lost", "at = '4s'\nnot_committed = { set = { key = 'x', value = '3' } }"),
        ],
        why: "Three nodes are up, and two of them refuse their vote to a node whose log lacks what they have. So one with x = 3 leads and brings it to a majority. Committed means: a majority has it on disk, and every later leader has it too.",
        source: "Raft paper, §5.4.1",
    },
];

/// Split vote.
pub static SPLIT_VOTE: [Page; 3] = [
    Page {
        when: "1ms",
        with: "",
        text: "Four nodes. The timers of n1 and n2 run out in the same moment, and both ask for votes. n3 hears n1 first, and n4 hears n2 first. A node cannot change its vote within a term.",
        question: "Who leads this term?",
        choices: &[
            ("n1 or n2: two votes are enough", "by = '100ms'\nleaders = 1"),
            ("Nobody", "at = '100ms'\nleaders = 0"),
        ],
        why: "Two of four are not a majority. The term ends without a leader, and nothing is lost but time.",
        source: RAFT_5_2,
    },
    Page {
        when: "100ms",
        with: "",
        text: "Both candidates have two votes, and the third one will not come.",
        question: "What ends the tie?",
        choices: &[
            ("A voter changes its mind", "by = '3s'\nleaders = 1\nterm = 1"),
            ("One of them asks again, in a new term", "by = '3s'\nleaders = 1\nterm = { at_least = 2 }"),
            ("An operator", "at = '3s'\nleaders = 0"),
        ],
        why: "Each node waits for a new random time. The first to time out starts a higher term, in which every node can vote again.",
        source: RAFT_5_2,
    },
    Page {
        when: "100ms",
        with: "[rules]\n'raft.randomized-timeout' = false\n[[step]]\nat = '1ms'\ntimeout = ['n3', 'n4']",
        text: "Now all four ask at once, and each votes for itself. And one rule is switched off: all timers have the same length.",
        question: "Does the tie end?",
        choices: &[(YES, "by = '350ms'\nleaders = 1"), (NO, "at = '350ms'\nleaders = 0")],
        why: "The nodes ask at the same time, again and again. The random lengths are what ends a split vote.",
        source: RAFT_5_2,
    },
];

/// Figure 8: a majority of copies does not commit an entry of an older term.
pub static FIGURE_8: [Page; 4] = [
    Page {
        when: "710ms",
        with: "",
        text: "n1 led and wrote x = old. Only n2 got it before n1 crashed. Now n5, which has never seen x = old, asks for votes.",
        question: "Can n5 be elected?",
        choices: &[(YES, "by = '840ms'\nleader = 'n5'"), ("No: it lacks an entry", "at = '840ms'\nleaders = 0")],
        why: "n3 and n4 lack that entry too, and with its own vote n5 has three of five. x = old was never committed, so a leader may lack it. n5 writes an entry of its own in the same place, and crashes before anybody gets it.",
        source: RAFT_5_4,
    },
    Page {
        when: "995ms",
        with: "",
        text: "n1 is back and leads again, in term 3. It has just copied x = old, an entry of term 1, to n3 and n4. Four of five nodes hold it now.",
        question: "Is x = old committed?",
        choices: &[
            ("Yes: a majority holds it", "at = '995ms'\ncommitted = { set = { key = 'x', value = 'old' } }"),
            (NO, "at = '995ms'\nnot_committed = { set = { key = 'x', value = 'old' } }"),
        ],
        why: "A leader counts copies only for entries of its own term, and this one is older. The next page shows what may still happen to it.",
        source: RAFT_5_4,
    },
    Page {
        when: "995ms",
        with: "[[step]]\nat = '995ms'\ndrop = { from = 'n1', for = '1ms' }\n[[step]]\nat = '996ms'\ncrash = 'n1'\n[[step]]\nat = '1s'\nheal = true\n[[step]]\nat = '1s'\nrestart = 'n5'\n[[step]]\nat = '1010ms'\ntimeout = 'n5'\n[[step]]\nat = '1060ms'\ntimeout = 'n5'",
        text: "The same moment, but now n1 crashes, and its newer entry reaches nobody. n5 comes back. Its last entry is of term 2, theirs is of term 1.",
        question: "Which entry is at the index of x = old in the end?",
        choices: &[
            ("x = old: a majority had it", "by = '2s'\ncommitted = { set = { key = 'x', value = 'old' } }"),
            ("The entry of n5", "at = '2s'\nleader = 'n5'\nnot_committed = { set = { key = 'x', value = 'old' } }"),
        ],
        why: "The log with the later last term wins the vote, and the leader's log replaces what differs. Four copies are gone. Had n1 called the entry committed, its client would have been told something false.",
        source: RAFT_5_4,
    },
    Page {
        when: "995ms",
        with: "",
        text: "Back to the run in which n1 lives on. Behind x = old it has an entry of its own term, which is on its way to the others.",
        question: "When is x = old committed?",
        choices: &[
            ("Never", "at = '1500ms'\nnot_committed = { set = { key = 'x', value = 'old' } }"),
            ("Together with the entry behind it", "by = '1500ms'\ncommitted = { set = { key = 'x', value = 'old' } }"),
        ],
        why: "Once a majority has an entry of term 3, n5 with its term 2 cannot win any more. So a newer entry commits all entries before it. Copies alone do not.",
        source: RAFT_5_4,
    },
];

/// Split brain: a leader without a majority.
pub static SPLIT_BRAIN: [Page; 4] = [
    Page {
        when: "600ms",
        with: "",
        text: "In a moment the network splits: the leader and one follower on one side, three nodes on the other.",
        question: "Does the old leader stop leading at once?",
        choices: &[
            (YES, "at = '650ms'\nrole = { node = 'old', is = 'follower' }"),
            (NO, "at = '650ms'\nrole = { node = 'old', is = 'leader' }"),
        ],
        why: "Nothing tells it of the cut. Silence looks the same whether a link, a node or a disk is slow. Until its time is up it believes that it leads.",
        source: "Raft thesis, §6.2",
    },
    Page {
        when: "640ms",
        with: "",
        text: "A client reaches the old leader and asks for x = 2. Both nodes of that side write it into their logs.",
        question: "Is x = 2 committed?",
        choices: &[
            (YES, "by = '800ms'\ncommitted = { set = { key = 'x', value = '2' } }"),
            (NO, "at = '800ms'\nnot_committed = { set = { key = 'x', value = '2' } }"),
        ],
        why: "Two of five are a minority. The old leader can take requests, but it can answer none of them.",
        source: RAFT_5_3,
    },
    Page {
        when: "1700ms",
        with: "",
        text: "The three on the other side have elected a leader and committed x = 3. Now the links are mended. The old leader still has x = 2 in its log, in the same place.",
        question: "What is x on the old leader in the end?",
        choices: &[
            ("2: it was there first", "at = '2500ms'\nstate = { key = 'x', value = '2', on = 'old' }"),
            ("3", "by = '2500ms'\nstate = { key = 'x', value = '3', on = 'old' }"),
            (
                "It keeps its own value until the two are merged",
                "at = '2500ms'\nstate = { key = 'x', value = '1', on = 'old' }",
            ),
        ],
        why: "Nothing is merged. It follows the leader of the higher term, and its uncommitted entries are replaced. Nobody was told that x = 2 is done, so nobody is deceived.",
        source: RAFT_5_3,
    },
    Page {
        when: "600ms",
        with: "[rules]\n'raft.majority-quorum' = false",
        text: "The same split, with one rule switched off: two of five are enough now, for votes and for commits.",
        question: "What happens to x = 2 and x = 3?",
        choices: &[
            ("The later one wins everywhere", "at = '3s'\ninvariant = 'any'"),
            ("Both are committed, in the same place", "by = '3s'\nviolation = 'any'"),
        ],
        why: "That is a split brain: both clients were told “done”, and one of them is wrong. Two majorities always share a node, which knows of both. Two minorities need not.",
        source: "Raft paper, §5.4.3",
    },
];

/// Reads: a leader may be old.
pub static READS: [Page; 3] = [
    Page {
        when: "1500ms",
        with: "[[step]]\nat = '1500ms'\nread = { to = 'old', key = 'x', how = 'stale' }",
        text: "The old leader was cut off, and does not know it. The others have elected another one and committed x = new. A client asks the old leader, and it answers from what it has.",
        question: "What does the client read?",
        choices: &[
            ("new", "by = '2s'\ntold = { operation = 'get x (stale)', is = 'new (stale)' }"),
            ("old", "by = '2s'\ntold = { operation = 'get x (stale)', is = 'old (stale)' }"),
        ],
        why: "A node that believes it leads may be wrong. An answer from its own copy may be old, even if it calls itself the leader.",
        source: "Raft paper, §8",
    },
    Page {
        when: "1500ms",
        with: "[[step]]\nat = '1500ms'\nread = { to = 'old', key = 'x' }",
        text: "Now the client wants the current value. Before it answers such a read, a leader asks a majority whether it still leads.",
        question: "What is the client told by the old leader?",
        choices: &[
            ("old", "by = '1700ms'\ntold = { operation = 'get x (read index)', is = 'old' }"),
            ("new", "by = '1700ms'\ntold = { operation = 'get x (read index)', is = 'new' }"),
            ("Nothing", "at = '1700ms'\ntold = { operation = 'get x (read index)', nothing = true }"),
        ],
        why: "No majority confirms that it leads, so it does not answer. No answer is better than an old one that looks current.",
        source: "Raft thesis, §6.4",
    },
    Page {
        when: "1500ms",
        with: "[rules]\n'raft.read-index-confirms-leadership' = false\n[[step]]\nat = '1500ms'\nread = { to = 'old', key = 'x' }",
        text: "The same read, with one rule switched off: the leader does not ask anybody first.",
        question: "What is the client told now?",
        choices: &[
            ("old", "by = '1700ms'\ntold = { operation = 'get x (read index)', is = 'old' }"),
            ("Nothing", "at = '1700ms'\ntold = { operation = 'get x (read index)', nothing = true }"),
        ],
        why: "The client is told “old” as if it were current, after another one was told that x = new is done. A read is only as current as the proof that its leader still leads.",
        source: "Raft thesis, §6.4",
    },
];

/// Snapshots: the state takes the place of the log.
pub static SNAPSHOT: [Page; 2] = [
    Page {
        when: "4s",
        with: "",
        text: "While n3 was down, the others stored their state as a snapshot and dropped the entries that led to it: the block at the left of their logs. n3 starts again in a moment. The next entry that it needs is in no log any more.",
        question: "How does n3 catch up?",
        choices: &[
            (
                "It cannot: an operator has to copy the data",
                "at = '5s'\nsnapshot = { node = 'n3', is = 0 }\nstate = { key = 'z', absent = true, on = 'n3' }",
            ),
            (
                "Others send it the old entries",
                "by = '5s'\nsnapshot = { node = 'n3', is = 0 }\nstate = { key = 'z', value = 'while n3 was down', on = 'n3' }",
            ),
            (
                "The leader sends the snapshot, then the entries behind it",
                "by = '5s'\nsnapshot = { node = 'n3', at_least = 6 }",
            ),
        ],
        why: "The snapshot travels in parts (S). n3 replaces its log with it and continues from there. A snapshot covers only committed entries, so its content is final.",
        source: "Raft paper, §7",
    },
    Page {
        when: "4s",
        with: "",
        text: "y was set to 1 and then to 2 while n3 was down. Both commands are in the snapshot.",
        question: "Is y ever 1 on n3?",
        choices: &[
            ("Yes: it applies every command in order", "by = '5s'\nstate = { key = 'y', value = '1', on = 'n3' }"),
            (NO, "by = '5s'\nstate = { key = 'y', value = '2', on = 'n3' }"),
        ],
        why: "A snapshot holds the resulting state, not the commands. That is why it is shorter than the log.",
        source: "Raft paper, §7",
    },
];

/// PBFT with a primary that lies.
pub static PBFT: [Page; 3] = [
    Page {
        when: "500ms",
        with: "",
        text: "Four replicas run PBFT, and n1, the primary, lies. It tells n2 and n3 one batch of requests and n4 another, both in the same place and with a valid signature.",
        question: "Do honest replicas commit different batches?",
        choices: &[
            (YES, "by = '4s'\nviolation = 'agreement'"),
            (NO, "by = '4s'\ncommitted = { set = { key = 'x', value = '1' } }\nagree = ['n2', 'n3', 'n4']"),
        ],
        why: "A batch needs the votes of a quorum, three of four. Two such quorums share two replicas, and at least one of these is honest: it votes for one batch only.",
        source: "PBFT paper, §4.2",
    },
    Page {
        when: "500ms",
        with: "[rules]\n'pbft.quorum' = false",
        text: "The same lie, with one rule switched off: two of four votes are enough now.",
        question: "Do honest replicas commit different batches?",
        choices: &[(YES, "by = '4s'\nviolation = 'agreement'"), (NO, "at = '4s'\ninvariant = 'agreement'")],
        why: "n1 votes on both sides, and one honest replica is enough on each. Any two quorums must share at least one honest node.",
        source: "PBFT paper, §4.2",
    },
    Page {
        when: "500ms",
        with: "[[step]]\nat = '200ms'\nbyzantine = { node = ['n1', 'n2'], as = ['twins'], against = 'n4' }",
        text: "The rule is on again: three of four. But now n2 lies together with n1.",
        question: "Do honest replicas commit different batches?",
        choices: &[(YES, "by = '4s'\nviolation = 'agreement'"), (NO, "at = '4s'\ninvariant = 'agreement'")],
        why: "n1 and n2 complete a quorum with n3, and another one with n4. To tolerate f liars, PBFT needs 3f + 1 replicas: four for one, seven for two.",
        source: "PBFT paper, §3",
    },
];

/// Single-decree Paxos: when a value is chosen, and what the next proposer does with it.
pub static PAXOS: [Page; 3] = [
    Page {
        when: "100ms",
        with: "",
        text: "n2 wants x = 1 for instance 2. It asks the acceptors to promise its ballot (◆ P). With promises from a majority, it asks them to accept the value (■ a).",
        question: "What comes first?",
        choices: &[
            (
                "n2 learns that x = 1 is chosen, and executes it",
                "by = '1s'\nstate = { key = 'x', value = '1', on = 'n2' }",
            ),
            ("x = 1 is chosen, and no node knows", "by = '1s'\ncommitted = { index = 2 }"),
        ],
        why: "A value is chosen once a majority has stored it in one ballot. The answers to n2 are still on their way.",
        source: PAXOS_2_2,
    },
    Page {
        when: "150ms",
        with: "[[step]]\nat = '99ms'\ncut = { from = 'n2', to = 'n3' }\n[[step]]\nat = '120ms'\ncrash = 'n2'",
        text: "This time n1 and n2 accepted x = 1, and n2 crashed before it knew. n3 has never seen x. It starts a higher ballot, and wants y = 1.",
        question: WHICH_VALUE,
        choices: X_OR_Y,
        why: "Any two majorities share an acceptor. n1 reports x = 1 in its promise, so n3 must propose it. y = 1 takes the next instance.",
        source: PAXOS_2_2,
    },
    Page {
        when: "150ms",
        with: "[[step]]\nat = '110ms'\ndrop = { kind = 'accept', for = '9ms' }\n[[step]]\nat = '120ms'\ncrash = 'n2'",
        text: "Now only n2 accepted x = 1 before it crashed. Again n3 starts a higher ballot, and wants y = 1.",
        question: WHICH_VALUE,
        choices: X_OR_Y,
        why: "A majority reports no value, so none is chosen. Its promises keep the older ballot from choosing one later. n3 is free.",
        source: PAXOS_2_2,
    },
];

const PAXOS_2_2: &str = "Paxos Made Simple, §2.2";
const WHICH_VALUE: &str = "Which value does instance 2 get?";
const X_OR_Y: &[(&str, &str)] = &[
    ("x = 1", "by = '1s'\nstate = { key = 'x', value = '1' }"),
    ("y = 1", "by = '1s'\nstate = { key = 'y', value = '1' }\nnot_committed = { index = 3 }"),
];
