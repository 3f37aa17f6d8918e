namespace Kvs.Client;

/// <summary>Several feeds, read as one.</summary>
/// <typeparam name="T">The values. Any type but <see cref="string"/> is stored as JSON.</typeparam>
public class MergedFeeds<T>
{
    private readonly FeedSource<T> _source;

    internal MergedFeeds(Transport transport, string[]? feeds, string? timeline) => _source = new(transport, feeds, timeline);

    /// <summary>Lists the entries after a <see cref="FeedEntry{T}.Cursor"/>, newest first, and fetches pages as needed.</summary>
    public IAsyncEnumerable<FeedEntry<T>> EntriesAsync(
        string? cursor = null, int pageSize = 100, CancellationToken cancellationToken = default) =>
        _source.Transport.ListAsync(
            (TimelinePage? last) => Page(last?.Next ?? cursor, Pages.Size(pageSize)),
            page => (page.Entries.Select(Decode), page.Next is not null),
            cancellationToken);

    /// <inheritdoc cref="Feed{T}.LiveAsync"/>
    public Task<LiveView<IReadOnlyList<FeedEntry<T>>>> LiveAsync(int last = 100, CancellationToken cancellationToken = default) =>
        new FeedWindow<T>(_source, last, closed => EntriesAsync(null, last, closed)).OpenAsync(cancellationToken);

    /// <summary>Yields each change once, also across failovers. There is no order between feeds.</summary>
    /// <inheritdoc cref="Feed{T}.ChangesAsync" path="/param"/>
    public IAsyncEnumerable<FeedChange<T>> ChangesAsync(
        int? last = null, string? after = null, CancellationToken cancellationToken = default) =>
        _source.ChangesAsync(last, after, cancellationToken);

    private Request<TimelinePage> Page(string? cursor, int limit) => _source.Timeline is { } timeline
        ? Api.ListTimelineEntries(timeline, cursor: cursor, limit: limit)
        : Api.MergeFeeds(feed: _source.Feeds, cursor: cursor, limit: limit);

    private FeedEntry<T> Decode(TimelineEntry it)
    {
        FeedEntry entry = new() { Eid = it.Eid, Value = it.Value, Key = it.Key, Revision = it.Revision, TimeMs = it.TimeMs };
        return _source.Decode(it.Feed, entry) with { Cursor = it.Cursor };
    }
}
