namespace Kvs.Client;

/// <summary>One exchange with one node: its timeouts, and the meaning of its failures.</summary>
/// <param name="session">The client.</param>
/// <param name="node">The node's URL.</param>
/// <param name="patience">Returns how long the node may be silent.</param>
/// <param name="cancellationToken">Makes the waiting step fail, as if the node were silent.</param>
internal sealed class Attempt(Session session, string node, Func<TimeSpan> patience, CancellationToken cancellationToken)
    : IDisposable
{
    /// <summary>The limit for a JSON response or an event.</summary>
    public const int TextBytesMax = 256 << 20;

    /// <summary>How long a stream may be silent. A node sends a keep-alive every 15 s.</summary>
    private static readonly TimeSpan SilenceMax = TimeSpan.FromSeconds(20);

    /// <summary>A larger body waits for the node's consent, or else a refusal would look like a broken connection.</summary>
    private const int EagerBytesMax = 1 << 20;

    private readonly CancellationTokenSource _abort =
        CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, session.Disposed);

    private string? _authorization;
    private HttpResponseMessage? _response;
    private Stream? _body;

    public string Node => node;

    public bool HasTimedOut { get; private set; }

    public HttpResponseMessage Response => _response ?? throw new InvalidOperationException("The attempt has no response.");

    /// <summary>Sends the request, and throws unless the status is a success.</summary>
    public async Task SendAsync(EncodedRequest request)
    {
        if (!Uri.TryCreate(node + request.Target, UriKind.Absolute, out var url))
        {
            throw new InvalidRequestException("the request's URL is too long");
        }
        var content = request.Body is null ? null : new Body.Content(request.Body);
        var message = new HttpRequestMessage(request.Method, url) { Content = content };
        message.Headers.ExpectContinue = request.Body?.Length > EagerBytesMax ? true : null;
        foreach (var (name, value) in request.Headers)
        {
            message.Headers.TryAddWithoutValidation(name, value);
        }
        try
        {
            _response = await WaitAsync(token => ExchangeAsync(message, token), patience()).ConfigureAwait(false);
        }
        catch (KvsException error) when (content?.TryWithdraw() ?? true)
        {
            error.Outcome = Outcome.NotApplied;
            throw;
        }

        var status = (int)_response.StatusCode;
        // An injected client may have followed the redirect, and turned a write into a read.
        var wasFollowed = message.Method != request.Method;
        if (wasFollowed || status is >= 300 and < 400)
        {
            throw new KvsException($"{node} responded with a redirect; put the final address in Nodes")
            {
                StatusCode = wasFollowed ? null : _response.StatusCode,
                Outcome = wasFollowed ? Outcome.Unknown : Outcome.NotApplied,
            };
        }
        if (!_response.IsSuccessStatusCode)
        {
            throw ErrorResponse.ToException(node, status, await ReadAllAsync().ConfigureAwait(false));
        }
    }

    /// <summary>Discards the token that the node has refused, and returns whether the next attempt will have a new one.</summary>
    public bool RenewToken() => session.Credentials.Renew(_authorization);

    /// <summary>Reads a part of a stream or a download. Returns 0 at its end.</summary>
    public Task<int> ReadAsync(Memory<byte> buffer) => ReadAsync(buffer, SilenceMax);

    public async Task<byte[]> ReadAllAsync()
    {
        var buffer = new byte[Math.Clamp(Response.Content.Headers.ContentLength + 1 ?? 0, 256, 1 << 20)];
        var length = 0;
        while (await ReadAsync(buffer.AsMemory(length), patience()).ConfigureAwait(false) is > 0 and var count)
        {
            length += count;
            if (length == buffer.Length)
            {
                Grow(ref buffer);
            }
        }
        return buffer[..length];
    }

    public async Task<T> ReadJsonAsync<T>()
    {
        var body = await ReadAllAsync().ConfigureAwait(false);
        try
        {
            return WireJson.Decode<T>(body);
        }
        catch (DecodeException error) when (WireJson.TryParse(body) is null)
        {
            throw new UnavailableException($"the response of {node} is not JSON; is this the HTTP port of kvs?", error)
            {
                Outcome = Outcome.Unknown,
            };
        }
    }

    /// <summary>Doubles a full buffer, up to the limit.</summary>
    public static void Grow(ref byte[] buffer)
    {
        if (buffer.Length >= TextBytesMax)
        {
            throw new DecodeException("a response or an event exceeds 256 MiB") { Outcome = Outcome.Unknown };
        }
        Array.Resize(ref buffer, Math.Min(2 * buffer.Length, TextBytesMax));
    }

    public void Dispose()
    {
        _response?.Dispose();
        _abort.Dispose();
    }

    private async Task<HttpResponseMessage> ExchangeAsync(HttpRequestMessage message, CancellationToken token)
    {
        _authorization = await session.Credentials.AuthorizationAsync(token).ConfigureAwait(false);
        if (_authorization is not null)
        {
            message.Headers.TryAddWithoutValidation("Authorization", _authorization);
        }
        return await session.Http.SendAsync(message, HttpCompletionOption.ResponseHeadersRead, token).ConfigureAwait(false);
    }

    private Task<int> ReadAsync(Memory<byte> buffer, TimeSpan limit) => WaitAsync(
        async token =>
        {
            _body ??= await Response.Content.ReadAsStreamAsync(token).ConfigureAwait(false);
            return await _body.ReadAsync(buffer, token).ConfigureAwait(false);
        },
        limit);

    /// <summary>Waits for one step. The time between steps doesn't count as silence.</summary>
    private async Task<T> WaitAsync<T>(Func<CancellationToken, Task<T>> step, TimeSpan limit)
    {
        try
        {
            _abort.CancelAfter(Backoff.ForTimer(limit));
            return await step(_abort.Token).ConfigureAwait(false);
        }
        catch (Exception error) when (error is not KvsException)
        {
            // The handlers of an injected client may throw any type.
            HasTimedOut = error is OperationCanceledException;
            var reason = HasTimedOut ? "timed out" : error.GetBaseException().Message;
            throw new UnavailableException($"no response from {node}: {reason}", error) { Outcome = Outcome.Unknown };
        }
        finally
        {
            _abort.CancelAfter(Timeout.InfiniteTimeSpan);
        }
    }
}
