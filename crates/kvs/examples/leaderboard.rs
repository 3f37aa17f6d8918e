//! A leaderboard: scores, ranks and neighbours.
//!
//! ```sh
//! cargo run -p kvs-store --example leaderboard
//! ```
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use kvs::Kvs;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let kvs = Kvs::open(dir.path()).await?;
    let cup = kvs.leaderboard::<String>("cup/2026");

    for (n, name) in ["ann", "bob", "cid", "dan", "eve", "fay", "gus"].into_iter().enumerate() {
        cup.set(&name.to_owned(), 100.0 - 10.0 * n as f64).await?;
    }
    println!("gus scores: {}", cup.add(&"gus".to_owned(), 35.0).await?);

    println!("the top three:");
    for standing in cup.top(3).await? {
        println!("{:>3}. {:<5} {:>5}", standing.rank, standing.member, standing.score);
    }
    println!("around gus (rank {:?}):", cup.rank(&"gus".to_owned()).await?);
    for standing in cup.around(&"gus".to_owned(), 1).await? {
        println!("{:>3}. {:<5} {:>5}", standing.rank, standing.member, standing.score);
    }
    Ok(())
}
