//! What must be true of a log, stated as checks.
//!
//! Every change is checked before it is applied, in time proportional to its size. A core that has broken an invariant changes
//! nothing more, and its driver must discard it together with its last actions.

use super::{Changes, Core, Durable, Role, is_chain};
use crate::log::entry::{Entry, Payload};

/// The statement that has turned out to be false.
pub(crate) type Violation = &'static str;

pub(crate) fn ensure(holds: bool, statement: Violation) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(statement) }
}

impl<P: Clone> Durable<P> {
    /// Checks a log that was loaded from disk.
    pub(crate) fn check(&self) -> Result<(), Violation> {
        let follows = |prev, entry: &Entry<P>| {
            is_chain(prev, std::slice::from_ref(entry)).then_some(entry.position)
        };
        ensure(
            self.entries.iter().try_fold(self.floor, follows).is_some(),
            "each entry follows the one before it",
        )?;
        self.check_bounds()
    }

    fn check_bounds(&self) -> Result<(), Violation> {
        ensure(self.floor.seq <= self.commit, "only committed entries are trimmed")?;
        ensure(self.commit <= self.tail().seq, "the log has every committed entry")?;
        ensure(self.tail().epoch <= self.promised, "the epoch of each entry was promised")
    }

    fn check_change(&self, changes: &Changes<P>) -> Result<(), Violation> {
        let Changes { promised, layout, install, cut_after, append, commit, trim, .. } = changes;
        ensure(promised.is_none_or(|it| it >= self.promised), "a promise is never taken back")?;
        ensure(layout.is_none_or(|it| it >= self.layout), "the layout never goes back")?;
        ensure(commit.is_none_or(|it| it >= self.commit), "the commit index never goes back")?;
        ensure(
            install.is_none_or(|it| it.position.seq >= self.commit),
            "a snapshot has every committed entry",
        )?;
        ensure(
            cut_after.is_none_or(|seq| seq >= self.commit),
            "a committed entry is never removed",
        )?;
        let prev = cut_after.map_or(Some(self.tail()), |seq| self.position(seq));
        ensure(
            prev.is_some_and(|prev| is_chain(prev, append)),
            "each entry follows the one before it",
        )?;
        let may_trim = |floor| self.holds(floor) && floor.seq <= commit.unwrap_or(self.commit);
        ensure(trim.is_none_or(may_trim), "only committed entries are trimmed")
    }
}

impl<P: Payload> Core<P> {
    /// Returns the first invariant that this core has broken.
    pub(crate) fn check(&self) -> Result<(), Violation> {
        if self.rules != super::Rules::ALL {
            return Ok(());
        }
        self.violation.map_or(Ok(()), Err)?;
        self.log.check_bounds()?;
        let Role::Owner(owner) = &self.role else { return Ok(()) };
        ensure(owner.epoch == self.log.promised, "an owner has promised no later epoch")?;
        ensure(owner.epoch == self.log.tail().epoch, "an owner's log ends with its own entry")?;
        ensure(self.log.doubt.is_none(), "an owner is not in doubt")?;
        ensure(
            !owner.is_serving || owner.first() <= self.log.commit,
            "an owner commits an entry before it serves",
        )
    }

    /// Returns whether `changes` keep the invariants. The model checker turns rules off to see what follows, so anything goes then.
    pub(super) fn permits(&mut self, changes: &Changes<P>) -> bool {
        if self.rules == super::Rules::ALL {
            self.violation = self.violation.or(self.log.check_change(changes).err());
        }
        self.violation.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::core::Install;
    use crate::log::entry::{Epoch, Position};

    #[test]
    fn a_change_that_would_lose_or_invent_history_is_refused() {
        let epoch = Epoch { counter: 2, ..Epoch::none() };
        let at = |seq| Position::new(epoch, seq);
        let entry =
            |seq| Entry::<()> { layout: 1, position: at(seq), prev: at(seq - 1), payload: None };
        let entries = [entry(2), entry(3)].into();
        let log =
            Durable { promised: epoch, layout: 1, doubt: None, floor: at(1), entries, commit: 2 };
        let none = Changes::default;
        assert_eq!(log.check(), Ok(()));
        assert_eq!(
            log.check_change(&Changes { cut_after: Some(2), append: vec![entry(3)], ..none() }),
            Ok(())
        );
        for wrong in [
            Changes { promised: Some(Epoch::none()), ..none() },
            Changes { layout: Some(0), ..none() },
            Changes { commit: Some(1), ..none() },
            Changes { install: Some(Install { position: at(1), page: 0, last: true }), ..none() },
            Changes { cut_after: Some(1), ..none() },
            Changes { append: vec![entry(5)], ..none() },
            Changes { trim: Some(at(3)), ..none() },
        ] {
            assert!(log.check_change(&wrong).is_err(), "{wrong:?}");
        }
        for wrong in [
            Durable { commit: 0, ..log.clone() },
            Durable { commit: 4, ..log.clone() },
            Durable { promised: Epoch::none(), ..log.clone() },
            Durable { entries: [entry(3)].into(), ..log.clone() },
        ] {
            assert!(wrong.check().is_err(), "{wrong:?}");
        }
    }
}
