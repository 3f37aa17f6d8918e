namespace Tests;

internal static class TransactionTests
{
    public static async Task EachStepHasATypedResult()
    {
        await Store.Table<Player>(Name("table")).CreateAsync(new() { Key = ["id"] });
        await Declared(Name("board"));
        var tx = Store.Transaction();
        var (text, counter, hash, set) =
            (tx.String(Name("string")), tx.Counter(Name("counter")), tx.Hash(Name("hash")), tx.Set(Name("set")));
        var (table, feed, board) = (tx.Table<Player>(Name("table")), tx.Feed<Player>(Name("feed")), tx.Board(Name("board")));
        List<Action> assertions = [];
        void Gives<T>(Step<T> step, object? expected) => assertions.Add(() => Same(step.Value, expected, $"step {step.Index}"));

        Gives(text.Get(), null);
        text.Set("a", TimeSpan.FromHours(1));
        text.Check(Condition.EqualTo("a"));
        Gives(text.Get(), "a");
        Gives(counter.Get(), 0);
        Gives(counter.Add(long.MaxValue), long.MaxValue);
        counter.Check(Condition.Between(long.MaxValue, long.MaxValue));
        Gives(counter.Get(), long.MaxValue);

        Gives(hash.Entries(), new { });
        Gives(hash.Put("a", "1"), true);
        Gives(hash.PutAll(new Dictionary<string, string> { ["a"] = "2", ["b"] = "x" }), 1);
        Gives(hash.Add("a"), 3);
        hash.Check("a", Condition.AtMost(3.5));
        Gives(hash.Remove("b"), true);
        Gives(hash.Get("a"), "3");
        Gives(hash.Entries(), new { a = "3" });

        Gives(set.Add("a"), true);
        Gives(set.Contains("a"), true);
        Gives(set.Members(), List("a"));
        Gives(set.Remove("a"), true);
        set.Check("a", Condition.Absent);

        Gives(table.Put(7, new(7)), true);
        Gives(table.AddToField(7, "goals", 2), 2);
        table.CheckField(7, "goals", Condition.AtLeast(2));
        table.Check(7, Condition.EqualTo(new Player(7, Goals: 2)));
        Gives(table.Get(7), new Player(7, Goals: 2));
        Gives(table.GetField<int?>(7, "missing"), null);
        Gives(table.GetField<int>(7, "goals"), 2);
        Gives(table.Delete(7), true);

        Gives(feed.Info(), null);
        Gives(feed.Add(new(1)), 1);
        Gives(feed.Put("k", new(2)), new { eid = 2, revision = 1 });
        feed.Check("k", Condition.EqualTo(new Player(2)));
        Gives(feed.Get("k"), new Player(2));
        Gives(feed.Remove("k"), true);
        var info = feed.Info();

        board.Set("a", 1);
        board.Add("a", 2);
        var best = board.Period("all").Best("a", 2, "data");
        board.Check("a", Condition.AtLeast(3), column: "points");
        board.Check("a", Condition.EqualTo((Score)3));
        Gives(board.Score("a"), List(3));
        Gives(board.Remove("a"), true);

        Gives(tx.Expire(Name("hash"), TimeSpan.FromHours(1)), true);
        Gives(tx.Delete(Name("hash")), true);
        tx.Check(Name("hash"), Condition.Absent);

        await Throws<InvalidOperationException>(() => Task.FromResult(best.Value));
        await tx.CommitAsync();
        assertions.ForEach(assert => assert());
        Same((best.Value.Changed, info.Value?.Head), (false, 2));
    }

    public static async Task ARefusalStatesItsOutcomeOnce() =>
        Same((await Throws<InvalidRequestException>(() => Store.Transaction().CommitAsync())).Message,
            "a transaction needs at least one step (nothing changed)");

    public static async Task AVersionDetectsAChange()
    {
        var first = Store.Transaction();
        var read = first.Counter(Name()).Get();
        await Throws<OperationCanceledException>(() => first.CommitAsync(new CancellationToken(canceled: true)));
        await first.CommitAsync();

        var second = Store.Transaction();
        second.Counter(Name("other")).Add();
        var check = second.Counter(Name()).Check(Condition.Unchanged(read.Version));
        second.Counter(Name()).Add(5);
        await second.CommitAsync("k");
        await second.CommitAsync("k");
        var error = await Throws<ConditionFailedException>(() => second.CommitAsync());
        Same((error.Step, error.Found, await Store.Counter(Name("other")).GetAsync()), (check.Index, "5", 1));
    }

    public static async Task AConstructorThatThrowsDoesNotHideTheWrites()
    {
        var tx = Store.Transaction();
        tx.Feed(Name()).Put("k", """{"coins":-1}""");
        tx.Feed<Wallet>(Name()).Get("k");
        That(await Throws<DecodeException>(() => tx.CommitAsync())
            is { Outcome: Outcome.Unknown, InnerException: ArgumentOutOfRangeException });
    }

    public static async Task AReadOfAnotherTypeDoesNotHideTheWrites()
    {
        await Store.Set(Name()).AddAsync("a");
        var tx = Store.Transaction();
        tx.String(Name()).Get();
        Same((await Throws<DecodeException>(() => tx.CommitAsync())).Outcome, Outcome.NotApplied);
        tx.Counter(Name("counter")).Add();
        Same((await Throws<DecodeException>(() => tx.CommitAsync())).Outcome, Outcome.Unknown);
    }

    private sealed class Wallet(long coins)
    {
        public long Coins { get; } = coins >= 0 ? coins : throw new ArgumentOutOfRangeException(nameof(coins));
    }
}
