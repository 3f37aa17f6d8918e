namespace Kvs.Client;

/// <summary>What to search for.</summary>
public sealed record SearchQuery
{
    /// <summary>Text from a search box. It has no syntax, and typos are tolerated.</summary>
    public string? Text { get; init; }

    /// <summary>A query such as <c>salzburg AND goals:[5 TO *]</c>. With <see cref="Text"/>, it filters the hits.</summary>
    public string? Query { get; init; }

    /// <summary>With <see cref="Text"/>: the weights of text fields.</summary>
    public IReadOnlyDictionary<string, double>? Weights { get; init; }

    /// <summary>With <see cref="Text"/>: a numeric field that orders equally good hits.</summary>
    public string? TieBreak { get; init; }

    /// <summary>Waits until all earlier writes are searchable.</summary>
    public bool Fresh { get; init; }

    /// <summary>The field that orders the hits, instead of their relevance.</summary>
    public string? Sort { get; init; }

    /// <summary>Reverses <see cref="Sort"/>.</summary>
    public bool Descending { get; init; }

    /// <summary>Returns HTML snippets with the matched words marked.</summary>
    public bool Highlight { get; init; }
}

/// <summary>A document that matches.</summary>
/// <param name="Key">The document's key.</param>
/// <param name="Document">The document.</param>
/// <param name="Score">Its relevance.</param>
/// <param name="Highlights">The snippets by field, if the query asked for them.</param>
public sealed record SearchHit<T>(string Key, T Document, double Score, IReadOnlyDictionary<string, string> Highlights);

/// <summary>A page of hits.</summary>
/// <param name="Hits">The hits, best first.</param>
/// <param name="Total">The number of all matches.</param>
public sealed record SearchResults<T>(IReadOnlyList<SearchHit<T>> Hits, long Total);
