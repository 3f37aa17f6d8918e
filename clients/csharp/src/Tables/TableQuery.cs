namespace Kvs.Client;

/// <summary>Which records to list.</summary>
public sealed record TableQuery
{
    /// <summary>The fields of an index. Without them, records are in key order.</summary>
    public IReadOnlyList<string> By { get; init; } = [];

    /// <summary>The values of the index's first fields.</summary>
    public IReadOnlyList<TableKey> Equal { get; init; } = [];

    /// <summary>The inclusive lower bound of the next field.</summary>
    public TableKey? From { get; init; }

    /// <summary>The inclusive upper bound of that field.</summary>
    public TableKey? To { get; init; }

    /// <summary>Reverses the order.</summary>
    public bool Descending { get; init; }
}

/// <summary>A record with its key.</summary>
/// <param name="Key">The key.</param>
/// <param name="Record">The record.</param>
public sealed record TableRow<T>(TableKey Key, T Record);

/// <summary>A value with its version. An absent value has one too.</summary>
/// <param name="Value">The value.</param>
/// <param name="Version">Lets <see cref="Condition.Unchanged"/> require that the value is still the same.</param>
public sealed record Versioned<T>(T Value, string Version);
