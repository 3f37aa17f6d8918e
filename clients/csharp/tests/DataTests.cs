namespace Tests;

/// <summary>Feeds, tables, search, files and the types of the Redis port.</summary>
internal static class DataTests
{
    public static async Task AFeedIsEditedAndTrimmed()
    {
        var feed = Store.Feed<Player>(Name());
        Same(List(await feed.AddAsync(new(1), "a"), await feed.AddAsync(new(0), "a"), await feed.AddAsync(new(2), ifHead: 1)),
            List(1, 1, 2));
        await Throws<ConflictException>(() => feed.AddAsync(new(3), ifHead: 1));
        await feed.PutAsync("..", new(3));
        Same(List((await feed.EditAsync("a", new(10))).Eid, (await feed.EditAsync(2, new(20))).Eid, (await feed.EditAsync("..", new(30))).Eid),
            List(1, 2, 3));
        await Throws<NotFoundException>(() => feed.EditAsync(9, new(0)));
        await Throws<ConflictException>(() => feed.EditAsync("x", new(0)));
        await Throws<ConflictException>(() => feed.EditAsync(".", new(0)));

        var entries = await All(feed.EntriesAsync(pageSize: 2));
        Same(entries.Select(it => (it.Value.Id, it.Revision)), List((30, 2), (20, 2), (10, 2)));
        Same(await All(feed.EntriesAsync(from: 2, oldestFirst: true, pageSize: 1)), List(entries[1], entries[0]));
        var start = entries[2].Time!.Value.ToOffset(TimeSpan.FromHours(2));
        Same(((await All(feed.EntriesAsync(since: start))).Count, (await All(feed.EntriesAsync(until: start))).Count), (3, 0));
        await Throws<DecodeException>(() => Store.Feed<int>(feed.Name).GetAsync(1));

        Same(await feed.SetRetentionAsync(maxEntries: 2, maxAge: TimeSpan.FromDays(1)), 1);
        Same(List(await feed.RemoveAsync(2), await feed.RemoveAsync(".."), await feed.RemoveAsync("a")), List(true, true, false));
        That(await feed.InfoAsync() is { Count: 0, Head: 3, MaxAgeMs: 86_400_000 });
    }

    public static async Task AListingAcceptsTheExtremeTimes()
    {
        var feed = Store.Feed(Name());
        await feed.AddAsync("a");
        Same((await All(feed.EntriesAsync(since: DateTimeOffset.MinValue, until: DateTimeOffset.MaxValue))).Count, 1);
        Same((await All(feed.EntriesAsync(since: DateTimeOffset.MaxValue))).Count, 0);
    }

    public static async Task ACanceledListingStopsWithinItsPage()
    {
        await Store.Hash(Name()).PutAllAsync(new Dictionary<string, string> { ["a"] = "1", ["b"] = "2" });
        using var cancel = new CancellationTokenSource();
        await using var fields = Store.Hash(Name()).EntriesAsync().GetAsyncEnumerator(cancel.Token);
        await Next(fields);
        await cancel.CancelAsync();
        await Throws<OperationCanceledException>(() => Next(fields));
    }

    public static async Task ATimelineMergesAndMarks()
    {
        var (a, b, home) = (Store.Feed(Name("a")), Store.Feed(Name("b")), Store.Timeline(Name("home")));
        await a.AddAsync("1");
        await b.AddAsync("2");
        Same((await home.FollowAsync([a.Name, b.Name]), await home.FollowingAsync()), (2, List(a.Name, b.Name)));
        var entries = await All(home.EntriesAsync(pageSize: 1));
        Same(entries.Select(it => (it.Feed, it.Value)), List((b.Name, "2"), (a.Name, "1")));
        Same(await All(Store.Merge([a.Name, b.Name]).EntriesAsync(entries[0].Cursor)), entries[1..]);
        Same((await home.MarkAsync(entries[1].Cursor!), (await home.UnreadAsync()).Count), (true, 1));
        Same((await home.MarkAllAsync(), (await home.UnreadAsync()).Count), (true, 0));
        Same((await home.UnfollowAsync(a.Name), await home.UnfollowAsync(a.Name)), (true, false));
    }

    public static async Task ATableIsQueried()
    {
        var table = Store.Table<Player>(Name());
        await table.CreateAsync(new() { Key = ["team", "id"], Indexes = [["team", "goals"]] });
        foreach (var id in List(1, 2, 3))
        {
            await table.PutAsync(TableKey.Of("é", id), new(id, Team: "é", Goals: -id));
        }
        var rows = await All(table.FindAsync(
            new() { By = ["team", "goals"], Equal = ["é"], From = -3, To = -1.5, Descending = true }, pageSize: 1));
        Same(rows.Select(it => it.Record.Id), List(2, 3));
        That(rows[0].Key == TableKey.Of("é", 2));
        Same((await table.DeleteAsync(rows[0].Key), await table.DeleteAsync(rows[0].Key)), (true, false));
        var many = await table.GetManyAsync(Enumerable.Range(0, 257).Select(id => TableKey.Of("é", 257 - id)));
        Same(many.Select(it => it?.Id).Skip(253), List<int?>(null, 3, null, 1));
        Same((await table.InfoAsync()).Key, List("team", "id"));
    }

    public static async Task AnUnsignedKeyIsExact()
    {
        var table = Store.Table<Player>(Name());
        await table.CreateAsync();
        ulong[] ids = [76_561_197_960_287_930, 76_561_197_960_287_931, ulong.MaxValue];
        foreach (var id in ids)
        {
            That(await table.PutAsync(id, new(0)), $"{id} is no new key");
        }
        Same((await All(table.FindAsync())).Select(it => it.Key), ids);
        That(List<TableKey>((byte)7, (short)7, (ushort)7, 7u, 7L, 7ul, 7f).All(it => it == 7));
    }

