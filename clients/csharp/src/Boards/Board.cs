namespace Kvs.Client;

/// <summary>A leaderboard with declared rules, or a league.</summary>
/// <remarks>If a Rust program has declared members that are no strings, responses have their JSON.</remarks>
public sealed partial class Board
{
    private readonly Transport _transport;
    private readonly string? _period;
    private readonly bool _shared;

    internal Board(Transport transport, string name, string? period = null, bool shared = false) =>
        (_transport, Name, _period, _shared) = (transport, name, period, shared);

    /// <summary>The board's name.</summary>
    public string Name { get; }

    /// <summary>
    /// Selects a period, such as <c>all</c>, <c>week:-1</c> or <c>season:3</c>. The default is the first that the board
    /// declares. Removing, clearing and erasing are then refused if they would change other periods too.
    /// </summary>
    public Board Period(string period) => new(_transport, Name, period, _shared);

    /// <summary>Selects shared ranks, in which equal scores have the same rank: 1, 1, 3.</summary>
    public Board Shared() => new(_transport, Name, _period, shared: true);

    /// <summary>Creates the board. Returns false if it has these rules already.</summary>
    /// <exception cref="ConflictException">The board has other rules.</exception>
    public Task<bool> DeclareAsync(BoardDeclaration rules, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.DeclareBoard(Name, rules, idempotencyKey), it => it.Created, cancellationToken);

    /// <summary>Returns the rules and the readable periods.</summary>
    public Task<BoardInfo> InfoAsync(CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.GetBoard(Name), cancellationToken);

