//! The pages of a stream, which are all of one moment.

use kvs_core::codec::Bytes;
use kvs_core::entity::operation::PAGE_ITEMS_MAX;
use kvs_core::{Consistency, Value};

use super::entity::Entity;
use crate::registry::{Command, Failure};

/// How a stream reads its next page.
///
/// Pages are short at first, for perhaps only one item is wanted, then longer, for who reads on. What fits
/// into the first one needs nothing else. Otherwise the owner keeps the entity as it is at that time, and all
/// pages are read from there, the first one anew. Reads that need not see everything leave the owner alone:
/// each of their pages is of a moment of its own.
#[derive(Clone, Copy)]
pub(crate) struct Paging {
    items: u32,
    moment: Option<u64>,
}

impl Paging {
    pub(crate) const FIRST: Self = Self { items: 16, moment: None };
    const LONGEST: u32 = 1_024;

    /// With a first page for so many items, if one has room for them.
    pub(crate) fn of(items: usize) -> Self {
        let items = items.clamp(1, PAGE_ITEMS_MAX as usize);
        Self { items: items as u32, moment: None }
    }

    /// How many items the page is to have.
    pub(crate) fn items(self) -> u32 {
        self.items
    }

    /// For the page after this one.
    pub(crate) fn longer(self) -> Self {
        Self { items: (4 * self.items).min(Self::LONGEST), ..self }
    }

    /// The page that `query` asks for; `is_last` says whether there is none after it.
    pub(crate) async fn read<P: Value>(
        &mut self,
        entity: &Entity,
        query: Command,
        is_last: impl Fn(&P) -> bool,
    ) -> Result<P, Failure> {
        let consistency = entity.options().consistency;
        if !matches!(consistency, Consistency::Linearizable | Consistency::All) {
            return entity.run(query).await;
        }
        let moment = match self.moment {
            Some(moment) => moment,
            None => {
                let page = entity.run(query.clone()).await?;
                if is_last(&page) {
                    return Ok(page);
                }
                entity.run(Command::Hold).await?
            }
        };
        self.moment = Some(moment);
        entity.run(Command::At { moment, query: Bytes(query.to_bytes()?) }).await
    }
}
