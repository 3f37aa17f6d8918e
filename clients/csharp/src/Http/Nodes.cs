namespace Kvs.Client;

/// <summary>The addresses of a client, and the one that gets the calls without a known owner.</summary>
internal sealed class Nodes
{
    private int _current;

    public Nodes(IReadOnlyList<string> nodes)
    {
        if (nodes is not { Count: > 0 })
        {
            throw new ArgumentException("Nodes must list at least one address.", nameof(nodes));
        }
        // The message doesn't quote the address, which may hold a password.
        const string Problem = "Each node must be an address such as http://127.0.0.1:8343, without credentials or a query.";
        Urls = [.. nodes.Select(it => BaseUrl(it.Trim()) ?? throw new ArgumentException(Problem, nameof(nodes))).Distinct()];
        _current = Random.Shared.Next(Urls.Count);
    }

    public IReadOnlyList<string> Urls { get; }

    public string Current => Urls[Volatile.Read(ref _current)];

    /// <summary>Moves to the next node, unless another call has already left this one.</summary>
    public void Leave(string node)
    {
        var current = Volatile.Read(ref _current);
        if (Urls[current] == node)
        {
            Interlocked.CompareExchange(ref _current, (current + 1) % Urls.Count, current);
        }
    }

    private static string? BaseUrl(string node)
    {
        if (!Uri.TryCreate(node.Contains("://", StringComparison.Ordinal) ? node : $"http://{node}", UriKind.Absolute, out var url)
            || url is not { Scheme: "http" or "https", UserInfo: "", Query: "", Fragment: "" })
        {
            return null;
        }
        var text = url.AbsoluteUri.TrimEnd('/');
        return url.AbsolutePath.TrimEnd('/').EndsWith("/v1", StringComparison.Ordinal) ? text[..^"/v1".Length] : text;
    }
}
