using System.Text.RegularExpressions;

namespace Kvs.Client;

/// <summary>Records with secondary indexes.</summary>
/// <typeparam name="T">The records, which are stored as JSON objects.</typeparam>
public sealed partial class Table<T> where T : class
{
    private readonly Transport _transport;

    internal Table(Transport transport, string name) => (_transport, Name) = (transport, name);

    /// <summary>The table's name.</summary>
    public string Name { get; }

    private Session Session => _transport.Session;

    /// <summary>Creates the table, or adds the missing indexes. Name the fields as they are in the JSON.</summary>
    public async Task CreateAsync(
        TableDeclaration? declaration = null, string? idempotencyKey = null, CancellationToken cancellationToken = default)
    {
        await _transport.TextAsync(Api.CreateTable(Name, declaration ?? new(), idempotencyKey), cancellationToken).ConfigureAwait(false);
        Session.KeyFields.Forget(Name);
    }

    /// <summary>Returns the indexes, the column types and the record counts.</summary>
    public Task<TableInfo> InfoAsync(CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.GetTable(Name), cancellationToken);

    /// <summary>Writes a record, and returns whether its key is new. Its key fields must not contradict the key.</summary>
    /// <exception cref="ConditionFailedException">The stored record doesn't meet the <paramref name="condition"/>.</exception>
    /// <exception cref="NotUniqueException">Another record has one of its values in a unique index.</exception>
    public async Task<bool> PutAsync(
        TableKey key, T record, Condition? condition = null, string? idempotencyKey = null, CancellationToken cancellationToken = default)
    {
        if (condition is not null)
        {
            return await _transport.RunAsync(
                tx =>
                {
                    tx.Table<T>(Name).Check(key, condition);
                    return tx.Table<T>(Name).Put(key, record);
                },
                idempotencyKey,
                cancellationToken).ConfigureAwait(false);
        }
        var json = Session.Values.Encode(record);
        await Session.KeyFields.CheckAsync(_transport, Name, key.Json, json, cancellationToken).ConfigureAwait(false);
        var written = await _transport.CallAsync(Api.PutTableRecord(Name, key.Encoded, json, idempotencyKey), cancellationToken)
            .ConfigureAwait(false);
        Warn(written.Warning);
        return written.Added;
    }

    /// <summary>Returns a record, if it exists.</summary>
    public Task<T?> GetAsync(TableKey key, CancellationToken cancellationToken = default) =>
        _transport.CallAsync(Api.GetTableRecord(Name, key.Encoded), Session.Values.Decode<T>, cancellationToken).OrAbsentAsync();

    /// <summary>Returns a record, and its version for a conditional write.</summary>
    public async Task<Versioned<T?>> GetVersionedAsync(TableKey key, CancellationToken cancellationToken = default)
    {
        var tx = new Transaction(_transport);
        var read = tx.Table<T>(Name).Get(key);
        await tx.CommitAsync(cancellationToken).ConfigureAwait(false);
        return new(read.Value, read.Version);
    }

    /// <summary>
    /// Returns the records in the order of their keys. Up to 256 records and 8 MiB are one snapshot. With a read token, each
    /// record takes a request.
    /// </summary>
    public async Task<IReadOnlyList<T?>> GetManyAsync(IEnumerable<TableKey> keys, CancellationToken cancellationToken = default)
    {
        List<TableKey> all = [.. keys];
        List<T?> records = [];
        var size = Session.Credentials.IsToken ? 1 : Transaction.StepsMax;
        while (records.Count < all.Count)
        {
            var batch = all.GetRange(records.Count, Math.Min(size, all.Count - records.Count));
            try
            {
                records.AddRange(await GetBatchAsync(batch, cancellationToken).ConfigureAwait(false));
            }
            catch (KvsException error) when (error.Code == ErrorCode.TooLarge && batch.Count > 1)
            {
                size = error.Step is > 0 and var fitting && fitting < batch.Count ? fitting : batch.Count / 2;
            }
        }
        return records;
    }

