//! A node of the standby follows the backup, while a client tries to write and an operator waits to promote it.

use std::time::Duration;

use futures_util::future::join3;
use kvs::archive::shipping::{PromoteOptions, Repository, Standby, StandbyConfig, Until};
use kvs_core::{DbaError, Key};

use super::ContinuousBackup;
use crate::scenario::Incident;
use crate::workloads::Context;

/// The name of the entity and of the record that the client writes. A write that overlaps with the promotion may succeed.
pub(crate) const REFUSED_KEY: &str = "written to the standby";
/// The longest pause between two calls, in milliseconds.
const PAUSE_MS_MAX: u64 = 1_000;

impl ContinuousBackup {
    pub(super) async fn follow(&self, context: &Context, delay: Duration) {
        let repository = Repository::new(self.store.connect(context));
        let config = StandbyConfig { repository, cluster: None, delay };
        match Standby::start(&context.kvs, Some(config)).await {
            Ok(standby) => {
                let operator = self.promote(context, &standby);
                join3(standby.run(), self.try_writes(context), operator).await;
            }
            Err(error) => self.note_failure(context, error),
        }
    }

    async fn try_writes(&self, context: &Context) {
        while !self.progress().wants_promotion {
            let result = match context.draw.chance(50) {
                true => context.kvs.register::<u64>(REFUSED_KEY).set(&1).await,
                false => context.kvs.records().put(&Key::from(REFUSED_KEY), vec![1]).await,
            };
            let is_accepted = result.is_ok() && !self.progress().wants_promotion;
            self.progress().accepted_writes += usize::from(is_accepted);
            self.progress().refused_writes += usize::from(matches!(result, Err(DbaError::Standby)));
            context.pause(PAUSE_MS_MAX).await;
        }
    }

    /// Reports the status until the standby is promoted. All nodes request the promotion, so their requests compete.
    async fn promote(&self, context: &Context, standby: &Standby) {
        let shipping = context.world.scenario.shipping.unwrap_or_default();
        let (is_rehearsal, is_primary_stopped) =
            (shipping.is_rehearsal(), shipping.incident == Incident::Switch);
        while self.progress().promotion.is_none() {
            context.pause(PAUSE_MS_MAX).await;
            let status = standby.status().unwrap_or_default();
            // A delayed standby usually stops in the middle of a round.
            let reached = status.time_ms.filter(|_| status.delay_ms > 0 && context.draw.chance(80));
            let until = reached
                .map_or(Until::Latest, |ms| Until::Time(ms + context.draw.below(status.delay_ms)));
            self.progress().forks.extend(status.fork.clone());
            self.progress().standby = status;
            if self.progress().wants_promotion {
                let options = PromoteOptions {
                    until: Some(until),
                    is_rehearsal,
                    is_primary_stopped,
                    ..PromoteOptions::default()
                };
                match standby.promote(options).await {
                    Ok(None) => {}
                    Ok(promotion) => self.progress().promotion = promotion,
                    Err(error) => self.note_failure(context, error),
                }
            }
        }
    }
}
