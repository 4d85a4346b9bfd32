//! Merges frames into one animated SVG.
//!
//! A sprite that persists across frames is written once. SMIL or a script shows it during those frames and
//! interpolates its motion. Without them, a renderer draws the first frame.

use super::svg::{self, LAYERS, Sprite, motion_attribute};
use super::{FrameOptions, Theme, svg_document};
use crate::scene::geometry::{FixedDecimal, Point};
use crate::shape::{Motion, Shape};

/// Real time between two frames, in milliseconds.
pub const FRAME_MS: f64 = 100.0;

/// The frames of the film that plays while an engine loads. They last 12 s, which is a download at 1.6 Mbit/s.
pub const OPENING_FRAMES: usize = 121;

/// The number of frames for which the last frame is held before the animation repeats.
const HOLD_FRAMES: usize = 20;

/// The estimated output size per track, and per frame of a track.
const TRACK_BYTES: usize = 200;
const FRAME_BYTES: usize = 20;

/// One sprite over consecutive frames.
struct Track {
    sprite: Sprite,
    first_frame: usize,
    motions: Vec<Motion>,
}

/// An animation under construction.
#[derive(Default)]
pub struct Film {
    tracks: Vec<Track>,
    /// The indices of all tracks, from back to front within each layer.
    paint_order: Vec<usize>,
    /// The indices of the tracks that are visible in the latest frame.
    visible_tracks: Vec<usize>,
    frame_count: usize,
    /// An estimate of the document's size.
    pub estimated_bytes: usize,
}

impl Film {
    /// Appends a frame. Each shape comes with the upper left corner of its panel.
    pub fn add_frame(&mut self, shapes: Vec<(Point, Shape)>, theme: Theme) {
        let mut previous_tracks = core::mem::take(&mut self.visible_tracks);
        // The position in `paint_order` after the tracks of this frame so far. A new track goes there, so that it
        // does not cover what a still image would paint after it.
        let mut position = 0;
        for sprite in svg::sprites(shapes, theme) {
            let is_same = |other: &Sprite| other.key == sprite.key && other.markup == sprite.markup;
            let motion = sprite.motion;
            let track = match previous_tracks.iter().position(|track| is_same(&self.tracks[*track].sprite)) {
                Some(index) => previous_tracks.remove(index),
                None => {
                    self.estimated_bytes += sprite.markup.len() + TRACK_BYTES;
                    self.paint_order.insert(position, self.tracks.len());
                    self.tracks.push(Track { sprite, first_frame: self.frame_count, motions: Vec::new() });
                    self.tracks.len() - 1
                }
            };
            position +=
                self.paint_order[position..].iter().position(|other| *other == track).map_or(0, |index| index + 1);
            if motion != Motion::Rest {
                self.estimated_bytes += FRAME_BYTES;
            }
            self.tracks[track].motions.push(motion);
            self.visible_tracks.push(track);
        }
        self.frame_count += 1;
    }

    /// Returns a document that repeats the animation by itself. `label` is its accessible name.
    #[must_use]
    pub fn svg(&self, options: &FrameOptions, label: &str) -> String {
        self.document(options, label, &|track| {
            [">", &self.visibility_animation(track), &self.motion_animation(track)].concat()
        })
    }

    /// Returns a document that `web/static/shell/film.js` plays once. Each track is a group with `data-frames`, its first
    /// frame and the one after its last. If it moves, `data-values` has the value of `data-motion` in each of them.
    #[must_use]
    pub fn scripted_svg(&self, options: &FrameOptions, label: &str) -> String {
        self.document(options, label, &|Track { first_frame, motions, .. }| {
            let mut attributes = format!(" data-frames=\"{first_frame} {}\"", first_frame + motions.len());
            let values: Vec<_> = motions.iter().copied().filter_map(smil_attribute).map(|(_, value)| value).collect();
            if let Some((name, first_value)) = smil_attribute(motions[0])
                && values.iter().any(|value| *value != first_value)
            {
                attributes += &format!(" data-motion=\"{name}\" data-values=\"{}\"", values.join(";"));
            }
            attributes + ">"
        })
    }

    /// `animate` returns the markup between a track's fixed attributes and its sprite.
    fn document(&self, options: &FrameOptions, label: &str, animate: &dyn Fn(&Track) -> String) -> String {
        let mut body = String::new();
        for layer in LAYERS {
            let tracks = self.paint_order.iter().map(|track| &self.tracks[*track]);
            for track in tracks.filter(|track| track.sprite.layer == layer) {
                let hidden = if track.first_frame > 0 { " display=\"none\"" } else { "" };
                let motion = motion_attribute(track.sprite.motion);
                body.extend(["<g", hidden, &motion, &animate(track), &track.sprite.markup, "</g>"]);
            }
        }
        svg_document(options, label, &body)
    }

    fn visibility_animation(&self, track: &Track) -> String {
        let end_frame = track.first_frame + track.motions.len();
        let mut keyframes: Vec<(usize, String)> = Vec::new();
        if track.first_frame > 0 {
            keyframes.push((0, "none".into()));
        }
        keyframes.push((track.first_frame, "inline".into()));
        if end_frame < self.frame_count {
            keyframes.push((end_frame, "none".into()));
        }
        self.animate("animate calcMode=\"discrete\"", "display", &keyframes)
    }

    fn motion_animation(&self, track: &Track) -> String {
        let Some((attribute, first_value)) = smil_attribute(track.sprite.motion) else { return String::new() };
        let mut keyframes = vec![(0, first_value)];
        let values = track.motions.iter().filter_map(|motion| smil_attribute(*motion)).map(|(_, value)| value);
        keyframes.extend((track.first_frame..).zip(values));
        if let Some((_, last_value)) = keyframes.last() {
            keyframes.push((self.frame_count + HOLD_FRAMES, last_value.clone()));
        }
        let is_translation = matches!(track.sprite.motion, Motion::At(_));
        let element = if is_translation { "animateTransform type=\"translate\"" } else { "animate" };
        self.animate(element, attribute, &keyframes)
    }

    /// Returns a SMIL element that animates `attribute` through `keyframes`, or an empty string if the value
    /// is constant.
    fn animate(&self, element: &str, attribute: &str, keyframes: &[(usize, String)]) -> String {
        let (_, first_value) = &keyframes[0];
        if keyframes.iter().all(|(_, value)| value == first_value) {
            return String::new();
        }
        let total_frames = (self.frame_count + HOLD_FRAMES) as f64;
        let times: Vec<_> =
            keyframes.iter().map(|(frame, _)| FixedDecimal(*frame as f64 / total_frames, 5).to_string()).collect();
        let values: Vec<_> = keyframes.iter().map(|(_, value)| value.as_str()).collect();
        format!(
            "<{element} attributeName=\"{attribute}\" dur=\"{}ms\" repeatCount=\"indefinite\" keyTimes=\"{}\" values=\"{}\"/>",
            FixedDecimal(total_frames * FRAME_MS, 0),
            times.join(";"),
            values.join(";"),
        )
    }
}

/// Returns the attribute that `motion` sets, and its value in SMIL syntax.
fn smil_attribute(motion: Motion) -> Option<(&'static str, String)> {
    if let Motion::At(position) = motion { Some(("transform", position.to_string())) } else { motion.attribute() }
}
