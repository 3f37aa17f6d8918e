//! The damage that scrubs have found. The layout stores it, so that no restart makes a damaged object count as intact again.

use serde::{Deserialize, Serialize};

use crate::archive::shipping::format::{BaseId, SegmentId};
use crate::archive::shipping::state::Fields;
use crate::archive::shipping::verify::{Inventory, Object};

/// The number of findings that a ring remembers. The oldest bases are forgotten first.
const FINDINGS_MAX: usize = 32;

/// An object that a scrub reads.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum ObjectId {
    Base(BaseId),
    Segment(SegmentId),
}

impl ObjectId {
    pub(super) fn chain(&self) -> u64 {
        match self {
            Self::Base(id) => id.after.chain,
            Self::Segment(id) => id.chain,
        }
    }
}

/// An object that is damaged or missing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Damage {
    pub(super) object: ObjectId,
    /// The name of a base's archive, unless the base itself is damaged.
    pub(super) archive: Option<String>,
    pub(super) problem: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Findings {
    /// In order. Of a chain's segments it has only the last damaged one, because no later time can be restored from an earlier base.
    pub(super) damage: Vec<Damage>,
}

impl Fields for Findings {}

impl Findings {
    /// Adds `new`, unless that or a later segment of its chain is known.
    pub(super) fn add(&mut self, new: Damage) {
        let is_sibling = |it: &Damage| match (&it.object, &new.object) {
            (ObjectId::Segment(known), ObjectId::Segment(id)) => known.chain == id.chain,
            (known, id) => known == id,
        };
        if self.damage.iter().any(|it| is_sibling(it) && it.object >= new.object) {
            return;
        }
        self.damage.retain(|it| !is_sibling(it));
        let index = self.damage.partition_point(|it| it.object < new.object);
        self.damage.insert(index, new);
        if self.damage.len() > FINDINGS_MAX {
            self.damage.remove(0);
        }
    }

    /// Forgets what retention has deleted, given the remaining `bases`. The ring ships to `chain`, which may have no base yet.
    pub(super) fn forget_deleted(&mut self, bases: &[BaseId], chain: u64) {
        self.damage.retain(|it| match &it.object {
            ObjectId::Base(id) => bases.contains(id),
            ObjectId::Segment(id) => {
                id.chain == chain || bases.iter().any(|base| base.after.is_in_chain_of(id))
            }
        });
    }

    /// Moves the damaged objects of the chain that begins after `start` to the problems of its `inventory`. Returns the last
    /// damaged segment. `oldest` is the chain's oldest base.
    pub(super) fn apply(
        self,
        start: &SegmentId,
        oldest: Option<&BaseId>,
        inventory: &mut Inventory,
    ) -> Option<SegmentId> {
        let mut hole = None;
        for Damage { object, problem, .. } in self.damage {
            match object {
                ObjectId::Base(id) if inventory.bases.contains(&id) => {
                    inventory.bases.retain(|it| *it != id);
                    inventory.problems.push((Object::Base(id), problem));
                }
                ObjectId::Segment(id)
                    if id.is_in_chain_of(start) && oldest.is_some_and(|base| base.after < id) =>
                {
                    inventory.problems.push((Object::Segment(id.number), problem));
                    hole = Some(id);
                }
                _ => {}
            }
        }
        hole
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_chain_keeps_its_last_damaged_segment_in_a_pinned_format() {
        let id = |chain, number| SegmentId { cluster: "ab".to_owned(), chain, number };
        let base = BaseId { after: id(1, 2), time_ms: 3 };
        let mut findings = Findings::default();
        for (chain, number) in [(2, 5), (1, 6), (1, 7), (1, 4)] {
            let object = ObjectId::Segment(id(chain, number));
            findings.add(Damage { object, archive: None, problem: "s".to_owned() });
        }
        let (object, archive) = (ObjectId::Base(base.clone()), Some("a.zip".to_owned()));
        findings.add(Damage { object, archive, problem: "b".to_owned() });
        findings.forget_deleted(&[base], 3);
        let json = concat!(
            r#"{"damage":[{"object":{"base":{"after":{"cluster":"ab","chain":1,"number":2},"time_ms":3}},"#,
            r#""archive":"a.zip","problem":"b"},"#,
            r#"{"object":{"segment":{"cluster":"ab","chain":1,"number":7}},"archive":null,"problem":"s"}]}"#,
        );
        assert_eq!(serde_json::to_string(&findings).unwrap(), json);
    }
}
