//! The owner's behaviour, step by step. All messages arrive immediately, unless a node is partitioned.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kvs_core::Outcome;

use crate::identity::{Incarnation, NodeId};
use crate::log::core::world::{Value, node};
use crate::log::core::{Action, Core, Durable, Event, Limits, Message, Voters, page_index};

struct Cluster {
    cores: BTreeMap<NodeId, Core<Value>>,
    cut: BTreeSet<NodeId>,
    /// The actions other than messages and writes.
    told: Vec<(NodeId, Action<Value>)>,
    sent: Vec<Message<Value>>,
}

impl Cluster {
    fn new(nodes: u8, voters: &Voters) -> Self {
        let limits = Limits { trim_entries: u64::MAX, ..Limits::DEFAULT };
        let core = |id| Core::new(id, Incarnation(1), Durable::default(), voters.clone());
        let ids = (1..=nodes).map(node);
        Self {
            cores: ids.map(|id| (id, core(id).with_limits(limits))).collect(),
            cut: BTreeSet::new(),
            told: Vec::new(),
            sent: Vec::new(),
        }
    }

    /// Returns three nodes, of which the first owns the bucket.
    fn owned() -> Self {
        let mut cluster = Self::new(3, &Voters::new(1, [1, 2, 3].map(node)));
        cluster.feed(1, Event::TakeOver);
        assert!(cluster.core(1).serving().is_some());
        cluster
    }

    fn core(&self, number: u8) -> &Core<Value> {
        &self.cores[&node(number)]
    }

    fn feed(&mut self, number: u8, event: Event<Value>) {
        let mut events = VecDeque::from([(node(number), event)]);
        while let Some((id, event)) = events.pop_front() {
            let mut actions = Vec::new();
            self.cores.get_mut(&id).unwrap().handle(event, &mut actions);
            for action in actions {
                match action {
                    Action::Send { to, message } => {
                        self.sent.push(message.clone());
                        let is_lost = self.cut.contains(&id) || self.cut.contains(&to);
                        match (is_lost, message.is_request()) {
                            (true, true) => events.push_back((id, Event::Unanswered { to })),
                            (true, false) => {}
                            (false, _) => {
                                events.push_back((to, Event::Message { from: id, message }));
                            }
                        }
                    }
                    Action::Persist { number, .. } => {
                        events.push_back((id, Event::Persisted { upto: number }));
                    }
                    Action::Page { to, epoch, layout, position, page, .. } => {
                        let last = page_index(page) == 2;
                        let message = Message::Install { epoch, layout, position, page, last };
                        events.push_back((to, Event::Message { from: id, message }));
                    }
                    other => self.told.push((id, other)),
                }
            }
        }
    }

    fn submit(&mut self, number: u8, ticket: u64) {
        let value = Value(u8::try_from(ticket).unwrap());
        self.feed(number, Event::Submit { ticket, payloads: vec![value] });
    }

    fn is_done(&self, wanted: u64) -> bool {
        self.told
            .iter()
            .any(|(_, it)| matches!(it, Action::Done { ticket, .. } if *ticket == wanted))
    }

    fn lost(&self, wanted: u64) -> Option<Outcome> {
        self.told.iter().find_map(|(_, it)| match it {
            Action::Lost { ticket, outcome } if *ticket == wanted => Some(*outcome),
            _ => None,
        })
    }
}

#[test]
fn a_bucket_with_one_replica() {
    let mut cluster = Cluster::new(1, &Voters::new(1, [node(1)]));
    cluster.feed(1, Event::TakeOver);
    cluster.submit(1, 7);
    cluster.feed(1, Event::Confirm { ticket: 8, upto: 2 });
    assert!(cluster.is_done(7));
    assert!(cluster.told.contains(&(node(1), Action::Confirmed { ticket: 8, commit: 2 })));
}

#[test]
fn a_single_voter_reads_committed_entries_without_a_round() {
    let mut cluster = Cluster::new(1, &Voters::new(1, [node(1)]));
    cluster.feed(1, Event::TakeOver);
    let owner = cluster.cores.get_mut(&node(1)).unwrap();
    assert!(owner.confirms_alone(1));
    let mut actions = Vec::new();
    owner.handle(Event::Submit { ticket: 1, payloads: vec![Value(1)] }, &mut actions);
    assert!(!owner.confirms_alone(2), "it is not on disk yet");
    let Some(Action::Persist { number, .. }) = actions.pop() else { panic!("{actions:?}") };
    owner.handle(Event::Persisted { upto: number }, &mut actions);
    assert!(owner.confirms_alone(2));
    owner.handle(Event::StepDown, &mut actions);
    assert!(!owner.confirms_alone(1), "the node was deposed");
    assert!(!Cluster::owned().core(1).confirms_alone(1), "others vote, too");
}

