using System.Globalization;

namespace Kvs.Client;

/// <summary>Encodes query strings.</summary>
internal static class Query
{
    /// <summary>Leaves out null and false. A list repeats its parameter.</summary>
    public static string Encode(IEnumerable<(string Name, object? Value)> parameters) =>
        string.Join('&', parameters.SelectMany(it => Values(it.Value).Select(value => $"{it.Name}={Escape(value)}")));

    public static string Escape(string text) => Uri.EscapeDataString(Utf8Text.Valid(text));

    private static IEnumerable<string> Values(object? value) => value switch
    {
        null or false => [],
        true => ["true"],
        string text => [text],
        System.Collections.IEnumerable list => list.Cast<object?>().SelectMany(Values),
        _ => [Convert.ToString(value, CultureInfo.InvariantCulture)!],
    };
}
