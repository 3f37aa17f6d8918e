namespace Kvs.Client;

/// <summary>An entry of a feed.</summary>
/// <param name="Feed">The feed's name.</param>
/// <param name="Eid">The entry's number in its feed, from 1.</param>
/// <param name="Value">The value.</param>
/// <param name="Key">The key, if the entry has one.</param>
/// <param name="Revision">1 for a new entry. Each edit adds 1.</param>
/// <param name="Time">When the entry was added. It is null if an early release stored no time.</param>
public sealed record FeedEntry<T>(string Feed, long Eid, T Value, string? Key, long Revision, DateTimeOffset? Time)
{
    /// <summary>The position in a listing of a timeline or a merge, to continue after it or to mark it as read.</summary>
    public string? Cursor { get; init; }
}
