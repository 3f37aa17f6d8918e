//! A table: secondary indexes, and a schema migration.
//!
//! ```sh
//! cargo run -p kvs-store --example tables
//! ```
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use kvs::{Indexes, Initial, Kvs, Schema, Versioned};
use serde::{Deserialize, Serialize};

/// The type that the first release stored.
#[derive(Debug, Serialize, Deserialize)]
struct PlayerV1 {
    name: String,
    team: String,
    rating: u8,
}

/// The type that this release stores.
#[derive(Debug, Serialize, Deserialize)]
struct Player {
    name: String,
    team: String,
    rating: u8,
    caps: u32,
}

impl Schema for PlayerV1 {
    const VERSION: u32 = 1;
    type Previous = Initial;

    fn migrate(previous: Initial) -> Self {
        match previous {}
    }
}

impl Schema for Player {
    const VERSION: u32 = 2;
    type Previous = PlayerV1;

    fn migrate(previous: PlayerV1) -> Self {
        let PlayerV1 { name, team, rating } = previous;
        Self { name, team, rating, caps: 0 }
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let kvs = Kvs::open(dir.path()).await?;

    let players = kvs.table::<u32, PlayerV1>("players", &Indexes::new().unique(["name"])).await?;
    for (shirt, name, rating) in [(7, "Saka", 87), (41, "Rice", 88), (8, "Odegaard", 89)] {
        let player = PlayerV1 { name: name.into(), team: "Arsenal".into(), rating };
        players.put(&shirt, &player).await?;
    }

    // The next release adds an index and changes the record type.
    let indexes = Indexes::new().unique(["name"]).on(["team", "rating"]);
    let players = kvs.table::<u32, Versioned<Player>>("players", &indexes).await?;
    println!("Arsenal's two best players:");
    let best = players.find(["team", "rating"]).equal("Arsenal").descending().limit(2);
    for row in best.await? {
        println!("{:>3} {:<9} {}", row.key, row.record.name, row.record.rating);
    }

    println!("records by version: {:?}", players.versions().await?);
    println!("upgraded: {}", players.upgrade().await?);
    println!("records by version: {:?}", players.versions().await?);
    Ok(())
}
