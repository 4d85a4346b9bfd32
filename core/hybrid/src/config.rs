//! Configuration of the hybrid protocol.
//!
//! PBFT's settings apply to both inner protocols: batch sizes, windows, timeouts and limits have the same meaning in
//! each. Each phase has its own signature domain. Three consecutive instances form an *era*: the two-round protocol,
//! the opening and PBFT. Instance numbers continue across eras.
//!
//! **Eras and epochs.** A domain's configuration number is the epoch, and its instance number is derived from the era.
//! Era numbers continue across epochs and never repeat. An epoch starts with the era after the one in which the
//! previous epoch ended; the term of its initial state identifies that era. The upper 32 bits of a term hold the
//! instance number, so terms keep increasing across eras and epochs.

use std::sync::Arc;

use quorumscope_base::crypto::{Domain, Family};
use quorumscope_base::rules::{AllOn, Rules};
use quorumscope_bft::Signers;
use quorumscope_bft::pool::Limits;
use quorumscope_pbft as pbft;

use super::threat;

/// The maximum request size in the opening instance. Large enough for a quorum of stop statements with their
/// certificates, even with 100 voters.
const MAX_OPENING_BYTES: u32 = 1 << 26;

/// The opening decides one value and never reaches a checkpoint. Its window bounds the slots that a Byzantine peer's
/// votes can allocate.
const OPENING_WINDOW: u32 = 128;

/// The two-round protocol, the opening and PBFT.
pub(super) const INSTANCES_PER_ERA: u64 = 3;

// The position of each instance within its era.
pub(super) const ROUNDS_PHASE: u64 = 0;
pub(super) const OPENING_PHASE: u64 = 1;
pub(super) const PBFT_PHASE: u64 = 2;

/// The highest valid era, which no cluster reaches in practice. Replicas reject later eras, so terms cannot overflow.
pub(super) const MAX_ERA: u64 = 1 << 19;

/// Settings of the hybrid protocol. Must be the same on all replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Settings shared by the two-round protocol and PBFT. The `instance` field is overwritten for each phase.
    pub bft: pbft::Settings,
    /// Settings of the threat monitor.
    pub threat: threat::Settings,
}

/// A hybrid replica's configuration: settings, rules and signing keys.
#[derive(Clone, Debug)]
pub struct Config<R = AllOn> {
    /// The protocol settings.
    pub settings: Settings,
    /// The enabled protocol rules.
    pub rules: R,
    /// The signing keys available to this process.
    pub signers: Arc<dyn Signers>,
    /// Set if the replica runs one epoch of a cluster that supports membership changes.
    pub epoch: Option<pbft::Epoch>,
}

impl<R: Rules> Config<R> {
    /// Validates the settings and builds the configuration.
    ///
    /// # Errors
    /// Returns an error if the PBFT settings are invalid.
    pub fn new(settings: Settings, rules: R, signers: Arc<dyn Signers>) -> Result<Self, pbft::ConfigError> {
        settings.bft.validate()?;
        Ok(Self { settings, rules, signers, epoch: None })
    }

    /// The configuration of an inner protocol. Evidence handling is disabled, because `Hybrid` does it for all phases.
    fn inner_config(&self, settings: pbft::Settings) -> pbft::Config<R> {
        let settings = pbft::Settings { evidence: false, ..settings };
        pbft::Config { settings, rules: self.rules.clone(), signers: Arc::clone(&self.signers), epoch: None }
    }

    /// Returns the configuration of the two-round protocol in `era`.
    #[must_use]
    pub fn rounds_config(&self, era: u64) -> pbft::Config<R> {
        let settings = pbft::Settings { instance: instance_number(era, ROUNDS_PHASE), ..self.settings.bft.clone() };
        let mut epoch = self.epoch.clone();
        // Only the first era starts from the epoch's initial state.
        if era != self.first_era()
            && let Some(epoch) = &mut epoch
        {
            epoch.root = None;
        }
        pbft::Config { epoch, ..self.inner_config(settings) }
    }

    /// Returns the epoch's first era: the one after the era in which the previous epoch ended.
    #[must_use]
    pub fn first_era(&self) -> u64 {
        let root = self.epoch.as_ref().and_then(|epoch| epoch.root.as_ref());
        root.map_or(0, |root| era_of(root.stable.checkpoint.term.instance()) + 1)
    }

    /// Returns the configuration of the opening, the instance that decides PBFT's start history.
    #[must_use]
    pub fn opening_config(&self, era: u64) -> pbft::Config<R> {
        let limits = Limits { request_bytes: MAX_OPENING_BYTES, bytes: u32::MAX, ..self.settings.bft.limits };
        self.inner_config(pbft::Settings {
            instance: instance_number(era, OPENING_PHASE),
            max_batch_requests: 1,
            pipeline: 1,
            checkpoint_interval: OPENING_WINDOW / 2,
            checkpoint_bytes: u32::MAX,
            window: OPENING_WINDOW,
            limits,
            ..self.settings.bft.clone()
        })
    }

    /// Returns the configuration of PBFT in `era`.
    #[must_use]
    pub fn bft_config(&self, era: u64) -> pbft::Config<R> {
        let settings = pbft::Settings { instance: instance_number(era, PBFT_PHASE), ..self.settings.bft.clone() };
        let mut config = self.inner_config(settings);
        if self.epoch.is_some() && era < MAX_ERA {
            // PBFT can end an epoch, but never starts one, so it has no root.
            config.epoch = Some(pbft::Epoch { root: None });
        }
        config
    }

    /// Returns the signature domain of an instance. `phase` is 0 for the two-round protocol, 1 for the opening and 2
    /// for PBFT.
    #[must_use]
    pub fn domain(&self, era: u64, phase: u64, family: Family) -> Domain {
        Domain { instance: instance_number(era, phase), family, ..self.settings.bft.domain() }
    }

    /// The signature domain of the two-round protocol in `era`.
    pub(super) fn rounds_domain(&self, era: u64) -> Domain {
        self.domain(era, ROUNDS_PHASE, Family::Hybrid)
    }

    /// The signature domain of the opening in `era`.
    pub(super) fn opening_domain(&self, era: u64) -> Domain {
        self.domain(era, OPENING_PHASE, Family::Pbft)
    }

    /// The signature domain of PBFT in `era`.
    pub(super) fn pbft_domain(&self, era: u64) -> Domain {
        self.domain(era, PBFT_PHASE, Family::Pbft)
    }

    /// The signature domain of the `Calm` statements that end PBFT in `era`.
    pub(super) fn calm_domain(&self, era: u64) -> Domain {
        self.domain(era, PBFT_PHASE, Family::Hybrid)
    }
}

/// The era to which `instance` belongs.
pub(super) fn era_of(instance: u64) -> u64 {
    instance / INSTANCES_PER_ERA
}

/// The instance number for `phase` (0 to 2) of `era`.
pub(super) fn instance_number(era: u64, phase: u64) -> u64 {
    era.min(MAX_ERA + 1) * INSTANCES_PER_ERA + phase
}
