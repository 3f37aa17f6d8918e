using System.Globalization;
using System.Text.Json.Serialization;

namespace Kvs.Client;

/// <summary>
/// An exact 64-bit integer or a double, such as a column of a score. Both convert to it implicitly, and a cast to
/// <see cref="long"/> or <see cref="double"/> reads it.
/// </summary>
[JsonConverter(typeof(Converter))]
public readonly struct Number : IEquatable<Number>, IComparable<Number>, IFormattable
{
    /// <summary>Beyond 2^53, a double can't hold every integer.</summary>
    private const double ExactMax = 9_007_199_254_740_991;

    private readonly long _integer;
    private readonly double? _real;

    private Number(long integer, double? real) => (_integer, _real) = (integer, real);

    /// <summary>Whether the number is an exact integer, so that a cast to <see cref="long"/> succeeds.</summary>
    public bool IsInteger => _real is null;

    /// <summary>Wraps an integer.</summary>
    public static implicit operator Number(long value) => new(value, null);

    /// <summary>Wraps an unsigned integer, which a double would round.</summary>
    /// <exception cref="OverflowException">The value exceeds <see cref="long.MaxValue"/>.</exception>
    public static implicit operator Number(ulong value) => checked((long)value);

    // Without the next three, a narrower integer would be ambiguous between `long` and `ulong`.

    /// <inheritdoc cref="op_Implicit(long)"/>
    public static implicit operator Number(int value) => (long)value;

    /// <inheritdoc cref="op_Implicit(long)"/>
    public static implicit operator Number(uint value) => (long)value;

    /// <inheritdoc cref="op_Implicit(long)"/>
    public static implicit operator Number(ushort value) => (long)value;

    /// <summary>Wraps a double.</summary>
    public static implicit operator Number(double value) =>
        double.IsInteger(value) && Math.Abs(value) <= ExactMax ? new((long)value, null) : new(0, value);

    /// <summary>Returns the integer.</summary>
    /// <exception cref="InvalidCastException">The number is no exact integer.</exception>
    public static explicit operator long(Number number) =>
        number.IsInteger ? number._integer : throw new InvalidCastException($"{number} is not an exact integer.");

    /// <summary>Returns the nearest double.</summary>
    public static explicit operator double(Number number) => number._real ?? number._integer;

    /// <summary>Compares two numbers.</summary>
    public static bool operator ==(Number left, Number right) => left.Equals(right);

    /// <summary>Compares two numbers.</summary>
    public static bool operator !=(Number left, Number right) => !left.Equals(right);

    /// <summary>Compares two numbers.</summary>
    public static bool operator <(Number left, Number right) => left.CompareTo(right) < 0;

    /// <summary>Compares two numbers.</summary>
    public static bool operator <=(Number left, Number right) => left.CompareTo(right) <= 0;

    /// <summary>Compares two numbers.</summary>
    public static bool operator >(Number left, Number right) => left.CompareTo(right) > 0;

    /// <summary>Compares two numbers.</summary>
    public static bool operator >=(Number left, Number right) => left.CompareTo(right) >= 0;

    /// <summary>Compares the exact values, also of integers that a double can't tell apart.</summary>
    public int CompareTo(Number other)
    {
        static Int128 Whole(Number number) => number._real is { } real ? (Int128)real : number._integer;
        return ((double)this).CompareTo((double)other) is not 0 and var order ? order : Whole(this).CompareTo(Whole(other));
    }

    /// <inheritdoc/>
    public bool Equals(Number other) => (_integer, _real).Equals((other._integer, other._real));

    /// <inheritdoc/>
    public override bool Equals(object? obj) => obj is Number other && Equals(other);

    /// <inheritdoc/>
    public override int GetHashCode() => HashCode.Combine(_integer, _real);

    /// <summary>Formats the number in the invariant culture.</summary>
    public override string ToString() => ToString(null, CultureInfo.InvariantCulture);

    /// <inheritdoc/>
    public string ToString(string? format, IFormatProvider? formatProvider) =>
        _real?.ToString(format, formatProvider) ?? _integer.ToString(format, formatProvider);

    /// <summary>Returns the JSON. A large double may have been rounded, so it must not pass for an integer.</summary>
    internal string ToJson() => _real switch
    {
        { } real when !double.IsFinite(real) => throw new InvalidRequestException($"{ToString()} is not a finite number"),
        { } real when double.IsInteger(real) => real.ToString("e16", CultureInfo.InvariantCulture),
        _ => ToString(),
    };

    internal sealed class Converter : JsonConverter<Number>
    {
        public static Number Read(ref Utf8JsonReader reader) => reader.TokenType switch
        {
            // A sorted set may have infinite scores, which JSON lacks.
            JsonTokenType.String when reader.ValueTextEquals("inf") => double.PositiveInfinity,
            JsonTokenType.String when reader.ValueTextEquals("-inf") => double.NegativeInfinity,
            _ => reader.TryGetInt64(out var integer) ? (Number)integer : (Number)reader.GetDouble(),
        };

        public override Number Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            Read(ref reader);

        public override void Write(Utf8JsonWriter writer, Number value, JsonSerializerOptions options) =>
            writer.WriteRawValue(value.ToJson());
    }
}
