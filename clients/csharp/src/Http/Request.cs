namespace Kvs.Client;

/// <summary>An operation with its arguments, as <see cref="Api"/> creates it.</summary>
/// <param name="Method">The HTTP method.</param>
/// <param name="Path">The path, with <c>{0}</c> and <c>{1}</c> for its names.</param>
/// <param name="Names">The names and numbers in the path.</param>
internal record Request(HttpMethod Method, string Path, params object[] Names)
{
    public (string Name, object? Value)[] Query { get; init; } = [];

    /// <summary>The headers. Those without a value are left out.</summary>
    public (string Name, string? Value)[] Headers { get; init; } = [];

    public object? Json { get; init; }

    public Body? Content { get; init; }

    public bool IsWrite { get; init; }

    /// <summary>The caller's key. A write without one gets a generated key.</summary>
    public string? IdempotencyKey { get; init; }

    /// <summary>The key of a call that makes several requests.</summary>
    public WriteKey? SharedKey { get; init; }

    /// <summary>Whether the operation takes a maximum age.</summary>
    public bool IsCacheable { get; init; }

    /// <summary>The key whose owner should get the request.</summary>
    public string? OwnerKey { get; init; }
}

/// <summary>A request whose response is JSON of the type <typeparamref name="T"/>.</summary>
internal sealed record Request<T>(HttpMethod Method, string Path, params object[] Names) : Request(Method, Path, Names);
