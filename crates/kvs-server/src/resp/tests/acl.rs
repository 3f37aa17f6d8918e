//! Tests the replies of `ACL`.

use super::*;

/// The SHA-256 of `pw`.
const HASH: &str = "30c952fab122c3f9759f02a6d95c3758b246b4fee239957b2d4fee46e26170c4";

#[tokio::test]
async fn users_are_created_described_and_removed() {
    let listening = start(server(None)).await;
    let mut raw = Raw::connect(&listening).await;
    let described = format!(
        "*14 $5 flags *1 $2 on $9 passwords *1 $64 {HASH} $8 commands $18 -@all +@read -keys $4 keys $6 ~app:* \
         $8 channels $0  $9 selectors *0 $9 databases $6 home=2"
    );
    let listed = format!("user app on #{HASH} ~app:* resetchannels home=2 -@all +@read -keys");
    for (request, expected) in [
        ("ACL SETUSER app on >pw ~app:* home=2 +@read -KEYS", "+OK"),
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
        ("ACL DRYRUN app GET other", "No permissions to access a key"),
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