    /// <summary>
    /// Replaces a record with the result of <paramref name="change"/>, and returns that. After a concurrent write,
    /// <paramref name="change"/> runs again, but only one of its results is applied. Throw in it to cancel the update.
    /// Stored fields that <typeparamref name="T"/> lacks are dropped, unless it has a <c>JsonExtensionData</c> property.
    /// </summary>
    /// <exception cref="ConditionFailedException">Each of the <paramref name="attempts"/> has met a concurrent write.</exception>
    public Task<T> UpdateAsync(TableKey key, Func<T?, T> change, int attempts = 20, CancellationToken cancellationToken = default) =>
        UpdateAsync(key, (old, _) => Task.FromResult(change(old)), attempts, cancellationToken);

    /// <inheritdoc cref="UpdateAsync(TableKey, Func{T, T}, int, CancellationToken)"/>
    public async Task<T> UpdateAsync(
        TableKey key, Func<T?, CancellationToken, Task<T>> change, int attempts = 20, CancellationToken cancellationToken = default)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(attempts);
        for (var attempt = 1; ; attempt++)
        {
            var (old, version) = await GetVersionedAsync(key, cancellationToken).ConfigureAwait(false);
            var record = await change(old, cancellationToken).ConfigureAwait(false);
            try
            {
                await PutAsync(key, record, Condition.Unchanged(version), null, cancellationToken).ConfigureAwait(false);
                return record;
            }
            catch (ConditionFailedException error) when (error.Outcome == Outcome.NotApplied && attempt < attempts)
            {
                // A node stores the refusal under the write's idempotency key, so no delayed copy of it can be applied.
                await Backoff.PauseAsync(Backoff.After(attempt - 1), cancellationToken).ConfigureAwait(false);
            }
            catch (KvsException error) when (error.Outcome == Outcome.Unknown)
            {
                // Repeating the call could apply the change twice.
                (error.IsRetryable, error.IdempotencyKey) = (false, null);
                throw;
            }
            catch (WriteCanceledException)
            {
                throw new WriteCanceledException(null, cancellationToken);
            }
        }
    }

    /// <summary>Deletes a record, and returns whether it existed.</summary>
    public Task<bool> DeleteAsync(TableKey key, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.ExistedAsync(Api.DeleteTableRecord(Name, key.Encoded, idempotencyKey), cancellationToken);

    /// <summary>Lists the matching records, or all, and fetches pages as needed.</summary>
    public IAsyncEnumerable<TableRow<T>> FindAsync(
        TableQuery? query = null, int pageSize = 100, CancellationToken cancellationToken = default)
    {
        query ??= new();
        return _transport.ListAsync(
            (TablePage? last) => Api.FindTableRecords(
                Name, by: query.By.Count > 0 ? string.Join(',', query.By) : null, equal: query.Equal.Select(Bound).OfType<string>(),
                from: Bound(query.From), to: Bound(query.To), descending: query.Descending, after: last?.Next, limit: Pages.Size(pageSize)),
            page =>
            {
                Warn(page.Warning);
                var rows = page.Records.Select(it => new TableRow<T>(new(it.Key), Session.Values.Decode<T>(it.Record)));
                return (rows, page.Next is not null);
            },
            cancellationToken);
    }

    /// <summary>Only without quotes does a month or a day match all the times in it.</summary>
    private static string? Bound(TableKey? value) =>
        value?.Json.ValueKind == JsonValueKind.String && DatePrefix().IsMatch(value.ToString()) ? value.ToString() : value?.Encoded;

    [GeneratedRegex(@"\A[0-9]{4}-[0-9]{2}(-.*\S)?\z")]
    private static partial Regex DatePrefix();

    private void Warn(string? warning)
    {
        if (warning is not null)
        {
            Session.Warn($"kvs: table {Name}: {warning}");
        }
    }

    private async Task<IEnumerable<T?>> GetBatchAsync(List<TableKey> keys, CancellationToken cancellationToken)
    {
        // Unlike a transaction, a plain read accepts a token and a record of any size.
        if (keys is [var only])
        {
            return [await GetAsync(only, cancellationToken).ConfigureAwait(false)];
        }
        var tx = new Transaction(_transport);
        var reads = keys.ConvertAll(tx.Table<T>(Name).Get);
        await tx.CommitAsync(cancellationToken).ConfigureAwait(false);
        return reads.Select(it => it.Value);
    }
}
