namespace Tests;

internal static class LiveTests
{
    public static async Task AllKindsOfViewsShareOneConnection()
    {
        var open = 0;
        using var proxy = new Server(async it =>
        {
            var isStream = it.Target == "/v1/events" ? 1 : 0;
            Interlocked.Add(ref open, isStream);
            await it.ForwardAsync();
            Interlocked.Add(ref open, -isStream);
        });
        using var kvs = new KvsClient(Options(proxy.Url));
        var board = kvs.Board(Name("board"));
        await kvs.Timeline(Name("home")).FollowAsync([Name("feed")]);
        using (var top = await board.LiveAsync(1))
        using (var around = await board.LiveAroundAsync("c", 1))
        using (var among = await board.LiveAmongAsync("c", ["a"]))
        using (var cohort = await board.LiveCohortAsync("b"))
        using (var feed = await kvs.Feed(Name("feed")).LiveAsync())
        using (var home = await kvs.Timeline(Name("home")).LiveAsync())
        {
            That(top.Current is { Entries: [], Period: null } && cohort.Current is { Entries: [], Tier: null });
            await Declared(board.Name, Points with { Periods = [BoardCycle.Season], Cohort = 2 });
            await board.SubmitAllAsync(SubmitMode.Set, [Entry("a", 3), Entry("b", 2), Entry("c", 1)]);
            await kvs.Feed(Name("feed")).AddAsync("goal");
            await Becomes(
                () => List(top, around, among).Select(view => string.Concat(view.Current.Entries.Select(it => it.Member))), List("a", "bc", "ac"));
            await Becomes(() => (cohort.Current.Rank, Values(feed), Values(home), open), (2, "goal", "goal", 1));
            await board.CloseSeasonAsync(1);
            await Becomes(() => (cohort.Current.Period?.Id, cohort.Current.Entries.Count), ("season:2", 0));
        }
        await Becomes(() => open, 0);
    }

    public static async Task AViewFollowsASortedSet()
    {
        await Ring.RunAsync($"ZADD {Name()} inf a 1.5 b -inf c");
        using var view = await Store.Board(Name()).LiveAsync();
        await Becomes(() => view.Current.Entries.Select(it => $"{it.Member} {it.Score}"), List("a Infinity", "b 1.5", "c -Infinity"));
    }

    public static async Task ViewsBeyondTheLimitsOfAStreamGetAnother()
    {
        var board = await Declared(Name());
        var friends = Enumerable.Range(0, 999).Select(n => $"{n:D50}").ToList();
        var small = await Task.WhenAll(Enumerable.Range(0, 101).Select(n => board.LiveAsync(1 + n)));
        var large = await Task.WhenAll(Enumerable.Range(0, 20).Select(_ => board.LiveAmongAsync("a", friends)));
        await board.AddAsync("a", 1);
        await Becomes(() => small.Concat(large).Sum(it => it.Current.Entries.Count), 121);
        small.Concat(large).ToList().ForEach(it => it.Dispose());
        await Throws<InvalidRequestException>(() => board.LiveAmongAsync(new string('a', 70_000), []));
    }

    public static async Task AWindowFollowsEveryKindOfChange()
    {
        var (feed, home) = (Store.Feed(Name("feed")), Store.Timeline(Name("home")));
        await home.FollowAsync([feed.Name]);
        using var newest = await feed.LiveAsync(last: 2);
        using var merged = await home.LiveAsync(last: 2);
        await using var changes = feed.ChangesAsync().GetAsyncEnumerator();
        That(await Next(changes) is StreamReady<string> { Feeds.Count: 1 });
        async Task After(Task write, string values, Func<FeedChange<string>, bool> isChange)
        {
            await write;
            That(isChange(await Next(changes)), $"{changes.Current}");
            await Becomes(() => (Values(newest), Values(merged)), (values, values));
        }

        await After(feed.AddAsync("a"), "a", it => it is EntryAdded<string> { Entry.Value: "a" });
        await After(feed.AddAsync("b"), "ba", it => it is EntryAdded<string>);
        await After(feed.AddAsync("c", "k"), "cb", it => it is EntryAdded<string>);
        await After(feed.EditAsync(2, "B"), "cB", it => it is EntryEdited<string> { Entry.Revision: 2 });
        await After(feed.RemoveAsync(3), "Ba", it => it is EntryRemoved<string> { Eid: 3, Key: "k" });
        await After(feed.SetRetentionAsync(maxEntries: 1), "B", it => it is FeedTrimmed<string> { Through: 1 });
        await After(Store.DeleteAsync(feed.Name), "", it => it is FeedReset<string> { Reason: "deleted" });

        await Store.Feed(Name("other")).AddAsync("x");
        await home.FollowAsync([Name("other")]);
        await Becomes(() => Values(merged), "x");
    }

