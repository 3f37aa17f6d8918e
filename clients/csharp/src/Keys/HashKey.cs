namespace Kvs.Client;

/// <summary>A hash of the Redis port. The first write creates it.</summary>
public sealed class HashKey
{
    private readonly Transport _transport;

    internal HashKey(Transport transport, string name) => (_transport, Name) = (transport, name);

    /// <summary>The key's name.</summary>
    public string Name { get; }

    /// <summary>Returns a field's value, if the field exists.</summary>
    public Task<string?> GetAsync(string field, CancellationToken cancellationToken = default) =>
        _transport.TextAsync(Api.GetHashField(Name, field), cancellationToken).OrAbsentAsync();

    /// <summary>Sets a field, and returns whether it is new.</summary>
    public Task<bool> PutAsync(string field, string value, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(
            Api.PutHashField(Name, field, idempotencyKey) with { Content = Body.Of(value) }, it => it.Added, cancellationToken);

    /// <summary>Sets fields atomically, and returns how many are new.</summary>
    public Task<long> PutAllAsync(
        IReadOnlyDictionary<string, string> fields, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.PutHashFields(Name, Checked(fields), idempotencyKey), it => it.Added, cancellationToken);

    /// <summary>Adds to a field's 64-bit integer, which starts at 0, and returns the new value.</summary>
    public Task<long> AddAsync(
        string field, long amount = 1, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.RunAsync(tx => tx.Hash(Name).Add(field, amount), idempotencyKey, cancellationToken);

    /// <summary>Removes a field, and returns whether it existed.</summary>
    public Task<bool> RemoveAsync(string field, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.ExistedAsync(Api.DeleteHashField(Name, field, idempotencyKey), cancellationToken);

    /// <summary>Lists the fields, unordered, and fetches pages as needed. A value that is not UTF-8 is U+FFFD.</summary>
    public IAsyncEnumerable<KeyValuePair<string, string>> EntriesAsync(
        int pageSize = 100, CancellationToken cancellationToken = default) =>
        _transport.ListAsync(
            (HashPage? last) => Api.ListHashFields(Name, from: last?.Next, limit: Pages.Size(pageSize)),
            page => (page.Fields.Select(it => KeyValuePair.Create(it.Field, it.Value ?? Utf8Text.Replacement)), page.Next is not null),
            cancellationToken);

    /// <summary>Copies fields, and refuses those that <see cref="GetAsync"/> couldn't read.</summary>
    internal static Dictionary<string, string> Checked(IEnumerable<KeyValuePair<string, string>> fields) =>
        fields.ToDictionary(it => Names.Checked(it.Key), it => it.Value);
}
