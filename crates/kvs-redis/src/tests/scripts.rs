//! Lua scripts: their results, their transactions, and the guards around them.

use futures_util::future::join_all;
use kvs::cluster::Quorum;
use kvs_frontend::access::auth::Passwords;

use super::comparison::Servers;
use super::nodes::{GROUPS, start_two_nodes, wait_for_owners};
use super::*;

pub(super) fn eval(script: &str, keys: &[&str]) -> String {
    array(&[&["EVAL", script, &keys.len().to_string()], keys].concat())
}

fn digest(script: &str) -> String {
    sha1_smol::Sha1::from(script).digest().to_string()
}

/// Starts a server whose scripts may run for `time_max`.
async fn serve_for(mut server: Server, time_max: Duration) -> (Listening, Raw) {
    server.scripts.time_max = time_max;
    start_connected(server).await
}

async fn serve(server: Server) -> (Listening, Raw) {
    serve_for(server, SOON).await
}

/// Runs `test` on a runtime whose only worker thread runs scripts inline.
pub(super) fn with_inline_scripts(test: impl Future<Output = ()>) {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    crate::configure_runtime(&mut builder);
    builder.worker_threads(1).enable_all().build().unwrap().block_on(test);
}

/// Asserts that a script is stopped for `reason`, and that its write is discarded and its key unlocked.
async fn assert_stopped(raw: &mut Raw, script: &str, reason: &str) {
    let writing = eval(&format!("redis.call('SET', KEYS[1], 1) {script}"), &["k"]);
    let replies = raw.replies_to(&format!("{writing}DEL k\r\n")).await;
    let is_discarded = replies.ends_with("; nothing was changed\r\n:0\r\n");
    assert!(replies.contains(reason) && is_discarded, "{script}: {replies}");
}

