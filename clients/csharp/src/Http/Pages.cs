namespace Kvs.Client;

/// <summary>Listings that fetch their pages on demand. They are no snapshot across pages.</summary>
internal static class Pages
{
    /// <summary>Refuses empty pages, over which a listing would never advance.</summary>
    public static int Size(int pageSize) =>
        pageSize >= 1 ? pageSize : throw new InvalidRequestException("pageSize must be at least 1");

    /// <summary>Yields the items of each page. <paramref name="request"/> gets the previous page.</summary>
    public static async IAsyncEnumerable<T> ListAsync<TPage, T>(
        this Transport transport,
        Func<TPage?, Request<TPage>> request,
        Func<TPage, (IEnumerable<T> Items, bool HasNext)> read,
        [EnumeratorCancellation] CancellationToken cancellationToken)
        where TPage : class
    {
        TPage? page = null;
        for (var hasNext = true; hasNext;)
        {
            page = await transport.CallAsync(request(page), cancellationToken).ConfigureAwait(false);
            (var items, hasNext) = read(page);
            foreach (var item in items)
            {
                cancellationToken.ThrowIfCancellationRequested();
                yield return item;
            }
        }
    }
}
