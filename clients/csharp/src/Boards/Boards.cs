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
    /// Submits scores, and retries until each board has applied or refused them. A refusal throws an exception with
    /// <see cref="KvsException.Boards"/>. Beyond 10,000 boards or 15 MiB, the client sends several requests.
    /// </summary>
    public Task<BoardOutcomes> SubmitManyAsync(
        SubmitMode mode, IEnumerable<BoardSubmission> entries, string? period = null,
        string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        InBatchesAsync(entries, (batch, dryRun) => Api.SubmitMany(new() { Mode = mode, Entries = batch }, null, period, dryRun),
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
            entries, (batch, dryRun) => Api.CorrectMany(correction with { Entries = batch }, null, dryRun),
            idempotencyKey, cancellationToken);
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

    /// <summary>Sends one batch at a time. All have the same idempotency key, because each board remembers its own keys.</summary>
    private async Task<BoardOutcomes> InBatchesAsync(
        IEnumerable<BoardSubmission> entries, Func<List<BoardSubmission>, bool?, Request<BoardOutcomes>> request,
        string? idempotencyKey, CancellationToken cancellationToken)
    {
        var batches = Batches(entries);
        // A node checks the size limits of one request before it applies that.
        foreach (var batch in batches.Skip(1))
        {
            await _transport.CallAsync(request(batch, true) with { IsWrite = false }, cancellationToken).ConfigureAwait(false);
        }
        var key = new WriteKey(_transport.Session, idempotencyKey);
        List<BoardOutcome> boards = [];
        KvsException? failure = null;
        bool MayHaveApplied() => boards.Exists(it => it.Status is BoardStatus.Applied or BoardStatus.Unknown);
        foreach (var batch in batches)
        {
            try
            {
                var keyed = request(batch, null) with { SharedKey = key };
                boards.AddRange((await _transport.CallAsync(keyed, cancellationToken).ConfigureAwait(false)).Boards);
            }
            catch (KvsException error)
            {
                boards.AddRange(error.Boards);
                failure = error;
                // Boards that refuse their entries don't stop the others.
                if (error.IsRetryable || error.Boards.Count == 0)
                {
                    break;
                }
            }
            catch (Exception error) when (error is OperationCanceledException or ObjectDisposedException && MayHaveApplied())
            {
                throw new WriteCanceledException(key.Text, cancellationToken);
            }
        }
        if (failure is null)
        {
            return new() { Complete = true, Boards = boards };
        }
        (failure.Boards, failure.Outcome) = (boards, MayHaveApplied() ? Outcome.Unknown : failure.Outcome);
        throw failure;
    }
}
