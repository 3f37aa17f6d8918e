namespace Kvs.Client;

/// <summary>
/// A state that keeps itself current until you dispose it. If its node fails, it resumes at another one. A client's views
/// share one connection per 100 views.
/// </summary>
/// <example>
/// <code>
/// using var table = await kvs.Board("cup").LiveAsync(top: 10);
/// await foreach (var state in table) Console.WriteLine(state.Entries.Count);
/// </code>
/// </example>
/// <typeparam name="T">The state. Each change creates a new one.</typeparam>
public sealed class LiveView<T> : IAsyncEnumerable<T>, IDisposable, IAsyncDisposable where T : class
{
    private readonly Inbox _inbox;
    private readonly CancellationTokenSource _closing = new();
    private volatile Version _newest = new(null);
    private Task _running = Task.CompletedTask;

    private LiveView(Inbox inbox) => _inbox = inbox;

    /// <summary>Computes the state after an event. It returns the same object if nothing has changed.</summary>
    internal delegate Task<T?> Reducer(T? state, ServerEvent next, CancellationToken closed);

    /// <summary>The newest state. On a board, it may lag behind your own write. It stays readable after the view closes.</summary>
    public T Current => _newest.State!;

    /// <summary>False while the view reconnects, when <see cref="Current"/> may be stale, and after it has closed.</summary>
    public bool IsConnected => Node is not null;

    /// <summary>The URL of the connected node.</summary>
    public string? Node => IsClosed ? null : _inbox.Node;

    /// <summary>Why the view is reconnecting, or why it has closed itself.</summary>
    public Exception? Error => IsClosed ? _newest.Failure : _inbox.Error;

    private bool IsClosed => _closing.IsCancellationRequested || _newest.IsLast;

    /// <summary>
    /// Yields the current state, and then the newest one after each change, so a slow loop skips states. The loop ends when
    /// the view is disposed, and throws if a node refuses the view permanently. Several loops can share a view.
    /// </summary>
    public async IAsyncEnumerator<T> GetAsyncEnumerator(CancellationToken cancellationToken = default)
    {
        for (var version = _newest; ; version = _newest)
        {
            cancellationToken.ThrowIfCancellationRequested();
            version.ThrowIfFailed();
            if (IsClosed && _newest.Failure is null)
            {
                yield break;
            }
            yield return version.State!;
            await version.Replaced.Task.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Stops the updates.</summary>
    public void Dispose() => _closing.Cancel();

    /// <summary>Stops the updates, and waits until <see cref="Current"/> is final.</summary>
    public ValueTask DisposeAsync()
    {
        Dispose();
        return new(_running);
    }

    /// <summary>Returns the view once it has a state. Like any call, this fails if no node serves it in time.</summary>
    internal static async Task<LiveView<T>> OpenAsync(Transport transport, Inbox inbox, Reducer reduce, CancellationToken cancellationToken)
    {
        var view = new LiveView<T>(inbox);
        var started = view._newest.Replaced.Task;
        transport.Session.Streams.Add(inbox);
        view._running = view.RunAsync(transport.Session, reduce);
        try
        {
            await started.WaitAsync(Backoff.ForTimer(transport.Timeout ?? Retry.DefaultTimeout), cancellationToken).ConfigureAwait(false);
            view._newest.ThrowIfFailed();
            ObjectDisposedException.ThrowIf(view._newest.State is null, typeof(KvsClient));
            return view;
        }
        catch (TimeoutException)
        {
            view.Dispose();
            throw new UnavailableException($"the live view didn't start: {inbox.Error?.Problem ?? "timed out"}", inbox.Error);
        }
        catch
        {
            view.Dispose();
            throw;
        }
    }

    private async Task RunAsync(Session session, Reducer reduce)
    {
        using var link = session.Disposed.Register(Dispose);
        var closed = _closing.Token;
        Exception? failure = null;
        try
        {
            await foreach (var next in _inbox.Events.ReadAllAsync(closed).ConfigureAwait(false))
            {
                var state = await reduce(_newest.State, next, closed).ConfigureAwait(false);
                if (state != _newest.State && !closed.IsCancellationRequested)
                {
                    Publish(new(state));
                }
            }
        }
        catch (Exception error)
        {
            failure = closed.IsCancellationRequested || session.Disposed.IsCancellationRequested ? null : error;
        }
        session.Streams.Remove(_inbox);
        Publish(new(_newest.State, IsLast: true, failure));
    }

    private void Publish(Version next)
    {
        var previous = _newest;
        _newest = next;
        previous.Replaced.SetResult();
    }

    /// <summary>A state, or the end of the view. It doesn't refer to the next one, so a slow loop retains only one state.</summary>
    private sealed record Version(T? State, bool IsLast = false, Exception? Failure = null)
    {
        public TaskCompletionSource Replaced { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public void ThrowIfFailed()
        {
            if (Failure is not null)
            {
                System.Runtime.ExceptionServices.ExceptionDispatchInfo.Throw(Failure);
            }
        }
    }
}
