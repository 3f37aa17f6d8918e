//! Tests the precedence and validation of settings.

use clap::{Args, Parser};

use super::settings::Settings;
use super::*;

/// The arguments of `kvs serve`.
#[derive(Parser)]
struct ServeCommand {
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    options: ServeOptions,
}

/// Parses the settings from `args` and an optional config file with the given content.
fn settings(args: &[&str], file: Option<&str>) -> Result<Settings, String> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("kvs.toml");
    let mut all = vec!["serve"];
    all.extend(args);
    if let Some(content) = file {
        std::fs::write(&path, content).unwrap();
        all.extend(["--config", path.to_str().unwrap()]);
    }
    let ServeCommand { store, options } =
        ServeCommand::try_parse_from(all).map_err(|error| error.to_string())?;
    options.settings(store).map_err(|error| error.to_string())
}

#[test]
fn defaults_apply_without_options() {
    let settings = settings(&[], None).unwrap();
    assert_eq!(settings.rpc_addr.0.to_string(), "127.0.0.1:4343");
    assert_eq!(settings.resp_addr.0.to_string(), "127.0.0.1:6380");
    assert_eq!(settings.http_addr.0.to_string(), "127.0.0.1:8343");
    assert_eq!((settings.advertise_addr, settings.quorum), (None, None));
    assert_eq!(
        (settings.buckets, settings.virtual_nodes, settings.hash_length),
        (None, None, None)
    );
    assert_eq!(settings.gather_timeout.to_string(), "3000ms");
    assert_eq!(settings.id_window, Default::default());
    assert!(settings.scripts && settings.metrics && !settings.bootstrap);
    assert!(!settings.node_name.is_empty());
}

#[test]
fn sentinel_services_are_checked() {
    let with = |services: &str| settings(&["--redis-sentinel-service", services], None);
    assert_eq!(with("jobs=1,mymaster=15").unwrap().redis_sentinel_service.len(), 2);
    for services in ["jobs", "jobs=16", "=1", "my jobs=1", "jobs=1,jobs=2"] {
        assert!(with(services).unwrap_err().contains("--redis-sentinel-service"), "{services}");
    }
}

#[test]
fn a_node_with_a_disk_syncs_every_write_by_default() {
    for (flags, durability) in [(&[][..], "always"), (&["--backend", "memory"], "os")] {
        let json = settings(flags, None).unwrap().as_json();
        assert!(json.contains(&format!("\"durability\":\"{durability}\"")), "{json}");
    }
}

#[test]
fn flags_override_the_file() {
    let file = r#"
        data-dir = "elsewhere"
        durability = "interval"
        resp-addr = "127.0.0.1:7000"
        http-addr = "127.0.0.1:7001"
        join = ["a:1", "b:2"]
        quorum = "3,2,2"
        gather-timeout = "500ms"
        allow-weak-quorum = true
        log-format = "json"
        redis-strings = "ring"
    "#;
    let args = ["--resp-addr", "127.0.0.1:8000", "--data-dir", "here", "--join", "c:3,d:4"];
    let settings = settings(&args, Some(file)).unwrap();
    assert_eq!(settings.data_dir.to_str(), Some("here"));
    assert_eq!(settings.resp_addr.0.port(), 8000);
    assert_eq!(settings.http_addr.0.port(), 7001);
    assert_eq!(settings.join, ["c:3", "d:4"]);
    assert_eq!(settings.quorum.unwrap().to_string(), "3,2,2");
    assert_eq!(settings.gather_timeout.to_string(), "500ms");
    assert!(settings.allow_weak_quorum);
    let json: serde_json::Value = serde_json::from_str(&settings.as_json()).unwrap();
    assert_eq!(json["durability"], "interval");
    assert_eq!(json["log_format"], "json");
}

#[test]
fn common_spellings_are_accepted() {
    let home = std::env::home_dir().unwrap();
    let args = ["--join", "a:1, b:2", "--resp-addr", "localhost:1", "--tls-ca", "~/ca"];
    let file = "\u{feff}data-dir = \"~/x\"\nhttp-addr = \"localhost:2\"";
    let settings = settings(&[&args[..], &["--tls-cert=~/c", "--tls-key=k"]].concat(), Some(file));
    let settings = settings.unwrap();
    assert_eq!(settings.join, ["a:1", "b:2"]);
    assert_eq!((settings.resp_addr.0.port(), settings.http_addr.0.port()), (1, 2));
    assert_eq!(settings.data_dir, home.join("x"));
    assert_eq!((settings.tls_ca, settings.tls_cert), (Some(home.join("ca")), Some(home.join("c"))));
}

/// A value in the config file is parsed like the flag's value, whatever its TOML type.
#[test]
fn the_file_is_equivalent_to_flags() {
    for (file, flags) in [
        ("join = \"a:1, b:2\"\nquorum = [3, 2, 2]", ["--join=a:1,b:2", "--quorum=3,2,2"]),
        ("weight = \"7\"\nread-lease = 0", ["--weight=7", "--read-lease=0"]),
        ("resp_addr = \"[::1]:1\"\nzone = 3", ["--resp-addr=[::1]:1", "--zone=3"]),
        (
            "log-format = \"JSON\"\ndurability = \"Always\"",
            ["--log-format=json", "--durability=always"],
        ),
    ] {
        let from_file = settings(&[], Some(file)).unwrap().as_json();
        assert_eq!(from_file, settings(&flags, None).unwrap().as_json(), "{file}");
    }
}

