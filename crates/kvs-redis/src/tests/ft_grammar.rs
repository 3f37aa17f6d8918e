//! Parameters, quotation marks and infinite bounds in `FT.SEARCH`.

use redis::cmd;

use super::*;

/// Returns the sorted names of the clubs that match `query` when `$p` is `parameter`.
async fn found(
    redis: &mut MultiplexedConnection,
    query: &str,
    parameter: &str,
) -> RedisResult<String> {
    let mut search = cmd("FT.SEARCH");
    search.arg(&["clubs", query, "NOCONTENT", "PARAMS", "2", "p", parameter, "DIALECT", "2"]);
    let reply: Vec<redis::Value> = search.query_async(redis).await?;
    let names = reply.into_iter().skip(1).map(|name| String::from_redis_value(name).unwrap());
    let mut names: Vec<_> = names.collect();
    names.sort();
    Ok(names.concat())
}

#[tokio::test]
async fn queries_follow_dialect_2() {
    let (listening, mut raw) = start_connected(server(None)).await;
    let created = raw
        .replies_to(
            "HSET a name Hamburg league \"first division\" form -2\r\n\
             HSET b name Porto league primeira form 4\r\n\
             HSET c name \"Real Madrid\" league $p form 6\r\n\
             HSET d name \"Madrid Real t Hooft M gladbach\" league \"la liga\" form 8\r\n\
             FT.CREATE clubs SCHEMA name TEXT league TAG form NUMERIC\r\n",
        )
        .await;
    assert!(created.ends_with("+OK\r\n"), "{created}");
    let redis = &mut resp2(listening.address()).await;
    for (query, parameter, expected) in [
        ("$p*", "ham", "a"),
        ("@name:$p*", "ham", "a"),
        ("*$p", "burg", "a"),
        ("*$p*", "mbu", "a"),
        ("$p*", "h?m", ""),
        ("w'$p'", "h?m*", "a"),
        ("w\"h?m*\"", "", "a"),
        ("%$p%", "parto", "b"),
        ("hamburg=>{$weight: $p}", "2", "a"),
        ("@league:{$p*}", "first d", "a"),
        ("@league:{*$p | *eira}", "liga", "bd"),
        ("@league:{\\$p}", "primeira", "c"),
        ("\"ham\"*", "", "a"),
        ("*'burg'", "", "a"),
        ("*\"mbu\"*", "", "a"),
        ("@league:{\"first d\"*}", "", "a"),
        ("@league:{*\"a liga\"}", "", "d"),
        ("'real madrid'", "", "c"),
        ("@name:'madrid real'", "", "d"),
        ("@league:{'la liga' | primeira}", "", "bd"),
        ("'t Hooft M'gladbach", "", "d"),
        ("@form:[-$p +$p]", "4", "ab"),
        ("@form:[(-$p ($p]", "2", ""),
        ("@form<=-$p", "2", "a"),
        ("@form:[+inf +inf]", "", ""),
        ("@form:[-inf -inf]", "", ""),
        ("@form:[5 -inf]", "", ""),
        ("@form:[$p 5]", "inf", ""),
        ("@form:inf", "", ""),
        ("@form<inf", "", "abcd"),
        ("@form:[(-inf (+inf]", "", "abcd"),
    ] {
        assert_eq!(found(redis, query, parameter).await.unwrap(), expected, "{query}");
    }
    for (query, parameter) in [("$q*", "ham"), ("h*$p", "burg"), ("@league:{$p*}", "f?rst")] {
        let error = found(redis, query, parameter).await.unwrap_err();
        assert_eq!(error.code(), Some("Syntax"), "{query}: {error}");
    }
}
