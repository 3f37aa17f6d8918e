namespace Kvs.Client;

// The live views of a board.
public sealed partial class Board
{
    /// <summary>Opens a view that keeps the best entries current, up to 1,000.</summary>
    public Task<LiveView<LiveRanking>> LiveAsync(int top = 10, CancellationToken cancellationToken = default) =>
        OpenAsync<LiveRanking>(Api.StreamEvents(board: [Name], top: [top]), cancellationToken);

    /// <summary>Opens a view that keeps a member and its neighbours on each side current.</summary>
    public Task<LiveView<LiveRanking>> LiveAroundAsync(string member, int neighbours = 2, CancellationToken cancellationToken = default) =>
        OpenAsync<LiveRanking>(Api.StreamEvents(around: [Name], member: member, neighbours: [neighbours]), cancellationToken);

    /// <summary>Opens a view that keeps the ranking of a member and its friends current.</summary>
    public Task<LiveView<LiveRanking>> LiveAmongAsync(
        string member, IEnumerable<string> friends, CancellationToken cancellationToken = default) =>
        OpenAsync<LiveRanking>(Api.StreamEvents(among: [Name], member: member, friend: friends), cancellationToken);

    /// <summary>Opens a view that keeps the member's cohort current. It follows the member into each new period.</summary>
    public Task<LiveView<LiveCohort>> LiveCohortAsync(string member, CancellationToken cancellationToken = default) =>
        OpenAsync<LiveCohort>(Api.StreamEvents(cohort: [Name], member: member), cancellationToken);

    /// <summary>Each event carries the view's whole state, and a reconnect repeats it.</summary>
    private async Task<LiveView<T>> OpenAsync<T>(Request topic, CancellationToken cancellationToken) where T : class
    {
        if (_shared)
        {
            throw new InvalidRequestException("a live view has no shared ranks");
        }
        byte[] shown = [];
        Task<T?> Reduce(T? state, ServerEvent next, CancellationToken closed)
        {
            var isRepeated = next.Data.AsSpan().SequenceEqual(shown);
            shown = next.Data;
            return Task.FromResult(isRepeated ? state : WireJson.Decode<T>(shown));
        }

        var inbox = new Inbox(Query.Encode([.. topic.Query, ("period", _period)]), keepsOnlyNewest: true);
        return await LiveView<T>.OpenAsync(_transport, inbox, Reduce, cancellationToken).ConfigureAwait(false);
    }
}
