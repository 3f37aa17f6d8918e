//! The names of Redis' commands that kvs doesn't have. Rules written for Redis may allow or deny them.

/// Each command without subcommands.
const COMMANDS: &str = "\
    bgrewriteaof bgsave debug delex digest failover fcall fcall_ro hexpire hexpireat hexpiretime hgetdel hgetex hpersist \
    hpexpire hpexpireat hpexpiretime hpttl hsetex httl lastsave lolwut migrate module msetex pfdebug pfselftest psync \
    replconf replicaof restore-asking save shutdown slaveof swapdb sync xackdel xdelex";

/// Each command with the subcommands that its row in the command table doesn't list.
const SUBCOMMANDS: &[(&str, &str)] = &[
    ("acl", "load save"),
    ("client", "pause unpause"),
    (
        "cluster",
        "addslots addslotsrange bumpepoch count-failure-reports countkeysinslot delslots delslotsrange failover flushslots \
         forget getkeysinslot links meet replicate reset saveconfig set-config-epoch setslot slaves slot-stats",
    ),
    ("config", "rewrite"),
    ("function", "delete dump kill load restore stats"),
    ("latency", "doctor graph"),
    ("memory", "doctor malloc-stats purge stats"),
    ("module", "help list load loadex unload"),
    ("script", "debug"),
];

/// Returns whether Redis has the `command` or `command|subcommand` that kvs lacks. `name` is in lowercase.
pub(super) fn is_redis_command(name: &str) -> bool {
    let has = |names: &str, name| names.split(' ').any(|it| it == name);
    match name.split_once('|') {
        Some((command, name)) => {
            SUBCOMMANDS.iter().any(|(it, all)| *it == command && has(all, name))
        }
        None => has(COMMANDS, name),
    }
}
