using System.Collections.Concurrent;

namespace Kvs.Client;

/// <summary>
/// Remembers which node owns which keys, so that a call needn't be forwarded. A stale or missing hint only costs that hop.
/// </summary>
internal sealed class Router(IReadOnlyList<string> nodes, Func<string, Task<OwnedBuckets>> ask)
{
    /// <summary>A refresh needs this many calls since the last one, so that a quiet client asks rarely.</summary>
    private const int RefreshCalls = 100;
    private const long RefreshIntervalMs = 10_000;

    /// <summary>Hints expire, because an address may have been reused.</summary>
    private const long HintMsMax = 60_000;

    private readonly ConcurrentDictionary<string, Hint> _hints = new();
    private long _calls;
    private long _nextRefreshMs = long.MinValue;

    /// <summary>Returns the owner of a key, for a call that would otherwise go to <paramref name="usual"/>.</summary>
    public string? Owner(string key, int database, string usual)
    {
        var now = Environment.TickCount64;
        RefreshIfDue(now);
        if (_hints.GetValueOrDefault(usual)?.Ring is not { } ring)
        {
            return null;
        }
        database = database == 0 ? ring.Home : database;
        var bucket = database == 0 ? Bucket(ring, key) : null;
        // The addresses may include a standby or a former primary.
        return nodes.FirstOrDefault(node =>
            _hints.TryGetValue(node, out var hint) && now < hint.ExpiresMs && hint.Ring.Cluster == ring.Cluster
            && (bucket is { } owned ? hint.Buckets.Contains(owned) : hint.Ring.Databases.Contains(database)));
    }

    /// <summary>Stops routing to a node until the next refresh.</summary>
    public void Forget(string node)
    {
        if (_hints.TryGetValue(node, out var hint))
        {
            _hints.TryUpdate(node, hint with { ExpiresMs = long.MinValue }, hint);
        }
    }

    private static int? Bucket(OwnedBuckets ring, string key)
    {
        var start = key.IndexOf('{') + 1;
        var end = key.IndexOf('}', start);
        var bytes = Utf8Text.Encode(ring.HashTags && start > 0 && end > start ? key[start..end] : key);
        if (bytes.Length is 0 or > Xxh3.BytesMax || ring.HashLength is < 8 or > 64)
        {
            return null;
        }
        return (int)((UInt128)(Xxh3.Hash(bytes) >> (64 - ring.HashLength)) * (uint)ring.Buckets >> ring.HashLength);
    }

    private void RefreshIfDue(long now)
    {
        var due = Volatile.Read(ref _nextRefreshMs);
        if (Interlocked.Increment(ref _calls) >= RefreshCalls && now >= due
            && Interlocked.CompareExchange(ref _nextRefreshMs, now + RefreshIntervalMs, due) == due)
        {
            Volatile.Write(ref _calls, 0);
            foreach (var node in nodes)
            {
                _ = RefreshAsync(node);
            }
        }
    }

    private async Task RefreshAsync(string node)
    {
        try
        {
            var ring = await ask(node).ConfigureAwait(false);
            _hints[node] = new Hint(ring, [.. ring.Owned], Environment.TickCount64 + HintMsMax);
        }
        catch (KvsException)
        {
            Forget(node);
        }
    }

    private sealed record Hint(OwnedBuckets Ring, HashSet<int> Buckets, long ExpiresMs);
}
