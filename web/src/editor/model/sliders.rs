//! The settings that the editor's sliders change.
//!
//! A slider moves between fixed stops, spaced so that it covers both small and large values. Values are microseconds,
//! except for the loss rate, which is in parts per million.

use quorumscope_core::types::TimeDelta;
use quorumscope_lab::protocols::{ProtocolName, Settings};
use quorumscope_lab::scenario::Scenario;
use quorumscope_lab::sim::NodeSetup;

/// A value of more than this many times the last stop gets no slider. Scenarios use such values to disable a timer.
const MAX_OVERSHOOT_FACTOR: u64 = 10;
const MICROS_PER_MS: u64 = 1_000;
const PPM_PER_PERCENT: u64 = 10_000;

/// A setting with a slider.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setting {
    /// The minimum one-way latency. The maximum keeps its ratio to it.
    Latency,
    /// The share of messages that the network drops.
    Loss,
    /// The minimum election timeout, or the initial timeout of a Byzantine protocol.
    Timeout,
    /// The width of the range from which election timeouts are drawn.
    Spread,
    /// The interval between heartbeats.
    Heartbeat,
}

/// The state of one slider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Slider {
    /// The setting that the slider changes.
    pub setting: Setting,
    /// The key of the protocol's timeout in `[protocol-config]`.
    pub timeout_key: &'static str,
    /// The setting's value, which may lie between two stops.
    pub value: u64,
    /// The upper bound, if the value is the lower bound of a range from which samples are drawn.
    pub upper: Option<u64>,
    /// The values that the slider can select, ascending. The protocol accepts each of them.
    pub stops: Vec<u64>,
}

impl Slider {
    /// The index of the stop that is closest to the value.
    #[must_use]
    pub fn position(&self) -> usize {
        (0..self.stops.len()).min_by_key(|index| self.stops[*index].abs_diff(self.value)).unwrap_or_default()
    }
}

impl Setting {
    fn stops(self) -> impl Iterator<Item = u64> {
        let (stops, unit): (&[u16], u64) = match self {
            Self::Latency => (&[1, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 40, 50, 75, 100, 150, 200], MICROS_PER_MS),
            Self::Loss => (&[0, 1, 2, 3, 5, 7, 10, 15, 20, 25, 30, 40, 50, 60, 75, 90], PPM_PER_PERCENT),
            Self::Timeout => {
                (&[20, 30, 40, 60, 80, 100, 125, 150, 200, 250, 300, 400, 500, 750, 1_000, 2_000], MICROS_PER_MS)
            }
            Self::Spread => (&[0, 1, 2, 5, 10, 20, 30, 50, 75, 100, 150, 200, 300, 500, 1_000], MICROS_PER_MS),
            Self::Heartbeat => (&[10, 15, 20, 25, 30, 40, 50, 75, 100, 125, 150, 200, 300, 500], MICROS_PER_MS),
        };
        stops.iter().map(move |stop| u64::from(*stop) * unit)
    }

    /// Returns a copy of `scenario` in which this setting has `value`. Nodes that override the setting keep theirs.
    pub(crate) fn apply_to(self, scenario: &Scenario, value: u64) -> Scenario {
        let mut changed = scenario.clone();
        let protocol = scenario.protocol;
        match self {
            Self::Latency => changed.network.latency = scale_range(scenario.network.latency, value),
            Self::Loss => changed.network.drop_ppm = u32::try_from(value).unwrap_or(u32::MAX),
            Self::Timeout | Self::Spread | Self::Heartbeat => {
                let cluster_value = self.timer_value(&mut changed.settings, protocol);
                for node_settings in changed.node_overrides.iter_mut().flat_map(NodeSetup::all_settings_mut) {
                    if self.timer_value(node_settings, protocol) == cluster_value {
                        self.set_timer(node_settings, protocol, value);
                    }
                }
                self.set_timer(&mut changed.settings, protocol, value);
            }
        }
        changed
    }

    /// The value and the upper bound of a timer setting. `None` if the protocol lacks it.
    fn timer_value(self, settings: &mut Settings, protocol: ProtocolName) -> Option<(u64, Option<u64>)> {
        let timers = settings.timers(protocol)?;
        let (low, high) = timers.timeout;
        let upper_bound = if protocol.is_bft() { None } else { Some(high.0) };
        match self {
            Self::Timeout => Some((low.0, upper_bound)),
            Self::Spread => Some((upper_bound?.saturating_sub(low.0), None)),
            Self::Heartbeat => Some((timers.heartbeat?.0, None)),
            Self::Latency | Self::Loss => None,
        }
    }

    fn set_timer(self, settings: &mut Settings, protocol: ProtocolName, value: u64) {
        let Some(timers) = settings.timers(protocol) else { return };
        let (low, high) = timers.timeout;
        match self {
            Self::Timeout => {
                // A back-off keeps its cap, and a random range keeps its width.
                high.0 = if protocol.is_bft() { high.0.max(value) } else { value + high.0.saturating_sub(low.0) };
                low.0 = value;
            }
            Self::Spread => high.0 = low.0 + value,
            Self::Heartbeat => {
                if let Some(heartbeat) = timers.heartbeat {
                    heartbeat.0 = value;
                }
            }
            Self::Latency | Self::Loss => {}
        }
    }
}

/// The sliders for a scenario's protocol.
#[must_use]
pub fn sliders(scenario: &Scenario) -> Vec<Slider> {
    let settings = [Setting::Latency, Setting::Loss, Setting::Timeout, Setting::Spread, Setting::Heartbeat];
    settings.into_iter().filter_map(|setting| slider_for(scenario, setting)).collect()
}

/// The slider for `setting`. `None` if the protocol lacks the setting, or if its value is far beyond the stops.
fn slider_for(scenario: &Scenario, setting: Setting) -> Option<Slider> {
    let protocol = scenario.protocol;
    let mut settings = scenario.settings.clone();
    let timeout_key = settings.timers(protocol).map_or("", |timers| timers.key);
    let (value, upper) = match setting {
        Setting::Latency => {
            let (TimeDelta(low), TimeDelta(high)) = scenario.network.latency;
            (low, Some(high))
        }
        Setting::Loss => (scenario.network.drop_ppm.into(), None),
        Setting::Timeout | Setting::Spread | Setting::Heartbeat => setting.timer_value(&mut settings, protocol)?,
    };

    let is_valid = |stop: &u64| {
        let mut candidate = scenario.settings.clone();
        setting.set_timer(&mut candidate, protocol, *stop);
        candidate.is_valid(protocol)
    };
    let stops: Vec<u64> = setting.stops().filter(is_valid).collect();
    if stops.len() < 2 || value > stops.last()? * MAX_OVERSHOOT_FACTOR {
        return None;
    }
    Some(Slider { setting, timeout_key, value, upper, stops })
}

/// Scales a range so that it starts at `low`. The upper bound is rounded to whole milliseconds.
fn scale_range((old_low, old_high): (TimeDelta, TimeDelta), low: u64) -> (TimeDelta, TimeDelta) {
    let high = old_high.0.saturating_mul(low).checked_div(old_low.0).unwrap_or(old_high.0);
    let rounded_high = high.saturating_add(MICROS_PER_MS / 2) / MICROS_PER_MS * MICROS_PER_MS;
    (TimeDelta(low), TimeDelta(rounded_high.max(low)))
}
