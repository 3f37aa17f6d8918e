namespace Kvs.Client;

/// <summary>A server-sent event. A keep-alive has no name.</summary>
internal sealed record ServerEvent(string Name, byte[] Data, string? Id);

/// <summary>One connection of server-sent events. It never ends without an exception.</summary>
internal sealed class EventStream(Session session, Attempt attempt) : IDisposable
{
    private byte[] _buffer = new byte[16 << 10];
    private int _start;
    private int _end;

    public string Node => attempt.Node;

    /// <summary>Opens a stream at the first node that accepts it.</summary>
    public static async Task<EventStream> OpenAsync(
        Transport transport, Request request, CancellationToken cancellationToken, Action<KvsException>? onRetry = null)
    {
        var attempt = await transport.OpenAsync(request, cancellationToken, onRetry).ConfigureAwait(false);
        if (attempt.Response.Content.Headers.ContentType?.MediaType != "text/event-stream")
        {
            attempt.Dispose();
            throw new DecodeException($"{attempt.Node} sent no event stream; check the address");
        }
        return new EventStream(transport.Session, attempt);
    }

    /// <summary>Returns the next complete event. If the node fails, later calls avoid it.</summary>
    /// <param name="cancellationToken">The token with which the stream was opened.</param>
    public async Task<ServerEvent> NextAsync(CancellationToken cancellationToken)
    {
        try
        {
            cancellationToken.ThrowIfCancellationRequested();
            return await ParseAsync().ConfigureAwait(false) switch
            {
                // With an id, only one view has failed.
                { Name: "failed", Id: null } failed => throw ErrorResponse.ToException(Node, 409, failed.Data),
                { Name: "expired" } => throw new AccessDeniedException("the read token has expired") { IsRetryable = attempt.RenewToken() },
                var other => other,
            };
        }
        catch (KvsException error)
        {
            cancellationToken.ThrowIfCancellationRequested();
            error.Outcome = Outcome.NotApplied;
            if (error is UnavailableException)
            {
                session.Avoid(Node);
            }
            throw;
        }
    }

    public void Dispose() => attempt.Dispose();

    /// <summary>Parses an event as a node writes it, with its data on one line.</summary>
    private async Task<ServerEvent> ParseAsync()
    {
        var parsed = new ServerEvent("", [], null);
        while (await ReadLineAsync().ConfigureAwait(false) is { IsEmpty: false } line)
        {
            parsed = WithField(parsed, line.Span);
        }
        return parsed;
    }

    private static ServerEvent WithField(ServerEvent parsed, ReadOnlySpan<byte> line) =>
        line.StartsWith("event: "u8) ? parsed with { Name = Utf8Text.Decode(line[7..]) }
        : line.StartsWith("data: "u8) ? parsed with { Data = line[6..].ToArray() }
        : line.StartsWith("id: "u8) ? parsed with { Id = Utf8Text.Decode(line[4..]) }
        : parsed;

    /// <summary>Returns a line, which is valid until the next call.</summary>
    private async Task<ReadOnlyMemory<byte>> ReadLineAsync()
    {
        var newline = Array.IndexOf(_buffer, (byte)'\n', _start, _end - _start);
        while (newline < 0)
        {
            if (_start > 0)
            {
                Array.Copy(_buffer, _start, _buffer, 0, _end - _start);
                (_start, _end) = (0, _end - _start);
            }
            if (_end == _buffer.Length)
            {
                Attempt.Grow(ref _buffer);
            }
            var count = await attempt.ReadAsync(_buffer.AsMemory(_end)).ConfigureAwait(false);
            newline = count > 0
                ? Array.IndexOf(_buffer, (byte)'\n', _end, count)
                : throw new UnavailableException($"{Node} closed the stream");
            _end += count;
        }
        var line = _buffer.AsMemory(_start..newline);
        _start = newline + 1;
        return line.TrimEnd((byte)'\r');
    }
}
