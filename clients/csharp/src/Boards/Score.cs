using System.Collections;
using System.Text.Json.Serialization;

namespace Kvs.Client;

/// <summary>One number for each column of a board. Write <c>30</c> for one column, and <c>[25, 81.5]</c> for several.</summary>
[CollectionBuilder(typeof(Score), nameof(Create))]
[JsonConverter(typeof(Converter))]
public sealed class Score : IReadOnlyList<Number>, IEquatable<Score>
{
    private readonly Number[] _columns;

    private Score(params Number[] columns) => _columns = columns;

    /// <summary>The number of columns.</summary>
    public int Count => _columns.Length;

    /// <summary>Returns a column, counting from 0.</summary>
    public Number this[int index] => _columns[index];

    /// <summary>Creates a score of one integer.</summary>
    public static implicit operator Score(long value) => new(value);

    /// <summary>Creates a score of one unsigned integer, which a double would round.</summary>
    /// <exception cref="OverflowException">The value exceeds <see cref="long.MaxValue"/>.</exception>
    public static implicit operator Score(ulong value) => checked((long)value);

    // Without the next three, a narrower integer would be ambiguous between `long` and `ulong`.

    /// <inheritdoc cref="op_Implicit(long)"/>
    public static implicit operator Score(int value) => (long)value;

    /// <inheritdoc cref="op_Implicit(long)"/>
    public static implicit operator Score(uint value) => (long)value;

    /// <inheritdoc cref="op_Implicit(long)"/>
    public static implicit operator Score(ushort value) => (long)value;

    /// <summary>Creates a score of one double.</summary>
    public static implicit operator Score(double value) => new(value);

    /// <summary>Compares the columns.</summary>
    public static bool operator ==(Score? left, Score? right) => Equals(left, right);

    /// <summary>Compares the columns.</summary>
    public static bool operator !=(Score? left, Score? right) => !Equals(left, right);

    /// <summary>Creates a score of these columns.</summary>
    public static Score Create(ReadOnlySpan<Number> columns) => new(columns.ToArray());

    /// <inheritdoc/>
    public IEnumerator<Number> GetEnumerator() => _columns.AsEnumerable().GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();

    /// <inheritdoc/>
    public bool Equals(Score? other) => other is not null && _columns.AsSpan().SequenceEqual(other._columns);

    /// <inheritdoc/>
    public override bool Equals(object? obj) => Equals(obj as Score);

    /// <inheritdoc/>
    public override int GetHashCode() => _columns.Aggregate(0, HashCode.Combine);

    /// <summary>Returns the columns with commas between them, in the invariant culture.</summary>
    public override string ToString() => string.Join(',', _columns.Select(it => it.ToString()));

    internal string ToQuery() => string.Join(',', _columns.Select(it => it.ToJson()));

    internal sealed class Converter : JsonConverter<Score>
    {
        public override Score Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            // In a live view of a sorted set, the score is a single number.
            reader.TokenType == JsonTokenType.StartArray
                ? new(JsonSerializer.Deserialize<Number[]>(ref reader)!)
                : new(Number.Converter.Read(ref reader));

        public override void Write(Utf8JsonWriter writer, Score value, JsonSerializerOptions options) =>
            writer.WriteRawValue($"[{value.ToQuery()}]");
    }
}
