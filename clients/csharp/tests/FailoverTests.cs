using System.Net;
using System.Net.Sockets;

namespace Tests;

internal static class FailoverTests
{
    public static async Task WritesViewsAndChangesSurviveTheKillOfTheirNode()
    {
        using var cluster = await Cluster.StartAsync();
        using var kvs = new KvsClient(Options(cluster.Urls));
        var (board, feed) = (kvs.Board("board"), kvs.Feed("feed"));
        await board.DeclareAsync(Points);
        using var top = await board.LiveAsync();
        using var newest = await feed.LiveAsync(last: 1000);
        await using var changes = feed.ChangesAsync().GetAsyncEnumerator();
        await Next(changes);
        var victim = top.Node!;
        await Task.WhenAll(Enumerable.Range(0, 8).Select(async _ =>
        {
            for (var round = 0; round < 25; round++)
            {
                var tx = kvs.Transaction();
                tx.Counter("from").Add(-1);
                var paid = tx.Counter("to").Add(1);
                await Task.WhenAll(board.AddAsync("a", 1), feed.AddAsync("x"), tx.CommitAsync());
                if (paid.Value == 40)
                {
                    cluster.Kill(victim);
                }
            }
        }));

        Same((await kvs.Counter("from").GetAsync(), await kvs.Counter("to").GetAsync()), (-200, 200));
        var entries = await All(feed.EntriesAsync());
        await Becomes(() => (top.Current.Entries.Select(it => it.Score[0]), top.IsConnected, newest.Current), (List(200), true, entries));
        That(entries.Count == 200 && top.Node != victim);
        for (var eid = 1; eid <= 200; eid++)
        {
            Same((await Next(changes) as EntryAdded<string>)?.Entry.Eid, eid);
        }
    }

    public static async Task ACallLeavesASilentNode()
    {
        using var silent = new Server(it => it.HangAsync());
        await Until(async () =>
        {
            // A client starts at a random node.
            using var kvs = new KvsClient(Options(silent.Url, Ring.Urls[0]) with { AttemptTimeout = TimeSpan.FromMilliseconds(200) });
            Same(await kvs.Counter(Name($"{Guid.NewGuid()}")).AddAsync(), 1);
            return !silent.Requests.IsEmpty;
        });
    }

    public static async Task ATimeoutSaysWhetherTheWriteWasSent()
    {
        using var silent = new Server(it => it.HangAsync());
        using var kvs = new KvsClient(Options(silent.Url));
        var hasty = kvs.WithTimeout(TimeSpan.FromMilliseconds(200));
        await Until(async () => (await Throws<UnavailableException>(() => hasty.DeleteAsync("a"))).Outcome == Outcome.Unknown);
        await Throws<UnavailableException>(() => hasty.Board("a").LiveAsync());

        // A socket that doesn't listen refuses connections.
        using var closed = new Socket(SocketType.Stream, ProtocolType.Tcp);
        closed.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        var port = ((IPEndPoint)closed.LocalEndPoint!).Port;
        using var refused = new KvsClient(Options($"127.0.0.1:{port}") with { Timeout = TimeSpan.FromMilliseconds(200) });
        await Until(async () => await Throws<UnavailableException>(() => refused.DeleteAsync("a"))
            is { Outcome: Outcome.NotApplied, IsRetryable: true });
        await Throws<UnavailableException>(() => All(refused.Feed("a").ChangesAsync()));
    }

    public static async Task ACanceledWriteCanBeRepeatedOnce()
    {
        using var cancel = new CancellationTokenSource();
        using var proxy = Server.Proxy(async it =>
        {
            await it.FetchAsync();
            await cancel.CancelAsync();
        });
        using var kvs = new KvsClient(Options(proxy.Url));
        var counter = kvs.Counter(Name());
        var error = await Throws<WriteCanceledException>(() => counter.AddAsync(cancellationToken: cancel.Token));
        That(await Throws<OperationCanceledException>(() => counter.AddAsync(cancellationToken: cancel.Token))
            is not WriteCanceledException);
        Same(await counter.AddAsync(idempotencyKey: error.IdempotencyKey), 1);
    }

    public static async Task AnUpdateWithAnUnknownOutcomeIsNotToBeRepeated()
    {
        await Store.Table<Player>(Name()).CreateAsync();
        using var proxy = Server.Proxy(
            it => it.ForwardAsync(), it => it.ForwardAsync(), it => it.FetchAsync(),
            it => it.RespondAsync(403, """{"error":"no; nothing changed"}"""));
        using var kvs = new KvsClient(Options(proxy.Url));
        var error = await Throws<AccessDeniedException>(() => kvs.Table<Player>(Name()).UpdateAsync(1, _ => new(1)));
        Same((error.Message, error.IdempotencyKey), ("no (the write may have been applied; check the data)", (string?)null));
    }

    public static async Task AnUploadIsRepeatedFromItsStart()
    {
        using var proxy = Server.Proxy(it => Task.CompletedTask, it => it.FetchAsync());
        using var kvs = new KvsClient(Options(proxy.Url));
        await Store.Files(Name()).PutAsync("f", "a"u8.ToArray());
        Same(await kvs.Files(Name()).AppendAsync("f", new MemoryStream("xbc"u8.ToArray()) { Position = 1 }), 3);
        Same(await Store.Files(Name()).ReadAsync("f"), "abc"u8.ToArray());
    }

    public static async Task ADownloadResumesUnlessTheFileHasChanged()
    {
        var files = Store.Files(Name());
        await files.PutAsync("f", "<one><two><three>"u8.ToArray());
        using var proxy = Server.Proxy(it => it.CutAfterAsync("<on"), it => it.CutAfterAsync("<tw"), it => it.ForwardAsync(), async it =>
        {
            await it.CutAfterAsync("<on");
            await files.PutAsync("f", "another file"u8.ToArray());
        });
        using var kvs = new KvsClient(Options(proxy.Url));
        Same(Encoding.UTF8.GetString(await kvs.Files(files.Name).ReadAsync("f")), "<one><two><three>");
        await Throws<ConflictException>(() => kvs.Files(files.Name).ReadAsync("f"));
    }

    public static async Task ChangesResumeWhereTheyBroke()
    {
        string[] values = ["one", "two", new('3', 100_000)];
        foreach (var value in values)
        {
            await Store.Feed(Name()).AddAsync(value);
        }
        using var proxy = Server.Proxy(it => it.CutAfterAsync("\"tw"));
        using var kvs = new KvsClient(Options(proxy.Url));
        await using var changes = kvs.Feed(Name()).ChangesAsync(last: 3).GetAsyncEnumerator();
        List<EntryAdded<string>> seen = [];
        while (seen.Count < 3)
        {
            seen.AddRange(List(await Next(changes)).OfType<EntryAdded<string>>());
        }
        Same(seen.Select(it => it.Entry.Value), values);
        await using var resumed = kvs.Feed(Name()).ChangesAsync(after: seen[1].Position).GetAsyncEnumerator();
        That(await Next(resumed) == seen[2]);
    }
}
