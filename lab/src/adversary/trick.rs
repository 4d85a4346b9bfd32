//! The list of tricks.
//!
//! A scenario names tricks, and an exploration draws them. A coverage counter for each trick records how often it ran.

use crate::protocols::ProtocolName;

/// Defines each trick once, with its name in scenario files.
macro_rules! tricks {
    ($($(#[$doc:meta])* $trick:ident = $name:literal,)+) => {
        /// One way to lie. A liar applies its tricks to each message, in order.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Trick {
            $($(#[$doc])* $trick,)+
        }

        impl Trick {
            /// All tricks.
            pub const ALL: [Self; [$($name),+].len()] = [$(Self::$trick),+];

            /// The names of their coverage counters, in the same order.
            pub(crate) const COUNTERS: [&str; Self::ALL.len()] = [$(concat!("lies: ", $name)),+];

            /// The name in scenario files.
            #[must_use]
            pub fn name(self) -> &'static str {
                [$($name),+][self as usize]
            }
        }
    };
}

tricks! {
    /// Runs two honest copies with one key. Each copy talks to one part of the cluster, so the node can equivocate in
    /// every phase of every protocol ("Twins: BFT Systems Made Robust", Bano et al. 2021).
    Twins = "twins",
    /// Withholds its messages from its victims.
    Withhold = "withhold",
    /// Delays some messages.
    Delay = "delay",
    /// Sends old messages again.
    Replay = "replay",
    /// Signs its messages for another cluster.
    OtherCluster = "other-cluster",
    /// Flips bits in some messages.
    Corrupt = "corrupt",
    /// Sends some messages many times.
    Repeat = "repeat",
    /// Sends nothing.
    Silent = "silent",
    /// Ignores a client's requests.
    Censor = "censor",
    /// Claims views far ahead.
    Inflate = "inflate",
    /// Sends certificates with forged signatures of other nodes.
    Forge = "forge",
    /// Sends false results to clients.
    FalseReply = "false-reply",
    /// PBFT: a view change that omits what was prepared. Hybrid: votes and stop statements too.
    HidePrepared = "hide-prepared",
    /// PBFT: a new view that does not follow from its view changes.
    FalseNewView = "false-new-view",
    /// Hybrid: an alarm without a threat.
    FalseAlarm = "false-alarm",
    /// HotStuff: a block on a parent that is not the highest certified one.
    BadParent = "bad-parent",
    /// HotStuff: votes for two blocks of one view.
    VoteTwice = "vote-twice",
    /// HotStuff: a vote for every proposal.
    VoteAll = "vote-all",
    /// HotStuff: a leader's block that extends the genesis block, and a certificate for it with forged signatures.
    ForgeRival = "forge-rival",
    /// HotStuff: the same, with a certificate that repeats the liar's signature to reach a quorum.
    SignThrice = "sign-thrice",
    /// HotStuff: an old certificate under the number of a later view.
    Rename = "rename",
    /// HotStuff: a block stamped with the beginning of time.
    FalseTime = "false-time",
    /// Hybrid: orders something other than stop statements at the start of PBFT.
    FalseOpening = "false-opening",
    /// Hybrid: claims that PBFT has ended, with a state in which nothing has happened.
    FalseEnd = "false-end",
}

impl Trick {
    /// The trick of this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|trick| trick.name() == name)
    }

    /// Whether this protocol supports the trick. Raft supports none: its nodes trust each other, so one liar breaks it.
    #[must_use]
    pub fn fits(self, protocol: ProtocolName) -> bool {
        let only: &[ProtocolName] = match self {
            Self::HidePrepared | Self::FalseNewView => &[ProtocolName::Pbft, ProtocolName::Hybrid],
            Self::FalseAlarm | Self::FalseOpening | Self::FalseEnd => &[ProtocolName::Hybrid],
            Self::BadParent
            | Self::VoteTwice
            | Self::VoteAll
            | Self::ForgeRival
            | Self::SignThrice
            | Self::Rename
            | Self::FalseTime => &[ProtocolName::HotStuff],
            Self::Twins
            | Self::Withhold
            | Self::Delay
            | Self::Replay
            | Self::OtherCluster
            | Self::Corrupt
            | Self::Repeat
            | Self::Silent
            | Self::Censor
            | Self::Inflate
            | Self::Forge
            | Self::FalseReply => &ProtocolName::ALL,
        };
        protocol.signs() && only.contains(&protocol)
    }

    /// The tricks of a protocol.
    pub fn of(protocol: ProtocolName) -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().filter(move |trick| trick.fits(protocol))
    }
}
