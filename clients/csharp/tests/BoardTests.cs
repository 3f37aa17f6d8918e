namespace Tests;

internal static class BoardTests
{
    public static async Task ARankingIsReadInManyWays()
    {
        var board = await Declared(Name(), Points with { Periods = [BoardCycle.All, BoardCycle.Season] });
        var results = await board.SubmitAllAsync(SubmitMode.Set, [Entry("a", 9), Entry("b", 9), Entry("c", 5), Entry("d", -1)]);
        Same(results.Select(it => it.Rank), List(1, 2, 3, 4));
        Same((await board.Shared().TopAsync(3)).Entries.Select(it => it.Rank), List(1, 1, 3));
        Same((await board.RankAsync("b"), await board.Shared().RankAsync("b"), await board.RankAsync("x")), (2, 1, (int?)null));
        Same(Members(await board.PageAsync(2, 2)), "bc");
        Same(Members(await board.PageAsync(1, percent: 49.5)), "ab");
        Same(Members(await board.AroundAsync("a", 1, fill: true)), "abc");
        Same((await All(board.EntriesAsync(min: -1, max: 5, pageSize: 1))).Select(it => it.Member), List("c", "d"));
        Same((await board.CountAsync(), await board.CountAsync(min: 5)), (4, 3));
        await Throws<InvalidRequestException>(() => All(board.EntriesAsync(pageSize: 0)));

        await using var entries = board.Period("season").EntriesAsync(pageSize: 1).GetAsyncEnumerator();
        await Next(entries);
        await board.CloseSeasonAsync(1);
        Same((await Next(entries)).Member, "b");
    }

    public static async Task ScoresAreCorrectedAndErased()
    {
        var board = await Declared(Name(), Points with { Periods = [BoardCycle.Season, BoardCycle.All] });
        await board.BestAsync("a", 1, "slow");
        Same((await board.BestAsync("a", 2, "fast")).Displaced?.Text, "slow");
        Same((await board.SubmitUnrankedAsync(SubmitMode.Best, [Entry("a", 1), Entry("b", 1)])).Changed, List(false, true));
        await board.CloseSeasonAsync(1);
        Same(((await board.TopAsync()).Period.Season, (await board.Period("all").TopAsync()).Period.Season), (2, (long?)null));
        await Throws<ConflictException>(() => board.Period("season:1").SetAsync("a", 1));
        await board.CorrectAsync(SubmitMode.Add, [Entry("a", 5), Entry("c", 1)], ["season:1"], create: true);
        Same((await board.Period("season:1").GetAsync("a"))?.Score, List(7));
        Same((await board.EraseAsync("a")).Order(), List("all", "season:1"));
        await board.SetAsync("d", 1);
        Same((await board.ClearAsync(), await board.CountAsync()), (1, 0));
    }

    public static async Task ASeasonIsClosedByItsPeriod()
    {
        var league = await Declared(Name(), Points with { Periods = [BoardCycle.Season], Cohort = 2 });
        await league.AddAsync("a", 1);
        var cohort = await league.CohortAsync("a");
        await league.CloseSeasonAsync(cohort.Period);
        Same((await league.CohortAsync("a")).Period?.Season, 2);

        var allTime = (await (await Declared(Name("all"), Points)).TopAsync()).Period;
        await Throws<InvalidRequestException>(() => league.CloseSeasonAsync(allTime));
        await Throws<InvalidRequestException>(() => league.CloseSeasonAsync(null));
    }

    public static async Task AnUnsignedScoreIsExact()
    {
        const ulong Odd = (1UL << 53) + 1;
        var board = await Declared(Name(), Points);
        await board.SetAsync("a", Odd);
        Same((await board.GetAsync("a"))?.Score, List(Odd));
        Same(List<Number>(Odd, (ulong)long.MaxValue), List(Odd, (ulong)long.MaxValue));
        await Throws<OverflowException>(() => board.SetAsync("a", 1UL << 63));
        await Throws<OverflowException>(() => Task.FromResult(Condition.AtLeast(ulong.MaxValue)));

        // No other numeric type is ambiguous.
        Number[] numbers = [(sbyte)1, (byte)1, (short)1, (ushort)1, 1, 1U, 1L, (nint)1, (nuint)1, 1F, 1D];
        Score[] scores = [(sbyte)1, (byte)1, (short)1, (ushort)1, 1, 1U, 1L, (nint)1, (nuint)1, 1F, 1D];
        That(numbers.All(it => it == 1) && scores.All(it => it == 1));
    }

    public static async Task ARuleIsKeptUnlessItIsChangedOrRemoved()
    {
        var board = await Declared(Name(), Points with { Limit = 5 });
        Same((await board.AlterAsync(new() { Keep = 3 }), await board.AlterAsync(new() { Keep = 3 })), (true, false));
        That((await board.InfoAsync()).Rules is { Keep: 3, Limit: 5 });
        await board.AlterAsync(new() { RemoveLimit = true });
        That((await board.InfoAsync()).Rules is { Keep: 3, Limit: null });
        await board.AlterAsync(new() { KeepAll = true });
        That((await board.InfoAsync()).Rules.Keep is null);
    }

