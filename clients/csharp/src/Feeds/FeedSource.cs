namespace Kvs.Client;

/// <summary>What a feed, a timeline and a merge have in common: entries, and a stream of their changes.</summary>
internal sealed record FeedSource<T>(Transport Transport, string[]? Feeds, string? Timeline)
{
    public Request Topic(int? last = null) => Api.StreamEvents(feed: Feeds, timeline: Timeline, last: last);

    public FeedEntry<T> Decode(string feed, FeedEntry entry) => new(
        feed,
        entry.Eid,
        Transport.Session.Values.FromFeedValue<T>(entry.Value),
        entry.Key,
        entry.Revision,
        entry.TimeMs is { } time ? DateTimeOffset.FromUnixTimeMilliseconds(time) : null);

    /// <summary>Returns null for a keep-alive, and for an event of a later release.</summary>
    public FeedChange<T>? Decode(ServerEvent next)
    {
        Fields Read() => WireJson.Decode<Fields>(next.Data);
        FeedEntry<T> Entry() => Decode(Read().Feed, WireJson.Decode<FeedEntry>(next.Data));
        FeedChange<T>? change = next.Name switch
        {
            "ready" => new StreamReady<T>(Read().Feeds ?? []),
            "following" => new FollowingChanged<T>(Read().Feeds ?? []),
            "add" => new EntryAdded<T>(Entry()),
            "edit" => new EntryEdited<T>(Entry()),
            "remove" when Read() is var it => new EntryRemoved<T>(it.Feed, it.Eid, it.Key),
            "trim" when Read() is var it => new FeedTrimmed<T>(it.Feed, it.Through),
            "reset" when Read() is var it => new FeedReset<T>(it.Feed, it.Reason),
            _ => null,
        };
        return change is null ? null : change with { Position = next.Id ?? "" };
    }

    /// <summary>Yields the changes, and resumes after the last one at any node. Reads only as fast as the consumer.</summary>
    public async IAsyncEnumerable<FeedChange<T>> ChangesAsync(
        int? last, string? after, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        EventStream? events = null;
        try
        {
            for (var failures = 0; ;)
            {
                ServerEvent next;
                try
                {
                    events ??= await EventStream
                        .OpenAsync(Transport, Topic(last) with { Headers = [("Last-Event-ID", after)] }, cancellationToken)
                        .ConfigureAwait(false);
                    next = await events.NextAsync(cancellationToken).ConfigureAwait(false);
                }
                // A stream that has never connected may have wrong addresses, so it fails like any other call.
                catch (KvsException error) when (error.IsRetryable && (events is not null || failures > 0))
                {
                    events?.Dispose();
                    events = null;
                    await Backoff.PauseAsync(Backoff.After(++failures), cancellationToken).ConfigureAwait(false);
                    continue;
                }
                after = next.Id ?? after;
                if (Decode(next) is { } change)
                {
                    failures = 0;
                    yield return change;
                }
            }
        }
        finally
        {
            events?.Dispose();
        }
    }

    /// <summary>The fields of all events. Each event has only some.</summary>
    private sealed record Fields(string Feed, string[]? Feeds, long Eid, string? Key, long Through, string Reason);
}
