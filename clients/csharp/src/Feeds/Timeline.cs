namespace Kvs.Client;

/// <summary>A stored set of followed feeds, with a read marker.</summary>
/// <typeparam name="T">The values. Any type but <see cref="string"/> is stored as JSON.</typeparam>
public sealed class Timeline<T> : MergedFeeds<T>
{
    private readonly Transport _transport;

    internal Timeline(Transport transport, string name) : base(transport, null, name) => (_transport, Name) = (transport, name);

    /// <summary>The timeline's name.</summary>
    public string Name { get; }

    /// <summary>Follows feeds, and returns how many are new.</summary>
    public Task<long> FollowAsync(
        IEnumerable<string> feeds, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.FollowFeeds(Name, new() { Feeds = [.. feeds] }, idempotencyKey), it => it.Added, cancellationToken);

    /// <summary>Unfollows a feed, and returns whether it was followed.</summary>
    public Task<bool> UnfollowAsync(string feed, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.ExistedAsync(Api.UnfollowFeed(Name, feed, idempotencyKey), cancellationToken);

    /// <summary>Returns the names of the followed feeds.</summary>
    public Task<IReadOnlyList<string>> FollowingAsync(CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.ListFollowedFeeds(Name), it => it.Feeds, cancellationToken);

    /// <summary>Marks the entries up to a <see cref="FeedEntry{T}.Cursor"/> as read, and returns whether the marker moved.</summary>
    public Task<bool> MarkAsync(string cursor, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.SetReadMarker(Name, new() { Cursor = cursor }, idempotencyKey), it => it.Moved, cancellationToken);

    /// <summary>Marks all entries as read, and returns whether the marker moved.</summary>
    public Task<bool> MarkAllAsync(string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.MarkAllRead(Name, idempotencyKey), it => it.Moved, cancellationToken);

    /// <summary>Returns the marker and the unread count, which is capped at 1,000.</summary>
    public Task<Unread> UnreadAsync(CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.CountUnread(Name), cancellationToken);
}
