//! The table of `/v1` routes, from which the router and the OpenAPI document are built.

#[cfg(feature = "search")]
use super::api::indexes;
use super::api::{
    archives, boards, export, feed_entries, feeds, files, hashes, jobs, leaderboards, lists, names,
    records, registers, ring, sets, sorted, streams, tables, timelines, zsets,
};
use super::events;
use super::route::{Parameter, Route};

const LIMIT: Parameter = ("limit", "integer", "page size; default 100, maximum 10,000");
const AFTER: Parameter = (
    "after",
    "string",
    "the `next` cursor of the previous page; keep the other parameters unchanged",
);
const STRINGS: Parameter =
    ("strings", "boolean", "returns members of any type as strings, in the form that a path takes");
const DESCENDING: Parameter = ("descending", "boolean", "reverses the order");
const PREFIX: Parameter = ("prefix", "string", "only names with this prefix");
const TYPED: Parameter = (
    "typed",
    "boolean",
    "the value is a typed string, as stored by `kvs put` and applications; otherwise plain bytes",
);

/// Returns all routes. A test runs their examples in this order, so an example may depend on earlier ones.
pub(super) fn routes() -> Vec<Route> {
    let routes = [
        ring_and_record_routes(),
        entity_routes(),
        feed_entries::routes(),
        boards::routes(),
        events::routes(),
        timelines::routes(),
        search_routes(),
        export::routes(),
        file_routes(),
        job_routes(),
    ];
    routes.into_iter().flatten().collect()
}

