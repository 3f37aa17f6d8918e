namespace Kvs.Client;

// The calls that only a league has.
public sealed partial class Board
{
    /// <summary>Returns the member's tier, and the table of its cohort.</summary>
    public Task<CohortView> CohortAsync(string member, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.GetCohort(Name, member, _period), cancellationToken);

    /// <summary>Returns the member's cohort in the last closed period, if it played.</summary>
    public Task<CohortView?> ResultAsync(string member, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.GetLeagueResult(Name, member, _period), cancellationToken).OrAbsentAsync();

    /// <summary>Lists all cohorts of the last closed period, and fetches pages as needed.</summary>
    public IAsyncEnumerable<Cohort> ResultsAsync(int? pageSize = null, CancellationToken cancellationToken = default) =>
        _transport.ListAsync(
            (LeagueResults? last) => Api.ListLeagueResults(
                Name, period: last?.Period.Id ?? _period, cursor: last?.Next, limit: pageSize is { } size ? Pages.Size(size) : null),
            page => (page.Cohorts.Select(it => it with { Period = page.Period }), page.Next is not null),
            cancellationToken);

    /// <summary>Puts a member into a tier now, and returns the tier that it had. The member keeps its score.</summary>
    public async Task<int> SetTierAsync(
        string member, int tier, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        (await SetTiersAsync([new() { Member = member, Tier = tier }], idempotencyKey, cancellationToken).ConfigureAwait(false))[0];

    /// <summary>Sets the tiers of up to 1,000 members atomically, and returns the tiers that they had.</summary>
    public Task<IReadOnlyList<int>> SetTiersAsync(
        IEnumerable<MemberTier> entries, string? idempotencyKey = null, CancellationToken cancellationToken = default) => _period is null
        ? _transport.CallAsync(
            Api.SetTiers(Name, new() { Entries = [.. entries] }, idempotencyKey), it => it.TiersBefore, cancellationToken)
        : throw new InvalidRequestException("tiers are always set in the open period; use the board without Period");
}

public sealed partial record Cohort
{
    /// <summary>The period in which the cohort played.</summary>
    public BoardPeriod Period { get; init; } = null!;
}
