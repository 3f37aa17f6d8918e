//! The public API of `kvs-feed`.

mod root {
    use kvs_feed::{
        Cleaned, ENTRIES_AT_ONCE_MAX, Eid, Entry, Feed, FeedCommand, FeedEntry, FeedPage, append,
    };

    fields! { Cleaned { entries, more } }
    fields! { Eid(0) }
    fields! { Entry<String> { eid, value } }
    methods! { Feed<String> {
        TYPE, add, add_all, all, cleanup, cleanup_step, clear, get, head, is_empty, len,
        new(_, &str), newer, next, prev, remove, remove_after, with,
    } }
}

mod timeline {
    use kvs_feed::timeline::{
        FEED_NAME_BYTES_MAX, FOLLOWS_MAX, TYPE, TimelineCommand, TimelineCursor,
    };

    variants! { TimelineCommand { Following, Marker, Follow, Unfollow, Mark, .. } }
    methods! { TimelineCursor { eid, feed, new(_, &str, _), time_ms } }
}