#[test]
fn errors_name_the_invalid_setting() {
    let cases: [(&[&str], Option<&str>, &str); 31] = [
        (&[], Some("resp-adr = \"127.0.0.1:1\""), "resp-adr"),
        (&[], Some("resp-addr = 6380"), "as in 127.0.0.1:6380"),
        (&[], Some("gather-timeout = 3"), "\"3\" is not a valid duration; use e.g. 3s"),
        (&[], Some("[server]\nresp-addr = \"127.0.0.1:1\""), "server is a table"),
        (&[], Some("config = \"other.toml\""), "config"),
        (&[], Some("data-dir = \"$NOWHERE/data\""), "without quotes, variables"),
        (&["--data-dir", "\"data\""], None, "without quotes, variables"),
        (&["--join", "a:1;b:2"], None, "--join: \"a:1;b:2\" is not of the form host:port"),
        (&[], Some("buckets = \"many\""), "buckets"),
        (&[], Some("quorum = \"3\""), "like 3,2,2"),
        (&[], Some("backend = \"tape\""), "tape"),
        (&[], Some("\nnode-name = node1 # mine"), "line 2, node-name: "),
        (&[], Some("node-name = node1"), "a string needs quotes: node-name = \"node1\""),
        (&[], Some("resp-addr = \"node-1:1\""), "as in 127.0.0.1:6380"),
        (&["--resp-addr", "node-1:6380"], None, "as in 127.0.0.1:6380"),
        (&["--config", "none.toml"], None, "cannot read none.toml"),
        (&["--quorum", "3,1,1"], None, "--allow-weak-quorum"),
        (&["--quorum", "2,3,1"], None, "W must be 1 to N"),
        (&["--buckets", "0"], None, "--buckets, --hash-length: "),
        (&["--hash-length", "65"], None, "--hash-length"),
        (&["--weight", "0"], None, "--weight"),
        (&["--redis-strings", "paper"], None, "paper"),
        (&["--cluster-name", ""], None, "--cluster-name"),
        (&["--join", "nowhere"], None, "--join: \"nowhere\" is not of the form host:port"),
        (&["--advertise-addr", ":1"], None, "--advertise-addr"),
        (&["--gather-timeout", "3"], None, "is not a valid duration"),
        (&["--read-lease", "5m"], None, "100ms to 1m"),
        (&["--tls-cert", "a.pem"], None, "must be used together"),
        (&["--resp-addr", "0.0.0.0:6380"], None, "--password-file"),
        (&["--http-addr", "[::]:8343"], None, "--password-file"),
        (&["--rpc-addr", "192.0.2.1:4343"], None, "--cluster-key-file"),
    ];
    for (args, file, expected) in cases {
        let problem = settings(args, file).unwrap_err();
        assert!(problem.contains(expected), "{args:?} {file:?}: {problem}");
    }
    for (args, expected) in [
        (&["--memory", "64M"][..], "the minimum is 192MiB"),
        (&["--backend", "memory", "--durability", "always"], "writes nothing to disk"),
        (&["--alt-cluster-key-file", "k"], "requires --cluster-key-file"),
    ] {
        assert!(settings(args, None).unwrap_err().contains(expected), "{args:?}");
    }
    // The flag is suggested only when it would help.
    let problem = settings(&["--quorum", "2,3,1"], None).unwrap_err();
    assert!(!problem.contains("--allow-weak-quorum"), "{problem}");
    let open = ["--resp-addr", "0.0.0.0:1", "--password-file", "p", "--rpc-addr", "0.0.0.0:2"];
    let open =
        |more: &[&str]| settings(&[&open[..], &["--cluster-key-file", "k"], more].concat(), None);
    assert!(open(&[]).unwrap_err().contains("--trusted-network"));
    open(&["--trusted-network"]).unwrap();
    open(&["--client-cert", "c", "--client-key", "k"]).unwrap();
    assert!(settings(&["--allow-weak-quorum", "--quorum", "3,1,1"], None).is_ok());
}

#[test]
fn the_example_file_has_each_setting() {
    let example = include_str!("../../../../deploy/kvs.toml");
    let is_setting = |line: &&str| line.starts_with(|c: char| c.is_ascii_lowercase());
    let lines = example.lines().filter_map(|line| line.strip_prefix('#')).filter(is_setting);
    let file = lines.collect::<Vec<_>>().join("\n");
    settings(&[], Some(&file)).unwrap();

    let written: toml::Table = toml::from_str(&file).unwrap();
    let command = StoreArgs::augment_args(clap::Command::new("kvs"));
    let command = ServeOptions::augment_args(command);
    let mut flags: Vec<_> = command.get_arguments().filter_map(|flag| flag.get_long()).collect();
    flags.retain(|flag| *flag != "config");
    flags.sort_unstable();
    assert_eq!(written.keys().map(String::as_str).collect::<Vec<_>>(), flags);
}
