namespace Kvs.Client;

/// <summary>A set of the Redis port. The first write creates it.</summary>
public sealed class SetKey
{
    private readonly Transport _transport;

    internal SetKey(Transport transport, string name) => (_transport, Name) = (transport, name);

    /// <summary>The key's name.</summary>
    public string Name { get; }

    /// <summary>Adds a member, and returns whether it is new.</summary>
    public Task<bool> AddAsync(string member, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.RunAsync(tx => tx.Set(Name).Add(member), idempotencyKey, cancellationToken);

    /// <summary>Removes a member, and returns whether it existed.</summary>
    public Task<bool> RemoveAsync(string member, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.RunAsync(tx => tx.Set(Name).Remove(member), idempotencyKey, cancellationToken);

    /// <summary>Returns whether the set has a member. With a read token, use <see cref="MembersAsync"/>.</summary>
    public Task<bool> ContainsAsync(string member, CancellationToken cancellationToken = default) =>
        _transport.RunAsync(tx => tx.Set(Name).Contains(member), null, cancellationToken);

    /// <summary>Lists the members, unordered, and fetches pages as needed. A member that is not UTF-8 is U+FFFD.</summary>
    public IAsyncEnumerable<string> MembersAsync(int pageSize = 100, CancellationToken cancellationToken = default) =>
        _transport.ListAsync(
            (SetPage? last) => Api.ListSetMembers(Name, from: last?.Next, limit: Pages.Size(pageSize)),
            page => (page.Members.Select(it => it ?? Utf8Text.Replacement), page.Next is not null),
            cancellationToken);
}
