using System.Globalization;

namespace Kvs.Client;

/// <summary>A checked and encoded request. All attempts of a call send the same one, unless its key is replaced.</summary>
internal sealed class EncodedRequest
{
    private const int KeyBytesMax = 255;

    private readonly List<(string Name, string Value)> _headers;

    public EncodedRequest(Request request, int database, TimeSpan maxAge, WriteKey? key = null)
    {
        var isCached = request.IsCacheable && maxAge.TotalMilliseconds >= 1;
        var path = string.Format(CultureInfo.InvariantCulture, request.Path, [.. request.Names.Select(Segment)]);
        var query = Query.Encode(
        [
            .. request.Query,
            ("db", database == 0 ? null : database),
            ("max_age", isCached ? Durations.Format(maxAge) : null),
        ]);
        Method = request.Method;
        Target = query.Length == 0 ? path : $"{path}?{query}";
        // Every node has a cache, which takes load off the owner.
        OwnerKey = isCached ? null : request.OwnerKey;
        Key = key;
        _headers = [.. request.Headers.Where(it => it.Value is not null).Select(it => (it.Name, HeaderValue(it.Name, it.Value!)))];
        // Every write has a body, because `Attempt` learns from the body whether the request was sent.
        Body = request.Json is { } json
            ? Body.Json(WireJson.Encode(json))
            : request.Content ?? (request.IsWrite ? Body.Of(ReadOnlyMemory<byte>.Empty) : null);
    }

    public HttpMethod Method { get; }

    /// <summary>The path and the query.</summary>
    public string Target { get; }

    public IEnumerable<(string Name, string Value)> Headers =>
        Key is null ? _headers : _headers.Append(("Idempotency-Key", KeyHeader(Key.Text)));

    public Body? Body { get; }

    /// <summary>Present in every write, and in no read.</summary>
    public WriteKey? Key { get; }

    public string? OwnerKey { get; }

    /// <summary>Refuses text that would end its header line.</summary>
    public static string HeaderValue(string role, string value) =>
        IsPrintable(value) ? value : throw new InvalidRequestException($"the {role} must be printable ASCII");

    private static bool IsPrintable(string text) => !text.AsSpan().ContainsAnyExceptInRange(' ', '~');

    private static object Segment(object name) => name is long ? name : Query.Escape(Names.Checked((string)name));

    /// <summary>Escapes a key, because a header can't hold every character. The quotes preserve spaces at its ends.</summary>
    private static string KeyHeader(string key)
    {
        var escaped = string.Concat(Utf8Text.Encode(key).Select(it => it is < 32 or > 126 or (byte)'%' ? $"%{it:X2}" : $"{(char)it}"));
        // Escaping `%` must not make a valid key too long.
        escaped = escaped.Length > KeyBytesMax && IsPrintable(key) ? key : escaped;
        if (escaped.Length is 0 or > KeyBytesMax)
        {
            throw new InvalidRequestException(
                $"an idempotency key must have 1 to {KeyBytesMax} bytes, where a byte outside printable ASCII counts as 3");
        }
        return $"\"{escaped}\"";
    }
}
