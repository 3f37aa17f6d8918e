using System.Collections.Concurrent;
using System.Diagnostics;

namespace Kvs.Client;

/// <summary>The state that all handles of a client share.</summary>
internal sealed class Session : IDisposable
{
    private const int WarningsMax = 1_000;

    private readonly CancellationTokenSource _disposal = new();
    private readonly ConcurrentDictionary<string, bool> _warnings = new();
    private readonly bool _ownsHttp;

    public Session(KvsClientOptions options, HttpClient? http)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(options.Database);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(options.Database, 15);
        Options = options with
        {
            AttemptTimeout = Positive(options.AttemptTimeout),
            Timeout = options.Timeout is { } timeout ? Positive(timeout) : null,
        };
        Nodes = new Nodes(options.Nodes);
        Credentials = new Credentials(Options, Disposed);
        Values = new ValueJson(options.JsonOptions);
        Streams = new SharedStreams(new Transport(this, Options.Timeout));
        if (options.Routing && Nodes.Urls.Count > 1 && !Credentials.IsToken)
        {
            Router = new Router(Nodes.Urls, new Transport(this, null).FetchHintAsync);
        }
        _ownsHttp = http is null;
        Http = http ?? NewHttpClient();
    }

    public KvsClientOptions Options { get; }

    public HttpClient Http { get; }

    public Nodes Nodes { get; }

    public Router? Router { get; }

    public Credentials Credentials { get; }

    public ValueJson Values { get; }

    public SharedStreams Streams { get; }

    /// <summary>How far the cluster's time is ahead of this machine's, as far as the client knows.</summary>
    public long ClockOffsetMs { get; set; }

    public KeyFields KeyFields { get; } = new();

    /// <summary>Is canceled when the client is disposed.</summary>
    public CancellationToken Disposed => _disposal.Token;

    public static TimeSpan Positive(TimeSpan timeout, [CallerArgumentExpression(nameof(timeout))] string? name = null) =>
        timeout == Timeout.InfiniteTimeSpan ? TimeSpan.MaxValue
        : timeout > TimeSpan.Zero ? timeout
        : throw new ArgumentOutOfRangeException(name, "A timeout must be positive.");

    /// <summary>Stops routing to a node. If that is the current node, moves to the next one.</summary>
    public void Avoid(string node)
    {
        Router?.Forget(node);
        Nodes.Leave(node);
    }

    public void Warn(string warning)
    {
        if (_warnings.Count < WarningsMax && _warnings.TryAdd(warning, true))
        {
            (Options.OnWarning ?? (text => Trace.TraceWarning(text)))(warning);
        }
    }

    public void Dispose()
    {
        // The source holds no resources, and later calls still need its token.
        _disposal.Cancel();
        if (_ownsHttp)
        {
            Http.Dispose();
        }
    }

    private static HttpClient NewHttpClient()
    {
        var handler = new SocketsHttpHandler
        {
            AllowAutoRedirect = false,
            UseCookies = false,
            UseProxy = false,
            // A node's name may get another address.
            PooledConnectionLifetime = TimeSpan.FromMinutes(5),
            // An event stream has no end to wait for.
            MaxResponseDrainSize = 0,
        };
        return new HttpClient(handler) { Timeout = Timeout.InfiniteTimeSpan };
    }
}
