//! The list of tricks.
//!
//! A scenario names them, an exploration draws them, and a counter of each name
//! says how often it was done.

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
    /// Two copies of the honest node under one key, each of which talks to one side of the others: equivocation in
    /// every phase of every protocol ("Twins: BFT Systems Made Robust", Bano et al. 2021).
    Twins = "twins",
    /// Some hear nothing of it.
    Withhold = "withhold",
    /// What it says comes late.
    Delay = "delay",
    /// What it said long ago comes again.
    Replay = "replay",
    /// What it says is signed for another cluster.
    OtherCluster = "other-cluster",
    /// Bytes are flipped on the way.
    Corrupt = "corrupt",
    /// What it says comes many times.
    Repeat = "repeat",
    /// It says nothing at all.
    Silent = "silent",
    /// Requests of a client are not taken.
    Censor = "censor",
    /// Views far ahead.
    Inflate = "inflate",
    /// Certificates with made-up signatures of others.
    Forge = "forge",
    /// Clients are told other results than came out.
    FalseReply = "false-reply",
    /// PBFT: a view change that says nothing of what was prepared. Hybrid: votes and stop statements too.
    HidePrepared = "hide-prepared",
    /// PBFT: a new view that does not follow from its view changes.
    FalseNewView = "false-new-view",
    /// Hybrid: an alarm without a threat.
    FalseAlarm = "false-alarm",
    /// HotStuff: a block on a parent that is not the highest certified one.
    BadParent = "bad-parent",
    /// HotStuff: votes for two blocks of one view.
    VoteTwice = "vote-twice",
    /// HotStuff: a vote for whatever is proposed.
    VoteAll = "vote-all",
    /// HotStuff: a leader's block that follows nothing, and a certificate of it with made-up signatures.
    ForgeRival = "forge-rival",
    /// HotStuff: the same with a certificate that names the liar alone, as often as it takes.
    SignThrice = "sign-thrice",
    /// HotStuff: an old certificate under the number of a later view.
    Rename = "rename",
    /// HotStuff: a block stamped with the beginning of time.
    FalseTime = "false-time",
    /// Hybrid: something else than stop statements is ordered where PBFT is to begin.
    FalseOpening = "false-opening",
    /// Hybrid: PBFT is said to have ended, with a state in which nothing has happened.
    FalseEnd = "false-end",
}

impl Trick {
    /// The trick of this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|trick| trick.name() == name)
    }

    /// Whether nodes of this protocol can lie so. Nodes of Raft believe each other: one liar is enough to break it.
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

    /// Those of a protocol.
    pub fn of(protocol: ProtocolName) -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().filter(move |trick| trick.fits(protocol))
    }
}
