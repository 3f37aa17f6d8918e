using System.Globalization;

namespace Kvs.Client;

/// <summary>A string key that holds a 64-bit integer.</summary>
public sealed class CounterKey
{
    private readonly Transport _transport;

    internal CounterKey(Transport transport, string name) => (_transport, Name) = (transport, name);

    /// <summary>The key's name.</summary>
    public string Name { get; }

    /// <summary>Returns the value, which is 0 for a missing key.</summary>
    public async Task<long> GetAsync(CancellationToken cancellationToken = default) =>
        Parse(Name, await new StringKey(_transport, Name).GetAsync(cancellationToken).ConfigureAwait(false));

    /// <summary>Adds an amount, which may be negative, and returns the new value.</summary>
    public Task<long> AddAsync(long amount = 1, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.RunAsync(tx => tx.Counter(Name).Add(amount), idempotencyKey, cancellationToken);

    /// <summary>Accepts only the spelling that a node can add to.</summary>
    internal static long Parse(string name, string? text) =>
        text is null ? 0
        : long.TryParse(text, CultureInfo.InvariantCulture, out var value) && value.ToString(CultureInfo.InvariantCulture) == text ? value
        : throw new InvalidRequestException($"\"{name}\" holds no 64-bit integer");
}
