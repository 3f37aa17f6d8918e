//! Constant writes of every type.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use redis::{Value, cmd};

use super::harness::{connect, query};

/// One round. `#` stands for its number, and `@` for that number modulo 7. Most writes would show if they were repeated.
const ROUND: &str = "INCR rounds; APPEND text@ #; SETBIT bits # 1; INCRBYFLOAT float 0.5; MSET a@ # b@ #; DEL a3 b5;
    SET brief@ # PX 20; INCR brief3; SETEX session@ 3600 #; SET kept# x PX 30; PERSIST kept#;
    HINCRBY hash f@ 2; HINCRBYFLOAT hash float 0.25; EXPIRE hash 3600;
    RPUSH {q}new # # #; BRPOPLPUSH {q}new {q}active 1; LPOP {q}new;
    SADD {s}all a# b# c#; SPOP {s}all 2; SADD {s}few @; SUNIONSTORE {s}new {s}few; RENAME {s}new {s}copy;
    ZINCRBY zset 0.1 m@; ZADD queue # a# # b#; BZPOPMIN queue 1; GEOADD places @ @ p#; PFADD visitors #; PFCOUNT visitors;
    XADD log MAXLEN ~ 10 * n #; XADD jobs #-1 n #; XADD jobs #-2 n #; XREADGROUP GROUP workers w@ STREAMS jobs >;
    XACK jobs workers #-1; XDEL jobs #-1; XCLAIM jobs workers rescuer 0 #-2; XSETID jobs #-5;
    MULTI; DECRBY payer #; INCRBY payee #; PUBLISH news #; EXEC";
const SCRIPT: &str =
    "redis.call('LPUSH', 'times', redis.call('TIME')[2]) redis.call('INCR', 'scripts')";

/// What only Redis 8 and Valkey 9 have.
pub(super) const NEWER: &str = "SET c 1; SET c 2 IFEQ 1; MSETEX 2 d # e # EX 3600; HSETEX h FIELDS 2 f# 1 g 2; HGETDEL h FIELDS 1 g";

/// The source pauses after this many rounds that the import hasn't applied in time, so that it can catch up on any machine.
const LATE_ROUNDS_MAX: u32 = 20;

#[derive(Default)]
pub(super) struct Workload {
    pub(super) rounds: AtomicU64,
    pub(super) is_stopped: AtomicBool,
}

impl Workload {
    /// Repeats the round and the `extra` commands.
    pub(super) fn run(&self, source: SocketAddr, extra: &str) {
        let connection = &mut connect(source);
        query::<Value>(connection, "XGROUP CREATE jobs workers 0 MKSTREAM").unwrap();
        let mut late_rounds = 0;
        while !self.is_stopped.load(Ordering::SeqCst) {
            if late_rounds < LATE_ROUNDS_MAX {
                let round = self.rounds.fetch_add(1, Ordering::SeqCst) + 1;
                let commands = format!("{ROUND}; {extra}").replace('#', &round.to_string());
                query::<Value>(connection, &commands.replace('@', &(round % 7).to_string()))
                    .unwrap();
                cmd("EVAL").arg(SCRIPT).arg(0).exec(connection).unwrap();
            }
            let is_applied = query::<u32>(connection, "WAIT 1 200").unwrap() > 0;
            late_rounds = if is_applied { 0 } else { late_rounds + 1 };
        }
    }
}
