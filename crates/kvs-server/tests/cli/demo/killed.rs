//! The demo survives being killed in the middle of loading.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use kvs_testkit::blocking::until_true;
use kvs_testkit::files_below;
use serde_json::Value;

use super::{DemoOutput, record};
use crate::store::{Store, backends};

const DIVISIONS: usize = 3;
const TEAMS: usize = 20;

/// Generates matches of three divisions over many seasons.
fn records(count: usize) -> Vec<Value> {
    (0..count)
        .map(|n| {
            let round = n / (DIVISIONS * TEAMS / 2);
            let division = n % DIVISIONS;
            let [home, away] =
                [n, n + 1 + round % (TEAMS - 1)].map(|n| format!("Team {division}-{}", n % TEAMS));
            let (year, month, day) = (1900 + round / 336, 1 + round / 28 % 12, 1 + round % 28);
            let date = format!("{year}-{month:02}-{day:02}");
            let score = (n % 97 != 0).then_some([(n % 5) as u32, (n % 3) as u32]);
            record(&date, &format!("Division {division}"), [&home, &away], score)
        })
        .collect()
}

/// Returns the bytes on disk under `dir`, excluding space that is preallocated, and the files that RocksDB writes at each start.
fn bytes_below(dir: &Path) -> u64 {
    let mut files = files_below(dir);
    files.retain(|file| {
        let name = file.file_name().unwrap().to_string_lossy();
        !name.starts_with("LOG") && !name.starts_with("OPTIONS")
    });
    let metadata = files.into_iter().filter_map(|file| file.metadata().ok());
    metadata.map(|metadata| metadata.len().min(512 * metadata.blocks())).sum()
}

/// Starts a load, and kills it once the directory has grown by `growth` bytes, unless it finishes first.
fn load_and_kill(load: &mut Command, dir: &Path, growth: u64) {
    let mut least = bytes_below(dir);
    let mut child = load.spawn().unwrap();
    until_true("the load writes nothing", || {
        // The directory first shrinks, because the engine compresses its log.
        let bytes = bytes_below(dir);
        least = least.min(bytes);
        child.try_wait().unwrap().is_some() || bytes >= least + growth
    });
    child.kill().unwrap();
    assert!(matches!(child.wait().unwrap().code(), None | Some(0)), "the load has failed");
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_killed_load_resumes_without_duplicates() {
    for backend in backends() {
        // The `fs` backend, with one file per row, is slow.
        let count = if backend == "fs" { 300 } else { 2_500 };
        // On a busy machine, a load may finish before this process gets to kill it.
        let was_killed = [1, 2, 4, 8].into_iter().any(|it| check_killed_load(backend, it * count));
        assert!(was_killed, "{backend}: every load finished before it could be killed");
    }
}

/// Kills a load of `count` matches three times, and compares the result with that of a clean load. Returns `false` if
/// nothing was left to load after the last kill.
fn check_killed_load(backend: &str, count: usize) -> bool {
    let store = Store::new();
    store.write("matches.json", serde_json::to_vec(&records(count)).unwrap());
    let count = count as u64;
    let on = |dir: &str| store.with(&["--json", "--backend", backend, "--data-dir", dir]);
    let demo = ["demo", "--file", "matches.json"];
    let (clean, killed) = (format!("{backend}-clean"), format!("{backend}-killed"));
    let shown = DemoOutput::of(on(&clean).run(demo));
    assert_eq!(shown.loaded(), [count, count, 3 * count], "{backend}");

    let bytes = bytes_below(&store.path(&clean));
    for _ in 0..3 {
        load_and_kill(&mut on(&killed).command(demo), &store.path(&killed), bytes / 8);
    }
    let [found, loaded, entries] = DemoOutput::of(on(&killed).run(demo)).loaded();
    assert!(found == count && entries < 3 * count, "{backend}: {loaded} {entries}");

    let again = DemoOutput::of(on(&killed).run(demo));
    assert_eq!(again.loaded(), [count, 0, 0], "{backend}");
    // With a file of one match, a run reads few feeds.
    store.write("first.json", serde_json::to_vec(&records(1)).unwrap());
    for team in ["Team 0-0", "Team 1-7", "Team 2-19"] {
        let demo = ["demo", "--file", "first.json", "--team", team];
        let shown = |dir: &str| DemoOutput::of(on(dir).run(demo)).0.split_off(1);
        assert_eq!(shown(&clean), shown(&killed), "{backend} {team}");
    }
    for feed in ["division/Division 0", "division/Division 2", "team/Team 0-0", "team/Team 1-7"] {
        let [clean, killed] = [&clean, &killed]
            .map(|dir| store.run(["feed", "len", feed, "--data-dir", dir]).done().out);
        assert_eq!(clean, killed, "{backend} {feed}");
    }
    loaded > 0
}
