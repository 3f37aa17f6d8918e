using System.Collections.Concurrent;
using System.Text.RegularExpressions;

namespace Kvs.Client;

/// <summary>Checks a record's key fields against its key, which a node doesn't do.</summary>
internal sealed partial class KeyFields
{
    /// <summary>The cache starts again once it has this many tables.</summary>
    private const int TablesMax = 1_000;

    private readonly ConcurrentDictionary<string, TableDeclaration> _tables = new();

    public void Forget(string table) => _tables.TryRemove(table, out _);

    /// <summary>Refuses a contradiction, but only by the current declaration, because the table may have been created again.</summary>
    public async Task CheckAsync(
        Transport transport, string table, JsonElement key, JsonElement record, CancellationToken cancellationToken)
    {
        if (_tables.TryGetValue(table, out var cached) && Contradiction(cached, key, record) is null)
        {
            return;
        }
        var current = await FetchAsync(transport, table, cancellationToken).ConfigureAwait(false);
        if (_tables.Count >= TablesMax)
        {
            _tables.Clear();
        }
        _tables[table] = current;
        if (Contradiction(current, key, record) is { } field)
        {
            throw new InvalidRequestException($"the record's key field \"{field}\" contradicts its key {key.GetRawText()}");
        }
    }

    private static async Task<TableDeclaration> FetchAsync(Transport transport, string table, CancellationToken cancellationToken)
    {
        try
        {
            var info = await transport.Uncached.CallAsync(Api.GetTable(table), cancellationToken).ConfigureAwait(false);
            return new() { Key = info.Key, Columns = info.Columns };
        }
        catch (AccessDeniedException error) when (error.StatusCode == System.Net.HttpStatusCode.Forbidden)
        {
            // A user may have only the right to write.
            return new();
        }
    }

    /// <summary>Returns the first key field that the record has with another value.</summary>
    private static string? Contradiction(TableDeclaration table, JsonElement key, JsonElement record)
    {
        var fields = table.Key ?? [];
        JsonElement[] parts = fields.Count > 1 && key.ValueKind == JsonValueKind.Array ? [.. key.EnumerateArray()] : [key];
        return fields
            .Where((field, at) => (Child(record, field) ?? field.Split('.').Aggregate((JsonElement?)record, Child)) is { } value
                && (parts.Length != fields.Count || Differ(parts[at], value, table.Columns?.GetValueOrDefault(field))))
            .FirstOrDefault();
    }

    private static JsonElement? Child(JsonElement? parent, string name) =>
        parent is { ValueKind: JsonValueKind.Object } json && json.TryGetProperty(name, out var child) ? child : null;

    /// <summary>Compares as text, because a key often comes from a URL: <c>"7"</c> agrees with <c>7</c>.</summary>
    private static bool Differ(JsonElement key, JsonElement value, string? type)
    {
        var (a, b) = (Text(key), Text(value));
        // A node converts other spellings in a column with a type.
        var areComparable = type is null or "string"
            || (Integer().IsMatch(a) && Integer().IsMatch(b)) || (Date().IsMatch(a) && Date().IsMatch(b));
        return areComparable && a != b;
    }

    private static string Text(JsonElement json) => json.ValueKind switch
    {
        JsonValueKind.String => json.GetString()!,
        JsonValueKind.Number => WireJson.Decode<Number>(json).ToString(),
        _ => new TableKey(json).Encoded,
    };

    [GeneratedRegex(@"\A(0|-?[1-9][0-9]*)\z")]
    private static partial Regex Integer();

    [GeneratedRegex(@"\A[0-9]{4}-[0-9]{2}-[0-9]{2}\z")]
    private static partial Regex Date();
}
