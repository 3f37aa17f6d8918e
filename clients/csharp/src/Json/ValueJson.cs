using System.Text.Encodings.Web;

namespace Kvs.Client;

/// <summary>Converts the user's records, documents and feed values, with the user's options.</summary>
internal sealed class ValueJson
{
    private readonly JsonSerializerOptions _options;

    public ValueJson(JsonSerializerOptions? options)
    {
        _options = options is null ? new(JsonSerializerDefaults.Web) : new(options);
        // Tuples, and classes that are shared with a Unity game, have public fields, which the serializer would silently drop.
        _options.IncludeFields = true;
        _options.Encoder ??= JavaScriptEncoder.UnsafeRelaxedJsonEscaping;
        _options.Converters.Add(new ValidStringConverter());
    }

    public JsonElement Encode<T>(T value) => WireJson.Encoding(() => JsonSerializer.SerializeToElement(value, _options));

    public T Decode<T>(JsonElement json) => WireJson.Decoding(() => json.Deserialize<T>(_options)!);

    /// <summary>Returns what a feed stores: a string itself, or else the value's JSON.</summary>
    public string ToFeedValue<T>(T value) => typeof(T) == typeof(string)
        ? value as string ?? throw new ArgumentNullException(nameof(value))
        : Encode(value).GetRawText();

    /// <summary>Reads a feed's value. A node sends a string, or JSON if the feed holds a Rust type.</summary>
    public T FromFeedValue<T>(JsonElement value)
    {
        var text = JsonTextConverter.ToText(value);
        return typeof(T) == typeof(string) ? (T)(object)text : WireJson.Decoding(() => JsonSerializer.Deserialize<T>(text, _options)!);
    }
}
