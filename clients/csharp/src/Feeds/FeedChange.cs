namespace Kvs.Client;

/// <summary>An event of a feed or a timeline. Match on its subtypes.</summary>
public abstract record FeedChange<T>
{
    private protected FeedChange() { }

    /// <summary>Resumes the stream after this event, at any node.</summary>
    public string Position { get; init; } = "";
}

/// <summary>The stream has started.</summary>
/// <param name="Feeds">The feeds that it follows.</param>
public sealed record StreamReady<T>(IReadOnlyList<string> Feeds) : FeedChange<T>;

/// <summary>The timeline follows different feeds, so reload it.</summary>
/// <param name="Feeds">The feeds that it now follows.</param>
public sealed record FollowingChanged<T>(IReadOnlyList<string> Feeds) : FeedChange<T>;

/// <summary>An entry was added.</summary>
/// <param name="Entry">The entry.</param>
public sealed record EntryAdded<T>(FeedEntry<T> Entry) : FeedChange<T>;

/// <summary>An entry was replaced.</summary>
/// <param name="Entry">Its new revision.</param>
public sealed record EntryEdited<T>(FeedEntry<T> Entry) : FeedChange<T>;

/// <summary>An entry was removed.</summary>
/// <param name="Feed">The feed's name.</param>
/// <param name="Eid">The entry's number.</param>
/// <param name="Key">The entry's key, if it had one.</param>
public sealed record EntryRemoved<T>(string Feed, long Eid, string? Key) : FeedChange<T>;

/// <summary>The retention has removed the oldest entries.</summary>
/// <param name="Feed">The feed's name.</param>
/// <param name="Through">The last number that was removed.</param>
public sealed record FeedTrimmed<T>(string Feed, long Through) : FeedChange<T>;

/// <summary>Drop all entries of the feed. Its current entries follow.</summary>
/// <param name="Feed">The feed's name.</param>
/// <param name="Reason"><c>deleted</c>, or <c>trimmed</c> if the feed no longer has the changes that you missed.</param>
public sealed record FeedReset<T>(string Feed, string Reason) : FeedChange<T>;
