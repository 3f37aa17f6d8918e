//! `kvs-model`: runs the model checker and prints its results.

#![expect(clippy::print_stdout, reason = "this is a command-line tool")]

use std::process::ExitCode;

use clap::Parser;
use kvs_model::explore::{Report, Setting, explore};
use kvs_model::logs::LOGS;
use kvs_model::protocol::{Protocol, Rule};
use kvs_model::records::RECORDS;

/// Model-checks the ring's protocols: entity logs, and records during rebalancing.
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
    let is_fine = match &cli.without {
        Some(name) => match (LOGS.rule(name), RECORDS.rule(name)) {
            (Some(rule), _) => without(&cli, &LOGS, rule),
            (_, Some(rule)) => without(&cli, &RECORDS, rule),
            _ => unknown("rule", name, LOGS.rule_names().chain(RECORDS.rule_names())),
        },
        None => match &cli.scenario {
            Some(name) if LOGS.setting(name).is_none() && RECORDS.setting(name).is_none() => {
                unknown("scenario", name, LOGS.scenario_names().chain(RECORDS.scenario_names()))
            }
            _ => all(&cli, &LOGS) & all(&cli, &RECORDS),
        },
    };
    if is_fine { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Checks all scenarios of a protocol, or the selected one, with every rule enabled.
fn all<S: Setting>(cli: &Cli, protocol: &Protocol<S>) -> bool {
    let mut is_fine = true;
    for scenario in protocol.scenarios {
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

/// Checks a scenario with `rule` disabled. Returns whether a violation was found.
fn without<S: Setting>(cli: &Cli, protocol: &Protocol<S>, rule: &Rule<S>) -> bool {
    let chosen = cli.scenario.as_deref().unwrap_or(rule.scenario);
    let Some(mut setting) = protocol.setting(chosen) else {
        return unknown("scenario", chosen, protocol.scenario_names());
    };
    (rule.off)(&mut setting);
    let report = explore(setting, cli.threads, cli.states);
    println!("{chosen}, without {}: {} states", rule.name, report.states);
    show(&report);
    report.violation.is_some()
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
