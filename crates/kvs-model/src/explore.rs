//! Adapts a scenario to `stateright`.

use std::fmt::Debug;
use std::hash::Hash;

use stateright::{Checker, HasDiscoveries, Model, Property};

/// The fixed parameters of a scenario: which events may occur, and how often.
pub trait Setting: Clone + Send + Sync + 'static {
    /// The complete state of the system.
    type World: Clone + Debug + Hash + PartialEq + Send + Sync + 'static;
    /// A state transition.
    type Step: Clone + Debug + PartialEq;

    /// Returns the initial state.
    fn begin(&self) -> Self::World;

    /// Appends all enabled transitions to `steps`.
    fn steps(&self, world: &Self::World, steps: &mut Vec<Self::Step>);

    /// Applies `step`.
    fn take(&self, world: &mut Self::World, step: Self::Step);

    /// Returns the violated property, if any.
    fn violation(world: &Self::World) -> Option<&'static str>;

    /// Returns whether the system made progress. A scenario that never does proves nothing.
    fn works(world: &Self::World) -> bool;
}

/// A scenario as a `stateright` model.
#[derive(Clone, Debug)]
struct Explored<S>(S);

impl<S: Setting> Model for Explored<S> {
    type State = S::World;
    type Action = S::Step;

    fn init_states(&self) -> Vec<S::World> {
        vec![self.0.begin()]
    }

    fn actions(&self, world: &S::World, steps: &mut Vec<S::Step>) {
        // Don't explore beyond a violation.
        if S::violation(world).is_none() {
            self.0.steps(world, steps);
        }
    }

    fn next_state(&self, world: &S::World, step: S::Step) -> Option<S::World> {
        let mut next = world.clone();
        self.0.take(&mut next, step);
        (next != *world).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(SAFE, |_, world: &S::World| S::violation(world).is_none()),
            Property::sometimes(WORKS, |_, world: &S::World| S::works(world)),
        ]
    }
}

const SAFE: &str = "safety";
const WORKS: &str = "progress";

/// The result of an exploration.
#[derive(Clone, Debug)]
pub struct Report {
    /// The number of distinct states.
    pub states: usize,
    /// Whether every state within the scenario's bounds was visited.
    pub is_complete: bool,
    /// The violated property, and the steps that led to the violation.
    pub violation: Option<(&'static str, Vec<String>)>,
    /// Whether any state [made progress](Setting::works).
    pub works: bool,
}

/// Explores `setting` breadth first, until it has visited all states, a violation, or `states_max` states.
pub fn explore(setting: impl Setting, threads: usize, states_max: usize) -> Report {
    fn violation<S: Setting>(
        checker: &impl Checker<Explored<S>>,
    ) -> Option<(&'static str, Vec<String>)> {
        let path = checker.discovery(SAFE)?;
        let property = S::violation(path.last_state())?;
        let steps = path.into_actions().iter().map(|step| format!("{step:?}")).collect();
        Some((property, steps))
    }
    let checker = Explored(setting)
        .checker()
        .threads(threads)
        .target_state_count(states_max)
        .finish_when(HasDiscoveries::AnyFailures)
        .spawn_bfs()
        .join();
    Report {
        states: checker.unique_state_count(),
        is_complete: checker.is_done() && checker.state_count() < states_max,
        violation: violation(&checker),
        works: checker.discovery(WORKS).is_some(),
    }
}
