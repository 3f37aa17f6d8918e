namespace Kvs.Client;

/// <summary>How to reach a cluster.</summary>
public sealed record KvsClientOptions
{
    /// <summary>
    /// The HTTP addresses of the nodes, as URLs or <c>host:port</c>. Calls without a known owner use a random node,
    /// until that node fails.
    /// </summary>
    public required IReadOnlyList<string> Nodes { get; init; }

    /// <summary>The user's name. Leave it out if the nodes have only a password.</summary>
    public string? User { get; init; }

    /// <summary>The password.</summary>
    public string? Password { get; init; }

    /// <summary>A read token, instead of a password.</summary>
    public string? Token { get; init; }

    /// <summary>Fetches a read token, within <see cref="Timeout"/>. The client calls it again when the token expires.</summary>
    public Func<CancellationToken, Task<string>>? TokenProvider { get; init; }

    /// <summary>The database, from 0 to 15.</summary>
    public int Database { get; init; }

    /// <summary>Whether a busy client sends each call to the node that owns its key. The default is true.</summary>
    public bool Routing { get; init; } = true;

    /// <summary>
    /// The limit for a call with all its retries. The default is 30 s, plus 4 s per MiB sent, plus a minute if the call
    /// must wait for an earlier attempt to release its idempotency key.
    /// </summary>
    public TimeSpan? Timeout { get; init; }

    /// <summary>
    /// How long a node may be silent before the client tries the next: 5 s by default, plus 4 s per MiB sent. The time
    /// doubles after each round of timeouts.
    /// </summary>
    public TimeSpan AttemptTimeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Converts your records, documents and feed values. By default, names are in camel case. Public fields are always stored,
    /// whatever <see cref="JsonSerializerOptions.IncludeFields"/> says; mark a field <c>[JsonIgnore]</c> to leave it out.
    /// </summary>
    public JsonSerializerOptions? JsonOptions { get; init; }

    /// <summary>Gets each warning of a node once, such as a value that an index skips. The default is to trace it.</summary>
    public Action<string>? OnWarning { get; init; }

    /// <summary>Returns the type's name, so that logging the options doesn't reveal the credentials.</summary>
    public override string ToString() => nameof(KvsClientOptions);
}