    /// <summary>Changes some rules now, and a league's from its next period. Returns whether any were different.</summary>
    public Task<bool> AlterAsync(BoardChanges changes, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(
            Api.AlterBoard(Name, changes, idempotencyKey) with { Json = changes.ToJson() }, it => it.Value, cancellationToken);

    /// <summary>Submits a score to all open periods.</summary>
    /// <exception cref="ConflictException">The selected period has closed.</exception>
    public async Task<SubmitResult> SubmitAsync(
        SubmitMode mode, string member, Score score, EntryData? data = null,
        string? idempotencyKey = null, CancellationToken cancellationToken = default)
    {
        if (!Names.FitsPath(member))
        {
            Submission entry = new() { Member = member, Score = score, Data = data };
            return (await SubmitAllAsync(mode, [entry], idempotencyKey, cancellationToken).ConfigureAwait(false))[0];
        }
        var request = Api.SubmitScore(Name, member, new() { Mode = mode, Score = score, Data = data }, idempotencyKey, _period, _shared);
        return await _transport.CallAsync(request, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Replaces the member's score.</summary>
    public Task<SubmitResult> SetAsync(
        string member, Score score, EntryData? data = null, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        SubmitAsync(SubmitMode.Set, member, score, data, idempotencyKey, cancellationToken);

    /// <summary>Adds to the member's score.</summary>
    public Task<SubmitResult> AddAsync(
        string member, Score score, EntryData? data = null, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        SubmitAsync(SubmitMode.Add, member, score, data, idempotencyKey, cancellationToken);

    /// <summary>Keeps the better of the stored score and this one. The result has the replaced data.</summary>
    public Task<SubmitResult> BestAsync(
        string member, Score score, EntryData? data = null, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        SubmitAsync(SubmitMode.Best, member, score, data, idempotencyKey, cancellationToken);

    /// <summary>Submits up to 1,000 scores atomically.</summary>
    public Task<IReadOnlyList<SubmitResult>> SubmitAllAsync(
        SubmitMode mode, IEnumerable<Submission> entries, string? idempotencyKey = null, CancellationToken cancellationToken = default)
    {
        var request = Api.SubmitScores(Name, new() { Mode = mode, Entries = [.. entries] }, idempotencyKey, _period, _shared);
        return _transport.CallAsync(request, it => it.Results, cancellationToken);
    }

    /// <summary>Like <see cref="SubmitAllAsync"/>, but cheaper, because it computes no ranks.</summary>
    public Task<BoardUpdated> SubmitUnrankedAsync(
        SubmitMode mode, IEnumerable<Submission> entries, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(
            Api.SubmitUnranked(Name, new() { Mode = mode, Entries = [.. entries] }, idempotencyKey, _period), cancellationToken);

    /// <summary>
    /// Changes scores atomically in exactly these periods, open or closed. A missing member is refused, unless
    /// <paramref name="create"/> is set.
    /// </summary>
    public Task<BoardUpdated> CorrectAsync(
        SubmitMode mode, IEnumerable<Submission> entries, IEnumerable<string> periods, bool create = false,
        string? idempotencyKey = null, CancellationToken cancellationToken = default)
    {
        Correct correction = new() { Mode = mode, Entries = [.. entries], Periods = [.. periods], Create = create };
        return _transport.CallAsync(Api.CorrectScores(Name, correction, idempotencyKey), cancellationToken);
    }

    /// <summary>
    /// Replaces all entries of one period atomically, and returns the number of given entries. The client first collects
    /// them in a temporary file, up to 16 GiB. A concurrent write fails the call, unless <paramref name="force"/> discards
    /// that write. In a league, the period must be closed.
    /// </summary>
    public async Task<long> ReplaceAsync(
        IAsyncEnumerable<Submission> entries, bool force = false,
        string? idempotencyKey = null, CancellationToken cancellationToken = default)
    {
        var info = await _transport.Uncached.CallAsync(Api.GetBoard(Name), cancellationToken).ConfigureAwait(false);
        string[] fields = [.. info.Rules.Columns.Select((_, at) => $"score{at}")];
        using var file = RankingFile.Create();
        await RankingFile.WriteAsync(file, entries, fields, cancellationToken).ConfigureAwait(false);
        var request = Api.ImportEntity(
            Name, idempotencyKey, @as: "board", replace: true, force: force, period: _period, score: string.Join(',', fields));
        return await _transport.CallAsync(request with { Content = Body.Of(file) }, it => it.Records, cancellationToken)
            .ConfigureAwait(false);
    }

    /// <inheritdoc cref="ReplaceAsync(IAsyncEnumerable{Submission}, bool, string?, CancellationToken)"/>
    public Task<long> ReplaceAsync(
        IEnumerable<Submission> entries, bool force = false,
        string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        ReplaceAsync(RankingFile.ToAsync(entries), force, idempotencyKey, cancellationToken);

    /// <summary>Replaces the member's data in the selected period or in all, and returns the periods that have the member.</summary>
    public async Task<IReadOnlyList<string>> SetDataAsync(
        string member, EntryData data, string? idempotencyKey = null, CancellationToken cancellationToken = default)
    {
        var request = Api.SetMemberData(Name, member, new() { Data = data }, idempotencyKey, _period);
        return (await _transport.CallAsync(request, cancellationToken).OrAbsentAsync().ConfigureAwait(false))?.Periods ?? [];
    }

    /// <summary>Removes a member from the open periods, and returns whether it had an entry.</summary>
    public Task<bool> RemoveAsync(string member, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        Names.FitsPath(member) || _period is not null
            ? _transport.ExistedAsync(Api.RemoveBoardMember(Name, member, idempotencyKey, _period), cancellationToken)
            : _transport.RunAsync(tx => tx.Board(Name).Remove(member), idempotencyKey, cancellationToken);

    /// <summary>Removes a member from all periods, and returns those that had it.</summary>
    public Task<IReadOnlyList<string>> EraseAsync(
        string member, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(
            Api.EraseMember(Name, new() { Member = member }, idempotencyKey, _period), it => it.Periods, cancellationToken);

    /// <summary>Removes all members from the open periods, and returns their number.</summary>
    public Task<long> ClearAsync(string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.ClearBoard(Name, idempotencyKey, _period), it => it.Removed, cancellationToken);

    /// <summary>Closes the open season, which must have this number, and opens the next.</summary>
    public Task<BoardPeriod> CloseSeasonAsync(long season, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.CloseSeason(Name, season, idempotencyKey), cancellationToken);

    /// <summary>Closes the open season, which must be this period, and opens the next.</summary>
    /// <exception cref="InvalidRequestException">The period is not a season, or is null, as in an undeclared league's cohort.</exception>
    public Task<BoardPeriod> CloseSeasonAsync(
        BoardPeriod? period, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        period?.Season is { } season
            ? CloseSeasonAsync(season, idempotencyKey, cancellationToken)
            : throw new InvalidRequestException($"the period to close must be a season, not {period?.Id ?? "null"}");
}
