namespace Kvs.Client;

/// <summary>Calls on many boards. Each board applies its entries atomically, and independently of the others.</summary>
public sealed class Boards
{
    private const int BoardsMax = 10_000;

    /// <summary>A body has up to 16 MiB, and the other fields need a part of that.</summary>
    private const int BytesMax = 15 << 20;

    private readonly Transport _transport;

    internal Boards(Transport transport) => _transport = transport;

    /// <summary>
    /// Submits scores, and retries until each board has applied or refused them. A refusal is no exception, so check
    /// <see cref="BoardOutcomes.Complete"/>. Beyond 10,000 boards or 15 MiB, the client sends several requests.
    /// </summary>
    public Task<BoardOutcomes> SubmitManyAsync(
        SubmitMode mode, IEnumerable<BoardSubmission> entries, string? period = null,
        string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        InBatchesAsync(entries, (batch, key) => Api.SubmitMany(new() { Mode = mode, Entries = batch }, key, period),
            idempotencyKey, cancellationToken);

    /// <summary>
    /// Like <see cref="SubmitManyAsync"/>, for corrections. Name the periods by their ids, because <c>week:-1</c> may
    /// change before a retry.
    /// </summary>
    public Task<BoardOutcomes> CorrectManyAsync(
        SubmitMode mode, IEnumerable<BoardSubmission> entries, IEnumerable<string> periods, bool create = false,
        string? idempotencyKey = null, CancellationToken cancellationToken = default)
    {
        CorrectMany correction = new() { Mode = mode, Entries = [], Periods = [.. periods], Create = create };
        return InBatchesAsync(
            entries, (batch, key) => Api.CorrectMany(correction with { Entries = batch }, key), idempotencyKey, cancellationToken);
    }

    /// <summary>Returns the boards under a prefix that have the member.</summary>
    public Task<Memberships> MembershipsAsync(string prefix, string member, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.ListMemberships(member, prefix), cancellationToken);

    /// <summary>Erases the member from all boards under a prefix.</summary>
    public Task<Memberships> EraseAllAsync(
        string prefix, string member, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.EraseAll(new() { Prefix = prefix, Member = member }, idempotencyKey), cancellationToken);

    /// <summary>Returns at least one batch, in the order of the names. A board's entries stay together.</summary>
    private static List<List<BoardSubmission>> Batches(IEnumerable<BoardSubmission> entries)
    {
        List<List<BoardSubmission>> batches = [[]];
        var (boards, bytes) = (0, 0L);
        foreach (var board in entries.GroupBy(it => it.Board).OrderBy(it => it.Key, Comparer<string>.Create(Utf8Text.Compare)))
        {
            var size = WireJson.Encode(board.ToList()).Length;
            if (boards == BoardsMax || (boards > 0 && bytes + size > BytesMax))
            {
                batches.Add([]);
                (boards, bytes) = (0, 0);
            }
            batches[^1].AddRange(board);
            (boards, bytes) = (boards + 1, bytes + size);
        }
        return batches;
    }

    /// <summary>Asks for a retry if the outcome of a board is temporary.</summary>
    private static IReadOnlyList<BoardOutcome> Final(BoardOutcomes outcomes) =>
        outcomes.Boards.FirstOrDefault(it => it.Status is BoardStatus.Failed or BoardStatus.Unknown) is { } pending
            ? throw new UnavailableException($"the board \"{pending.Board}\" failed: {pending.Error}")
            {
                Outcome = outcomes.Boards.Any(it => it.Status is BoardStatus.Applied or BoardStatus.Unknown)
                    ? Outcome.Unknown
                    : Outcome.NotApplied,
            }
            : outcomes.Boards;

    /// <summary>Sends one batch at a time. All have the same idempotency key, because each board remembers its own keys.</summary>
    private async Task<BoardOutcomes> InBatchesAsync(
        IEnumerable<BoardSubmission> entries, Func<List<BoardSubmission>, string, Request<BoardOutcomes>> request,
        string? idempotencyKey, CancellationToken cancellationToken)
    {
        idempotencyKey ??= EncodedRequest.NewKey();
        List<BoardOutcome> boards = [];
        bool IsPartlyApplied() => boards.Exists(it => it.Status == BoardStatus.Applied);
        try
        {
            foreach (var batch in Batches(entries))
            {
                boards.AddRange(await _transport.CallAsync(request(batch, idempotencyKey), Final, cancellationToken).ConfigureAwait(false));
            }
        }
        catch (KvsException error) when (IsPartlyApplied())
        {
            error.Problem += "; only some boards have applied their entries";
            (error.Outcome, error.IdempotencyKey) = (Outcome.Unknown, idempotencyKey);
            throw;
        }
        catch (Exception error) when (error is OperationCanceledException or ObjectDisposedException && IsPartlyApplied())
        {
            throw new WriteCanceledException(idempotencyKey, cancellationToken);
        }
        return new() { Complete = boards.TrueForAll(it => it.Status == BoardStatus.Applied), Boards = boards };
    }
}
