namespace Kvs.Client;

/// <summary>Runs calls: chooses the node for each attempt, and retries.</summary>
/// <param name="Session">The client.</param>
/// <param name="Timeout">The limit for a call, unless it is the default.</param>
/// <param name="MaxAge">The age of cached responses that reads accept.</param>
internal sealed record Transport(Session Session, TimeSpan? Timeout, TimeSpan MaxAge = default)
{
    private static readonly TimeSpan HintTimeout = TimeSpan.FromSeconds(2);

    /// <summary>This transport, for reads that must see all earlier writes.</summary>
    public Transport Uncached => this with { MaxAge = default };

    /// <summary>Runs an operation, and returns its JSON response.</summary>
    public Task<T> CallAsync<T>(Request<T> request, CancellationToken cancellationToken) =>
        CallAsync(request, response => response, cancellationToken);

    /// <summary>Runs an operation, and returns a part of its JSON response.</summary>
    public Task<TResult> CallAsync<T, TResult>(Request<T> request, Func<T, TResult> select, CancellationToken cancellationToken) =>
        SendAsync(request, Closing(async attempt => select(await attempt.ReadJsonAsync<T>().ConfigureAwait(false))), cancellationToken);

    /// <summary>Runs an operation, and returns its response as text.</summary>
    public Task<string> TextAsync(Request request, CancellationToken cancellationToken) =>
        SendAsync(
            request, Closing(async attempt => Utf8Text.Decode(await attempt.ReadAllAsync().ConfigureAwait(false))), cancellationToken);

    /// <summary>Runs an operation on an item, and returns whether that existed.</summary>
    public async Task<bool> ExistedAsync(Request request, CancellationToken cancellationToken) =>
        await TextAsync(request, cancellationToken).OrAbsentAsync().ConfigureAwait(false) is not null;

    /// <summary>Runs an operation whose body the caller reads. The caller must dispose the attempt.</summary>
    public Task<Attempt> OpenAsync(Request request, CancellationToken cancellationToken, Action<KvsException>? onRetry = null) =>
        SendAsync(request, Task.FromResult, cancellationToken, onRetry);

    /// <summary>Asks one node, once, which keys it owns.</summary>
    public async Task<OwnedBuckets> FetchHintAsync(string node)
    {
        using var attempt = new Attempt(Session, node, () => HintTimeout, CancellationToken.None);
        await attempt.SendAsync(new EncodedRequest(Api.GetOwnedBuckets(), 0, default)).ConfigureAwait(false);
        return await attempt.ReadJsonAsync<OwnedBuckets>().ConfigureAwait(false);
    }

    private static Func<Attempt, Task<T>> Closing<T>(Func<Attempt, Task<T>> read) => async attempt =>
    {
        using (attempt)
        {
            return await read(attempt).ConfigureAwait(false);
        }
    };

    /// <summary>Tries the nodes in turn, until <paramref name="read"/> accepts a response.</summary>
    private async Task<T> SendAsync<T>(
        Request request, Func<Attempt, Task<T>> read, CancellationToken cancellationToken, Action<KvsException>? onRetry = null)
    {
        var database = Session.Options.Database;
        var writeKey = request.IsWrite ? request.SharedKey ?? new WriteKey(Session, request.IdempotencyKey) : null;
        var encoded = new EncodedRequest(request, database, MaxAge, writeKey);
        var retry = new Retry(Session, encoded, Timeout);
        var owner = encoded.OwnerKey is { } key ? Session.Router?.Owner(key, database, Session.Nodes.Current) : null;
        bool IsCanceled() => cancellationToken.IsCancellationRequested || Session.Disposed.IsCancellationRequested;

        for (; !IsCanceled(); owner = null)
        {
            var attempt = new Attempt(Session, owner ?? Session.Nodes.Current, retry.Patience, cancellationToken);
            var wasAccepted = false;
            try
            {
                await attempt.SendAsync(encoded).ConfigureAwait(false);
                wasAccepted = true;
                if (writeKey is not null)
                {
                    writeKey.IsReplaceable = false;
                }
                return await read(attempt).ConfigureAwait(false);
            }
            catch (KvsException error)
            {
                attempt.Dispose();
                if (error.ClusterTimeMs is { } nowMs && writeKey?.Correct(nowMs) == true)
                {
                    continue;
                }
                retry.Record(error, wasAccepted);
                if (IsCanceled())
                {
                    break;
                }
                if (retry.Next(attempt, error) is not { } pause)
                {
                    throw;
                }
                onRetry?.Invoke(error);
                await Backoff.PauseAsync(pause, cancellationToken).ConfigureAwait(false);
            }
        }
        if (retry.MayHaveApplied)
        {
            throw new WriteCanceledException(writeKey?.Text, cancellationToken);
        }
        cancellationToken.ThrowIfCancellationRequested();
        throw new ObjectDisposedException(nameof(KvsClient));
    }
}
