namespace Kvs.Client;

/// <summary>A list of numbered entries. The first write creates it.</summary>
/// <typeparam name="T">The values. Any type but <see cref="string"/> is stored as JSON.</typeparam>
public sealed class Feed<T>
{
    private readonly Transport _transport;
    private readonly FeedSource<T> _source;

    internal Feed(Transport transport, string name) => (_transport, Name, _source) = (transport, name, new(transport, [name], null));

    /// <summary>The feed's name.</summary>
    public string Name { get; }

    /// <summary>Appends an entry, unless its <paramref name="key"/> exists, and returns its number.</summary>
    /// <exception cref="ConflictException">The number of the last added entry is not <paramref name="ifHead"/>.</exception>
    public Task<long> AddAsync(
        T value, string? key = null, long? ifHead = null, string? idempotencyKey = null, CancellationToken cancellationToken = default)
    {
        var request = Api.AddFeedEntry(Name, idempotencyKey, key: key, ifHead: ifHead) with { Content = Encode(value) };
        return _transport.CallAsync(request, it => it.Eid, cancellationToken);
    }

    /// <summary>Replaces the entry with this key, or adds it.</summary>
    public Task<WrittenEntry> PutAsync(string key, T value, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        Names.FitsPath(key)
            ? _transport.CallAsync(Api.PutFeedEntryByKey(Name, key, idempotencyKey) with { Content = Encode(value) }, cancellationToken)
            : _transport.RunAsync(tx => tx.Feed<T>(Name).Put(key, value), idempotencyKey, cancellationToken);

    /// <summary>Replaces the entry with this number.</summary>
    /// <exception cref="NotFoundException">The entry doesn't exist.</exception>
    public Task<WrittenEntry> EditAsync(long eid, T value, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.EditFeedEntry(Name, eid, idempotencyKey) with { Content = Encode(value) }, cancellationToken);

    /// <summary>Replaces the entry with this key.</summary>
    /// <exception cref="ConflictException">The entry doesn't exist.</exception>
    public Task<WrittenEntry> EditAsync(string key, T value, string? idempotencyKey = null, CancellationToken cancellationToken = default)
    {
        if (Names.FitsPath(key))
        {
            var request = Api.PutFeedEntryByKey(Name, key, idempotencyKey) with { Content = Encode(value), Headers = [("If-Match", "*")] };
            return _transport.CallAsync(request, cancellationToken);
        }
        return _transport.RunAsync(
            tx =>
            {
                tx.Feed<T>(Name).Check(key, Condition.Exists);
                return tx.Feed<T>(Name).Put(key, value);
            },
            idempotencyKey,
            cancellationToken);
    }

    /// <summary>Returns the entry with this number, if it exists.</summary>
    public Task<FeedEntry<T>?> GetAsync(long eid, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.GetFeedEntry(Name, eid), Decode, cancellationToken).OrAbsentAsync();

    /// <summary>Returns the entry with this key, if it exists. A URL can't hold "." and "..", so they take a scan of the feed.</summary>
    public async Task<FeedEntry<T>?> GetAsync(string key, CancellationToken cancellationToken = default)
    {
        if (key is not ("." or ".."))
        {
            return await _transport.CallAsync(Api.GetFeedEntryByKey(Name, key), Decode, cancellationToken)
                .OrAbsentAsync().ConfigureAwait(false);
        }
        await foreach (var entry in EntriesAsync(cancellationToken: cancellationToken).ConfigureAwait(false))
        {
            if (entry.Key == key)
            {
                return entry;
            }
        }
        return null;
    }

    /// <summary>Removes the entry with this number, and returns whether it existed.</summary>
    public Task<bool> RemoveAsync(long eid, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.ExistedAsync(Api.RemoveFeedEntry(Name, eid, idempotencyKey), cancellationToken);

    /// <summary>Removes the entry with this key, and returns whether it existed.</summary>
    public Task<bool> RemoveAsync(string key, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        Names.FitsPath(key)
            ? _transport.ExistedAsync(Api.RemoveFeedEntryByKey(Name, key, idempotencyKey), cancellationToken)
            : _transport.RunAsync(tx => tx.Feed(Name).Remove(key), idempotencyKey, cancellationToken);

    /// <summary>
    /// Lists the entries, newest first, and fetches pages as needed. The number <paramref name="from"/> and
    /// <paramref name="since"/> are inclusive, and <paramref name="until"/> is exclusive.
    /// </summary>
    public IAsyncEnumerable<FeedEntry<T>> EntriesAsync(
        long? from = null, bool oldestFirst = false, DateTimeOffset? since = null, DateTimeOffset? until = null,
        int pageSize = 100, CancellationToken cancellationToken = default) =>
        _transport.ListAsync(
            (FeedEntryPage? last) => Api.ListFeedEntries(
                Name, since: Format(since), until: Format(until), oldestFirst: oldestFirst,
                from: last?.Next ?? from, limit: Pages.Size(pageSize)),
            page => (page.Entries.Select(Decode), page.Next is not null),
            cancellationToken);

    /// <summary>Returns the length, the head and the retention.</summary>
    public Task<FeedInfo> InfoAsync(CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.GetFeedInfo(Name), cancellationToken);

    /// <summary>Sets the retention, and returns the number of trimmed entries. Without limits, the feed keeps all entries.</summary>
    public Task<long> SetRetentionAsync(
        long? maxEntries = null, TimeSpan? maxAge = null, string? idempotencyKey = null, CancellationToken cancellationToken = default)
    {
        FeedRetention retention = new() { MaxEntries = maxEntries, MaxAgeMs = maxAge is { } age ? Durations.Milliseconds(age) : null };
        return _transport.CallAsync(Api.SetFeedRetention(Name, retention, idempotencyKey), it => it.Value, cancellationToken);
    }

    /// <summary>Opens a view that keeps the newest entries current, newest first. It holds up to 1,000.</summary>
    public Task<LiveView<IReadOnlyList<FeedEntry<T>>>> LiveAsync(int last = 100, CancellationToken cancellationToken = default)
    {
        var uncached = new Feed<T>(_transport.Uncached, Name);
        return new FeedWindow<T>(_source, last, closed => uncached.EntriesAsync(pageSize: last, cancellationToken: closed))
            .OpenAsync(cancellationToken);
    }

    /// <summary>Yields each change once, in commit order, also across failovers. Each loop has a connection of its own.</summary>
    /// <param name="last">Starts with this many of the newest entries, up to 1,000.</param>
    /// <param name="after">Resumes after this <see cref="FeedChange{T}.Position"/>, and overrides <paramref name="last"/>.</param>
    /// <param name="cancellationToken">Stops the loop.</param>
    public IAsyncEnumerable<FeedChange<T>> ChangesAsync(
        int? last = null, string? after = null, CancellationToken cancellationToken = default) =>
        _source.ChangesAsync(last, after, cancellationToken);

    /// <summary>Uses Unix milliseconds, because a node refuses the timestamp of <see cref="DateTimeOffset.MaxValue"/>.</summary>
    private static string? Format(DateTimeOffset? time) =>
        time is { } it ? FormattableString.Invariant($"{Math.Max(0, it.ToUnixTimeMilliseconds())}") : null;

    private Body Encode(T value) => Body.Of(_transport.Session.Values.ToFeedValue(value));

    private FeedEntry<T> Decode(FeedEntry entry) => _source.Decode(Name, entry);
}
