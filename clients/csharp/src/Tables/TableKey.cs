using System.Text.Json.Serialization;

namespace Kvs.Client;

/// <summary>
/// A record's key or an indexed value. Strings, numbers, booleans and GUIDs convert to it, and <see cref="Of"/> makes a
/// composite key. <c>7</c> and <c>"7"</c> differ, except in a declared key column.
/// </summary>
[JsonConverter(typeof(Converter))]
public sealed record TableKey
{
    internal TableKey(JsonElement json) => Json = json;

    /// <summary>The key as JSON. A composite key is an array.</summary>
    public JsonElement Json { get; }

    /// <summary>Creates a key of a string.</summary>
    public static implicit operator TableKey(string value) => new(WireJson.ToElement(Names.Required(value)));

    /// <summary>Creates a key of an integer.</summary>
    public static implicit operator TableKey(long value) => new(WireJson.ToElement(value));

    /// <summary>Creates a key of an unsigned integer, such as a Steam ID, which a double would round.</summary>
    public static implicit operator TableKey(ulong value) => new(WireJson.ToElement(value));

    // Without the next three, a narrower integer would be ambiguous between `long` and `ulong`.

    /// <inheritdoc cref="op_Implicit(long)"/>
    public static implicit operator TableKey(int value) => (long)value;

    /// <inheritdoc cref="op_Implicit(long)"/>
    public static implicit operator TableKey(uint value) => (long)value;

    /// <inheritdoc cref="op_Implicit(long)"/>
    public static implicit operator TableKey(ushort value) => (long)value;

    /// <summary>Creates a key of a double.</summary>
    public static implicit operator TableKey(double value) => new(WireJson.ToElement((Number)value));

    /// <summary>Creates a key of a boolean.</summary>
    public static implicit operator TableKey(bool value) => new(WireJson.ToElement(value));

    /// <summary>Creates a key of a GUID's string.</summary>
    public static implicit operator TableKey(Guid value) => value.ToString();

    /// <summary>Creates a composite key.</summary>
    public static TableKey Of(params TableKey[] parts) => new(WireJson.ToElement(parts));

    /// <summary>Compares the JSON.</summary>
    public bool Equals(TableKey? other) => Encoded == other?.Encoded;

    /// <inheritdoc/>
    public override int GetHashCode() => Encoded.GetHashCode(StringComparison.Ordinal);

    /// <summary>Returns a string key itself, and the JSON of any other.</summary>
    public override string ToString() => JsonTextConverter.ToText(Json);

    /// <summary>The JSON, in one spelling for all equal keys.</summary>
    internal string Encoded => Utf8Text.Decode(WireJson.Encode(Json));

    internal sealed class Converter : JsonConverter<TableKey>
    {
        public override TableKey Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            new(JsonElement.ParseValue(ref reader));

        public override void Write(Utf8JsonWriter writer, TableKey value, JsonSerializerOptions options) => value.Json.WriteTo(writer);
    }
}