#[test]
fn a_new_replica_gets_unlogged_writes_in_a_snapshot() {
    let mut cluster = Cluster::new(2, &Voters::new(1, [node(1)]));
    cluster.feed(1, Event::TakeOver);
    cluster.submit(1, 1);
    let owner = cluster.cores.get_mut(&node(1)).unwrap();
    assert!(owner.commits_by_writing());
    let position = owner.wrote();
    assert_eq!((position.seq, owner.log().commit, owner.log().tail()), (3, 3, position));
    for number in [2, 1] {
        cluster.feed(number, Event::Voters(Voters::new(2, [1, 2].map(node))));
    }
    assert_eq!(cluster.core(2).log().floor, position, "they came as a snapshot");
    assert!(!cluster.core(1).commits_by_writing(), "another one votes, too");
    cluster.submit(1, 2);
    assert!(cluster.is_done(2));
}

#[test]
fn a_minority_commits_nothing() {
    let mut cluster = Cluster::owned();
    cluster.cut = [2, 3].map(node).into();
    cluster.submit(1, 1);
    cluster.feed(1, Event::Confirm { ticket: 2, upto: 0 });
    assert!(!cluster.is_done(1));
    cluster.feed(1, Event::StepDown);
    assert_eq!(cluster.lost(1), Some(Outcome::Unknown));
    assert_eq!(cluster.lost(2), Some(Outcome::NotApplied));
    cluster.submit(1, 3);
    assert_eq!(cluster.lost(3), Some(Outcome::NotApplied), "the node was deposed");
}

#[test]
fn a_command_survives_a_second_take_over() {
    let mut cluster = Cluster::owned();
    cluster.cut = [2, 3].map(node).into();
    cluster.submit(1, 1);
    cluster.cut.clear();
    cluster.feed(1, Event::TakeOver);
    assert!(cluster.is_done(1));
}

#[test]
fn a_deposed_owner_learns_its_successor_and_is_truncated() {
    let mut cluster = Cluster::owned();
    cluster.cut = [node(1)].into();
    cluster.submit(1, 1);
    cluster.feed(2, Event::TakeOver);
    let epoch = cluster.core(2).serving().unwrap();
    cluster.cut.clear();
    cluster.submit(1, 2);
    cluster.feed(1, Event::Tick);
    let by = Some(epoch);
    assert!(cluster.told.contains(&(node(1), Action::Deposed { by })));
    assert_eq!(cluster.lost(1), Some(Outcome::Unknown));
    cluster.feed(2, Event::Tick);
    assert_eq!(cluster.core(1).log().entries, cluster.core(2).log().entries);
    assert!(!cluster.core(2).wants_tick(), "all replicas are current, so the bucket is idle");
}

#[test]
fn waiting_commands_share_a_round() {
    let mut cluster = Cluster::owned();
    // No reply arrives while the owner gets these events.
    let mut actions = Vec::new();
    let owner = cluster.cores.get_mut(&node(1)).unwrap();
    for ticket in 0..100 {
        owner.handle(Event::Submit { ticket, payloads: vec![Value(1)] }, &mut actions);
        owner.handle(Event::Confirm { ticket: 1000 + ticket, upto: 0 }, &mut actions);
    }
    let is_append =
        |it: &&Action<_>| matches!(it, Action::Send { message: Message::Append { .. }, .. });
    assert_eq!(actions.iter().filter(is_append).count(), 2, "one to each other replica");
    let epoch = cluster.core(1).serving().unwrap();
    actions.clear();
    let upto = crate::log::Position::new(epoch, 2);
    let message = Message::Appended { epoch, round: 0, upto };
    let owner = cluster.cores.get_mut(&node(1)).unwrap();
    owner.handle(Event::Message { from: node(2), message }, &mut actions);
    let sent = actions.iter().find_map(|it| match it {
        Action::Send { message: Message::Append { entries, .. }, .. } => Some(entries.len()),
        _ => None,
    });
    assert_eq!(sent, Some(99));
}

#[test]
fn a_replica_that_missed_trimmed_entries_gets_a_snapshot() {
    let mut cluster = Cluster::owned();
    cluster.cut = [node(3)].into();
    for ticket in 1..=5 {
        cluster.submit(1, ticket);
    }
    cluster.feed(1, Event::Trim);
    cluster.submit(1, 6);
    cluster.cut.clear();
    // It can't take over the bucket any more …
    cluster.feed(3, Event::TakeOver);
    assert!(
        cluster.told.iter().any(|(id, it)| *id == node(3) && matches!(it, Action::Behind { .. }))
    );
    // … but an up-to-date replica can, and then updates it.
    cluster.feed(2, Event::TakeOver);
    cluster.feed(2, Event::Tick);
    assert!(cluster.core(2).serving().is_some());
    assert_eq!(cluster.core(3).log().tail(), cluster.core(2).log().tail());
    assert!(cluster.core(3).log().floor.seq >= 6);
}

