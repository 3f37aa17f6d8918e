//! `kvs top`: the load of each node, and the hottest and biggest keys.

use console::Term;
use indicatif::HumanBytes;
use kvs_frontend::error::Result;
use kvs_frontend::status::size_scan::SizeScan;
use kvs_frontend::status::top::{BigKey, BigKeys, HotKey, HotKeys, NodeReport, NodeState, Top};
use kvs_terminal::Alignment::{Left, Right};
use kvs_terminal::progress;
use kvs_terminal::{Output, or_dash};
use tokio::time::sleep;

use crate::cli::args::TopArgs;
use crate::cli::connect::ConnectArgs;
use crate::cli::target::Target;

/// Moves the cursor to the top left corner, and clears the screen.
const CLEAR_SCREEN: &[u8] = b"\x1b[H\x1b[2J";

pub(crate) async fn run(args: TopArgs, target: &Target, out: &mut Output) -> Result {
    if target.connect.is_empty() {
        let (kvs, scan) = (target.open().await?, SizeScan::default());
        let spinner = progress::spinner(out.is_json(), "measuring keys");
        scan.run(&kvs, false).await;
        drop(spinner);
        return print(&Top { big: scan.report(args.limit, |_, _| true), ..Top::default() }, out);
    }
    // An error in the first request is probably a wrong address or password.
    let mut top: Result<Top> = Ok(fetch(&target.connect, args.limit).await?);
    if args.once || out.is_json() || !Term::stdout().is_term() {
        return print(&top?, out);
    }
    loop {
        out.bytes(CLEAR_SCREEN)?;
        match &top {
            Ok(top) => print(top, out)?,
            Err(error) => out.plain(format!("{error}\nRetrying; press Ctrl-C to exit."))?,
        }
        out.flush()?;
        sleep(args.interval.0).await;
        top = fetch(&target.connect, args.limit).await;
    }
}

/// Asks the first reachable server.
async fn fetch(connect: &ConnectArgs, limit: usize) -> Result<Top> {
    let server = connect.open_one().await?;
    let json = server.ring_top(limit).await?;
    Ok(serde_json::from_str(&json).map_err(|error| server.strange(false, &error))?)
}

fn print(top: &Top, out: &mut Output) -> Result {
    if out.is_json() {
        return out.json(top);
    }
    // An embedded store has neither nodes nor other clients.
    if !top.nodes.is_empty() {
        print_nodes(&top.nodes, out)?;
        print_hot_keys(&top.hot, out)?;
    }
    print_big_keys(&top.big, out)
}

fn print_nodes(nodes: &[NodeReport], out: &mut Output) -> Result {
    let header = [
        "NODE",
        "STATE",
        "VERSION",
        "UPTIME",
        "CPU",
        "MEMORY",
        "DATA",
        "DISK FREE",
        "OPS/S",
        "CLIENTS",
    ];
    let rows = nodes.iter().map(|node| {
        let stats = node.stats.as_ref();
        let bytes = |bytes: Option<u64>| bytes.map(|bytes| HumanBytes(bytes).to_string());
        let state = match node.state {
            NodeState::Up => "up",
            NodeState::Down => "down",
            NodeState::Unsupported => "no statistics",
        };
        let memory = stats.and_then(|it| {
            let budget = bytes(it.memory_budget_bytes).map(|budget| format!(" of {budget}"));
            Some(bytes(it.memory_resident_bytes)? + &budget.unwrap_or_default())
        });
        let cells = [
            Some(node.name.clone()),
            Some(state.to_owned()),
            node.version.clone(),
            stats.map(|it| age(it.uptime_seconds)),
            stats.and_then(|it| it.cpu_percent).map(|percent| format!("{percent:.0}%")),
            memory,
            stats.and_then(|it| bytes(it.data_bytes)),
            stats.and_then(|it| bytes(it.disk_free_bytes)),
            stats.map(|it| it.ops_per_second.to_string()),
            stats.map(|it| it.connections.to_string()),
        ];
        cells.map(or_dash)
    });
    let alignments = [Left, Left, Left, Right, Right, Right, Right, Right, Right, Right];
    out.columns(Some(header), alignments, rows)
}

fn print_hot_keys(HotKeys { keys, missing_nodes }: &HotKeys, out: &mut Output) -> Result {
    let without = match missing_nodes.is_empty() {
        true => String::new(),
        false => format!(" (without {})", missing_nodes.join(", ")),
    };
    let none = if keys.is_empty() { " none" } else { "" };
    out.plain(format!("\nHottest keys{without}:{none}"))?;
    let row = |HotKey { key, db, ops_per_second, .. }: &HotKey| {
        [format!("{ops_per_second:.1}"), db.to_string(), format!("\"{key}\"")]
    };
    out.columns(Some(["OPS/S", "DB", "KEY"]), [Right, Right, Left], keys.iter().map(row))?;
    out.plain("")
}

fn print_big_keys(big: &BigKeys, out: &mut Output) -> Result {
    let scanned = big.scanned_keys.map(|count| format!(" of {count}")).unwrap_or_default();
    let state = match &big.error {
        Some(error) => format!("incomplete: {error}"),
        None if big.complete => format!("as of {} ago", age(big.age_seconds)),
        None => "so far; the scan is still running".to_owned(),
    };
    let none = if big.keys.is_empty() { " none" } else { "" };
    out.plain(format!("Biggest keys{scanned} ({state}):{none}"))?;
    let row = |BigKey { key, db, kind, size_bytes, .. }: &BigKey| {
        [HumanBytes(*size_bytes).to_string(), kind.clone(), db.to_string(), format!("\"{key}\"")]
    };
    let header = ["SIZE", "TYPE", "DB", "KEY"];
    out.columns(Some(header), [Right, Left, Right, Left], big.keys.iter().map(row))
}

pub(super) fn age(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds}s"),
        120..7_200 => format!("{}m", seconds / 60),
        7_200..172_800 => format!("{}h", seconds / 3_600),
        _ => format!("{}d", seconds / 86_400),
    }
}
