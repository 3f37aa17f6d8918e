namespace Kvs.Client;

/// <summary>
/// Keeps the newest entries of feeds current. It subscribes first and then loads them, so it misses nothing. Revisions
/// identify the changes that it sees twice.
/// </summary>
internal sealed class FeedWindow<T>(FeedSource<T> source, int last, Func<CancellationToken, IAsyncEnumerable<FeedEntry<T>>> list)
{
    private const int EntriesMax = 1_000;

    public async Task<LiveView<IReadOnlyList<FeedEntry<T>>>> OpenAsync(CancellationToken cancellationToken)
    {
        if (last is < 1 or > EntriesMax)
        {
            throw new InvalidRequestException($"last must be from 1 to {EntriesMax}");
        }
        var inbox = new Inbox(Query.Encode(source.Topic().Query), keepsOnlyNewest: false);
        return await LiveView<IReadOnlyList<FeedEntry<T>>>.OpenAsync(source.Transport, inbox, ReduceAsync, cancellationToken)
            .ConfigureAwait(false);
    }

    private static IEnumerable<FeedEntry<T>> Apply(IReadOnlyList<FeedEntry<T>> entries, FeedChange<T>? change) => change switch
    {
        EntryAdded<T>(var added) when !entries.Any(it => IsSame(it, added)) =>
            entries.Append(added).Order(Comparer<FeedEntry<T>>.Create(NewestFirst)),
        EntryAdded<T>(var added) => Revise(entries, added),
        EntryEdited<T>(var edited) => Revise(entries, edited),
        EntryRemoved<T>(var feed, var eid, _) => entries.Where(it => it.Eid != eid || it.Feed != feed),
        FeedTrimmed<T>(var feed, var through) => entries.Where(it => it.Eid > through || it.Feed != feed),
        _ => entries,
    };

    private static bool IsSame(FeedEntry<T> a, FeedEntry<T> b) => a.Eid == b.Eid && a.Feed == b.Feed;

    private static IEnumerable<FeedEntry<T>> Revise(IEnumerable<FeedEntry<T>> entries, FeedEntry<T> entry) =>
        entries.Select(it => IsSame(it, entry) && it.Revision < entry.Revision ? entry : it);

    /// <summary>The order of a timeline: by time, then by the bytes of the feed's name, then by number.</summary>
    private static int NewestFirst(FeedEntry<T> a, FeedEntry<T> b) =>
        Nullable.Compare(b.Time, a.Time) is not 0 and var byTime ? byTime
        : a.Feed != b.Feed ? Utf8Text.Compare(b.Feed, a.Feed)
        : b.Eid.CompareTo(a.Eid);

    private static bool AreSame(IEnumerable<FeedEntry<T>> a, IEnumerable<FeedEntry<T>> b) =>
        a.Select(it => (it.Feed, it.Eid, it.Revision, it.Time)).SequenceEqual(b.Select(it => (it.Feed, it.Eid, it.Revision, it.Time)));

    private async Task<IReadOnlyList<FeedEntry<T>>?> ReduceAsync(
        IReadOnlyList<FeedEntry<T>>? state, ServerEvent next, CancellationToken closed)
    {
        var change = source.Decode(next);
        // A feed that was deleted may return with the same numbers and other values.
        if (state is null || change is FeedReset<T>)
        {
            return await LoadAsync(closed).ConfigureAwait(false);
        }
        var entries = Apply(state, change).Take(last).ToList();
        // Older entries may move up into a window that was full.
        if (change is StreamReady<T> or FollowingChanged<T> || (state.Count == last && entries.Count < last))
        {
            entries = await LoadAsync(closed).ConfigureAwait(false);
        }
        return AreSame(entries, state) ? state : entries;
    }

    private async Task<List<FeedEntry<T>>> LoadAsync(CancellationToken closed)
    {
        for (var failures = 1; ; failures++)
        {
            try
            {
                List<FeedEntry<T>> entries = [];
                await foreach (var entry in list(closed).ConfigureAwait(false))
                {
                    // Events have no cursor, so no entry of a live view has one.
                    entries.Add(entry with { Cursor = null });
                    if (entries.Count == last)
                    {
                        break;
                    }
                }
                return entries;
            }
            catch (KvsException error) when (error.IsRetryable)
            {
                await Backoff.PauseAsync(Backoff.After(failures), closed).ConfigureAwait(false);
            }
        }
    }
}
