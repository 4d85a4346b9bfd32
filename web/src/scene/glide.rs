//! Animates the cluster layout between renders.
//!
//! The nodes' final positions are a function of the view. When a partition changes, the nodes move there in real time,
//! so the transition looks the same during playback, after a step, after a user command and on a live cluster.

use quorumscope_figure::draw::cluster::{ClusterPicture, Details};
use quorumscope_lab::view::View;

use super::layout::{GLIDE_MS, Layout, Participants, Space};
use super::motion::Pace;
use crate::shared::Shared;

/// The inputs that determine the cluster's final layout.
#[derive(Clone, PartialEq)]
pub struct LayoutInputs {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// The space available for the cluster.
    pub space: Space,
    /// The optional elements to draw.
    pub details: Details,
    /// Whether quorums are one vote too small.
    pub weakened: bool,
}

/// The cached layout and the animation state from the last render.
#[derive(Default)]
pub struct Transition {
    shown: Option<(LayoutInputs, Shared<ClusterPicture>)>,
    goal: Option<(Participants, Space, Layout)>,
    /// The layout that the animation started from, and its start time in milliseconds.
    left: Option<(Layout, f64)>,
}

impl Transition {
    /// Returns the cluster at real time `now`, in milliseconds. Returns the cached value if nothing has changed.
    pub fn cluster(&mut self, wanted: LayoutInputs, pace: Pace, now: f64) -> Shared<ClusterPicture> {
        if let Some((_, cluster)) = self.shown.as_ref().filter(|(shown, _)| *shown == wanted && self.left.is_none()) {
            return cluster.clone();
        }
        let (cast, space) = (wanted.details.cast(&wanted.view), wanted.space);
        let goal = match self.goal.take() {
            Some((before, available, goal)) if before == cast && available == space => goal,
            before => {
                let count = |cast: &Participants| cast.groups.iter().map(Vec::len).sum::<usize>();
                let regrouped =
                    before.is_some_and(|(before, ..)| before.groups != cast.groups && count(&before) == count(&cast));
                if regrouped && pace == Pace::Smooth {
                    self.left = self.shown.as_ref().map(|(_, cluster)| (cluster.layout.clone(), now));
                }
                Layout::scrollable(space, &cast)
            }
        };
        self.left = self.left.take().filter(|(_, since)| now - since < GLIDE_MS);
        let layout = match &self.left {
            Some((earlier, since)) => goal.coming_from(earlier, (now - since) / GLIDE_MS),
            None => goal.clone(),
        };
        let cluster = Shared::new(ClusterPicture::new(&wanted.view, layout, wanted.details, wanted.weakened));
        (self.shown, self.goal) = (Some((wanted, cluster.clone())), Some((cast, space, goal)));
        cluster
    }

    /// Whether the animation is in progress and needs another frame.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        self.left.is_some()
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::record::Endpoint;
    use quorumscope_core::types::NodeId;
    use quorumscope_lab::view::NodeView;

    use super::*;
    use crate::scene::layout::Size;

    fn pair(cut: bool) -> LayoutInputs {
        let mut view = View::default();
        for (node, other) in [(NodeId(1), NodeId(2)), (NodeId(2), NodeId(1))] {
            view.nodes.insert(node, NodeView::default());
            view.cut.extend(cut.then_some((Endpoint::Node(node), Endpoint::Node(other))));
        }
        LayoutInputs {
            view: Shared::new(view),
            space: Size::default().into(),
            details: Details::default(),
            weakened: false,
        }
    }

    #[test]
    fn partition_animates_then_caches_layout() {
        let (mut glide, apart) = (Transition::default(), pair(true));
        let first = glide.cluster(pair(false), Pace::Smooth, 0.0).layout.node(NodeId(1));
        assert_eq!(glide.cluster(apart.clone(), Pace::Smooth, 10.0).layout.node(NodeId(1)), first);
        assert!(glide.is_moving());
        let last = glide.cluster(apart.clone(), Pace::Smooth, 10.0 + GLIDE_MS);
        assert!(!glide.is_moving() && glide.cluster(apart.clone(), Pace::Smooth, 9e9) == last);
        assert_eq!(last.layout, Transition::default().cluster(apart, Pace::Smooth, 0.0).layout);
    }

    #[test]
    fn reduced_motion_skips_partition_animation() {
        let mut glide = Transition::default();
        glide.cluster(pair(false), Pace::Steps, 0.0);
        assert_eq!(glide.cluster(pair(true), Pace::Steps, 0.0).layout.settled, 1.0);
    }
}
