//! The shape, letter and name of each kind of message.
//!
//! A kind stands for a purpose, so that protocols can share it. A protocol adds kinds with [`MessageKind::Own`].

use quorumscope_core::types::Term;

use super::subject::Subject;
use crate::protocols::ProtocolName;
use crate::text::{Values, fill_texts};

/// How a kind of message is drawn and named.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Look {
    pub(crate) shape: Shape,
    pub(crate) letter: &'static str,
    pub(crate) style: Style,
    /// Its name in the legend.
    pub(crate) words: &'static str,
    /// Its line in the help sheet.
    pub(crate) help: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Style {
    Filled,
    Hollow,
    /// Hollow, with a sign in place of the letter.
    Answer,
}

macro_rules! kinds {
    ($($kind:ident: $shape:ident, $letter:literal, $style:ident, $words:literal, $help:literal;)+) => {
        /// The purpose of a message, in legend order.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum MessageKind {
            $(#[doc = $help] $kind,)+
            /// A kind that one protocol defines for itself.
            Own(&'static Look),
        }

        impl MessageKind {
            const SHARED: &[Self] = &[$(Self::$kind),+];

            fn row(self) -> &'static Look {
                match self {
                    $(Self::$kind => {
                        &Look { shape: Shape::$shape, letter: $letter, style: Style::$style, words: $words, help: $help }
                    })+
                    Self::Own(look) => look,
                }
            }
        }
    };
}

kinds! {
    Append: Square, "A", Filled, "append", "Raft, hybrid: append with entries";
    AppendReply: Square, "A", Answer, "append reply", "its answer; hybrid: the acknowledgement";
    Heartbeat: Dot, "", Hollow, "heartbeat", "append without entries: a heartbeat, or certificates";
    VoteRequest: Diamond, "V", Filled, "vote request", "Raft: asks for a vote";
    VoteReply: Diamond, "V", Answer, "vote reply", "its answer; hybrid: a vote for the next term";
    PreVoteRequest: Triangle, "P", Filled, "pre-vote", "Raft: would you vote for me?";
    PreVoteReply: Triangle, "P", Answer, "pre-vote reply", "its answer";
    ClientRequest: Pill, "C", Filled, "client's request", "a client's request";
    ClientAnswer: Pill, "C", Answer, "answer to a client", "its answer: +, −, or ? if the outcome is unknown";
    Snapshot: Block, "S", Filled, "part of a snapshot", "a part of a snapshot, or of a proven state";
    SnapshotReply: Block, "S", Answer, "snapshot reply", "how much of it has come, or which part is wanted";
    ReadIndex: Pill, "R", Filled, "read index wanted", "Raft: asks for a read index";
    ReadIndexReply: Pill, "R", Answer, "read index reply", "its answer";
    TimeoutNow: Diamond, "T", Filled, "order to campaign", "Raft: order to campaign at once";
    Forwarded: Pill, "F", Filled, "request, passed on", "requests that a node forwards to the leader";
    Proposal: Square, "P", Filled, "proposal", "PBFT: pre-prepare; HotStuff: proposal of a block";
    Prepare: Diamond, "p", Hollow, "prepare", "PBFT: prepare";
    Vote: Diamond, "v", Hollow, "vote", "HotStuff: vote for a block";
    Commit: Diamond, "c", Filled, "commit", "PBFT: commit";
    Certificate: Square, "Q", Hollow, "certificate", "HotStuff: a quorum's votes for a block (QC)";
    Checkpoint: Block, "K", Hollow, "checkpoint",
        "checkpoint: which state a replica has; also how an epoch or PBFT has ended";
    ViewChange: Triangle, "V", Filled, "view change",
        "PBFT: view change; HotStuff: timeout; hybrid: request for a later term";
    NewView: Triangle, "N", Filled, "new view",
        "PBFT: new view; HotStuff: a quorum's timeouts (TC); hybrid: a term begins";
    Question: Dot, "", Hollow, "what is missing?", "a replica's status, or a request for missing data";
    Proof: Square, "D", Hollow, "catch-up proof", "missing data with its proof; evidence of a lie; epoch certificates";
    Alarm: Triangle, "!", Filled, "alarm", "hybrid: replicas report a high threat, or that it is over";
    Stop: Square, "X", Filled, "end of an instance", "hybrid: stop statement, the end of the two rounds";
}

