namespace Kvs.Client;

/// <summary>A full-text index of documents, or of a table's records.</summary>
/// <typeparam name="T">The documents, which are stored as JSON objects.</typeparam>
public sealed class SearchIndex<T> where T : class
{
    /// <summary>A node returns no hits beyond this offset.</summary>
    private const int HitsMax = 10_000;

    private readonly Transport _transport;

    internal SearchIndex(Transport transport, string name) => (_transport, Name) = (transport, name);

    /// <summary>The index's name.</summary>
    public string Name { get; }

    /// <summary>Creates the index, unless it exists. Name the fields as they are in the JSON.</summary>
    public Task CreateAsync(IndexDeclaration declaration, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.TextAsync(Api.CreateIndex(Name, declaration, idempotencyKey), cancellationToken);

    /// <summary>Returns the document count and the fields.</summary>
    public Task<IndexInfo> InfoAsync(CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.GetIndex(Name), cancellationToken);

    /// <summary>Adds or replaces a document.</summary>
    public Task PutAsync(string key, T document, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.TextAsync(Api.PutDocument(Name, key, _transport.Session.Values.Encode(document), idempotencyKey), cancellationToken);

    /// <summary>Deletes a document if it exists.</summary>
    public Task DeleteAsync(string key, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.TextAsync(Api.DeleteDocument(Name, key, idempotencyKey), cancellationToken);

    /// <summary>Returns one page of hits, best first, and the number of all matches.</summary>
    public Task<SearchResults<T>> SearchAsync(
        SearchQuery query, int offset = 0, int? limit = null, CancellationToken cancellationToken = default)
    {
        var weights = query.Weights?.Select(it => FormattableString.Invariant($"{it.Key}:{it.Value}"));
        var request = Api.SearchIndex(
            Name, query: query.Query, text: query.Text, weights: query.Weights?.Count > 0 ? string.Join(',', weights!) : null,
            tieBreak: query.TieBreak, fresh: query.Fresh, sort: query.Sort, descending: query.Descending, highlight: query.Highlight,
            offset: offset, limit: limit);
        return _transport.CallAsync(request, it => new SearchResults<T>([.. it.Hits.Select(Decode)], it.Total), cancellationToken);
    }

    /// <summary>Lists the best 10,000 hits, and fetches pages as needed.</summary>
    public async IAsyncEnumerable<SearchHit<T>> HitsAsync(
        SearchQuery query, int pageSize = 100, [EnumeratorCancellation] CancellationToken cancellationToken = default)
    {
        for (int offset = 0, end = HitsMax; offset < end;)
        {
            var limit = Math.Min(Pages.Size(pageSize), HitsMax - offset);
            var page = await SearchAsync(query, offset, limit, cancellationToken).ConfigureAwait(false);
            foreach (var hit in page.Hits)
            {
                cancellationToken.ThrowIfCancellationRequested();
                yield return hit;
            }
            (offset, end) = (offset + limit, (int)Math.Min(page.Total, HitsMax));
        }
    }

    private SearchHit<T> Decode(SearchHit hit) =>
        new(hit.Key, _transport.Session.Values.Decode<T>(hit.Document), hit.Score, hit.Highlights);
}
