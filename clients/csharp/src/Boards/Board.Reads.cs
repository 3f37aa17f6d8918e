namespace Kvs.Client;

// The reads of a ranking.
public sealed partial class Board
{
    /// <summary>A longer list of members travels in the body, because proxies limit URLs.</summary>
    private const int QueryLengthMax = 4_000;

    /// <summary>Returns the member's entry, if it has one.</summary>
    public async Task<BoardEntry?> GetAsync(string member, CancellationToken cancellationToken = default)
    {
        var page = Names.FitsPath(member)
            ? await AroundAsync(member, 0, fill: false, cancellationToken).ConfigureAwait(false)
            : await AmongAsync([member], cancellationToken).ConfigureAwait(false);
        return page?.Entries is [var entry, ..] ? entry : null;
    }

    /// <summary>Returns the member's rank, if it has one. The best is 1.</summary>
    public async Task<long?> RankAsync(string member, CancellationToken cancellationToken = default) => Names.FitsPath(member)
        ? (await _transport.CallAsync(Api.GetBoardRank(Name, member, _period, _shared), cancellationToken)
            .OrAbsentAsync().ConfigureAwait(false))?.Rank
        : (await GetAsync(member, cancellationToken).ConfigureAwait(false))?.Rank;

    /// <summary>Returns the best entries, up to 1,000.</summary>
    public Task<BoardPage> TopAsync(int limit = 10, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.GetBoardTop(Name, limit: limit, period: _period, shared: _shared), cancellationToken);

    /// <summary>
    /// Returns up to 1,000 entries from the position <paramref name="from"/>, which counts from 1. They can be limited to an
    /// inclusive range of scores, or to the best <paramref name="percent"/>.
    /// </summary>
    public Task<BoardPage> PageAsync(
        long from, int limit = 100, Score? min = null, Score? max = null, double? percent = null,
        CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Page(from, limit, min, max, percent, _period), cancellationToken);

    /// <summary>Lists the ranking, and fetches pages as needed. All pages are of one period, even if it closes in between.</summary>
    public IAsyncEnumerable<BoardEntry> EntriesAsync(
        Score? min = null, Score? max = null, double? percent = null, int pageSize = 100, CancellationToken cancellationToken = default) =>
        _transport.ListAsync(
            (BoardPage? last) => Page(last?.Next ?? 1, Pages.Size(pageSize), min, max, percent, last?.Period.Id ?? _period),
            page => (page.Entries, page.Next is not null),
            cancellationToken);

    /// <summary>
    /// Returns a member with its neighbours on each side, or null if it has no entry. <paramref name="fill"/> keeps the
    /// page's size near an end of the ranking.
    /// </summary>
    public Task<BoardPage?> AroundAsync(string member, int neighbours = 2, bool fill = false, CancellationToken cancellationToken = default)
    {
        var request = Api.GetBoardMember(Name, member, around: neighbours, fill: fill, period: _period, shared: _shared);
        return _transport.CallAsync(request, cancellationToken).OrAbsentAsync();
    }

    /// <summary>Ranks up to 1,000 members, such as a player's friends.</summary>
    public async Task<BoardPage> AmongAsync(IEnumerable<string> members, CancellationToken cancellationToken = default)
    {
        string[] list = [.. members];
        // A read token allows no POST.
        var request = _transport.Session.Credentials.IsToken || Query.Encode([("member", list)]).Length <= QueryLengthMax
            ? Api.RankAmong(Name, member: list, period: _period, shared: _shared)
            : Api.RankAmongMany(Name, new() { Value = list }, _period, _shared);
        return await _transport.CallAsync(request, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns the number of members, or of those in an inclusive range of scores.</summary>
    public Task<long> CountAsync(Score? min = null, Score? max = null, CancellationToken cancellationToken = default)
    {
        var request = (min ?? max) is null
            ? Api.GetBoardLen(Name, _period)
            : Api.CountBoardMembers(Name, min: min?.ToQuery(), max: max?.ToQuery(), period: _period);
        return _transport.CallAsync(request, it => it.Count, cancellationToken);
    }

    private Request<BoardPage> Page(long from, int limit, Score? min, Score? max, double? percent, string? period) =>
        Api.ListBoardMembers(
            Name, from: from, limit: limit, min: min?.ToQuery(), max: max?.ToQuery(), percent: percent, period: period, shared: _shared);
}