    public static async Task LargeRecordsAreReadInSeveralRequests()
    {
        var table = Store.Table<Player>(Name());
        await table.CreateAsync();
        foreach (var id in List(0, 1, 2))
        {
            await table.PutAsync(id, new(id, new string('a', 3 << 20)));
        }
        Same((await table.GetManyAsync([0, 1, 2])).Select(it => it?.Id), List(0, 1, 2));
    }

    public static async Task ConcurrentUpdatesAllCount()
    {
        var table = Store.Table<Player>(Name());
        await table.CreateAsync();
        var key = Guid.NewGuid();
        await Task.WhenAll(Enumerable.Range(0, 8)
            .Select(_ => table.UpdateAsync(key, old => new(0, Goals: (old?.Goals ?? 0) + 1), attempts: 100)));
        Same((await table.GetAsync(key))?.Goals, 8);

        async Task<Player> Interfere(Player? old, CancellationToken token)
        {
            await table.PutAsync(key, old! with { Id = old.Id + 1 }, cancellationToken: token);
            return new(-1);
        }
        await Throws<ConditionFailedException>(() => table.UpdateAsync(key, Interfere, attempts: 2));
        Same((await table.GetAsync(key))?.Id, 2);
    }

    public static async Task AnIndexIsSearched()
    {
        var index = Store.Index<Player>(Name());
        await index.CreateAsync(new() { Text = ["name", "team"], Integer = ["goals"] });
        foreach (var id in List(1, 2, 3))
        {
            await index.PutAsync($"p/{id}", new(id, "Saka", Goals: id));
        }
        await index.DeleteAsync("p/2");
        var hits = await All(index.HitsAsync(new() { Query = "saka", Sort = "goals", Descending = true, Fresh = true }, pageSize: 1));
        Same(hits.Select(it => (it.Key, it.Document.Goals)), List(("p/3", 3), ("p/1", 1)));
        var weights = new Dictionary<string, double> { ["name"] = 1.5 };
        var page = await index.SearchAsync(new() { Text = "sak", Weights = weights, TieBreak = "goals", Highlight = true }, limit: 1);
        That(page is { Total: 2, Hits: [{ Key: "p/3" }] } && page.Hits[0].Highlights["name"].Contains('<'));
        Same((await index.InfoAsync()).Documents, 2);
    }

    public static async Task FilesAreStreamed()
    {
        var files = Store.Files(Name());
        var bytes = new byte[3 << 20];
        Random.Shared.NextBytes(bytes);
        Same(await files.PutAsync("a/1", new MemoryStream(bytes) { Position = 1 }), bytes.Length - 1);
        Same((await files.AppendAsync("a/1", bytes.AsMemory(0, 1)), await files.CopyAsync("a/1", "a/2")), (bytes.Length, bytes.Length));
        That((await files.ReadAsync("a/2")).SequenceEqual([.. bytes[1..], bytes[0]]));
        Same((await files.ReadAsync("a/1", 2, 3), await files.ReadAsync("a/1", bytes.Length - 1, 9)), (bytes[3..6], bytes[..1]));
        Same((await All(files.ListAsync("a/", pageSize: 1))).Select(it => it.Name), List("a/1", "a/2"));
        Same((await files.DeleteAsync("a/1"), await files.DeleteAsync("a/1")), (true, false));

        using var unseekable = new System.IO.Compression.GZipStream(Stream.Null, System.IO.Compression.CompressionMode.Decompress);
        await Throws<InvalidRequestException>(() => files.PutAsync("b", unseekable));
        await Throws<InvalidRequestException>(() => files.ReadAsync("a/2", offset: -1));
    }

    public static async Task BytesThatAreNoTextAreListedAsAReplacement()
    {
        await Ring.RunAsync($@"SADD {Name("set")} ""\xff""");
        await Ring.RunAsync($@"HSET {Name("hash")} a ""\xff""");
        Same(await All(Store.Set(Name("set")).MembersAsync()), List("\uFFFD"));
        Same((await All(Store.Hash(Name("hash")).EntriesAsync())).Select(it => it.Value), List("\uFFFD"));
    }

    public static async Task HashesSetsAndNamesAreListed()
    {
        var (hash, set) = (Store.Hash(Name("hash")), Store.Set(Name("set")));
        Same(await hash.PutAllAsync(new Dictionary<string, string> { ["A"] = "1", ["b"] = "x", ["c"] = "y" }), 3);
        Same((await hash.AddAsync("A", -3), await hash.RemoveAsync("c"), await hash.RemoveAsync("c")), (-2, true, false));
        Same((await All(hash.EntriesAsync(pageSize: 1))).Select(it => it.Key + it.Value).Order(), List("A-2", "bx"));
        Same(List(await set.AddAsync("a"), await set.AddAsync("a"), await set.AddAsync(""), await set.RemoveAsync("x")),
            List(true, false, true, false));
        Same((await All(set.MembersAsync(pageSize: 1))).Order(), List("", "a"));

        await Store.String(Name("brief")).SetAsync("a", TimeSpan.FromTicks(1));
        await Until(async () => await Store.String(Name("brief")).GetAsync() is null);
        Same((await All(Store.NamesAsync(Name(), pageSize: 1))).Select(it => it.Name), List(hash.Name, set.Name));
    }
}