/// One script per line. The key `s` holds a string.
const SCRIPTS: &str = r#"
return {1, {err = 'x y'}, {ok = 'z'}, true, false, 2.9, -2.9, 'a', {}, {{1}}, type, nil, 3}
return {{double = 3.5}, {map = {a = 1}}, {set = {a = true}}, {big_number = '12'}}
return {verbatim_string = {format = 'markdown', string = 'a'}}
return {err = 'a\r\nb\n'}
return setmetatable({}, {__index = function() return 'x' end})
return {KEYS[1], #ARGV, redis.call('GET', KEYS[1]), redis.call('GET', 'none'), redis.call('SET', 'a', 0.1)}
return {redis.call('GET', 'a'), redis.call('MGET', 'a', 'none'), redis.call('PING'), redis.call('ECHO', 1e17)}
redis.call('HSET', 'h', 'f', 1) redis.setresp(3) return {redis.call('HGETALL', 'h'), true, false, redis.call('GET', 'none')}
redis.call('ZADD', 'z', 1.5, 'm') redis.setresp(3) return redis.call('ZSCORE', 'z', 'm').double * 2
local t = {} for i = 1, 7000 do t[i] = 'f' .. i end return redis.call('HDEL', 'h', unpack(t))
local t = {} for i = 1, 7999 do t[i] = i end return redis.call('HDEL', 'h', unpack(t))
redis.call('SADD', 'u', 10, 9, 2) return {redis.call('SORT', 'u', 'BY', '_'), redis.call('DEL', 'u')}
redis.call('SELECT', 2) redis.call('SET', 's', 2) return redis.call('GET', 's')
redis.call('SET', 'n1', 1) redis.call('DEL', 'a') return {redis.call('KEYS', '[an]*'), #redis.call('TIME')}
return redis.pcall('INCR', 's')
return redis.call('INCR', 's')
redis.call('SET', 'before', 1) error('x')
return redis.call('DEL', 'before')
local ok, e = pcall(redis.call, 'INCR', 's') return {ok, e}
return {xpcall(function() redis.call('INCR', 's') end, function(e) return e.err end)}
return {pcall(error, {err = 'a'})}
return {pcall(cjson.decode, '{')}
return cjson.decode('{')
return {coroutine.wrap(function(a) coroutine.yield(a, redis.call('GET', 's')) end)(1)}
return {coroutine.resume(coroutine.create(function() error('x') end))}
error({err = 'MY x'})
error()
return redis.call()
return redis.call('nope')
return redis.call('GET')
return redis.pcall('GET', {})
return redis.call('MULTI')
return redis.call('EVAL', '', 0)
return x
x = 1
redis.call = 1
rawset(_G, 'x', 1)
setmetatable(_G, {})
table.insert(string, 1)
getmetatable('').__index = nil
getmetatable(_G).__index = nil
local function f() return 1 + f() end f()
local n = unpack({}, 1, 8000)
return (
return {redis.error_reply('x'), redis.error_reply('-MY x'), redis.error_reply(1), redis.status_reply('a\nb')}
return {redis.sha1hex(''), redis.sha1hex(1), redis.replicate_commands(), redis.LOG_WARNING, redis.REPL_ALL}
redis.log(9, 'x')
redis.setresp(4)
redis.set_repl(9)
redis.set_repl()
local zero = tonumber('-0') return {redis.call('ECHO', zero), {double = zero}, {double = 0/0}, {double = 0.1}, {double = 1e30}}
return {redis.call('BLPOP', 'none', 0), redis.call('BZPOPMIN', 'none', 0), redis.call('BRPOPLPUSH', 'none', 'l', 0), redis.call('WAIT', 1, 0)}
return redis.call('WAITAOF', 0, 0, 0)
local before = redis.call('TIME') for i = 1, 1e6 do end return redis.call('TIME')[2] == before[2]
math.randomseed(10) return {math.random(1000000), math.random(5, 10), tostring(math.random())}
return math.random(0)
local t = {3, 1, 2} table.sort(t) table.insert(t, 1, 0) table.insert(t, 9) table.remove(t, 2) return {t, ('ab'):rep(2)}
return {{('a.b'):find('.', 1, true)}, {('a.b'):find('%.(.)')}, {('ab'):find('b', -1)}, {('ab'):find('', 9)}, {('ab'):find('^b')}}
return {{('k = 12;'):match('^(%w+)%s*=%s*(%d-);$')}, {('ab'):match('()b()')}, ('f(a(b))c'):match('%b()'), ('x-]y'):match('[]-]+')}
return {('THE (quick) fox'):match('%f[%l]%a+'), ('abab'):match('(ab)%1'), ('color'):match('colou?r'), ('a1'):match('[^a-z]')}
return {{('abc'):gsub('', '-')}, {('abc'):gsub('%w', '%0%%', 2)}, {('a b'):gsub('(%w) (%w)', '%2%1')}, {('aa'):gsub('^a', 1)}}
return {{('abc'):gsub('.', {a = 1, b = false})}, {('abc'):gsub('b*', function(s) return #s end)}, {('ab'):gsub('()', '%1')}}
local t = {} for k, v in ('a=1,b=,'):gmatch('(%w)=(%d*)') do t[#t + 1] = k .. v end for w in ('ab'):gmatch('a*') do t[#t + 1] = w end return t
return string.find('a', '[')
return string.gsub('a', 'a', '%2')
return string.match('a', '(a')
"#;

#[tokio::test]
async fn results_and_errors_match_redis() {
    let Some(mut servers) = Servers::start(Kvs::memory()).await else { return };
    let shebangs =
        ["#!lua", "#!js\n", "#!lua x=1\n", "#!lua flags=x\n", "#!lua flags=\n\nerror('x')"];
    let scripts = SCRIPTS.lines().chain(shebangs);
    let mut requests: Vec<_> = scripts.map(|script| eval(script, &["s"])).collect();
    let known = digest("return 7").to_uppercase();
    requests.extend([
        eval("#!lua flags=no-writes\nreturn redis.call('DEL', 's')", &[]),
        array(&["EVAL_RO", "return redis.call('DEL', 's')", "0"]),
        array(&["EVAL_RO", "#!lua\nreturn 1", "0"]),
        "EVAL x -1\r\nEVAL x 2 a\r\nEVAL x x\r\nEVALSHA x -1\r\n".to_owned(),
        format!("EVALSHA {known} 0\r\nSCRIPT LOAD 'return 7'\r\nEVALSHA {known} 0\r\n"),
        format!("MULTI\r\nEVALSHA_RO {known} 0\r\nEVAL 'error()' 0\r\nSTRLEN s\r\nEXEC\r\n"),
        format!("SCRIPT FLUSH\r\nSCRIPT EXISTS {known} x\r\nEVALSHA {known} 0\r\n"),
        "SCRIPT KILL\r\nSCRIPT LOAD\r\nSCRIPT LOAD (\r\nSCRIPT FLUSH x\r\nSCRIPT x\r\n".to_owned(),
    ]);
    for protocol in [2, 3] {
        servers.send(&format!("HELLO {protocol}\r\nFLUSHALL\r\nSET s x\r\n")).await;
        for request in &requests {
            let (found, expected) = servers.send(request).await;
            assert_eq!(found, expected, "{request}");
        }
    }
}

#[tokio::test]
async fn an_endless_script_is_stopped_and_frees_its_thread() {
    let (_listening, mut raw) = serve_for(server(None), Duration::from_millis(20)).await;
    let scripts = [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "local function spin() while true do end end xpcall(spin, spin)",
        "local function f() while true do pcall(coroutine.wrap(f)) end end f()",
        "string.find(('a'):rep(60), ('a*'):rep(30) .. 'b')",
        "string.gsub(('a'):rep(60), ('a-'):rep(30) .. 'b', '')",
        "local t = {} for i = 1, 4 do t[i] = t end while true do pcall(cmsgpack.pack, t) end",
    ];
    // More scripts than there are threads.
    for script in scripts.iter().cycle().take(24) {
        assert_stopped(&mut raw, script, "the script used more than 20ms of CPU time").await;
    }
    let recovered = async { while raw.replies_to(&eval("return 1", &[])).await != ":1\r\n" {} };
    timeout(SOON, recovered).await.unwrap();
}

#[tokio::test]
async fn a_script_beyond_a_size_limit_is_discarded() {
    let (_listening, mut raw) = serve(server(None)).await;
    let grow = "function() local s = 'x' while true do s = s .. s end end";
    let megabyte = "local s = 'x' for i = 1, 20 do s = s .. s end";
    for (script, reason) in [
        (format!("pcall({grow})"), "bytes of memory"),
        (format!("coroutine.resume(coroutine.create({grow}))"), "bytes of memory"),
        ("pcall(string.rep, 'x', 2^40)".to_owned(), "bytes of memory"),
        ("local t = {} t[1] = t return t".to_owned(), "reached lua stack limit"),
        (format!("{megabyte} for i = 1, 30 do s = {{s, s}} end return s"), "reply exceeds"),
        (
            format!(
                "{megabyte} local t = {{}} for i = 1, 99 do t[i] = s end redis.pcall(unpack(t))"
            ),
            "command of the script exceeds",
        ),
    ] {
        assert_stopped(&mut raw, &script, reason).await;
    }
}

#[tokio::test]
async fn the_sandbox_refuses_unsafe_functions_and_keeps_scripts_apart() {
    let (_listening, mut raw) = serve(server(None)).await;
    let absent = "io os debug package require module load loadstring loadfile dofile getfenv setfenv newproxy";
    let mut cases: Vec<_> =
        absent.split(' ').map(|name| (format!("return {name}"), "nonexistent global")).collect();
    let others = [
        ("return string.dump(type)", "attempt to call field 'dump'"),
        ("\x1bLua", "unexpected symbol"),
        ("unpack({}, 0, 2^31 - 1)", "too many results"),
        ("table.insert({}, -2^31, 1)", "position out of bounds"),
        ("return string.rep('', 2^31 - 1)", "$0\r\n"),
        ("string.find('', ('a*'):rep(9999))", "pattern too complex"),
        ("local function f() string.gsub('a', 'a', f) end f()", "stack overflow"),
        ("error({})", "-ERR unknown error"),
        ("cjson.encode_number_precision(1) KEYS[1] = 1", "$-1"),
        ("return cjson.encode({0.25, #KEYS})", "[0.25,0]"),
    ];
    cases.extend(others.map(|(script, expected)| (script.to_owned(), expected)));
    cases.push((" ".repeat((1 << 20) + 1), "a script is limited"));
    cases.push((format!("return 1{}", " or 1".repeat(10_001)), "at most 10000 times"));
    for (script, expected) in cases {
        let reply = raw.replies_to(&eval(&script, &[])).await;
        assert!(reply.contains(expected), "{}: {reply}", script.trim());
    }
}

#[test]
fn an_interrupted_script_takes_effect_once() {
    with_inline_scripts(async {
        let (_listening, mut raw) = serve(server(None)).await;
        let interruptions = [
            "",
            "for i = 1, 1e7 do end",
            "assert(pcall(function() return ('x'):rep(2^21) end))",
            "for i = 1, 600 do redis.pcall('GET', 'other') end",
            "redis.log(redis.LOG_DEBUG, 'x')",
            "assert(#redis.call('KEYS', 'k') == 1)",
        ];
        for (count, interruption) in (1..).zip(interruptions) {
            let script =
                format!("local count = redis.call('INCR', 'k') {interruption} return count");
            let requests = format!("MULTI\r\nINCR before\r\n{}EXEC\r\n", eval(&script, &["k"]));
            let expected = format!("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:{count}\r\n:{count}\r\n");
            assert_eq!(raw.replies_to(&requests).await, expected, "{interruption}");
        }
        let keyless = eval("return redis.call('INCR', 'k')", &[]);
        assert_eq!(raw.replies_to(&(keyless + "DEL k\r\n")).await, ":7\r\n:1\r\n");
        assert_stopped(&mut raw, "pcall(string.rep, 'x', 2^40)", "bytes of memory").await;
    });
}

#[test]
fn a_long_script_stalls_no_other_client_and_can_be_killed() {
    with_inline_scripts(kill_a_long_script());
}

async fn kill_a_long_script() {
    let (listening, mut busy) = serve(server(None)).await;
    let mut other = Raw::connect(&listening).await;
    busy.send(eval("redis.call('SET', KEYS[1], 1) while true do end", &["k"])).await;
    let killing = format!("{}SCRIPT KILL\r\n", eval("return redis.call('EXISTS', 'b')", &[]));
    let killed = async { while other.replies_to(&killing).await != ":0\r\n+OK\r\n" {} };
    timeout(SOON, killed).await.unwrap();
    busy.expect("-ERR Script killed by user with SCRIPT KILL; nothing was changed\r\n").await;
    assert_eq!(other.replies_to("DEL k\r\n").await, ":0\r\n");
}

#[tokio::test]
async fn a_pipelined_script_that_is_killed_does_not_run_again() {
    let (listening, mut busy) = serve(server(None)).await;
    let mut other = Raw::connect(&listening).await;
    let endless = "redis.call('INCR', KEYS[1]) while true do end";
    busy.assert_reply("SELECT 1\r\n", "+OK\r\n").await;
    // `SCRIPT KILL` would also stop the compilation of a new script.
    other.replies_to(&array(&["SCRIPT", "LOAD", endless])).await;
    busy.send(format!("INCR k\r\n{}INCR k\r\n", eval(endless, &["k"]))).await;
    let killed = async { while other.replies_to("SCRIPT KILL\r\n").await != "+OK\r\n" {} };
    timeout(SOON, killed).await.unwrap();
    busy.expect(":1\r\n-ERR Script killed by user with SCRIPT KILL; nothing was changed\r\n:2\r\n")
        .await;
}

#[test]
fn only_the_reply_of_a_script_counts_as_an_error() {
    with_inline_scripts(async {
        let directory = tempfile::tempdir().unwrap();
        let node = node_in(directory.path()).await;
        let (_listening, mut raw) = serve(entity_server(node.clone())).await;
        // The first two scripts start again: one for its undeclared key, and one on a thread of its own.
        for (script, expected) in [
            ("return redis.call('SET', 's', 'x')", ""),
            ("redis.pcall('LLEN', 's') return redis.call('KEYS', '*')", ""),
            ("return redis.call('LLEN', 's')", "errorstat_WRONGTYPE:count=1"),
            ("return redis.error_reply('MY own')", "errorstat_MY:count=1"),
        ] {
            let requests = format!("CONFIG RESETSTAT\r\n{}INFO errorstats\r\n", eval(script, &[]));
            let replies = raw.replies_to(&requests).await;
            let counts: String =
                replies.lines().filter(|it| it.starts_with("errorstat_")).collect();
            assert_eq!(counts, expected, "{script}");
        }
        node.shutdown().await;
    });
}

#[tokio::test]
async fn slow_pipelined_scripts_each_take_effect_once() {
    let (_listening, mut raw) = serve(server(None)).await;
    let slow = "local function now() return redis.call('INFO', 'server'):match('time_usec:(%d+)') / 1e6 end \
        local finish = now() + 0.11 while now() < finish do end return redis.call('INCR', KEYS[1])";
    let requests = format!("SELECT 1\r\n{}INCR k\r\n", eval(slow, &["k"]).repeat(2));
    assert_eq!(raw.replies_to(&requests).await, "+OK\r\n:1\r\n:2\r\n:3\r\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn scripts_that_discover_each_others_keys_are_atomic_and_publish_once() {
    const ROUNDS: usize = 20;
    let directory = tempfile::tempdir().unwrap();
    let node = node_in(directory.path()).await;
    let (listening, mut raw) = serve(entity_server(node.clone())).await;
    raw.assert_reply("SUBSCRIBE c\r\n", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n").await;
    let script = "redis.call('PUBLISH', 'c', 'x') \
        return redis.call('INCR', KEYS[1]) - redis.call('INCR', KEYS[1] == 'a' and 'b' or 'a')";
    let listening = &listening;
    let clients = ["a", "b", "a", "b"].map(|key| async move {
        let mut raw = Raw::connect(listening).await;
        let replies = raw.replies_to(&eval(script, &[key]).repeat(ROUNDS)).await;
        assert_eq!(replies, ":0\r\n".repeat(ROUNDS));
    });
    join_all(clients).await;
    let mut other = Raw::connect(listening).await;
    assert_eq!(other.replies_to("INCRBY a 0\r\nPUBLISH c y\r\n").await, ":80\r\n:1\r\n");
    let message = |text| array(&["message", "c", text]);
    raw.expect(message("x").repeat(4 * ROUNDS) + &message("y")).await;
    node.shutdown().await;
}

#[tokio::test]
async fn a_script_scans_its_own_writes() {
    let (_listening, mut raw) = serve(server(None)).await;
    let script = "redis.call('DEL', 'a1') redis.call('SET', 'a3', 1) redis.call('HSET', 'a4', 'f', 1) \
        local cursor, keys = '0', {} \
        repeat \
            local page = redis.call('SCAN', cursor, 'MATCH', 'a*', 'TYPE', 'string') \
            cursor = page[1] \
            for _, key in ipairs(page[2]) do table.insert(keys, key) end \
        until cursor == '0' \
        return table.concat(keys, ' ')";
    for database in [0, 1] {
        let requests =
            format!("SELECT {database}\r\nMSET a1 1 a2 2 b 3\r\n{}", eval(script, &[""]));
        assert_eq!(raw.replies_to(&requests).await, "+OK\r\n+OK\r\n$5\r\na2 a3\r\n");
    }
}

#[tokio::test]
async fn the_read_only_password_and_the_setting_restrict_scripts() {
    let mut restricted = server(None);
    restricted.users =
        Passwords { full: Some("all".into()), read_only: Some("some".into()) }.into();
    let (_listening, mut raw) = serve(restricted).await;
    let (read, write) = (
        eval("return redis.call('EXISTS', 'k')", &["k"]),
        eval("redis.call('SET', 'k', 1)", &["k"]),
    );
    for database in [0, 1] {
        let requests = format!(
            "AUTH some\r\nSELECT {database}\r\n{write}{write}MULTI\r\n{write}EXEC\r\n{read}"
        );
        let replies = raw.replies_to(&requests).await;
        assert_eq!(replies.matches("Write commands are not allowed").count(), 3, "{replies}");
        assert!(replies.ends_with(":0\r\n"), "{replies}");
    }
    assert!(raw.replies_to("SCRIPT FLUSH\r\n").await.starts_with("-NOPERM"));

    let mut server = server(None);
    server.scripts.is_enabled = false;
    let (_listening, mut raw) = serve(server).await;
    let replies = raw.replies_to(&format!("{read}SCRIPT LOAD ''\r\n")).await;
    assert_eq!(replies.matches("-ERR scripts are switched off").count(), 2, "{replies}");
}

#[tokio::test(flavor = "multi_thread")]
async fn scripts_work_through_any_node() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = start_two_nodes(directory.path(), Quorum { n: 1, w: 1, r: 1 }).await;
    let serve_node = |node: &Kvs| serve(entity_server(node.clone()));
    let (_first, mut first) = serve_node(&nodes[0]).await;
    wait_for_owners(&mut first).await;
    let script = "return redis.call('INCR', ARGV[1]) + redis.call('INCR', ARGV[2])";
    let digest = digest(script);
    first.assert_reply(array(&["SCRIPT", "LOAD", script]), format!("$40\r\n{digest}\r\n")).await;
    let add = async |raw: &mut Raw, sum: u8| {
        for n in 0..GROUPS {
            let replies =
                raw.replies_to(&format!("EVALSHA {digest} 0 {{{n}}}a {{{n}}}b\r\n")).await;
            assert_eq!(replies, format!(":{sum}\r\n"), "{n}");
        }
    };
    // The other node has no Redis server yet.
    add(&mut first, 2).await;
    let (_second, mut second) = serve_node(&nodes[1]).await;
    add(&mut second, 4).await;

    let across = eval("for n = 0, 19 do redis.pcall('DEL', '{' .. n .. '}a') end", &[]);
    assert_eq!(second.replies_to(&across).await, "$-1\r\n");
    add(&mut second, 4).await;
    let in_database = format!("SELECT 1\r\nEVALSHA {digest} 0 x y\r\n");
    assert_eq!(first.replies_to(&in_database).await, "+OK\r\n:2\r\n");
    assert_eq!(second.replies_to(&in_database).await, "+OK\r\n:4\r\n");

    assert_eq!(futures_util::StreamExt::count(nodes[0].keys("")).await, 0);
    let listed = first.replies_to("SELECT 0\r\nRING.KEYS \"\"\r\n").await;
    assert_eq!(listed, "+OK\r\n*2\r\n:0\r\n*0\r\n");
    assert_eq!(first.replies_to("SCRIPT FLUSH\r\n").await, "+OK\r\n");
    assert_eq!(second.replies_to(&format!("SCRIPT EXISTS {digest}\r\n")).await, "*1\r\n:0\r\n");
    join_all(nodes.iter().map(Kvs::shutdown)).await;
}