    public static async Task AViewThatFallsBehindReloads()
    {
        var (isHeld, release) = (new TaskCompletionSource(), new TaskCompletionSource());
        using var proxy = Server.Proxy(it => it.ForwardAsync(), async it =>
        {
            var emptyPage = await it.FetchAsync();
            isHeld.SetResult();
            await release.Task;
            await it.Client.WriteAsync(emptyPage);
        });
        using var kvs = new KvsClient(Options(proxy.Url));
        var opening = kvs.Feed(Name()).LiveAsync(last: 1000);
        await isHeld.Task;
        using var witness = await kvs.Feed(Name()).LiveAsync(last: 1);
        foreach (var values in Enumerable.Range(1, 1200).Chunk(200))
        {
            var tx = Store.Transaction();
            Array.ForEach(values, n => tx.Feed<int>(Name()).Add(n));
            await tx.CommitAsync();
        }
        await Becomes(() => Values(witness), "1200");
        release.SetResult();
        using var view = await opening;
        await Becomes(() => Values(view), string.Concat(Enumerable.Range(201, 1000).Reverse()));
    }

    public static async Task AFailedViewLeavesTheOthersOpen()
    {
        var board = await Declared(Name());
        using var healthy = await board.LiveAsync();
        await Throws<InvalidRequestException>(() => board.LiveAsync(top: 1001));
        using var typed = await Store.Feed<Player>(Name("feed")).LiveAsync();
        await Store.Feed(Name("feed")).AddAsync("not JSON");
        await Throws<DecodeException>(() => All(typed));
        That(typed is { IsConnected: false, Error: DecodeException });
        await board.AddAsync("a", 1);
        await Becomes(() => (healthy.Current.Entries.Count, healthy.IsConnected), (1, true));
    }

    public static async Task ALoopEndsWithItsTokenItsViewOrItsClient()
    {
        var kvs = new KvsClient(Options());
        var (first, second) = (await kvs.Board(Name()).LiveAsync(), await kvs.Board(Name()).LiveAsync());
        using var stop = new CancellationTokenSource();
        await using var loop = first.GetAsyncEnumerator(stop.Token);
        await Next(loop);
        var (waiting, untilViewCloses, untilClientCloses) = (Next(loop), All(first), All(second));
        await stop.CancelAsync();
        await Throws<OperationCanceledException>(() => waiting);
        await first.DisposeAsync();
        Same((await untilViewCloses).Count, 1);
        kvs.Dispose();
        Same(((await untilClientCloses).Count, second.IsConnected, second.Error), (1, false, (string?)null));
        await Throws<ObjectDisposedException>(() => kvs.Board(Name()).LiveAsync());
    }

    public static async Task AStreamDoesNotKeepTheContextOfItsFirstView()
    {
        AsyncLocal<string> caller = new() { Value = "a web request" };
        List<string?> callers = [];
        using var http = new HttpClient(new Observer(() => callers.Add(caller.Value)));
        using var kvs = new KvsClient(Options(), http);
        using var view = await kvs.Board(Name()).LiveAsync();
        Same(callers.Distinct(), List((string?)null));
    }

    public static async Task AnExpiredTokenIsRenewedOrClosesTheView()
    {
        var board = await Declared(Name());
        // The node's own event would arrive only once a token has expired.
        static Task Expire(Exchange it) => it.RespondAsync(
            200, "event: top\ndata: {\"entries\":[]}\nid: 0:\n\nevent: expired\ndata: {}\n\n", "Content-Type: text/event-stream\r\n");
        var valid = new ReadToken { Prefixes = [board.Name] }.Sign(Cluster.TokenKey);
        Queue<string> tokens = new([valid, "refused", valid]);
        using var proxy = Server.Proxy(Expire, Expire);
        using var fixedToken = new KvsClient(Options(proxy.Url) with { Password = null, Token = valid });
        await Throws<AccessDeniedException>(async () => await All(await fixedToken.Board(board.Name).LiveAsync()));

        using var kvs = new KvsClient(Options(proxy.Url) with { Password = null, TokenProvider = _ => Task.FromResult(tokens.Dequeue()) });
        using var view = await kvs.Board(board.Name).LiveAsync();
        await board.AddAsync("a", 1);
        await Becomes(() => (view.Current.Entries.Count, tokens.Count), (1, 0));
    }

    private static string Values(LiveView<IReadOnlyList<FeedEntry<string>>> view) => string.Concat(view.Current.Select(it => it.Value));

    private sealed class Observer(Action onRequest) : DelegatingHandler(new SocketsHttpHandler { UseProxy = false })
    {
        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            onRequest();
            return base.SendAsync(request, cancellationToken);
        }
    }
}
