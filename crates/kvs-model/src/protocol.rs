//! Protocols, their scenarios and their safety rules.

/// A protocol to be model-checked.
pub struct Protocol<S: 'static> {
    /// The scenarios.
    pub scenarios: &'static [Scenario<S>],
    /// The safety rules.
    pub rules: &'static [Rule<S>],
}

/// A bounded set of events, explored in every interleaving.
pub struct Scenario<S> {
    /// The name used on the command line.
    pub name: &'static str,
    /// A one-line description.
    pub about: &'static str,
    /// Builds the scenario's setting.
    pub setting: fn() -> S,
}

/// A safety rule, and the scenario that shows why it is needed.
pub struct Rule<S> {
    /// The name used on the command line.
    pub name: &'static str,
    /// Disables the rule.
    pub off: fn(&mut S),
    /// The scenario that has a violation without this rule.
    pub scenario: &'static str,
}

impl<S> Rule<S> {
    /// Creates the rule `name`. `off` disables it, which causes a violation in `scenario`.
    pub const fn new(name: &'static str, scenario: &'static str, off: fn(&mut S)) -> Self {
        Self { name, off, scenario }
    }
}

impl<S> Protocol<S> {
    /// Returns the setting of the scenario `name`.
    pub fn setting(&self, name: &str) -> Option<S> {
        let scenario = self.scenarios.iter().find(|scenario| scenario.name == name)?;
        Some((scenario.setting)())
    }

    /// Returns the names of all scenarios.
    pub fn scenario_names(&self) -> impl Iterator<Item = &'static str> + use<S> {
        self.scenarios.iter().map(|scenario| scenario.name)
    }

    /// Returns the names of all rules.
    pub fn rule_names(&self) -> impl Iterator<Item = &'static str> + use<S> {
        self.rules.iter().map(|rule| rule.name)
    }

    /// Returns the rule `name`.
    pub fn rule(&self, name: &str) -> Option<&'static Rule<S>> {
        self.rules.iter().find(|rule| rule.name == name)
    }
}