/// The outline of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Shape {
    /// Carries entries.
    Square,
    /// Votes.
    Diamond,
    /// Pre-votes.
    Triangle,
    /// Small: heartbeats.
    Dot,
    /// Clients.
    Pill,
    /// Snapshots.
    Block,
}

/// A reply's outcome, as one sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Sign {
    /// Yes.
    Plus,
    /// No.
    Minus,
    /// Unknown.
    Question,
}

impl Sign {
    /// The sign as a character.
    #[must_use]
    pub fn text(self) -> &'static str {
        match self {
            Self::Plus => "+",
            Self::Minus => "−",
            Self::Question => "?",
        }
    }
}

/// The part of a snapshot that a message carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chunk {
    /// Where it begins, in bytes.
    pub offset: u64,
    /// Its length.
    pub bytes: u64,
    /// The length of the whole snapshot.
    pub total: u64,
}

/// A message as it is drawn and inspected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageFace {
    /// The message's purpose.
    pub kind: MessageKind,
    /// Its outline.
    pub shape: Shape,
    /// Its letter; empty for heartbeats. A sign, if any, replaces the letter.
    pub letter: &'static str,
    /// Filled for requests, hollow for replies and heartbeats.
    pub filled: bool,
    /// The outcome, if this is a reply.
    pub sign: Option<Sign>,
    /// The term that gives the hue; `None` for clients.
    pub term: Option<Term>,
    /// The subject of a vote or a proposal.
    pub subject: Option<Subject>,
    /// The part of a snapshot that it carries.
    pub chunk: Option<Chunk>,
    /// Its name: `AppendEntries 3–5`.
    pub name: String,
    /// Its fields under the paper's names.
    pub fields: Vec<(&'static str, String)>,
    /// The message as a sentence: a template over `{from}`, `{to}`, `{name}` and the fields.
    pub(crate) says: String,
}

impl MessageKind {
    /// The kinds of all protocols.
    pub fn all() -> impl Iterator<Item = Self> {
        let own = ProtocolName::ALL.into_iter().flat_map(|protocol| protocol.presentation().kinds);
        Self::SHARED.iter().copied().chain(own.copied().map(Self::Own))
    }

    /// Its name in the legend.
    #[must_use]
    pub fn words(self) -> &'static str {
        self.row().words
    }

    /// Its line in the help sheet.
    #[must_use]
    pub fn help(self) -> &'static str {
        self.row().help
    }

    /// Outline, letter, and whether it is filled.
    #[must_use]
    pub fn look(self) -> (Shape, &'static str, bool) {
        let look = self.row();
        (look.shape, look.letter, look.style == Style::Filled)
    }

    /// Whether it answers another message. An answer shows its sign in place of its letter.
    #[must_use]
    pub fn is_answer(self) -> bool {
        self.row().style == Style::Answer
    }

    /// A message of this kind. Its name is a template over its fields.
    pub(crate) fn face(self, name: &str, fields: Values<'_>) -> MessageFace {
        let (shape, letter, filled) = self.look();
        let face = MessageFace {
            kind: self,
            shape,
            letter,
            filled,
            sign: None,
            term: None,
            subject: None,
            chunk: None,
            name: String::new(),
            fields: Vec::new(),
            says: "{from} sends {to} “{name}”".into(),
        };
        face.with(fields).named(name)
    }
}

impl MessageFace {
    pub(crate) fn with(mut self, fields: Values<'_>) -> Self {
        self.fields.extend(fields.iter().map(|(name, value)| (*name, value.text())));
        self
    }

    pub(crate) fn named(self, template: &str) -> Self {
        Self { name: fill_texts(template, &self.fields), ..self }
    }

    pub(crate) fn says(self, template: &str) -> Self {
        Self { says: template.into(), ..self }
    }

    pub(crate) fn in_term(self, term: Term) -> Self {
        Self { term: Some(term), ..self }
    }

    /// A reply that says yes or no.
    pub(crate) fn granted(self, yes: bool) -> Self {
        Self { sign: Some(if yes { Sign::Plus } else { Sign::Minus }), ..self }
    }

    pub(crate) fn carrying(self, offset: u64, data: &[u8], total: u64) -> Self {
        Self { chunk: (!data.is_empty()).then_some(Chunk { offset, bytes: data.len() as u64, total }), ..self }
    }

    pub(crate) fn about(self, subject: Subject) -> Self {
        Self { subject: Some(subject), ..self }
    }
}
