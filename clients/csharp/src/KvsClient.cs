namespace Kvs.Client;

/// <summary>
/// A client of a cluster. It fails over between nodes, and retries each write so that it counts once. Create one, and
/// share it between threads. Creating a client or a handle sends no request.
/// </summary>
/// <remarks>
/// Each write takes an optional <c>idempotencyKey</c>: any text of up to 255 bytes, where a byte outside printable
/// ASCII counts as three. Pass one if your own code may repeat the call. A call that fails throws a
/// <see cref="KvsException"/>.
/// </remarks>
/// <example>
/// <code>
/// using var kvs = new KvsClient(new() { Nodes = ["127.0.0.1:8343"] });
/// await kvs.Feed("match/7").AddAsync("12' Saka");
/// </code>
/// </example>
public sealed class KvsClient : IDisposable
{
    private readonly Transport _transport;
    private readonly Session? _ownSession;

    /// <summary>Creates a client.</summary>
    /// <param name="options">The nodes, the credentials and the timeouts.</param>
    /// <param name="httpClient">
    /// Sends the requests, for example through a proxy or with your own CA. It should neither retry nor follow
    /// redirects, and the client doesn't dispose it.
    /// </param>
    /// <exception cref="ArgumentException">An option is invalid.</exception>
    public KvsClient(KvsClientOptions options, HttpClient? httpClient = null)
    {
        ArgumentNullException.ThrowIfNull(options);
        _ownSession = new Session(options, httpClient);
        _transport = new Transport(_ownSession, _ownSession.Options.Timeout);
    }

    private KvsClient(Transport transport) => _transport = transport;

    /// <summary>Returns a client with another limit for each call. It shares this client's connections and lifetime.</summary>
    public KvsClient WithTimeout(TimeSpan timeout) => new(_transport with { Timeout = Session.Positive(timeout) });

    /// <summary>
    /// Returns a client whose reads accept a cached response of this age, which may miss your own write. It shares this
    /// client's connections and lifetime.
    /// </summary>
    public KvsClient WithMaxAge(TimeSpan maxAge)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(maxAge, TimeSpan.Zero);
        return new(_transport with { MaxAge = maxAge });
    }

    /// <summary>Returns a leaderboard or a league. Declare it before the first submit.</summary>
    public Board Board(string name) => new(_transport, name);

    /// <summary>The calls on many boards.</summary>
    public Boards Boards => new(_transport);

    /// <summary>Returns a feed of strings.</summary>
    public Feed<string> Feed(string name) => Feed<string>(name);

    /// <summary>Returns a feed whose values are stored as JSON, unless they are strings.</summary>
    public Feed<T> Feed<T>(string name) => new(_transport, name);

    /// <summary>Returns a timeline, which reads the feeds that it follows as one.</summary>
    public Timeline<string> Timeline(string name) => Timeline<string>(name);

    /// <summary>Returns a timeline of feeds with JSON values.</summary>
    public Timeline<T> Timeline<T>(string name) => new(_transport, name);

    /// <summary>Reads these feeds as one, without a stored timeline.</summary>
    public MergedFeeds<string> Merge(IEnumerable<string> feeds) => Merge<string>(feeds);

    /// <summary>Reads these feeds with JSON values as one.</summary>
    public MergedFeeds<T> Merge<T>(IEnumerable<string> feeds) => new(_transport, [.. feeds], null);

    /// <summary>Returns a table. Create it before the first write. For any JSON, use <c>JsonObject</c> as the type.</summary>
    public Table<T> Table<T>(string name) where T : class => new(_transport, name);

    /// <summary>Returns a search index. Create it before the first write.</summary>
    public SearchIndex<T> Index<T>(string name) where T : class => new(_transport, name);

    /// <summary>Returns a directory of files.</summary>
    public FileDirectory Files(string directory) => new(_transport, directory);

    /// <summary>Returns a string key.</summary>
    public StringKey String(string name) => new(_transport, name);

    /// <summary>Returns a counter, which starts at 0.</summary>
    public CounterKey Counter(string name) => new(_transport, name);

    /// <summary>Returns a hash.</summary>
    public HashKey Hash(string name) => new(_transport, name);

    /// <summary>Returns a set.</summary>
    public SetKey Set(string name) => new(_transport, name);

    /// <summary>Returns an empty transaction. Add its steps, and then commit it.</summary>
    public Transaction Transaction() => new(_transport);

    /// <summary>Lists names and their types, and fetches pages as needed.</summary>
    public IAsyncEnumerable<Entity> NamesAsync(
        string? prefix = null, string? type = null, int pageSize = 100, CancellationToken cancellationToken = default) =>
        _transport.ListAsync(
            (EntityPage? last) => Api.ListNames(prefix: prefix, type: type, after: last?.Next, limit: Pages.Size(pageSize)),
            page => (page.Names, page.Next is not null),
            cancellationToken);

    /// <summary>Deletes a name of any type, and returns whether it existed.</summary>
    public Task<bool> DeleteAsync(string name, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.ExistedAsync(Api.DeleteEntity(name, idempotencyKey), cancellationToken);

    /// <summary>Sets the TTL of a name, and returns whether it exists.</summary>
    public Task<bool> ExpireAsync(
        string name, TimeSpan ttl, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.ExistedAsync(Api.SetTtl(name, idempotencyKey, @for: Durations.Format(ttl)), cancellationToken);

    /// <summary>
    /// Closes the live views and the connections, and cancels the running calls. On a client from
    /// <see cref="WithTimeout"/> or <see cref="WithMaxAge"/>, it does nothing.
    /// </summary>
    public void Dispose() => _ownSession?.Dispose();
}
