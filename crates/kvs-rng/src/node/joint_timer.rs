//! Measures how long buckets stay in the joint stage of a rebalance, in which they need both their old and new
//! replicas.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::hash::Bucket;
use crate::layout::{Layout, Stage};

/// The time at which this node saw each bucket enter the joint stage.
#[derive(Default)]
pub(super) struct JointTimer(BTreeMap<Bucket, Instant>);

impl JointTimer {
    /// Advances to `layout`, and returns the duration of each joint stage that has ended.
    pub(super) fn update(&mut self, layout: &Layout) -> Vec<Duration> {
        let is_joint = |bucket: &Bucket| layout.stage(*bucket) == Stage::Joint;
        let ended = self.0.extract_if(.., |bucket, _| !is_joint(bucket));
        let duration = ended.map(|(_, began)| began.elapsed()).collect();
        for bucket in layout.buckets().filter(is_joint) {
            self.0.entry(bucket).or_insert_with(Instant::now);
        }
        duration
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;
    use crate::hash::Hashing;
    use crate::identity::{ClusterId, NodeId};
    use crate::layout::{Change, Member, Quorum};

    #[tokio::test(start_paused = true)]
    async fn each_bucket_is_timed_separately() {
        let member = |n: u8| {
            Member::new(NodeId::from_bytes([n; 16]), format!("{n}"), ([127, 0, 0, n], 1).into())
        };
        let (hashing, quorum) = (Hashing::new(32, 2).unwrap(), Quorum { n: 2, w: 2, r: 1 });
        let cluster = ClusterId::from_bytes([1; 16]);
        let founded = Layout::found(cluster, "test", hashing, 128, quorum, member(1)).unwrap();
        let mut layout = founded.apply_in_stages(&Change::Join(member(2))).unwrap();
        let (mut joint, second) = (JointTimer::default(), Duration::from_secs(1));
        for (bucket, stage, duration) in [
            (0, Stage::Joint, None),
            (1, Stage::Joint, None),
            (0, Stage::Copying, Some(2)),
            (0, Stage::Joint, None),
            (1, Stage::Settled, Some(3)),
            (0, Stage::Settled, Some(2)),
        ] {
            let steps = vec![(Bucket(bucket), stage)];
            layout = layout.apply(&Change::MoveOn { of: layout.version(), steps }).unwrap();
            let duration: Vec<_> = duration.into_iter().map(|seconds| seconds * second).collect();
            assert_eq!(joint.update(&layout), duration, "{bucket} {stage:?}");
            advance(second).await;
        }
    }
}
