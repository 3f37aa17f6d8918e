using System.Diagnostics.CodeAnalysis;

namespace Kvs.Client;

/// <summary>
/// The streams that a client's live views share. A stream's views are fixed by its request, so it reconnects when a view
/// opens or closes. Each view then resumes at its own position.
/// </summary>
internal sealed class SharedStreams(Transport transport)
{
    /// <summary>A node's limits for the views of a stream.</summary>
    private const int ViewsMax = 100, ViewBytesMax = 65_000, BodyBytesMax = 1_000_000;

    /// <summary>The open streams. Their lock guards all state of the streams.</summary>
    private readonly List<SharedStream> _streams = [];

    /// <summary>Fills an inbox until it is removed.</summary>
    public void Add(Inbox inbox)
    {
        if (inbox.Topic.Length > ViewBytesMax)
        {
            throw new InvalidRequestException($"the names in a live view must have less than {ViewBytesMax} bytes, once escaped");
        }
        lock (_streams)
        {
            var stream = _streams.Find(it => it.Fits(inbox));
            if (stream is null)
            {
                _streams.Add(stream = new SharedStream(transport, _streams));
                // The stream outlives this caller, and must not keep its web request or its trace.
                using (ExecutionContext.SuppressFlow())
                {
                    _ = Task.Run(stream.RunAsync);
                }
            }
            stream.Add(inbox);
        }
    }

    public void Remove(Inbox inbox)
    {
        lock (_streams)
        {
            _streams.ForEach(it => it.Remove(inbox));
        }
    }

    /// <summary>One connection at a time, for as long as the stream has views.</summary>
    [SuppressMessage("Design", "CA1001", Justification = "A token source without a timer or a link holds no resources.")]
    private sealed class SharedStream(Transport transport, List<SharedStream> streams)
    {
        private readonly List<Inbox> _inboxes = [];

        /// <summary>
        /// The views that await their first event, which a node sends within a second. An earlier reconnect could starve them.
        /// </summary>
        private HashSet<Inbox> _starting = [];
        private CancellationTokenSource? _connection;
        private bool _hasChanged;
        private int _failures;

        public bool Fits(Inbox inbox) =>
            _inboxes.Count < ViewsMax && _inboxes.Sum(it => it.Topic.Length) + inbox.Topic.Length <= BodyBytesMax;

        public void Add(Inbox inbox)
        {
            _inboxes.Add(inbox);
            _hasChanged = true;
            ReconnectIfDue();
        }

        public void Remove(Inbox inbox)
        {
            _hasChanged |= _inboxes.Remove(inbox);
            _starting.Remove(inbox);
            ReconnectIfDue();
        }

        public async Task RunAsync()
        {
            while (Begin() is var (inboxes, request, token))
            {
                try
                {
                    using var events = await EventStream.OpenAsync(transport, request, token, Interrupt).ConfigureAwait(false);
                    while (true)
                    {
                        Deliver(inboxes, await events.NextAsync(token).ConfigureAwait(false), events.Node);
                    }
                }
                catch (OperationCanceledException) when (token.IsCancellationRequested)
                {
                    // The views have changed.
                }
                catch (KvsException error) when (error.IsRetryable)
                {
                    Interrupt(error);
                    await Backoff.PauseAsync(Backoff.After(2 + _failures++), token).ConfigureAwait(false);
                }
                catch (Exception error)
                {
                    lock (streams)
                    {
                        Array.ForEach(inboxes, it => Fail(it, error));
                    }
                }
            }
        }

        /// <summary>Prepares the next connection, or closes the stream if it has no views.</summary>
        private (Inbox[], Request, CancellationToken)? Begin()
        {
            lock (streams)
            {
                if (_inboxes.Count == 0)
                {
                    streams.Remove(this);
                    return null;
                }
                _hasChanged = false;
                _starting = [.. _inboxes.Where(it => !it.IsWaiting)];
                _connection = new CancellationTokenSource();
                return (_inboxes.ToArray(), Api.StreamViews(new() { Views = Views() }), _connection.Token);
            }
        }

        /// <summary>Returns the query strings. A view whose position doesn't fit starts again, and so reloads.</summary>
        private List<string> Views()
        {
            var spare = BodyBytesMax - _inboxes.Sum(it => it.Topic.Length);
            return _inboxes.ConvertAll(inbox =>
            {
                var position = inbox.Position is null ? "" : $"&last_event_id={Query.Escape(inbox.Position)}";
                position = position.Length <= Math.Min(spare, ViewBytesMax - inbox.Topic.Length) ? position : "";
                spare -= position.Length;
                return inbox.Topic + position;
            });
        }

        /// <summary>Passes an event to its view. Its id is <c>index:position</c>.</summary>
        private void Deliver(Inbox[] inboxes, ServerEvent next, string node)
        {
            if (next.Id?.Split(':', 2) is not [var number, var position]
                || !int.TryParse(number, out var index) || inboxes.ElementAtOrDefault(index) is not { } inbox)
            {
                return;
            }
            KvsException Refusal() => ErrorResponse.ToException(node, WireJson.Decode<ViewError>(next.Data).Status, next.Data);
            lock (streams)
            {
                _failures = 0;
                _starting.Remove(inbox);
                inbox.IsWaiting = next.Name == "waiting";
                if (next.Name == "failed")
                {
                    // The node has already dropped the view, so the others keep the connection.
                    Fail(inbox, Refusal());
                }
                else if (inbox.IsWaiting)
                {
                    inbox.Interrupt(Refusal());
                }
                else
                {
                    inbox.Push(next with { Id = position }, node);
                }
                ReconnectIfDue();
            }
        }

        private void Fail(Inbox inbox, Exception error)
        {
            _inboxes.Remove(inbox);
            inbox.Fail(error);
        }

        private void Interrupt(KvsException error)
        {
            lock (streams)
            {
                _inboxes.ForEach(it => it.Interrupt(error));
            }
        }

        private void ReconnectIfDue()
        {
            if (_inboxes.Count == 0 || (_hasChanged && _starting.Count == 0))
            {
                // `Cancel` would run the stream's loop on this thread, inside the lock.
                _ = _connection?.CancelAsync();
            }
        }

        private sealed record ViewError(int Status);
    }
}