fn ring_and_record_routes() -> Vec<Route> {
    vec![
        Route::put(
            "/v1/ring/quorum",
            "Changes the quorum N,W,R and rebalances data to the new replica count",
            ring::set_quorum,
        )
        .example_body(r#"{"quorum":"3,2,2"}"#),
        Route::delete(
            "/v1/ring/members/{member}",
            "Decommissions a member, given by name or ID, after moving its data to the other nodes",
            ring::leave,
        )
        .with(&[
            ("gone", "boolean", "the member is permanently lost: remove it immediately and rebuild its replicas"),
            ("accept_loss", "boolean", "confirms that data held only by this member may be lost"),
        ])
        .example_url("/v1/ring/members/n3"),
        Route::put(
            "/v1/ring/members/{member}",
            "Changes a member's weight or zone and rebalances data",
            ring::place,
        )
        .example_url("/v1/ring/members/n2")
        .example_body(r#"{"weight":200,"zone":"cellar"}"#),
        Route::delete("/v1/ring/moving", "Cancels the rebalance in progress", ring::cancel),
        Route::post("/v1/ring/upgrade", "Raises the feature level after the last node was upgraded", ring::upgrade)
            .example_response(204, ""),
        Route::get(
            "/v1/ring/plan",
            "Dry run: reports how much data a leave, a change of weight or zone, or a quorum change would move",
            ring::plan,
        )
        .with(&[
            ("leave", "string", "name or ID of the member to decommission"),
            ("quorum", "string", "the new quorum N,W,R, e.g. 3,2,2"),
            ("place", "string", "name or ID of the member whose weight or zone changes"),
            ("weight", "integer", "the member's new weight; a node's default is 100"),
            ("zone", "string", "the member's new zone"),
        ])
        .example_url("/v1/ring/plan?leave=n3")
        .example_response(200, r#"{"moving":683,"buckets":1024,"copies":683,"bytes":71303168,"members":[{"name":"n1","id":"550e8400-e29b-41d4-a716-446655440000","buckets":683,"then":1024,"gets":341}]}"#),
        Route::get("/v1/ring", "Returns this node's view of the ring and its members", ring::status),
        Route::put("/v1/records/{key}", "Sets a record", records::put)
            .with(&[
                TYPED,
                ("for", "string", "TTL of the record, e.g. 30s, 12h or 7d"),
            ])
            .example_url("/v1/records/greeting")
            .example_body("hello"),
        Route::get("/v1/records/{key}", "Returns a record; the kvs-expires-in header has its TTL in seconds, if any", records::get)
            .with(&[TYPED])
            .example_url("/v1/records/greeting")
            .example_response(200, "hello"),
        Route::delete(
            "/v1/records/{key}",
            "Deletes a record if it exists",
            records::delete,
        )
        .example_url("/v1/records/greeting"),
        Route::put(
            "/v1/registers/{register}",
            "Sets a register (a string key on the Redis port)",
            registers::put,
        )
        .with(&[
            ("for", "string", "TTL of the value, e.g. 30s, 12h or 7d"),
            ("keep_expiry", "boolean", "keeps the TTL of the previous value"),
        ])
        .conditional()
        .example_url("/v1/registers/visitors")
        .example_body("41"),
        Route::get("/v1/registers/{register}", "Returns the value of a register; the kvs-expires-in header has its TTL in seconds, if any", registers::get)
            .example_url("/v1/registers/visitors")
            .example_response(200, "41"),
        Route::delete("/v1/registers/{register}", "Deletes a register", registers::delete)
            .example_url("/v1/registers/visitors"),
    ]
}

fn entity_routes() -> Vec<Route> {
    vec![
        Route::post("/v1/hashes/{hash}", "Sets fields of a hash and returns how many are new", hashes::put_all)
            .example_url("/v1/hashes/player%2F7")
            .example_body(r#"{"name":"Saka","goals":"58"}"#)
            .example_response(200, r#"{"added":2}"#),
        Route::put("/v1/hashes/{hash}/{field}", "Sets a field to the body and returns whether it is new", hashes::put)
            .example_url("/v1/hashes/player%2F7/goals")
            .example_body("59")
            .example_response(200, r#"{"added":false}"#),
        Route::get("/v1/hashes/{hash}/{field}", "Returns the value of a field", hashes::get)
            .example_url("/v1/hashes/player%2F7/goals")
            .example_response(200, "59"),
        Route::delete("/v1/hashes/{hash}/{field}", "Removes a field", hashes::remove)
            .example_url("/v1/hashes/player%2F7/goals"),
        Route::get("/v1/hashes/{hash}", "Returns a page of fields and values, unordered", hashes::list)
            .with(&[("from", "integer", "the `next` cursor of the previous page"), LIMIT])
            .example_url("/v1/hashes/player%2F7")
            .example_response(200, r#"{"fields":[{"field":"name","value":"Saka"}],"next":null}"#),
        Route::delete("/v1/hashes/{hash}", "Deletes a hash", hashes::clear)
            .example_url("/v1/hashes/player%2F7"),
        Route::post("/v1/lists/{list}", "Appends an element to a Redis list and returns the new length", lists::push)
            .with(&[("front", "boolean", "prepends the element instead")])
            .idempotent()
            .example_url("/v1/lists/jobs")
            .example_body("resize")
            .example_response(200, r#"{"len":1}"#),
        Route::get("/v1/lists/{list}", "Returns a page of elements, from the front", lists::list)
            .with(&[("from", "integer", "the index to start at; the first is 0"), LIMIT])
            .example_url("/v1/lists/jobs")
            .example_response(200, r#"{"elements":[{"index":0,"element":"resize"}],"next":null}"#),
        Route::delete("/v1/lists/{list}/{element}", "Removes the first occurrence of an element", lists::remove)
            .example_url("/v1/lists/jobs/resize"),
        Route::put("/v1/sets/{set}/{member}", "Adds a member to a Redis set and returns whether it is new", sets::put)
            .example_url("/v1/sets/online/ann")
            .example_response(200, r#"{"added":true}"#),
        Route::get("/v1/sets/{set}", "Returns a page of members, in no particular order", sets::list)
            .with(&[("from", "integer", "the `next` cursor of the previous page"), LIMIT])
            .example_url("/v1/sets/online")
            .example_response(200, r#"{"members":["ann"],"next":null}"#),
        Route::delete("/v1/sets/{set}/{member}", "Removes a member", sets::remove)
            .example_url("/v1/sets/online/ann"),
        Route::put("/v1/zsets/{zset}/{member}", "Sets a score in a Redis sorted set and returns whether the member is new", zsets::put)
            .example_url("/v1/zsets/sprints/ann")
            .example_body(r#"{"score":61.5}"#)
            .example_response(200, r#"{"added":true}"#),
        Route::get("/v1/zsets/{zset}", "Returns a page of members, from the lowest score", zsets::list)
            .with(&[("from", "integer", "the rank to start at; the first is 0"), LIMIT])
            .example_url("/v1/zsets/sprints")
            .example_response(200, r#"{"members":[{"rank":0,"member":"ann","score":61.5}],"next":null}"#),
        Route::delete("/v1/zsets/{zset}/{member}", "Removes a member", zsets::remove)
            .example_url("/v1/zsets/sprints/ann"),
        Route::post("/v1/streams/{stream}", "Appends an entry to a Redis stream and returns its ID", streams::add)
            .with(&[("id", "string", "the entry's ID, which must exceed the stream's last one; by default it is taken from the clock")])
            .example_url("/v1/streams/orders?id=1-0")
            .example_body(r#"{"fields":[["item","scarf"]]}"#)
            .example_response(201, r#"{"id":"1-0"}"#),
        Route::get("/v1/streams/{stream}", "Returns a page of entries, newest first", streams::list)
            .with(&[("from", "string", "the ID to start at"), LIMIT])
            .example_url("/v1/streams/orders")
            .example_response(200, r#"{"entries":[{"id":"1-0","fields":[["item","scarf"]]}],"next":null}"#),
        Route::put("/v1/streams/{stream}/groups/{group}", "Creates a consumer group and returns whether it is new", streams::create_group)
            .with(&[("after", "string", "the ID after which the group starts reading; by default the stream's last one")])
            .example_url("/v1/streams/orders/groups/packers?after=0")
            .example_response(200, r#"{"added":true}"#),
        Route::get("/v1/streams/{stream}/groups/{group}", "Returns the consumers of a group", streams::group)
            .example_url("/v1/streams/orders/groups/packers")
            .example_response(200, r#"{"consumers":[]}"#),
        Route::get("/v1/streams/{stream}/info", "Returns a stream's length and consumer groups", streams::info)
            .example_url("/v1/streams/orders/info")
            .example_response(200, r#"{"len":1,"last_id":"1-0","entries_added":1,"groups":[{"name":"packers","consumers":0,"pending":0,"last_delivered_id":"0-0","lag":1}]}"#),
        Route::delete("/v1/streams/{stream}/entries/{id}", "Deletes an entry", streams::remove)
            .example_url("/v1/streams/orders/entries/1-0"),
        Route::post("/v1/feeds/{feed}", "Appends an entry and returns its ID", feeds::add)
            .with(&[
                ("key", "string", "the entry's key; if an entry has it, the status is 200 and nothing changes"),
                ("if_head", "integer", "fails with 409 unless this is the last ID that the feed has assigned; 0 for a new feed"),
            ])
            .idempotent()
            .example_url("/v1/feeds/match%2F7")
            .example_body("12' Saka")
            .example_response(201, r#"{"eid":1}"#),
        Route::get("/v1/feeds/{feed}", "Returns a page of entries, newest first", feeds::list)
            .with(&[("from", "integer", "ID of the first entry to return"), LIMIT])
            .example_url("/v1/feeds/match%2F7?limit=10")
            .example_response(200, r#"{"entries":[{"eid":1,"value":"12' Saka"}],"next":null}"#),
        Route::get("/v1/feeds/{feed}/text", "Streams all entries as lines of text, newest first", feeds::text)
            .transfer()
            .example_url("/v1/feeds/match%2F7/text")
            .example_response(200, "1\t12' Saka\n"),
        Route::get("/v1/feeds/{feed}/{eid}", "Returns an entry", feeds::get)
            .example_url("/v1/feeds/match%2F7/1")
            .example_response(200, r#"{"eid":1,"value":"12' Saka"}"#),
        Route::delete("/v1/feeds/{feed}/{eid}", "Removes an entry", feeds::remove)
            .example_url("/v1/feeds/match%2F7/1"),
        Route::put("/v1/sorted/{set}/{element}", "Adds an element to a sorted set", sorted::insert)
            .example_url("/v1/sorted/teams/Arsenal")
            .example_response(200, r#"{"added":true}"#),
        Route::get("/v1/sorted/{set}", "Returns a page of elements in order", sorted::list)
            .with(&[("after", "string", "starts after this element"), DESCENDING, LIMIT, STRINGS])
            .example_url("/v1/sorted/teams")
            .example_response(200, r#"{"elements":["Arsenal"],"more":false}"#),
        Route::delete("/v1/sorted/{set}/{element}", "Removes an element", sorted::remove)
            .example_url("/v1/sorted/teams/Arsenal"),
        Route::put("/v1/leaderboards/{board}/{member}", "Sets the score of a member and returns the previous score", leaderboards::set)
            .idempotent()
            .example_url("/v1/leaderboards/cup/ann")
            .example_body(r#"{"score":40}"#)
            .example_response(200, r#"{"before":null}"#),
        Route::post("/v1/leaderboards/{board}/{member}", "Adds to the score of a member and returns the new score", leaderboards::add)
            .idempotent()
            .example_url("/v1/leaderboards/cup/ann")
            .example_body(r#"{"delta":2}"#)
            .example_response(200, r#"{"score":42.0}"#),
        Route::get("/v1/leaderboards/{board}", "Returns a page of standings, highest score first", leaderboards::list)
            .with(&[("from", "integer", "starts at this rank"), LIMIT, STRINGS])
            .example_url("/v1/leaderboards/cup?limit=3")
            .example_response(200, r#"{"standings":[{"rank":1,"member":"ann","score":42.0}],"next":null}"#),
        Route::get("/v1/leaderboards/{board}/{member}", "Returns a member and its neighbours", leaderboards::get)
            .with(&[("around", "integer", "number of neighbours on each side; default 2")])
            .example_url("/v1/leaderboards/cup/ann")
            .example_response(200, r#"{"standings":[{"rank":1,"member":"ann","score":42.0}]}"#),
        Route::delete("/v1/leaderboards/{board}/{member}", "Removes a member", leaderboards::remove)
            .example_url("/v1/leaderboards/cup/ann"),
        Route::put("/v1/tables/{table}", "Creates a table with these indexes, or adds the missing ones", tables::create)
            .example_url("/v1/tables/players")
            .example_body(r#"{"key":["id"],"indexes":[["team","goals"]],"unique":[["name"]]}"#),
        Route::put("/v1/tables/{table}/records/{key}", "Writes a record and returns whether its key is new", tables::put)
            .example_url("/v1/tables/players/records/7")
            .example_body(r#"{"id":7,"name":"Saka","team":"Arsenal","goals":58}"#)
            .example_response(201, r#"{"added":true}"#),
        Route::get("/v1/tables/{table}", "Returns the indexes and the record count per schema version", tables::info)
            .example_url("/v1/tables/players"),
        Route::get("/v1/tables/{table}/records", "Returns a page of records, in index order or key order", tables::find)
            .with(&[
                ("by", "string", "the fields of the index to use, e.g. team,goals"),
                ("equal", "string", "value of the next index field; repeatable"),
                ("from", "string", "inclusive lower bound of the first field without `equal`"),
                ("to", "string", "inclusive upper bound of that field"),
                DESCENDING,
                AFTER,
                LIMIT,
            ])
            .repeatable("equal")
            .example_url("/v1/tables/players/records?by=team,goals&equal=Arsenal&from=50")
            .example_response(200, r#"{"records":[{"key":7,"record":{"id":7,"name":"Saka","team":"Arsenal","goals":58}}],"more":false,"next":null}"#),
        Route::get("/v1/tables/{table}/records/{key}", "Returns a record", tables::get)
            .example_url("/v1/tables/players/records/7")
            .example_response(200, r#"{"id":7,"name":"Saka","team":"Arsenal","goals":58}"#),
        Route::delete("/v1/tables/{table}/records/{key}", "Deletes a record", tables::delete)
            .example_url("/v1/tables/players/records/7"),
        Route::get("/v1/names", "Returns a page of entity names (feeds, leaderboards and so on) with their types", names::list)
            .with(&[PREFIX, ("type", "string", "only entities of this type, e.g. feed"), AFTER, LIMIT])
            .example_url("/v1/names?prefix=match")
            .example_response(200, r#"{"names":[{"name":"match/7","type":"feed"}],"more":false,"next":null}"#),
        Route::get("/v1/names/{name}", "Returns the type of an entity", names::get)
            .example_url("/v1/names/match%2F7")
            .example_response(200, r#"{"name":"match/7","type":"feed"}"#),
        Route::put("/v1/names/{name}/ttl", "Makes an entity of any type expire", names::expire)
            .with(&[
                ("for", "string", "the TTL, e.g. 30s, 12h or 7d"),
                ("at_ms", "integer", "the expiry time in Unix milliseconds, instead of a TTL"),
            ])
            .example_url("/v1/names/match%2F7/ttl?for=7d"),
        Route::delete("/v1/names/{name}/ttl", "Removes the TTL of an entity", names::persist)
            .example_url("/v1/names/match%2F7/ttl"),
        Route::get("/v1/names/{name}/ttl", "Returns the TTL and the expiry time of an entity in milliseconds, or nulls", names::ttl)
            .example_url("/v1/names/match%2F7/ttl")
            .example_response(200, r#"{"ttl_ms":null,"expires_at_ms":null}"#),
        Route::delete("/v1/names/{name}", "Deletes an entity of any type", names::delete)
            .example_url("/v1/names/match%2F7"),
    ]
}

#[cfg(not(feature = "search"))]
fn search_routes() -> Vec<Route> {
    Vec::new()
}

#[cfg(feature = "search")]
fn search_routes() -> Vec<Route> {
    vec![
        Route::put("/v1/indexes/{index}", "Creates a full-text index of documents, or of the records of a `table`", indexes::create)
            .example_url("/v1/indexes/reports")
            .example_body(r#"{"text":["title"],"keyword":["team"]}"#),
        Route::put("/v1/indexes/{index}/documents/{key}", "Indexes a document, replacing any with the same key", indexes::put)
            .example_url("/v1/indexes/reports/documents/1")
            .example_body(r#"{"title":"Late goals","team":"Arsenal"}"#),
        Route::get("/v1/indexes", "Returns the names of all indexes", indexes::list)
            .example_response(200, r#"{"indexes":["reports"]}"#),
        Route::get("/v1/indexes/{index}", "Returns the document count and the fields of an index", indexes::info)
            .example_url("/v1/indexes/reports"),
        Route::get("/v1/indexes/{index}/documents", "Searches an index, best match first", indexes::search)
            .with(&[
                ("query", "string", "the search query; matches all documents by default. With `text`, it filters the hits"),
                ("text", "string", "text from a search box: it has no syntax, the last word is a prefix, and typos are tolerated"),
                ("weights", "string", "with `text`: the weights of text fields, e.g. title:3,plot:0.5"),
                ("tie_break", "string", "with `text`: a numeric field that orders equally good hits, greatest first"),
                ("fresh", "boolean", "waits until all earlier writes are searchable"),
                ("sort", "string", "sorts by this field"),
                DESCENDING,
                ("highlight", "boolean", "returns HTML snippets with the matched words marked"),
                ("offset", "integer", "number of hits to skip"),
                LIMIT,
            ])
            .example_url("/v1/indexes/reports/documents?query=goals&sort=team")
            .example_response(200, r#"{"total":1,"hits":[{"key":"1","document":{"title":"Late goals","team":"Arsenal"},"score":0.0,"highlights":{}}]}"#),
        Route::post("/v1/indexes/{index}/rebuild", "Moves an index of an earlier release to the newest text analysis", indexes::rebuild)
            .example_url("/v1/indexes/reports/rebuild")
            .example_response(200, r#"{"rebuilt":false}"#),
        Route::delete("/v1/indexes/{index}/documents/{key}", "Deletes a document if it exists", indexes::delete)
            .example_url("/v1/indexes/reports/documents/1"),
    ]
}

fn file_routes() -> Vec<Route> {
    vec![
        Route::put("/v1/files/{directory}/{*file}", "Uploads a file, replacing any with the same name", files::put)
            .conditional()
            .transfer()
            .with(&[("copy", "string", "copies this file of the same directory instead of reading the body")])
            .example_url("/v1/files/photos/2026/cat.jpg")
            .example_body("all of the ")
            .example_response(201, r#"{"size":11}"#),
        Route::post("/v1/files/{directory}/{*file}", "Appends the body to a file", files::append)
            .conditional()
            .transfer()
            .example_url("/v1/files/photos/2026/cat.jpg")
            .example_body("cat")
            .example_response(200, r#"{"size":14}"#),
        Route::get("/v1/files/{directory}", "Returns a page of a directory's files and their sizes, sorted by name", files::list)
            .with(&[PREFIX, ("after", "string", "starts after this name"), LIMIT])
            .example_url("/v1/files/photos?prefix=2026/")
            .example_response(200, r#"{"files":[{"name":"2026/cat.jpg","size":14,"created_ms":1,"modified_ms":1}],"more":false}"#),
        Route::get("/v1/files/{directory}/{*file}", "Downloads a file, or part of it with `Range`", files::get)
            .transfer()
            .example_url("/v1/files/photos/2026/cat.jpg")
            .example_response(200, "all of the cat"),
        Route::delete("/v1/files/{directory}/{*file}", "Deletes a file", files::delete)
            .conditional()
            .example_url("/v1/files/photos/2026/cat.jpg"),
        Route::put("/v1/archives/{archive}", "Uploads an archive for a load job", archives::put)
            .conditional()
            .transfer()
            .example_url("/v1/archives/old.zip")
            .example_body("zip")
            .example_response(201, r#"{"size":3}"#),
        Route::get("/v1/archives", "Lists the archives on this node and their sizes", archives::list)
            .example_response(200, r#"{"archives":[{"name":"old.zip","size":3,"modified_ms":1}]}"#),
        Route::get("/v1/archives/{archive}", "Downloads an archive", archives::get)
            .transfer()
            .example_url("/v1/archives/old.zip")
            .example_response(200, "zip"),
        Route::delete("/v1/archives/{archive}", "Deletes an archive", archives::delete)
            .conditional()
            .example_url("/v1/archives/old.zip"),
    ]
}

fn job_routes() -> Vec<Route> {
    vec![
        Route::post("/v1/jobs", "Starts a job: `save` the cluster to an archive, `load` an archive, or `compact` this node. Saving over an existing archive needs `replace`. A cluster that can't take snapshots refuses writes during a save, unless `online` is true", jobs::start)
            .example_body(r#"{"job":"save","archive":"monday.zip"}"#)
            .example_response(202, r#"{"id":1,"job":"save","archive":"monday.zip","state":"running","rows":0,"total":null,"started_ms":1,"ended_ms":null,"error":null}"#),
        Route::get("/v1/jobs", "Lists all jobs, newest first", jobs::list),
        Route::get("/v1/jobs/{id}", "Returns the progress of a job", jobs::get).example_url("/v1/jobs/1"),
        Route::delete("/v1/jobs/{id}", "Stops a job", jobs::stop).example_response(200, ""),
    ]
}
