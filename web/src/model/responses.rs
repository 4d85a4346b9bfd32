//! Passes the source's responses to the runs, and updates playback and the undo history.

use super::{Effect, Player};
use crate::compare::model::Side;
use crate::source::Response;
use crate::timeline::playback::SeekTarget;

impl Player {
    pub(crate) fn on_response(&mut self, response: Response) -> Vec<Effect> {
        match response {
            Response::Second { pair, response } if pair == self.comparisons.number => {
                self.on_side_response(Side::B, *response)
            }
            response if self.pair().is_some() && response.concerns_run() => self.on_side_response(Side::A, response),
            response => self.on_inspected_response(response),
        }
    }

    /// Applies a response to the inspected run.
    pub(crate) fn on_inspected_response(&mut self, response: Response) -> Vec<Effect> {
        if self.run_mut().is_stale(&response) {
            return Vec::new();
        }

        match &response {
            Response::Executed { .. } => self.history.confirm_command(),
            Response::Rejected { reason } => {
                self.history.unconfirmed = None;
                self.report_error(reason.clone());
            }
            Response::Failed { reason } => {
                self.playback.playing = false;
                self.playback.opening = None;
                self.report_error(reason.clone());
            }
            Response::Detached { reason } => {
                if self.playback.following {
                    self.seek_within_known(self.run().cursor.known_until);
                }
                self.stop_playback();
                self.report_error(reason.clone());
            }
            Response::Finished { problem } => {
                // The run shows its end instead of a later location.
                if matches!(self.run().seek_target, Some(SeekTarget::Location(_))) {
                    self.playback.opening = None;
                }
                if let Some(problem) = problem {
                    self.report_error(problem.clone());
                }
            }
            Response::Opened { .. }
            | Response::Second { .. }
            | Response::Records { .. }
            | Response::Skipped { .. }
            | Response::Expectations(_)
            | Response::Steps(_)
            | Response::Choices(_)
            | Response::Attached { .. }
            | Response::Searched(..)
            | Response::Streamed { .. }
            | Response::Backfilled { .. }
            | Response::Connection(_) => {}
        }

        let has_records = matches!(response, Response::Records { .. });
        let linger = self.linger();
        let effects = self.run_mut().on_response(response, linger);
        if has_records { self.move_to_seek_target() } else { effects }
    }
}
