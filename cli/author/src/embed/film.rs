//! Records the film that a figure with `autoplay` plays while its engine loads.
//!
//! The engine takes over by repeating the film's frames, so [`Playback`] must move the cursor as `#step` does in
//! `wasm/package/element/player.js`. The element's tests compare the two. `web/static/shell/film.js` plays the film.

use quorumscope_core::types::Time;
use quorumscope_figure::draw::{FRAME_MS, Film, OPENING_FRAMES};
use quorumscope_figure::pacing::MS_PER_WORD;
use quorumscope_figure::{Figure, FrameOptions, Script, rich_text};
use serde_json::json;

use super::html::escape;
use super::options::Options;
use super::poster;
use crate::report;

/// A film ends at this uncompressed size, because it delays the engine's download. It is about 35 KB with gzip.
const MAX_FILM_BYTES: usize = 400_000;

/// The state of playback in one frame.
struct Moment {
    at: Time,
    is_playing: bool,
    shows_step: bool,
    /// The markup of the caption.
    caption: String,
}

/// The player's state.
struct Playback<'a> {
    figure: &'a mut Figure,
    /// The factor of continuous playback, or `None` for playback by steps.
    speed: Option<f64>,
    /// The kinds of event at which playback pauses.
    stops: Vec<&'a str>,
    at: Time,
    is_playing: bool,
    /// The markup of the text that replaces the narration, and the milliseconds for which it stays.
    message: Option<(String, f64)>,
    /// Whether that text is the author's caption at the start, for which the picture does not rest.
    is_message_opening: bool,
}

/// Returns the contents of a film for each of `pictures`.
pub fn record(script: &Script, options: &Options, pictures: &[FrameOptions]) -> Result<Vec<String>, String> {
    let figure = &mut Figure::new(script.clone()).map_err(|error| error.to_string())?;
    // The pace of a step depends on the time of the next one.
    while !figure.prepare(script.end) {}
    let at = figure.script().start;
    let mut playback = Playback {
        figure,
        speed: options.speed()?,
        stops: options.stops(),
        at,
        is_playing: true,
        message: None,
        is_message_opening: false,
    };
    playback.show_caption();
    let mut moments = vec![playback.moment()];
    while playback.is_playing && moments.len() < OPENING_FRAMES {
        playback.step();
        moments.push(playback.moment());
    }
    Ok(pictures.iter().map(|picture| draw(figure, &moments, picture)).collect())
}

fn draw(figure: &mut Figure, moments: &[Moment], picture: &FrameOptions) -> String {
    let mut film = Film::default();
    let mut captions: Vec<(usize, &str)> = Vec::new();
    let mut frame_count = 0;
    for moment in moments {
        // The first frame is the poster, which does not depend on the frames before it.
        let playing = moment.is_playing && frame_count > 0;
        figure.add_frame(
            &mut film,
            moment.at,
            &FrameOptions { playing, by_steps: moment.shows_step, ..picture.clone() },
        );
        if captions.last().is_none_or(|(_, caption)| *caption != moment.caption) {
            captions.push((frame_count, &moment.caption));
        }
        frame_count += 1;
        if film.estimated_bytes > MAX_FILM_BYTES {
            break;
        }
    }
    let picture = film.scripted_svg(picture, &figure.script().scenario.name);
    let until = report::millis(figure.next_step(moments[frame_count - 1].at).unwrap_or(figure.script().end));
    json!({ "picture": picture, "captions": captions, "frames": frame_count, "until": until }).to_string()
}

impl Playback<'_> {
    /// Plays one frame.
    fn step(&mut self) {
        let from = self.at;
        let next = match self.speed {
            Some(speed) => self.figure.advance(from, FRAME_MS * speed),
            None if self.message.is_some() && !self.is_message_opening => from,
            None => self.figure.advance_by_steps(from, FRAME_MS),
        };
        if let Some((_, remaining_ms)) = &mut self.message {
            *remaining_ms -= FRAME_MS;
        }
        self.message.take_if(|(_, remaining_ms)| *remaining_ms < 0.0);

        let events = self.figure.events().iter();
        let stop = events
            .filter(|event| from < event.at && event.at <= next)
            .find(|event| self.stops.contains(&event.kind.name()));
        self.at = stop.map_or(next, |event| event.at);
        if let Some(event) = stop {
            self.message = Some((escape(&event.text), 0.0));
            self.is_playing = false;
        }
        // The cursor never passes a caption within a frame.
        if self.at > from && self.show_caption() && self.stops.contains(&"caption") {
            self.is_playing = false;
        }
        self.is_playing &= self.at < self.figure.script().end;
    }

    /// Shows the author's caption at the cursor, and returns whether there is one.
    fn show_caption(&mut self) -> bool {
        let Some((_, text)) = self.figure.script().captions.iter().rfind(|(at, _)| *at == self.at) else {
            return false;
        };
        self.message = Some((poster::rich_text(text), rich_text::word_count(text) as f64 * MS_PER_WORD));
        self.is_message_opening = self.at == self.figure.script().start;
        true
    }

    fn moment(&mut self) -> Moment {
        let script = self.figure.script();
        let narrates_step = self.speed.is_none() && self.at < script.end;
        let shows_step = narrates_step && script.start < self.at && self.message.is_none();
        let caption = poster::outcome(self.figure, self.at).unwrap_or_else(|| {
            let text = match &self.message {
                Some((markup, _)) => markup.clone(),
                None => escape(&self.figure.narration(self.at, narrates_step)),
            };
            format!("<span>{text}</span>")
        });
        Moment { at: self.at, is_playing: self.is_playing, shows_step, caption }
    }
}
