using System.Net;

namespace Kvs.Client;

/// <summary>A string key of the Redis port.</summary>
public sealed class StringKey
{
    private readonly Transport _transport;

    internal StringKey(Transport transport, string name) => (_transport, Name) = (transport, name);

    /// <summary>The key's name.</summary>
    public string Name { get; }

    /// <summary>Returns the value, if the key exists. Bytes that are not UTF-8 become U+FFFD.</summary>
    public Task<string?> GetAsync(CancellationToken cancellationToken = default) =>
        _transport.TextAsync(Api.GetRegister(Name), cancellationToken).OrAbsentAsync();

    /// <summary>Replaces the value and the TTL. With <paramref name="ifAbsent"/>, it keeps an existing key, and returns false.</summary>
    public async Task<bool> SetAsync(
        string value, TimeSpan? ttl = null, bool ifAbsent = false,
        string? idempotencyKey = null, CancellationToken cancellationToken = default)
    {
        var request = Api.PutRegister(Name, idempotencyKey, @for: ttl is { } time ? Durations.Format(time) : null) with
        {
            Content = Body.Of(value),
            Headers = [("If-None-Match", ifAbsent ? "*" : null)],
        };
        try
        {
            await _transport.TextAsync(request, cancellationToken).ConfigureAwait(false);
            return true;
        }
        catch (ConflictException error) when (error.StatusCode == HttpStatusCode.PreconditionFailed)
        {
            return false;
        }
    }
}
