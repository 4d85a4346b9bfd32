//! The hybrid's settings.
//!
//! PBFT's settings apply to both protocols: batches, windows, times and limits mean the same. Each phase signs in its
//! own domain. Three consecutive instances form an *era*: the two rounds, the opening and PBFT. Instance numbers
//! continue in the next era.
//!
//! **Eras and epochs.** A domain's configuration is the epoch, and its instance follows from the era. Era numbers
//! continue across epochs and never repeat. An epoch starts with the era after the one in which the previous epoch
//! ended; the term of its initial state names that era. The upper half of a term holds the instance, so terms rise
//! across both.

use std::sync::Arc;

use super::threat;
use crate::crypto::{Domain, Family};
use crate::protocols::pbft;
use crate::replica::Signers;
use crate::replica::pool::Limits;
use crate::rules::{AllOn, Rules};

/// The size limit of an opening. It fits a quorum of stop statements with their certificates, even with 100 voters.
const MAX_OPENING_BYTES: u32 = 1 << 26;

/// Two rounds, opening, PBFT.
const INSTANCES_PER_ERA: u64 = 3;

/// An upper bound that no cluster reaches. Replicas reject later eras, and the terms of this one still fit.
pub(super) const MAX_ERA: u64 = 1 << 19;

/// Settings of a cluster, the same at all its replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// For both phases. `instance` is set by the hybrid.
    pub bft: pbft::Settings,
    /// The settings for threat levels.
    pub threat: threat::Settings,
}

/// Settings, rules and keys.
#[derive(Clone, Debug)]
pub struct Config<R = AllOn> {
    /// Plain data.
    pub settings: Settings,
    /// The rules that are on.
    pub rules: R,
    /// The signing keys that this process has.
    pub signers: Arc<dyn Signers>,
    /// Set if the instance is one epoch of a cluster whose voters change.
    pub epoch: Option<pbft::Epoch>,
}

impl<R: Rules> Config<R> {
    /// Validates the settings and builds the configuration.
    ///
    /// # Errors
    /// Settings that cannot work.
    pub fn new(settings: Settings, rules: R, signers: Arc<dyn Signers>) -> Result<Self, pbft::ConfigError> {
        settings.bft.validate()?;
        Ok(Self { settings, rules, signers, epoch: None })
    }

    /// The configuration of an inner protocol, which leaves evidence to the hybrid.
    fn with(&self, settings: pbft::Settings) -> pbft::Config<R> {
        let settings = pbft::Settings { evidence: false, ..settings };
        pbft::Config { settings, rules: self.rules.clone(), signers: Arc::clone(&self.signers), epoch: None }
    }

    /// The configuration of an era's two rounds.
    #[must_use]
    pub fn rounds(&self, era: u64) -> pbft::Config<R> {
        let config = self.with(pbft::Settings { instance: instance(era, 0), ..self.settings.bft.clone() });
        let of_era = |epoch: &pbft::Epoch| pbft::Epoch { root: epoch.root.clone().filter(|_| era == self.first_era()) };
        pbft::Config { epoch: self.epoch.as_ref().map(of_era), ..config }
    }

    /// The epoch's first era: the one after the era in which the previous epoch ended.
    #[must_use]
    pub fn first_era(&self) -> u64 {
        let root = self.epoch.as_ref().and_then(|epoch| epoch.root.as_ref());
        root.map_or(0, |root| era_of(root.stable.checkpoint.term.instance()) + 1)
    }

    /// The configuration of the opening, the instance that decides PBFT's start history.
    #[must_use]
    pub fn opening(&self, era: u64) -> pbft::Config<R> {
        let limits = Limits { request_bytes: MAX_OPENING_BYTES, bytes: u32::MAX, ..self.settings.bft.limits };
        self.with(pbft::Settings {
            instance: instance(era, 1),
            max_batch_requests: 1,
            pipeline: 1,
            checkpoint_interval: 1 << 20,
            window: 1 << 21,
            limits,
            ..self.settings.bft.clone()
        })
    }

    /// The configuration of an era's PBFT.
    #[must_use]
    pub fn bft(&self, era: u64) -> pbft::Config<R> {
        self.with(pbft::Settings { instance: instance(era, 2), ..self.settings.bft.clone() })
    }

    /// The signature domain of one of an era's instances.
    #[must_use]
    pub fn domain(&self, era: u64, phase: u64, family: Family) -> Domain {
        Domain { instance: instance(era, phase), family, ..self.settings.bft.domain() }
    }
}

/// The era of an instance.
pub(super) fn era_of(instance: u64) -> u64 {
    instance / INSTANCES_PER_ERA
}

/// The number of an era's instance.
pub(super) fn instance(era: u64, phase: u64) -> u64 {
    era.min(MAX_ERA + 1) * INSTANCES_PER_ERA + phase
}
