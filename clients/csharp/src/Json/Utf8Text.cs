namespace Kvs.Client;

/// <summary>Converts between strings and the bytes that a node stores.</summary>
internal static class Utf8Text
{
    /// <summary>Stands for text that a node sends as null, because it is not UTF-8.</summary>
    public const string Replacement = "\uFFFD";

    /// <summary>Refuses half a surrogate pair. Replacing it would make different names equal.</summary>
    public static string Valid(string text)
    {
        for (var rest = text.AsSpan(); rest.IndexOfAnyInRange('\uD800', '\uDFFF') is >= 0 and var at; rest = rest[(at + 2)..])
        {
            if (at + 1 == rest.Length || !char.IsSurrogatePair(rest[at], rest[at + 1]))
            {
                throw new InvalidRequestException("a string has half a surrogate pair, so it is not valid Unicode");
            }
        }
        return text;
    }

    public static byte[] Encode(string text) => Encoding.UTF8.GetBytes(Valid(text));

    /// <summary>Bytes that are not UTF-8 become U+FFFD.</summary>
    public static string Decode(ReadOnlySpan<byte> bytes) => Encoding.UTF8.GetString(bytes);

    /// <summary>Compares two names as a node does.</summary>
    public static int Compare(string a, string b) => a == b ? 0 : Encode(a).AsSpan().SequenceCompareTo(Encode(b));
}