#[test]
fn a_delayed_page_does_not_continue_a_restarted_snapshot() {
    let mut cluster = Cluster::owned();
    cluster.cut = [node(3)].into();
    cluster.submit(1, 1);
    cluster.feed(1, Event::Trim);
    let mut replica = cluster.cores.remove(&node(3)).unwrap();
    let owner = cluster.cores.get_mut(&node(1)).unwrap();
    let mut next_page = |event| {
        let mut actions = Vec::new();
        owner.handle(event, &mut actions);
        owner.handle(Event::Tick, &mut actions);
        let page = actions.into_iter().find_map(|action| match action {
            Action::Page { epoch, layout, position, page, .. } => {
                let last = page_index(page) == 1;
                Some(Message::Install { epoch, layout, position, page, last })
            }
            _ => None,
        });
        page.unwrap()
    };

    let Message::Install { epoch, position, page, .. } = next_page(Event::Tick) else { panic!() };
    let message = Message::Installed { epoch, position, next: Some(page + 1) };
    let delayed = next_page(Event::Message { from: node(3), message });
    let restarted = next_page(Event::GivenUp { to: node(3) });
    for message in [restarted, delayed] {
        replica.handle(Event::Message { from: node(1), message }, &mut Vec::new());
    }
    assert!(replica.log().commit < position.seq, "it has installed pages of two transfers");
}

/// The commit index is persisted lazily, so a restarted node may have more committed entries than it knows of.
#[test]
fn a_restarted_node_with_a_stale_commit_index_can_take_over() {
    let mut cluster = Cluster::owned();
    let before = cluster.core(3).log().commit;
    for ticket in 1..=5 {
        cluster.submit(1, ticket);
    }
    let mut disk = cluster.core(3).log().clone();
    disk.commit = before;
    cluster.cut = [node(3)].into();
    cluster.feed(1, Event::Trim);
    cluster.submit(1, 6);
    assert!(cluster.core(2).log().floor.seq > before);

    let voters = Voters::new(1, [1, 2, 3].map(node));
    cluster.cores.insert(node(3), Core::new(node(3), Incarnation(2), disk, voters));
    cluster.cut = [node(1)].into();
    cluster.feed(3, Event::TakeOver);
    assert!(cluster.core(3).serving().is_some(), "{:?}", cluster.told.last());
    assert_eq!(cluster.core(3).log().tail(), cluster.core(2).log().tail());
}

#[test]
fn a_replica_set_changes_stage_by_stage() {
    let (old, new) = ([1, 2, 3].map(node), [1, 2, 4].map(node));
    let mut cluster = Cluster::new(4, &Voters::new(1, old));
    cluster.feed(1, Event::TakeOver);
    cluster.submit(1, 1);
    let mut copying = Voters::new(2, old);
    copying.learners = vec![node(4)];
    for (stage, voters) in
        [copying, Voters::joint(3, old, new), Voters::new(4, new)].iter().enumerate()
    {
        cluster.feed(1, Event::Voters(voters.clone()));
        assert_eq!(cluster.core(1).settled(), Some(voters.layout));
        let ticket = 10 + stage as u64;
        cluster.submit(1, ticket);
        assert!(cluster.is_done(ticket));
        assert_eq!(cluster.core(1).matched(node(4)), Some(cluster.core(1).log().tail().seq));
    }
    assert_eq!(cluster.core(1).matched(node(3)), None);
    // The removed node knows only the old set, whose voters reject it and report the newer layout.
    cluster.feed(3, Event::TakeOver);
    assert!(
        cluster.told.iter().any(|(id, it)| *id == node(3) && matches!(it, Action::Outdated { .. }))
    );
    assert!(cluster.core(1).serving().is_some());
}

#[test]
fn a_replica_in_doubt_has_no_vote_until_it_has_caught_up() {
    let mut cluster = Cluster::owned();
    cluster.feed(2, Event::Doubt);
    cluster.cut = [node(1)].into();
    cluster.feed(3, Event::TakeOver);
    assert_eq!(cluster.core(3).serving(), None, "a replica in doubt doesn't complete a majority");
    cluster.cut.clear();
    cluster.feed(3, Event::TakeOver);
    assert!(cluster.core(3).serving().is_some());
    assert_eq!(cluster.core(2).log().doubt, None);
}

#[test]
fn uncommitted_entries_are_limited() {
    let mut cluster = Cluster::owned();
    cluster.cut = [2, 3].map(node).into();
    let limits = Limits { uncommitted_bytes: 1000, ..Limits::DEFAULT };
    let owner = cluster.cores.get_mut(&node(1)).unwrap();
    *owner = owner.clone().with_limits(limits);
    for ticket in 0..20 {
        cluster.submit(1, ticket);
    }
    assert_eq!(cluster.lost(19), Some(Outcome::NotApplied));
    assert_eq!(cluster.lost(0), None);
}
