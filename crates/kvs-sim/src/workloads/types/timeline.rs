//! The model of a timeline's follow set and read marker.

use std::collections::BTreeSet;

use async_trait::async_trait;
use kvs_consistency::Failure;
use kvs_feed::Eid;
use kvs_feed::timeline::TimelineCursor;

use super::{DataType, MEMBERS, Reply, Target, reply};
use crate::random::Draw;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Timeline {
    following: BTreeSet<u64>,
    marker_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Op {
    Follow(u64),
    Unfollow(u64),
    Mark(u64),
    Following,
    Marker,
}

#[async_trait]
impl DataType for Timeline {
    type Op = Op;

    const NAME: &'static str = "timeline";
    const READ_ALL: &'static [Op] = &[Op::Following, Op::Marker];

    fn insert(draw: &Draw, _: u64) -> Op {
        Op::Follow(draw.below(MEMBERS))
    }

    fn change(draw: &Draw, unique: u64) -> Op {
        if draw.chance(60) {
            Op::Unfollow(draw.below(MEMBERS))
        } else {
            Op::Mark(unique + draw.below(200))
        }
    }

    fn read(draw: &Draw) -> Op {
        if draw.chance(60) { Op::Following } else { Op::Marker }
    }

    fn apply(&mut self, op: Op) -> Reply {
        match op {
            Op::Follow(feed) => reply(self.following.insert(feed)),
            Op::Unfollow(feed) => reply(self.following.remove(&feed)),
            Op::Mark(ms) => {
                let moves = Some(ms) > self.marker_ms;
                self.marker_ms = self.marker_ms.max(Some(ms));
                reply(moves)
            }
            Op::Following => {
                reply(Vec::from_iter(self.following.iter().map(|it| it.to_string().into_bytes())))
            }
            Op::Marker => reply(self.marker_ms),
        }
    }

    async fn run(key: &Target<'_>, op: Op) -> Result<Reply, Failure> {
        let timeline = key.entities.timeline::<u64>(key.name).with(key.options.clone());
        Ok(match op {
            Op::Follow(feed) => reply(timeline.follow([feed.to_string()]).await? == 1),
            Op::Unfollow(feed) => reply(timeline.unfollow([feed.to_string()]).await? == 1),
            Op::Mark(ms) => reply(timeline.mark(&TimelineCursor::new(ms, "0", Eid(1))).await?),
            Op::Following => reply(timeline.following().await?),
            Op::Marker => reply(timeline.marker().await?.map(|it| it.time_ms())),
        })
    }
}
