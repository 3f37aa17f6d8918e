namespace Kvs.Client;

/// <summary>A password, or a read token and the means to renew it.</summary>
internal sealed class Credentials
{
    private readonly Func<CancellationToken, Task<string>>? _provider;
    private readonly string? _login;
    private readonly string? _token;
    private readonly CancellationToken _disposed;
    private Lazy<Task<string>>? _provided;

    public Credentials(KvsClientOptions options, CancellationToken disposed)
    {
        if ((options.User ?? options.Password) is not null)
        {
            // A password that was read from a file ends with a line break, which the node also drops.
            var login = $"{options.User}:{options.Password}".TrimEnd('\r', '\n');
            _login = $"Basic {Convert.ToBase64String(Encoding.UTF8.GetBytes(login))}";
        }
        (_token, _provider, _disposed) = (options.Token, options.TokenProvider, disposed);
        if (new object?[] { _login, _token, _provider }.Count(it => it is not null) > 1)
        {
            throw new ArgumentException("Give only one of Password, Token and TokenProvider.", nameof(options));
        }
    }

    public bool IsToken => _token is not null || _provider is not null;

    /// <summary>Returns the value of the header <c>Authorization</c>.</summary>
    public async Task<string?> AuthorizationAsync(CancellationToken cancellationToken)
    {
        var token = _provider is null ? _token : await ProvideAsync(_provider, cancellationToken).ConfigureAwait(false);
        return token is null ? _login : $"Bearer {EncodedRequest.HeaderValue("token", token.Trim())}";
    }

    /// <summary>Discards the token, and returns whether the next request will fetch a new one.</summary>
    public bool Renew()
    {
        _provided = null;
        return _provider is not null;
    }

    /// <summary>Concurrent requests share one call of the provider.</summary>
    private async Task<string> ProvideAsync(Func<CancellationToken, Task<string>> provider, CancellationToken cancellationToken)
    {
        try
        {
            var provided = LazyInitializer.EnsureInitialized(ref _provided, () => new(() => provider(_disposed)));
            return await provided.Value.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error)
        {
            Renew();
            throw new UnavailableException($"the token provider failed: {error.Message}", error);
        }
    }
}
