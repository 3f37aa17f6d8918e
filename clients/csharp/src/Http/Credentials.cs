namespace Kvs.Client;

/// <summary>A password, or a read token and the means to renew it.</summary>
internal sealed class Credentials
{
    private readonly Func<CancellationToken, Task<string>>? _provider;
    private readonly string? _login;
    private readonly string? _token;
    private readonly CancellationToken _disposed;
    private readonly TimeSpan _timeout;
    private readonly object _lock = new();

    /// <summary>The header with the provider's token.</summary>
    private Task<string>? _provided;

    public Credentials(KvsClientOptions options, CancellationToken disposed)
    {
        if ((options.User ?? options.Password) is not null)
        {
            // A password that was read from a file ends with a line break, which the node also drops.
            var login = $"{options.User}:{options.Password}".TrimEnd('\r', '\n');
            _login = $"Basic {Convert.ToBase64String(Encoding.UTF8.GetBytes(login))}";
        }
        (_token, _provider, _disposed) = (options.Token, options.TokenProvider, disposed);
        _timeout = options.Timeout ?? Retry.DefaultTimeout;
        if (new object?[] { _login, _token, _provider }.Count(it => it is not null) > 1)
        {
            throw new ArgumentException("Give only one of Password, Token and TokenProvider.", nameof(options));
        }
    }

    public bool IsToken => _token is not null || _provider is not null;

    /// <summary>Returns the value of the header <c>Authorization</c>.</summary>
    public async Task<string?> AuthorizationAsync(CancellationToken cancellationToken) =>
        _provider is not null ? await ProvideAsync(cancellationToken).ConfigureAwait(false)
        : _token is not null ? Bearer(_token)
        : _login;

    /// <summary>
    /// Discards the token of a refused request, unless another request has already replaced it. Returns whether the next
    /// request will have a new one.
    /// </summary>
    public bool Renew(string? refused)
    {
        lock (_lock)
        {
            if (_provided is { IsCompletedSuccessfully: true } && _provided.Result == refused)
            {
                _provided = null;
            }
        }
        return _provider is not null;
    }

    private static string Bearer(string token) => $"Bearer {EncodedRequest.HeaderValue("token", token.Trim())}";

    /// <summary>Requests share one call of the provider. It continues when they give up, so a slow provider still succeeds.</summary>
    private async Task<string> ProvideAsync(CancellationToken cancellationToken)
    {
        Task<string> provided;
        lock (_lock)
        {
            provided = _provided is { IsFaulted: false, IsCanceled: false }
                ? _provided
                : _provided = Task.Run(FetchAsync, CancellationToken.None);
        }
        try
        {
            return await provided.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error)
        {
            var reason = error is OperationCanceledException ? "timed out" : (error as KvsException)?.Problem ?? error.Message;
            throw new UnavailableException($"the token provider failed: {reason}", error);
        }
    }

    private async Task<string> FetchAsync()
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(_disposed);
        limit.CancelAfter(Backoff.ForTimer(_timeout));
        var token = await _provider!(limit.Token).WaitAsync(limit.Token).ConfigureAwait(false);
        return Bearer(token ?? throw new InvalidOperationException("it returned null"));
    }
}
