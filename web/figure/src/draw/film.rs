//! Merges frames into one animated SVG.
//!
//! A sprite that persists across frames is written once. SMIL shows it during those frames and interpolates its motion.
//! A renderer without SMIL draws the first frame.

use super::svg::{LAYERS, Sprite, attribute};
use super::{FrameData, FrameOptions, document};
use crate::scene::geometry::FixedDecimal;
use crate::shape::Motion;

/// Real time between two frames, in milliseconds.
pub const FRAME_MS: f64 = 100.0;

/// The number of frames for which the last frame is held before the animation repeats.
const HOLD: usize = 20;

/// The estimated output size per track, and per frame of a track.
const TRACK_BYTES: usize = 200;
const FRAME_BYTES: usize = 20;

/// One sprite over consecutive frames.
struct Track {
    sprite: Sprite,
    first: usize,
    motions: Vec<Motion>,
}

/// An animation under construction.
#[derive(Default)]
pub struct Film {
    tracks: Vec<Track>,
    /// The indices of the tracks that are visible in the latest frame.
    live: Vec<usize>,
    frames: usize,
    /// An estimate of the document's size.
    pub bytes: usize,
}

impl Film {
    pub fn add(&mut self, moment: &FrameData<'_>, options: &FrameOptions) {
        let mut before = core::mem::take(&mut self.live);
        for sprite in moment.sprites(options) {
            let same = |other: &Sprite| other.key == sprite.key && other.markup == sprite.markup;
            let motion = sprite.motion;
            let track = match before.iter().position(|track| same(&self.tracks[*track].sprite)) {
                Some(found) => before.remove(found),
                None => {
                    self.bytes += sprite.markup.len() + TRACK_BYTES;
                    self.tracks.push(Track { sprite, first: self.frames, motions: Vec::new() });
                    self.tracks.len() - 1
                }
            };
            self.bytes += FRAME_BYTES;
            self.tracks[track].motions.push(motion);
            self.live.push(track);
        }
        self.frames += 1;
    }

    pub fn svg(&self, options: &FrameOptions, label: &str) -> String {
        let mut body = String::new();
        for layer in LAYERS {
            for track in self.tracks.iter().filter(|track| track.sprite.layer == layer) {
                let hidden = if track.first > 0 { " display=\"none\"" } else { "" };
                body.extend(["<g", hidden, &attribute(track.sprite.motion), ">"]);
                body.extend([&self.visibility(track), &self.motion(track), &track.sprite.markup, "</g>"]);
            }
        }
        document(options, label, &body)
    }

    fn visibility(&self, track: &Track) -> String {
        let end = track.first + track.motions.len();
        let before = (track.first > 0).then(|| (0, "none".into()));
        let after = (end < self.frames).then(|| (end, "none".into()));
        let keys: Vec<_> = [before, Some((track.first, "inline".into())), after].into_iter().flatten().collect();
        self.animate("animate calcMode=\"discrete\"", "display", &keys)
    }

    fn motion(&self, track: &Track) -> String {
        let Some((attribute, first)) = parts(track.sprite.motion) else { return String::new() };
        let mut keys = vec![(0, first)];
        keys.extend((track.first..).zip(track.motions.iter().filter_map(|motion| Some(parts(*motion)?.1))));
        keys.extend(keys.last().map(|(_, last)| (self.frames + HOLD, last.clone())));
        let moves = matches!(track.sprite.motion, Motion::At(_));
        self.animate(if moves { "animateTransform type=\"translate\"" } else { "animate" }, attribute, &keys)
    }

    /// Returns a SMIL element that animates `attribute` through the keyframes `keys`, or an empty string if the value
    /// is constant.
    fn animate(&self, element: &str, attribute: &str, keys: &[(usize, String)]) -> String {
        if keys.iter().all(|(_, value)| *value == keys[0].1) {
            return String::new();
        }
        let length = (self.frames + HOLD) as f64;
        let times: Vec<_> = keys.iter().map(|(frame, _)| FixedDecimal(*frame as f64 / length, 5).to_string()).collect();
        let values: Vec<_> = keys.iter().map(|(_, value)| value.as_str()).collect();
        format!(
            "<{element} attributeName=\"{attribute}\" dur=\"{}ms\" repeatCount=\"indefinite\" keyTimes=\"{}\" values=\"{}\"/>",
            FixedDecimal(length * FRAME_MS, 0),
            times.join(";"),
            values.join(";"),
        )
    }
}

/// Returns the attribute that `motion` sets, and its value in SMIL syntax.
fn parts(motion: Motion) -> Option<(&'static str, String)> {
    if let Motion::At(at) = motion { Some(("transform", at.to_string())) } else { motion.attribute() }
}
