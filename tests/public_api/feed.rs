//! The public API of `kvs-feed`.

mod root {
    use kvs_feed::{
        AddOptions, Added, ChangePage, Cleaned, ENTRIES_AT_ONCE_MAX, ENTRY_KEY_BYTES_MAX, Eid,
        Entry, EntryRef, EntryStamp, Feed, FeedChange, FeedCommand, FeedEntry, FeedEvent, FeedInfo,
        FeedItem, FeedPage, FeedPosition, FeedRange, FeedStart, ItemPage, ResetReason, Retention,
        Written, append,
    };

    fields! { Cleaned { entries, more } }
    fields! { Eid(0) }
    fields! { Entry<String> { eid, value } }
    methods! { Feed<String> {
        LAYOUT, TYPE, add, add_all, all, cleanup, cleanup_step, clear, get, head, is_empty, len,
        new(_, &str), newer, next, prev, remove, remove_after, with, with_env,
    } }
    fields! { AddOptions { key, if_head } }
    methods! { AddOptions { if_head, key(_, &str) } }
    variants! { Added { New, Exists, Conflict } }
    fields! { ChangePage<String> { changes, position, more, expires_in, .. } }
    variants! { EntryRef { Eid, Key } }
    fields! { EntryStamp { time_ms, eid } }
    fields! { FeedChange<String> { event, position } }
    variants! { FeedEvent<String> { Added, Edited, Removed, Trimmed, Reset } }
    fields! { FeedInfo { len, head, time_ms, retention, position, .. } }
    fields! { FeedItem<String> { eid, time_ms, key, revision, value } }
    methods! { FeedItem<String> { stamp, try_map::<String>(_, fn(_) -> _), with_value::<u8> } }
    fields! { FeedPosition { epoch, added, logged, trimmed } }
    methods! { FeedPosition { includes::<String> } }
    fields! { FeedRange { after, before, from, is_oldest_first } }
    methods! { FeedRange { oldest_first, since_ms, starting_at, until_ms } }
    variants! { FeedStart { Now, Beginning, Newest, After } }
    fields! { ItemPage<String> { items, next } }
    variants! { ResetReason { Trimmed, Deleted } }
    fields! { Retention { max_entries, max_age } }
    methods! { Retention { max_age, max_entries } }
    fields! { Written { eid, revision } }
    methods! { ChangePage<String> { try_map::<String>(_, fn(_) -> _) } }
    methods! { FeedChange<String> { try_map::<String>(_, fn(_) -> _) } }
}

mod timeline {
    use kvs_feed::timeline::{
        FEED_NAME_BYTES_MAX, FOLLOWS_MAX, TYPE, TimelineCommand, TimelineCursor,
    };

    variants! { TimelineCommand { Following, Marker, Follow, Unfollow, Mark, .. } }
    methods! { TimelineCursor { eid, feed, new(_, &str, _), time_ms } }
}