    public static async Task ARankingIsReplaced()
    {
        var board = await Declared(Name(), new() { Columns = [.. Points.Columns, new() { Name = "time", Type = BoardColumnType.F64 }] });
        await board.SetAsync("old", [1, 1]);
        Submission first = new() { Member = "007", Score = [long.MaxValue, 0.5], Data = new byte[] { 255 } };
        Same(await board.ReplaceAsync(Enumerable.Range(0, 2000).Select(n => Entry($"m{n}", [n, -1.5])).Append(first)), 2001);
        var best = (await board.TopAsync(1)).Entries[0];
        That(first == new Submission { Member = best.Member, Score = best.Score, Data = best.Data });
        await Throws<InvalidRequestException>(() => board.ReplaceAsync([Entry("a", 1)]));
        Same((await board.ReplaceAsync([]), await board.CountAsync()), (0, 0));
    }

    public static async Task ALeagueHasTiersAndResults()
    {
        var league = await Declared(
            Name(), Points with { Periods = [BoardCycle.Season], Cohort = 2, Tiers = 3, Promote = 1, PromoteMin = 2 });
        Same(await league.SetTierAsync("c", 3), 1);
        await Throws<InvalidRequestException>(() => league.Period("season:1").SetTierAsync("c", 2));
        await league.SubmitAllAsync(SubmitMode.Add, [Entry("a", 2), Entry("b", 1), Entry("c", 1)]);
        await league.CloseSeasonAsync(1);
        var cohorts = await All(league.ResultsAsync(pageSize: 1));
        Same(cohorts.Select(it => (it.Tier, it.Entries.Count, it.Period.Id)).Order(), List((1, 2, "season:1"), (3, 1, "season:1")));
        Same(((await league.ResultAsync("a"))?.Movement, await league.ResultAsync("x")), ("up", (string?)null));
        await league.AlterAsync(new() { RemovePromoteMin = true });
        That((await league.InfoAsync()).Rules.PromoteMin is null);
    }

    public static async Task ManyBoardsAreCorrectedAndErased()
    {
        var (a, b) = (await Declared(Name("a")), await Declared(Name("b")));
        BoardSubmission[] entries = [To(a.Name), To(b.Name), To(Name("missing"))];
        var outcomes = await Throws<ConflictException>(() => Store.Boards.SubmitManyAsync(SubmitMode.Add, entries));
        Same(outcomes.Boards.Select(it => it.Status), List("applied", "applied", "refused"));
        That((await Store.Boards.CorrectManyAsync(SubmitMode.Add, entries[..2], ["all"])).Complete);
        Same((await b.GetAsync("ann"))?.Score, List(2));
        Same((await Store.Boards.MembershipsAsync(Name(), "ann")).Boards.Select(it => it.Board), List(a.Name, b.Name));
        Same(((await Store.Boards.EraseAllAsync(Name(), "ann")).Boards.Count, await a.CountAsync()), (2, 0));
    }

    public static async Task ASplitCallCountsOnceAfterAFailedPart()
    {
        var (first, last) = (await Declared(Name("a")), await Declared(Name("z")));
        BoardSubmission[] entries =
            [To(last.Name), To(first.Name), .. Enumerable.Range(0, 10_000).Select(n => To(Name($"m{n}"))), To(last.Name)];
        var tooLarge = To(last.Name) with { Data = new string('d', 5_000) };
        await Throws<InvalidRequestException>(() => Store.Boards.SubmitManyAsync(SubmitMode.Add, [.. entries, tooLarge]));
        using var proxy = Server.Proxy(it => it.ForwardAsync(), it => it.ForwardAsync(), it => it.RespondAsync(403, """{"error":"no"}"""));
        using var flaky = new KvsClient(Options(proxy.Url));
        var error = await Throws<AccessDeniedException>(() => flaky.Boards.SubmitManyAsync(SubmitMode.Add, entries));
        Same(error.Outcome, Outcome.Unknown);
        var repeated = await Throws<ConflictException>(
            () => Store.Boards.SubmitManyAsync(SubmitMode.Add, entries, idempotencyKey: error.IdempotencyKey));
        Same(repeated.Boards.Count, 10_002);
        Same(((await first.GetAsync("ann"))?.Score, (await last.GetAsync("ann"))?.Score), (List(1), List(2)));

        var large = entries[2..802].Select(it => it with { Data = new string('\u0001', 4_000) });
        Same((await Throws<ConflictException>(() => Store.Boards.CorrectManyAsync(SubmitMode.Add, large, ["all"]))).Boards.Count, 800);
    }

    public static async Task ANumberIsNeverRoundedToAnInteger()
    {
        Score score = [9007199254740993, 0.5, 2.0];
        Same(((long)score[0], (double)score[1], (long)score[2], $"{score}"), (9007199254740993, 0.5, 2, "9007199254740993,0.5,2"));
        await Throws<InvalidCastException>(() => Task.FromResult((long)score[1]));
    }

    public static async Task ScoresAreComparedExactly()
    {
        var board = await Declared(Name());
        await board.SubmitAllAsync(SubmitMode.Set, [Entry("a", long.MaxValue), Entry("b", long.MaxValue - 1), Entry("c", 1)]);
        var scores = (await board.TopAsync()).Entries.Select(it => it.Score[0]);
        Same(scores.Concat([1.5, Math.Pow(2, 63), -1e300]).Order().Select(it => it.ToString()),
            List("-1E+300", "1", "1.5", "9223372036854775806", "9223372036854775807", "9.223372036854776E+18"));
        That(scores.Min() is var one && one < 1.5 && one <= 1 && one >= 1 && one > -1);
    }

    private static BoardSubmission To(string board) => new() { Board = board, Member = "ann", Score = 1 };

    private static string Members(BoardPage? page) => string.Concat(page!.Entries.Select(it => it.Member));
}
