//! The routes of `/v1`.

#[cfg(feature = "search")]
use super::api::indexes;
use super::api::{
    archives, feeds, files, hashes, jobs, leaderboards, names, records, registers, ring, sorted,
    tables,
};
use super::route::{Parameter, Route};

const LIMIT: Parameter =
    ("limit", "integer", "how many at most: 100 unless it is said, up to 10,000");
const AFTER: Parameter = (
    "after",
    "string",
    "goes on where a page has ended: its `next`; the rest of the request stays the same",
);
const DESCENDING: Parameter = ("descending", "boolean", "from the last to the first");
const PREFIX: Parameter = ("prefix", "string", "only those that begin with this");
const TYPED: Parameter = (
    "typed",
    "boolean",
    "the value is a text as `kvs put` and applications store it; otherwise bytes as they are",
);

/// All routes. Examples come in an order in which each works.
pub(super) fn routes() -> Vec<Route> {
    let routes = [ring_and_records(), entities(), searched(), stored(), managed()];
    routes.into_iter().flatten().collect()
}

fn ring_and_records() -> Vec<Route> {
    vec![
        Route::put(
            "/v1/ring/quorum",
            "Changes the quorum N,W,R; data moves to as many nodes as that asks for",
            ring::set_quorum,
        )
        .sent(r#"{"quorum":"3,2,2"}"#),
        Route::delete(
            "/v1/ring/members/{member}",
            "Takes a member out of the ring, by its name or id, once its data has moved to the others",
            ring::leave,
        )
        .with(&[
            ("gone", "boolean", "it is gone for good: it counts for nothing at once, and its copies are made anew"),
            ("accept_loss", "boolean", "what only this member held may be lost"),
        ])
        .asked("/v1/ring/members/n3"),
        Route::put(
            "/v1/ring/members/{member}",
            "Changes how much a member holds compared with others, or its zone; data moves for it",
            ring::place,
        )
        .asked("/v1/ring/members/n2")
        .sent(r#"{"weight":200,"zone":"cellar"}"#),
        Route::delete("/v1/ring/moving", "Stops a change for which data is moving", ring::cancel),
        Route::post("/v1/ring/upgrade", "Raises the feature level after the last node was upgraded", ring::upgrade)
            .answered(204, ""),
        Route::get(
            "/v1/ring/plan",
            "Tells what a change would move: a member that leaves or gets another place, or another quorum; nothing changes",
            ring::plan,
        )
        .with(&[
            ("leave", "string", "the name or id of the member"),
            ("quorum", "string", "N,W,R, as in 3,2,2"),
            ("place", "string", "the name or id of a member that gets another weight or zone"),
            ("weight", "integer", "how much it would hold compared with others; 100 is ordinary"),
            ("zone", "string", "the zone that it would be in"),
        ])
        .asked("/v1/ring/plan?leave=n3")
        .answered(200, r#"{"moving":683,"buckets":1024,"copies":683,"bytes":71303168,"members":[{"name":"n1","id":"550e8400-e29b-41d4-a716-446655440000","buckets":683,"then":1024,"gets":341}]}"#),
        Route::get("/v1/ring", "The ring and its members, as this node sees them", ring::status),
        Route::put("/v1/records/{key}", "Sets a record of the ring", records::put)
            .with(&[
                TYPED,
                ("for", "string", "ends the record after this time, as in 30s, 12h or 7d"),
            ])
            .asked("/v1/records/greeting")
            .sent("hello"),
        Route::get("/v1/records/{key}", "Gives a record of the ring; the header kvs-expires-in has its last seconds if it ends", records::get)
            .with(&[TYPED])
            .asked("/v1/records/greeting")
            .answered(200, "hello"),
        Route::delete(
            "/v1/records/{key}",
            "Removes a record of the ring, if it is there",
            records::delete,
        )
        .asked("/v1/records/greeting"),
        Route::put(
            "/v1/registers/{register}",
            "Sets a register: a string of the Redis port",
            registers::put,
        )
        .with(&[
            ("for", "string", "ends the value after this time, as in 30s, 12h or 7d"),
            ("keep_expiry", "boolean", "ends it when the value before it would have ended"),
        ])
        .conditional()
        .asked("/v1/registers/visitors")
        .sent("41"),
        Route::get("/v1/registers/{register}", "Gives the value of a register; the header kvs-expires-in has its last seconds if it ends", registers::get)
            .asked("/v1/registers/visitors")
            .answered(200, "41"),
        Route::delete("/v1/registers/{register}", "Removes a register", registers::delete)
            .asked("/v1/registers/visitors"),
    ]
}

fn entities() -> Vec<Route> {
    vec![
        Route::post("/v1/hashes/{hash}", "Sets fields of a hash, and tells how many are new", hashes::put_all)
            .asked("/v1/hashes/player%2F7")
            .sent(r#"{"name":"Saka","goals":"58"}"#)
            .answered(200, r#"{"added":2}"#),
        Route::put("/v1/hashes/{hash}/{field}", "Sets a field to the body, and tells whether it is new", hashes::put)
            .asked("/v1/hashes/player%2F7/goals")
            .sent("59")
            .answered(200, r#"{"added":false}"#),
        Route::get("/v1/hashes/{hash}/{field}", "Gives the value of a field", hashes::get)
            .asked("/v1/hashes/player%2F7/goals")
            .answered(200, "59"),
        Route::delete("/v1/hashes/{hash}/{field}", "Removes a field", hashes::remove)
            .asked("/v1/hashes/player%2F7/goals"),
        Route::get("/v1/hashes/{hash}", "Gives fields with their values, in no particular order, and where to go on", hashes::list)
            .with(&[("from", "integer", "goes on where a page has ended: its `next`"), LIMIT])
            .asked("/v1/hashes/player%2F7")
            .answered(200, r#"{"fields":[{"field":"name","value":"Saka"}],"next":null}"#),
        Route::delete("/v1/hashes/{hash}", "Removes a hash", hashes::clear)
            .asked("/v1/hashes/player%2F7"),
        Route::post("/v1/feeds/{feed}", "Adds an entry as the newest, and gives its number", feeds::add)
            .asked("/v1/feeds/match%2F7")
            .sent("12' Saka")
            .answered(201, r#"{"eid":1}"#),
        Route::get("/v1/feeds/{feed}", "Gives entries, the newest first, and where to go on", feeds::list)
            .with(&[("from", "integer", "begins with the entry of this number"), LIMIT])
            .asked("/v1/feeds/match%2F7?limit=10")
            .answered(200, r#"{"entries":[{"eid":1,"value":"12' Saka"}],"next":null}"#),
        Route::get("/v1/feeds/{feed}/text", "Gives all entries as lines of text, the newest first", feeds::text)
            .transfer()
            .asked("/v1/feeds/match%2F7/text")
            .answered(200, "1\t12' Saka\n"),
        Route::get("/v1/feeds/{feed}/{eid}", "Gives an entry", feeds::get)
            .asked("/v1/feeds/match%2F7/1")
            .answered(200, r#"{"eid":1,"value":"12' Saka"}"#),
        Route::delete("/v1/feeds/{feed}/{eid}", "Removes an entry", feeds::remove)
            .asked("/v1/feeds/match%2F7/1"),
        Route::put("/v1/sorted/{set}/{element}", "Adds an element to a sorted set", sorted::insert)
            .asked("/v1/sorted/teams/Arsenal")
            .answered(200, r#"{"added":true}"#),
        Route::get("/v1/sorted/{set}", "Gives elements in order", sorted::list)
            .with(&[("after", "string", "begins behind this element"), DESCENDING, LIMIT])
            .asked("/v1/sorted/teams")
            .answered(200, r#"{"elements":["Arsenal"],"more":false}"#),
        Route::delete("/v1/sorted/{set}/{element}", "Removes an element", sorted::remove)
            .asked("/v1/sorted/teams/Arsenal"),
        Route::put("/v1/leaderboards/{board}/{member}", "Sets the score of a member, and gives the one before", leaderboards::set)
            .asked("/v1/leaderboards/cup/ann")
            .sent(r#"{"score":42}"#)
            .answered(200, r#"{"before":null}"#),
        Route::get("/v1/leaderboards/{board}", "Gives standings, the best first, and where to go on", leaderboards::list)
            .with(&[("from", "integer", "begins with this rank"), LIMIT])
            .asked("/v1/leaderboards/cup?limit=3")
            .answered(200, r#"{"standings":[{"rank":1,"member":"ann","score":42.0}],"next":null}"#),
        Route::get("/v1/leaderboards/{board}/{member}", "Gives a member with those next to it", leaderboards::get)
            .with(&[("around", "integer", "how many above and how many below: 2 unless it is said")])
            .asked("/v1/leaderboards/cup/ann")
            .answered(200, r#"{"standings":[{"rank":1,"member":"ann","score":42.0}]}"#),
        Route::delete("/v1/leaderboards/{board}/{member}", "Removes a member", leaderboards::remove)
            .asked("/v1/leaderboards/cup/ann"),
        Route::put("/v1/tables/{table}", "Makes a table with these indexes, or adds those that it lacks", tables::create)
            .asked("/v1/tables/players")
            .sent(r#"{"key":["id"],"indexes":[["team","goals"]],"unique":[["name"]]}"#),
        Route::put("/v1/tables/{table}/records/{key}", "Puts a record, and tells whether its key is new", tables::put)
            .asked("/v1/tables/players/records/7")
            .sent(r#"{"id":7,"name":"Saka","team":"Arsenal","goals":58}"#)
            .answered(201, r#"{"added":true}"#),
        Route::get("/v1/tables/{table}", "Tells how many records there are by schema version, and which indexes", tables::info)
            .asked("/v1/tables/players"),
        Route::get("/v1/tables/{table}/records", "Gives records in the order of an index, or of their keys, and where to go on", tables::find)
            .with(&[
                ("by", "string", "the index, by its fields, as in team,goals"),
                ("equal", "string", "what its next field is equal to; may repeat"),
                ("from", "string", "the least value of the field after those"),
                ("to", "string", "its greatest value"),
                DESCENDING,
                AFTER,
                LIMIT,
            ])
            .repeatable("equal")
            .asked("/v1/tables/players/records?by=team,goals&equal=Arsenal&from=50")
            .answered(200, r#"{"records":[{"key":7,"record":{"id":7,"name":"Saka","team":"Arsenal","goals":58}}],"more":false,"next":null}"#),
        Route::get("/v1/tables/{table}/records/{key}", "Gives a record", tables::get)
            .asked("/v1/tables/players/records/7")
            .answered(200, r#"{"id":7,"name":"Saka","team":"Arsenal","goals":58}"#),
        Route::delete("/v1/tables/{table}/records/{key}", "Deletes a record", tables::delete)
            .asked("/v1/tables/players/records/7"),
        Route::get("/v1/names", "Gives names of feeds, leaderboards and the like, with their types, and where to go on", names::list)
            .with(&[PREFIX, ("type", "string", "only those of this type, as in feed"), AFTER, LIMIT])
            .asked("/v1/names?prefix=match")
            .answered(200, r#"{"names":[{"name":"match/7","type":"feed"}],"more":false,"next":null}"#),
        Route::get("/v1/names/{name}", "Tells what a name is", names::get)
            .asked("/v1/names/match%2F7")
            .answered(200, r#"{"name":"match/7","type":"feed"}"#),
    ]
}

#[cfg(not(feature = "search"))]
fn searched() -> Vec<Route> {
    Vec::new()
}

#[cfg(feature = "search")]
fn searched() -> Vec<Route> {
    vec![
        Route::put("/v1/indexes/{index}", "Makes a full-text index of documents, or of the records of a `table`", indexes::create)
            .asked("/v1/indexes/reports")
            .sent(r#"{"text":["title"],"keyword":["team"]}"#),
        Route::put("/v1/indexes/{index}/documents/{key}", "Indexes a document in place of the one with its key", indexes::put)
            .asked("/v1/indexes/reports/documents/1")
            .sent(r#"{"title":"Late goals","team":"Arsenal"}"#),
        Route::get("/v1/indexes", "Gives the names of all indexes", indexes::list)
            .answered(200, r#"{"indexes":["reports"]}"#),
        Route::get("/v1/indexes/{index}", "Tells how many documents an index has, and its fields", indexes::info)
            .asked("/v1/indexes/reports"),
        Route::get("/v1/indexes/{index}/documents", "Finds documents, the best first", indexes::search)
            .with(&[
                ("query", "string", "what to look for: all documents unless it is said"),
                ("sort", "string", "sorts by this field"),
                DESCENDING,
                ("highlight", "boolean", "gives the parts with the words that were found, as HTML"),
                ("offset", "integer", "leaves out so many"),
                LIMIT,
            ])
            .asked("/v1/indexes/reports/documents?query=goals&sort=team")
            .answered(200, r#"{"total":1,"hits":[{"key":"1","document":{"title":"Late goals","team":"Arsenal"},"score":0.0,"highlights":{}}]}"#),
        Route::delete("/v1/indexes/{index}/documents/{key}", "Removes a document, if it is there", indexes::delete)
            .asked("/v1/indexes/reports/documents/1"),
    ]
}

fn stored() -> Vec<Route> {
    vec![
        Route::put("/v1/files/{directory}/{*file}", "Stores the body as a file, in place of the one that is there", files::put)
            .conditional()
            .transfer()
            .with(&[("copy", "string", "stores what this file of the directory holds, and not the body")])
            .asked("/v1/files/photos/2026/cat.jpg")
            .sent("all of the ")
            .answered(201, r#"{"size":11}"#),
        Route::post("/v1/files/{directory}/{*file}", "Adds the body to the end of a file", files::append)
            .conditional()
            .transfer()
            .asked("/v1/files/photos/2026/cat.jpg")
            .sent("cat")
            .answered(200, r#"{"size":14}"#),
        Route::get("/v1/files/{directory}", "Gives the files of a directory by name, with their sizes", files::list)
            .with(&[PREFIX, ("after", "string", "begins behind this name"), LIMIT])
            .asked("/v1/files/photos?prefix=2026/")
            .answered(200, r#"{"files":[{"name":"2026/cat.jpg","size":14,"created_ms":1,"modified_ms":1}],"more":false}"#),
        Route::get("/v1/files/{directory}/{*file}", "Gives the bytes of a file, or with `Range` a part of them", files::get)
            .transfer()
            .asked("/v1/files/photos/2026/cat.jpg")
            .answered(200, "all of the cat"),
        Route::delete("/v1/files/{directory}/{*file}", "Deletes a file", files::delete)
            .conditional()
            .asked("/v1/files/photos/2026/cat.jpg"),
        Route::put("/v1/archives/{archive}", "Takes in an archive, for a job to load", archives::put)
            .conditional()
            .transfer()
            .asked("/v1/archives/old.zip")
            .sent("zip")
            .answered(201, r#"{"size":3}"#),
        Route::get("/v1/archives", "Gives the archives on this node, with their sizes", archives::list)
            .answered(200, r#"{"archives":[{"name":"old.zip","size":3,"modified_ms":1}]}"#),
        Route::get("/v1/archives/{archive}", "Gives an archive as a file", archives::get)
            .transfer()
            .asked("/v1/archives/old.zip")
            .answered(200, "zip"),
        Route::delete("/v1/archives/{archive}", "Removes an archive", archives::delete)
            .conditional()
            .asked("/v1/archives/old.zip"),
    ]
}

fn managed() -> Vec<Route> {
    vec![
        Route::post("/v1/jobs", "Begins to `save` the cluster to an archive, to `load` one, or to `compact` this node. Saving over an existing archive needs `replace`. A cluster that can't take snapshots refuses writes during a save, unless `online` is true", jobs::start)
            .sent(r#"{"job":"save","archive":"monday.zip"}"#)
            .answered(202, r#"{"id":1,"job":"save","archive":"monday.zip","state":"running","rows":0,"total":null,"started_ms":1,"ended_ms":null,"error":null}"#),
        Route::get("/v1/jobs", "Gives all jobs, the newest first", jobs::list),
        Route::get("/v1/jobs/{id}", "Tells how far a job is", jobs::get).asked("/v1/jobs/1"),
        Route::delete("/v1/jobs/{id}", "Stops a job", jobs::stop).answered(200, ""),
    ]
}
