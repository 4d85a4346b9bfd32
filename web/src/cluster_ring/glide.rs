//! Animates the cluster layout between renders.
//!
//! The nodes' final positions are a function of the view. When a partition changes, the nodes move there in real time,
//! so the transition looks the same during playback, after a step, after a user command and on a live cluster.

use quorumscope_figure::draw::cluster::{ClusterPicture, Details};
use quorumscope_view::View;

use crate::scene::layout::{Layout, Participants, Space, TRANSITION_MS};
use crate::scene::motion::Pace;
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
    last_render: Option<Render>,
    target: Option<TargetLayout>,
    animation: Option<Animation>,
}

/// A rendered cluster with its inputs.
struct Render {
    inputs: LayoutInputs,
    cluster: Shared<ClusterPicture>,
}

/// The layout at the end of the animation, with the values that it was computed from.
struct TargetLayout {
    participants: Participants,
    space: Space,
    layout: Layout,
}

/// An animation in progress.
struct Animation {
    start_layout: Layout,
    start_ms: f64,
}

impl Transition {
    /// Returns the cluster at real time `now_ms`. Returns the cached value if nothing has changed.
    pub fn cluster(&mut self, inputs: LayoutInputs, pace: Pace, now_ms: f64) -> Shared<ClusterPicture> {
        if let Some(render) = &self.last_render
            && render.inputs == inputs
            && !self.is_moving()
        {
            return render.cluster.clone();
        }

        let participants = inputs.details.participants(&inputs.view);
        let space = inputs.space;
        // Messages keep their labels from one picture to the next, until the nodes have come to rest in new places.
        let mut label_history = self.last_render.as_ref().map(|render| render.cluster.label_history.clone());
        let target = match self.target.take() {
            Some(target) if target.participants == participants && target.space == space => target,
            previous => {
                let should_animate =
                    previous.is_some_and(|previous| is_regrouped(&previous.participants, &participants));
                if should_animate
                    && pace == Pace::Smooth
                    && let Some(render) = &self.last_render
                {
                    self.animation = Some(Animation { start_layout: render.cluster.layout.clone(), start_ms: now_ms });
                }
                label_history = None;
                let layout = Layout::scrollable(space, &participants);
                TargetLayout { participants, space, layout }
            }
        };

        let has_ended = self.animation.as_ref().is_some_and(|animation| now_ms - animation.start_ms >= TRANSITION_MS);
        if has_ended {
            self.animation = None;
            label_history = None;
        }
        let layout = match &self.animation {
            Some(animation) => {
                let progress = (now_ms - animation.start_ms) / TRANSITION_MS;
                target.layout.interpolated_from(&animation.start_layout, progress)
            }
            None => target.layout.clone(),
        };

        let mut cluster = ClusterPicture::new(&inputs.view, layout, inputs.details, inputs.weakened);
        cluster.label_history = label_history.unwrap_or_default();
        let cluster = Shared::new(cluster);
        self.last_render = Some(Render { inputs, cluster: cluster.clone() });
        self.target = Some(target);
        cluster
    }

    /// Whether the animation is in progress and needs another frame.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        self.animation.is_some()
    }
}

/// Whether the same number of nodes is divided into different groups.
fn is_regrouped(before: &Participants, after: &Participants) -> bool {
    let node_count = |participants: &Participants| participants.groups.iter().map(Vec::len).sum::<usize>();
    before.groups != after.groups && node_count(before) == node_count(after)
}

#[cfg(test)]
mod tests {
    use quorumscope_core::record::Endpoint;
    use quorumscope_core::types::NodeId;
    use quorumscope_lab::state::NodeView;

    use super::*;
    use crate::scene::layout::Size;

    fn two_nodes(is_partitioned: bool) -> LayoutInputs {
        let mut view = View::default();
        for (node, other) in [(NodeId(1), NodeId(2)), (NodeId(2), NodeId(1))] {
            view.nodes.insert(node, NodeView::default());
            if is_partitioned {
                view.cut.insert((Endpoint::Node(node), Endpoint::Node(other)));
            }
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
        let mut transition = Transition::default();
        let partitioned = two_nodes(true);
        let start_position = transition.cluster(two_nodes(false), Pace::Smooth, 0.0).layout.node_position(NodeId(1));
        assert_eq!(
            transition.cluster(partitioned.clone(), Pace::Smooth, 10.0).layout.node_position(NodeId(1)),
            start_position
        );
        assert!(transition.is_moving());
        let final_cluster = transition.cluster(partitioned.clone(), Pace::Smooth, 10.0 + TRANSITION_MS);
        assert!(!transition.is_moving() && transition.cluster(partitioned.clone(), Pace::Smooth, 9e9) == final_cluster);
        assert_eq!(final_cluster.layout, Transition::default().cluster(partitioned, Pace::Smooth, 0.0).layout);
    }

    #[test]
    fn reduced_motion_skips_partition_animation() {
        let mut transition = Transition::default();
        transition.cluster(two_nodes(false), Pace::Steps, 0.0);
        assert_eq!(transition.cluster(two_nodes(true), Pace::Steps, 0.0).layout.transition_progress, 1.0);
    }
}
