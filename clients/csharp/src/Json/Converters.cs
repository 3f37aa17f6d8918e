using System.Text.Json.Serialization;

namespace Kvs.Client;

/// <summary>Refuses a string that the serializer would silently change.</summary>
internal class ValidStringConverter : JsonConverter<string>
{
    public override string? Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
        reader.GetString();

    public override string ReadAsPropertyName(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
        reader.GetString()!;

    public override void Write(Utf8JsonWriter writer, string value, JsonSerializerOptions options) =>
        writer.WriteStringValue(Utf8Text.Valid(value));

    public override void WriteAsPropertyName(Utf8JsonWriter writer, string value, JsonSerializerOptions options) =>
        writer.WritePropertyName(Utf8Text.Valid(options.DictionaryKeyPolicy?.ConvertName(value) ?? value));
}

/// <summary>Also reads the array of bytes that a node sends for text that is not UTF-8.</summary>
internal sealed class TextConverter : ValidStringConverter
{
    public static byte[] ReadBytes(ref Utf8JsonReader reader) => [.. JsonSerializer.Deserialize<List<byte>>(ref reader)!];

    public override string? Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
        reader.TokenType == JsonTokenType.StartArray ? Utf8Text.Decode(ReadBytes(ref reader)) : reader.GetString();
}

/// <summary>Reads a value that is no string as its JSON, such as the member of a board that a Rust program declared.</summary>
internal sealed class JsonTextConverter : ValidStringConverter
{
    public override bool HandleNull => true;

    public static string ToText(JsonElement json) => json.ValueKind == JsonValueKind.String ? json.GetString()! : json.GetRawText();

    public override string Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) => reader.TokenType switch
    {
        JsonTokenType.String => reader.GetString()!,
        // A sorted set's member that is not UTF-8.
        JsonTokenType.Null => Utf8Text.Replacement,
        _ => JsonElement.ParseValue(ref reader).GetRawText(),
    };
}

/// <summary>Spells an enum as a node does.</summary>
internal sealed class EnumConverter<T>() : JsonStringEnumConverter<T>(JsonNamingPolicy.SnakeCaseLower, allowIntegerValues: false)
    where T : struct, Enum;
