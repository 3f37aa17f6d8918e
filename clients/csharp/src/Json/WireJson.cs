using System.Text.Encodings.Web;
using System.Text.Json.Serialization;

namespace Kvs.Client;

/// <summary>Converts the bodies of requests and responses.</summary>
internal static class WireJson
{
    private static readonly JsonSerializerOptions Options = new()
    {
        PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower,
        DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
        // The envelope must not lower the depth that a node allows for a record.
        MaxDepth = 256,
        Converters = { new TextConverter() },
    };

    public static byte[] Encode(object value) => Encoding(() => JsonSerializer.SerializeToUtf8Bytes(value, Options));

    public static JsonElement ToElement(object value) => Encoding(() => JsonSerializer.SerializeToElement(value, Options));

    public static T Decode<T>(byte[] json) => Decoding(() => JsonSerializer.Deserialize<T>(json, Options) ?? throw Null());

    public static T Decode<T>(JsonElement json) => Decoding(() => json.Deserialize<T>(Options) ?? throw Null());

    /// <summary>Returns null for bytes that are not JSON.</summary>
    public static JsonElement? TryParse(byte[] bytes)
    {
        try
        {
            return JsonSerializer.Deserialize<JsonElement>(bytes, Options);
        }
        catch (JsonException)
        {
            return null;
        }
    }

    /// <summary>Runs a serializer, and converts its failure.</summary>
    public static T Encoding<T>(Func<T> encode)
    {
        try
        {
            return encode();
        }
        catch (Exception error) when (error is JsonException or ArgumentException or NotSupportedException)
        {
            throw new InvalidRequestException($"a value can't be written as JSON: {error.Message}", error);
        }
    }

    /// <summary>Runs a deserializer, and converts its failure.</summary>
    public static T Decoding<T>(Func<T> decode)
    {
        try
        {
            return decode();
        }
        catch (Exception error) when (error is not KvsException)
        {
            // The constructor of a user's type may throw anything, also after a transaction was applied.
            throw new DecodeException($"cannot read the JSON as {typeof(T)}: {error.Message}", error);
        }
    }

    private static JsonException Null() => new("The value is null.");
}
