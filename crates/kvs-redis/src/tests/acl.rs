//! Tests the replies of `ACL`.

use std::collections::BTreeMap;

use super::*;

/// The SHA-256 of `pw`.
const HASH: &str = "30c952fab122c3f9759f02a6d95c3758b246b4fee239957b2d4fee46e26170c4";

#[tokio::test]
async fn a_connection_waits_until_a_new_node_has_read_the_users() {
    let server = server(None);
    let users = server.users.clone();
    users.forget_for_test();
    let (listening, mut refused) = start_connected(server).await;
    let refusal =
        "-UNAVAILABLE not applied: this node hasn't read the users from the ring yet; retry\r\n";
    refused.expect_last(refusal).await;

    let mut waiting = Raw::connect(&listening).await;
    users.set_for_test("app", "on >pw");
    waiting.assert_reply("GET a\r\n", "$-1\r\n").await;
}

#[tokio::test]
async fn users_are_created_described_and_removed() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    let described = format!(
        "*14 $5 flags *2 $2 on $16 sanitize-payload $9 passwords *1 $64 {HASH} $8 commands $18 -@all +@read -keys $4 keys $6 ~app:* \
         $8 channels $0  $9 selectors *0 $9 databases $6 home=2"
    );
    let create = format!("ACL SETUSER app on #{HASH} ~app:* home=2 +@read -KEYS");
    let listed = format!("user app on #{HASH} ~app:* resetchannels home=2 -@all +@read -keys");
    for (request, expected) in [
        (create.as_str(), "+OK"),
        (
            "ACL SETUSER app off +client|nosuch",
            "-ERR Error in ACL SETUSER modifier '+client|nosuch': Unknown command",
        ),
        ("ACL GETUSER app", described.as_str()),
        ("ACL GETUSER nobody", "$-1"),
        ("ACL LIST", listed.as_str()),
        ("ACL LIST", "user default on nopass ~* &* +@all"),
        ("ACL USERS", "*2 $3 app $7 default"),
        ("ACL WHOAMI", "$7 default"),
        ("ACL DRYRUN app GET app:1", "+OK"),
        ("ACL DRYRUN app GET other", "User app has no permissions to access the 'other' key"),
        ("ACL DRYRUN app SET app:1 1", "User app has no permissions to run the 'set' command"),
        ("ACL CAT", "*22 $8 keyspace $4 read $5 write"),
        ("ACL CAT dangerous", " acl|setuser "),
        ("ACL CAT nosuch", "-ERR Unknown category 'nosuch'"),
        ("ACL GENPASS", "$64 "),
        ("ACL GENPASS 5", "$2 "),
        ("ACL GENPASS 0", "-ERR ACL GENPASS argument must be"),
        ("ACL HELP", "+SETUSER username"),
        ("ACL GETUSER", "-ERR wrong number of arguments for 'acl|getuser' command"),
        ("ACL SETUSER default off", "the last admin"),
        ("ACL DELUSER app default", "-ERR The 'default' user cannot be removed"),
        ("ACL DELUSER app nobody", ":1"),
    ] {
        let reply = raw.replies_to(&format!("{request}\r\n")).await.replace("\r\n", " ");
        assert!(reply.contains(expected), "{request}: {reply}");
    }
}

#[tokio::test]
async fn a_listed_user_with_a_salted_password_can_be_created_on_another_server() {
    let (one, other) = (start(server(None)).await, start(server(None)).await);
    let mut raw = Raw::connect(&one).await;
    let listed = raw.replies_to("ACL SETUSER app on >pw ~* +@read\r\nACL LIST\r\n").await;
    assert!(!listed.contains(HASH), "{listed}");
    let user = listed.lines().find_map(|line| line.strip_prefix("user app ")).unwrap();
    let requests = format!("ACL SETUSER app {user}\r\nAUTH app pw\r\nACL WHOAMI\r\n");
    assert_eq!(
        Raw::connect(&other).await.replies_to(&requests).await,
        "+OK\r\n+OK\r\n$3\r\napp\r\n"
    );
}

#[tokio::test]
async fn rules_may_name_every_command_of_redis() {
    let Some(redis) = Redis::start().await else { return };
    let mut theirs = resp2(redis.address).await;
    let names: Vec<String> =
        redis::cmd("COMMAND").arg("LIST").query_async(&mut theirs).await.unwrap();
    assert!(names.len() > 350, "{names:?}");
    let rules = String::from_iter(names.iter().map(|name| format!(" -{name}")));
    let listening = start(server(None)).await;
    let reply =
        Raw::connect(&listening).await.replies_to(&format!("ACL SETUSER app{rules}\r\n")).await;
    assert_eq!(reply, "+OK\r\n");
}

#[tokio::test]
async fn the_log_has_the_entries_of_redis() {
    const REFUSED: &str = "AUTH app guess\r\nAUTH app pw\r\nGET b\r\nCOPY read b\r\nSET a 1\r\nCONFIG GET save\r\n\
        PUBLISH d 1\r\nMULTI\r\nGET c\r\nEXEC\r\nEVAL \"return redis.call('GET', 'z')\" 0\r\n";
    const EXPECTED: [&str; 7] = [
        "1 key lua z app",
        "1 key multi c app",
        "1 channel toplevel d app",
        "1 command toplevel config|get app",
        "1 command toplevel set app",
        "2 key toplevel b app",
        "1 auth toplevel AUTH app",
    ];
    let (listening, redis) = (start(server(None)).await, Redis::start().await);
    let addresses = [listening.address().to_string()].into_iter();
    for address in addresses.chain(redis.as_ref().map(|redis| redis.address.to_string())) {
        let connect = async || Raw(TcpStream::connect(address.as_str()).await.unwrap());
        let mut admin = connect().await;
        admin.replies_to("ACL SETUSER app on >pw ~a* %R~read &c +@all -set -config|get\r\n").await;
        connect().await.replies_to(REFUSED).await;
        let mut typed = client(&format!("redis://{address}")).await.unwrap();
        let entries: Vec<BTreeMap<String, String>> =
            redis::cmd("ACL").arg("LOG").query_async(&mut typed).await.unwrap();
        let fields = ["count", "reason", "context", "object", "username"];
        let found = entries.iter().map(|entry| fields.map(|field| entry[field].as_str()).join(" "));
        assert_eq!(Vec::from_iter(found), EXPECTED);
        assert!(
            entries[1]["client-info"].contains(" addr=127.")
                && entries[1]["age-seconds"].parse::<f64>().is_ok()
        );
        let number = |index: usize, field: &str| entries[index][field].parse::<u64>().unwrap();
        assert_eq!([0, 5, 6].map(|index| number(index, "entry-id")), [6, 1, 0]);
        assert!(number(5, "timestamp-created") <= number(5, "timestamp-last-updated"));
        let info = admin.replies_to("INFO stats\r\n").await;
        for total in ["auth:1", "cmd:2", "key:4", "channel:1"] {
            assert!(info.contains(&format!("acl_access_denied_{total}\r\n")), "{total}: {info}");
        }
        assert!(admin.replies_to("ACL LOG 2\r\n").await.starts_with("*2\r\n"));
        let replies =
            admin.replies_to("ACL LOG -1\r\nACL LOG x\r\nACL LOG RESET\r\nACL LOG\r\n").await;
        assert_eq!(replies, "*0\r\n-ERR value is not an integer or out of range\r\n+OK\r\n*0\r\n");
    }
}
