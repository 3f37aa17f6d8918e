using System.Diagnostics.CodeAnalysis;
using System.Text.Json.Serialization;
using System.Text.Unicode;

namespace Kvs.Client;

/// <summary>Up to 4 KiB that a board stores with an entry, such as a display name. Strings and bytes convert to it.</summary>
[JsonConverter(typeof(Converter))]
public sealed record EntryData
{
    private readonly byte[] _bytes;

    private EntryData(byte[] bytes) => _bytes = bytes;

    /// <summary>The data as text. Bytes that are not UTF-8 become U+FFFD.</summary>
    public string Text => Utf8Text.Decode(_bytes);

    /// <summary>The exact data.</summary>
    public ReadOnlyMemory<byte> Bytes => _bytes;

    /// <summary>Encodes text as UTF-8.</summary>
    [return: NotNullIfNotNull(nameof(text))]
    public static implicit operator EntryData?(string? text) => text is null ? null : new(Utf8Text.Encode(text));

    /// <summary>Copies bytes.</summary>
    [return: NotNullIfNotNull(nameof(bytes))]
    public static implicit operator EntryData?(byte[]? bytes) => bytes is null ? null : new(bytes.ToArray());

    /// <summary>Compares the bytes.</summary>
    public bool Equals(EntryData? other) => other is not null && _bytes.AsSpan().SequenceEqual(other._bytes);

    /// <inheritdoc/>
    public override int GetHashCode() => _bytes.Aggregate(0, HashCode.Combine);

    /// <summary>Returns <see cref="Text"/>.</summary>
    public override string ToString() => Text;

    internal sealed class Converter : JsonConverter<EntryData>
    {
        public override EntryData Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            reader.TokenType == JsonTokenType.StartArray ? new(TextConverter.ReadBytes(ref reader)) : (EntryData)reader.GetString()!;

        public override void Write(Utf8JsonWriter writer, EntryData value, JsonSerializerOptions options)
        {
            if (Utf8.IsValid(value._bytes))
            {
                writer.WriteStringValue(value._bytes);
            }
            else
            {
                JsonSerializer.Serialize(writer, value._bytes.ToList());
            }
        }
    }
}
