//! `kvs-model`: runs the model checker and prints its results.

#![expect(clippy::print_stdout, reason = "this is a command-line tool")]

use std::process::ExitCode;

use clap::Parser;
use kvs_model::explore::{Report, Setting, explore};
use kvs_model::logs::LOGS;
use kvs_model::protocol::Protocol;
use kvs_model::records::RECORDS;
use kvs_model::transactions::TRANSACTIONS;

/// Model-checks the ring's protocols: entity logs, records during rebalancing, and transactions across buckets.
#[derive(Parser)]
struct Cli {
    /// Disable this rule, and expect a violation.
    #[arg(long, value_name = "RULE")]
    without: Option<String>,
    /// Run only this scenario.
    #[arg(long, value_name = "NAME")]
    scenario: Option<String>,
    /// Stop after this many states.
    #[arg(long, default_value_t = 600_000)]
    states: usize,
    /// The number of worker threads.
    #[arg(long, default_value_t = 2)]
    threads: usize,
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    let protocols: [&dyn Check; 3] = [&LOGS, &RECORDS, &TRANSACTIONS];
    let scenarios = || protocols.iter().flat_map(|it| it.scenarios());
    let is_fine = match (&cli.without, &cli.scenario) {
        (Some(rule), _) => protocols
            .iter()
            .find_map(|it| it.without(&cli, rule))
            .unwrap_or_else(|| unknown("rule", rule, protocols.iter().flat_map(|it| it.rules()))),
        (None, Some(name)) if !scenarios().any(|it| it == name) => {
            unknown("scenario", name, scenarios())
        }
        (None, _) => protocols.iter().filter(|it| !it.all(&cli)).count() == 0,
    };
    if is_fine { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// A protocol, whatever the type of its settings.
trait Check {
    fn scenarios(&self) -> Vec<&'static str>;

    fn rules(&self) -> Vec<&'static str>;

    /// Checks all scenarios, or the selected one, with every rule enabled.
    fn all(&self, cli: &Cli) -> bool;

    /// Checks a scenario with `rule` disabled. Returns whether a violation was found, or `None` if the protocol has no such rule.
    fn without(&self, cli: &Cli, rule: &str) -> Option<bool>;
}

impl<S: Setting> Check for Protocol<S> {
    fn scenarios(&self) -> Vec<&'static str> {
        self.scenario_names().collect()
    }

    fn rules(&self) -> Vec<&'static str> {
        self.rule_names().collect()
    }

    fn all(&self, cli: &Cli) -> bool {
        let mut is_fine = true;
        for scenario in self.scenarios {
            if cli.scenario.as_ref().is_some_and(|name| name != scenario.name) {
                continue;
            }
            let report = explore((scenario.setting)(), cli.threads, cli.states);
            let Report { states, is_complete, works, .. } = report;
            let extent = if is_complete { "all" } else { "the first" };
            println!("{:20} {}: {extent} {states} states", scenario.name, scenario.about);
            show(&report);
            is_fine &= report.violation.is_none() && works;
        }
        is_fine
    }

    fn without(&self, cli: &Cli, rule: &str) -> Option<bool> {
        let rule = self.rule(rule)?;
        let chosen = cli.scenario.as_deref().unwrap_or(rule.scenario);
        let Some(mut setting) = self.setting(chosen) else {
            return Some(unknown("scenario", chosen, self.scenario_names()));
        };
        (rule.off)(&mut setting);
        let report = explore(setting, cli.threads, cli.states);
        println!("{chosen}, without {}: {} states", rule.name, report.states);
        show(&report);
        Some(report.violation.is_some())
    }
}

fn unknown(what: &str, name: &str, known: impl Iterator<Item = &'static str>) -> bool {
    eprintln!(
        "error: unknown {what} {name}; choose from: {}",
        known.collect::<Vec<_>>().join(", ")
    );
    false
}

fn show(report: &Report) {
    let Some((property, steps)) = &report.violation else {
        println!("                     no violation");
        return;
    };
    println!("                     violated: {property}");
    for step in steps {
        println!("                       {step}");
    }
}
