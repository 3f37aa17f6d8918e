//! `kvs timeline`: several feeds, read as one.

use kvs::timeline::{Merge, Timeline, UNREAD_MAX};
use kvs::{Kvs, Raw};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::types::feed::reply::FeedEntry;
use kvs_frontend::types::reply::Content;
use kvs_frontend::types::timeline::{Page, TimelineEntry};
use kvs_terminal::Output;
use serde_json::json;

use super::feed::entry_line;
use crate::cli::args::timeline::{PageArgs, TimelineCommand};
use crate::cli::target::Target;

pub(crate) async fn run(command: TimelineCommand, target: &Target, out: &mut Output) -> Result {
    match command {
        TimelineCommand::Follow { name, feeds } => {
            let added = target.open_or_create().await?.timeline::<Raw>(name).follow(feeds).await?;
            out.line(added, &json!({ "added": added }))
        }
        TimelineCommand::Unfollow { name, feeds } => {
            let removed = open(target, &name).await?.unfollow(feeds).await?;
            out.line(removed, &json!({ "removed": removed }))
        }
        TimelineCommand::Following { name } => {
            for feed in open(target, &name).await?.following().await? {
                let feed = Content::Bytes(feed);
                out.line(&feed, &json!({ "feed": feed }))?;
            }
            Ok(())
        }
        TimelineCommand::Page { name, page } => {
            let kvs = target.open().await?;
            print_page(&kvs, kvs.timeline(name).merge().await?, page, out).await
        }
        TimelineCommand::Merge { feeds, page } => {
            let kvs = target.open().await?;
            print_page(&kvs, kvs.merge(feeds), page, out).await
        }
        TimelineCommand::Mark { name, cursor, all: _ } => {
            let timeline = open(target, &name).await?;
            let has_moved = match cursor {
                Some(cursor) => timeline.mark(&cursor).await?,
                None => timeline.mark_all().await?,
            };
            out.quiet(&json!({ "moved": has_moved }))
        }
        TimelineCommand::Marker { name } => match open(target, &name).await?.marker().await? {
            Some(marker) => out.line(&marker, &json!({ "marker": marker.to_string() })),
            None => Err(Failure::not_found(format!("timeline {name:?} has no read marker"))),
        },
        TimelineCommand::Unread { name } => {
            let unread = open(target, &name).await?.unread().await?;
            out.line(unread, &json!({ "unread": unread, "capped": unread == UNREAD_MAX }))
        }
    }
}

async fn open(target: &Target, name: &str) -> Result<Timeline<Raw>> {
    Ok(target.open().await?.timeline(name))
}

async fn print_page(kvs: &Kvs, merge: Merge<Raw>, page: PageArgs, out: &mut Output) -> Result {
    let page = Page::read(kvs.entities(), &merge, page.cursor.as_ref(), page.limit).await?;
    page.render().entries.iter().try_for_each(|entry| {
        if out.is_json() {
            return out.json(&entry);
        }
        let TimelineEntry { cursor, feed, eid, time_ms, key, revision, value, readable } = entry;
        let line = entry_line(&FeedEntry { eid, time_ms, key, revision, value, readable });
        out.plain(format_args!("{cursor}\t{feed}\t{line}"))
    })
}
