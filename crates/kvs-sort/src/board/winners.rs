//! The winners that a closing lists.
//!
//! A closing with many winners takes several feed entries, called *parts*. A ranking or a cohort is read by one command, and the
//! winners that don't fit into the current part wait in a row. So a correction between two parts can't give a rank two winners.

use kvs_core::codec::Shapes;
use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::{Batch, Order, Result, Value};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::league::{Cohorts, Seat};
use super::standings::Standings;
use super::state::{Board, Summary};
use super::{Closing, Movement, Number, PeriodKind};

/// The key suffix of the row with the [`Announcement`].
const ANNOUNCEMENT: u8 = 0x12;
/// The most winners in one feed entry. One transaction can pay that many, even if each wallet is in another bucket.
const PART_WINNERS: usize = 50;

/// An entry in the feed of a board that has the rule [`winners`](super::Rules::winners).
///
/// ```
/// use kvs_sort::board::ClosingWithWinners;
///
/// let entry: ClosingWithWinners = serde_json::from_str(
///     r#"{"board":"cup","period":"season:1","members":9,"starts_ms":1,"ends_ms":2,
///         "part":1,"more":false,"winners":[{"rank":1,"member":"ann","score":[25]}]}"#,
/// )?;
/// assert_eq!((entry.closing.members, entry.winners[0].member.as_str()), (9, Some("ann")));
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClosingWithWinners {
    /// The closed period.
    #[serde(flatten)]
    pub closing: Closing,
    /// The number of this entry among those of the period, from 1. It is 0 in a closing without winners.
    #[serde(default)]
    pub part: u32,
    /// Whether another entry with winners of the period follows.
    #[serde(default)]
    pub more: bool,
    /// Up to 50 winners, in the order of their cohorts and ranks.
    #[serde(default)]
    pub winners: Vec<Winner>,
}

/// One of the best members of a closed period, or of its cohort. See [`ClosingWithWinners`] for an example.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Winner {
    /// The position in the ranking, or in the cohort. 1 is the best.
    pub rank: u32,
    /// The member. If its type is unknown and it isn't a string, this is the list of its encoded bytes.
    pub member: Json,
    /// One number for each column.
    pub score: Vec<Json>,
    /// The tier in which the member played. Only a period with cohorts has this field and the next two.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tier: Option<u32>,
    /// The number of the cohort within its tier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cohort: Option<u64>,
    /// Where the member moves.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "keyword")]
    pub movement: Option<Movement>,
}

/// Writes a movement as the front ends do.
mod keyword {
    use serde::de::Error as _;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::Movement;

    pub(super) fn serialize<S: Serializer>(
        it: &Option<Movement>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        it.map(|it| it.to_string()).serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Option<Movement>, D::Error> {
        let text = Option::<String>::deserialize(from)?;
        text.map(|text| text.parse().map_err(D::Error::custom)).transpose()
    }
}

/// The progress of a closing that has further parts.
#[derive(Serialize, Deserialize)]
pub(super) struct Announcement {
    /// The period is the first unpublished one of this kind.
    pub(super) kind: PeriodKind,
    /// The number of parts so far.
    parts: u32,
    /// The winners that were read, but are in no part yet.
    waiting: Vec<Placed>,
    /// The first seat of the next cohort to read.
    next: Option<Seat>,
}

/// A [`Winner`], as it is stored.
#[derive(Serialize, Deserialize)]
pub(super) struct Placed {
    pub(super) rank: u32,
    /// The entry's sort key.
    pub(super) key: Vec<u8>,
    /// The tier, the cohort's number and the move.
    pub(super) in_league: Option<(u32, u64, Movement)>,
}

impl Board<'_> {
    pub(super) fn announcement_key(&self) -> Vec<u8> {
        self.header.key(&[ANNOUNCEMENT])
    }

    pub(super) async fn announcement(&self) -> Result<Option<Announcement>> {
        let row = self.rows.get(self.announcement_key()).await?;
        row.as_deref().map(Announcement::from_bytes).transpose()
    }

    /// Returns the next part of the closing of `period`, and stores the progress. `shapes` are those of the members.
    pub(super) async fn next_part(
        &self,
        period: &Summary,
        closing: Closing,
        begun: Option<Announcement>,
        shapes: Option<&Shapes>,
    ) -> Result<ClosingWithWinners> {
        let (count, is_stored) = (self.rules().winner_count() as usize, begun.is_some());
        let cohorts = Cohorts::of(self).ok().filter(|_| self.has_cohorts(period.kind));
        let first = |waiting, next| Announcement { kind: period.kind, parts: 0, waiting, next };
        let mut progress = match (begun, &cohorts) {
            (Some(begun), _) => begun,
            (None, Some(_)) => first(Vec::new(), Some(Seat::default())),
            (None, None) => {
                let standings = Standings::new(self, period);
                let keys = standings.ranking.beyond(&[], Order::Ascending, count).await?;
                let placed = |(key, rank)| Placed { rank, key, in_league: None };
                first(keys.into_iter().zip(1..).map(placed).collect(), None)
            }
        };
        // One winner beyond the part shows that there is another part.
        while let Some((from, cohorts)) = progress.next.zip(cohorts.as_ref())
            && progress.waiting.len() <= PART_WINNERS
        {
            progress.next = cohorts.add_winners(period, from, count, &mut progress.waiting).await?;
        }

        let rest = progress.waiting.split_off(progress.waiting.len().min(PART_WINNERS));
        let part = std::mem::replace(&mut progress.waiting, rest);
        let winners = part.into_iter().map(|it| self.winner(it, shapes)).collect::<Result<_>>()?;
        progress.parts = progress.parts.saturating_add(1);
        let (more, key) = (!progress.waiting.is_empty(), self.announcement_key());
        if more {
            self.rows.write(Batch::new().put(key, progress.to_bytes()?)).await?;
        } else if is_stored {
            self.rows.write(Batch::new().delete(key)).await?;
        }
        Ok(ClosingWithWinners { closing, part: progress.parts, more, winners })
    }

    fn winner(&self, placed: Placed, shapes: Option<&Shapes>) -> Result<Winner> {
        let Placed { rank, key, in_league } = placed;
        let member = OrderedBytes(self.rules().split(&key)?.1.to_vec());
        let decoded = match shapes {
            Some(shapes) => shapes.member_to_json(&member),
            None => member.decode().map(Json::String),
        };
        let score = self.rules().decode(&key)?.into_iter().map(|number| match number {
            Number::Int(integer) => Json::from(integer),
            Number::Float(float) => Json::from(float),
        });
        Ok(Winner {
            rank,
            member: decoded.unwrap_or_else(|_| member.0.into()),
            score: score.collect(),
            tier: in_league.map(|it| it.0),
            cohort: in_league.map(|it| it.1),
            movement: in_league.map(|it| it.2),
        })
    }
}
