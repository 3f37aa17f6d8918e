namespace Kvs.Client;

/// <summary>Writes a ranking as the file that a node imports.</summary>
internal static class RankingFile
{
    /// <summary>A node's limit for an import.</summary>
    private const long BytesMax = 16L << 30;

    /// <summary>Creates a temporary file that only this user can read.</summary>
    public static FileStream Create() =>
        new(Path.GetTempFileName(), FileMode.Open, FileAccess.ReadWrite, FileShare.None, 1 << 16, FileOptions.DeleteOnClose);

    /// <summary>Writes JSON Lines in which <paramref name="fields"/> hold the columns of the score, and rewinds.</summary>
    public static async Task WriteAsync(
        Stream file, IAsyncEnumerable<Submission> entries, string[] fields, CancellationToken cancellationToken)
    {
        await foreach (var entry in entries.WithCancellation(cancellationToken).ConfigureAwait(false))
        {
            await file.WriteAsync(Line(entry, fields), cancellationToken).ConfigureAwait(false);
            if (file.Position > BytesMax)
            {
                throw new InvalidRequestException("the ranking exceeds 16 GiB; use `kvs import --replace`");
            }
        }
        if (file.Position == 0)
        {
            // Only CSV can name its fields without a record.
            await file.WriteAsync(Utf8Text.Encode($"member,{string.Join(',', fields)}\n"), cancellationToken).ConfigureAwait(false);
        }
        file.Position = 0;
    }

    public static async IAsyncEnumerable<Submission> ToAsync(IEnumerable<Submission> entries)
    {
        await Task.CompletedTask.ConfigureAwait(false);
        foreach (var entry in entries)
        {
            yield return entry;
        }
    }

    private static byte[] Line(Submission entry, string[] fields)
    {
        if (entry.Score.Count != fields.Length)
        {
            throw new InvalidRequestException(
                $"the score of \"{entry.Member}\" has {entry.Score.Count} columns, but the board has {fields.Length}");
        }
        var record = fields.Zip(entry.Score).ToDictionary(it => it.First, it => (object)it.Second);
        record["member"] = entry.Member;
        if (entry.Data is { } data)
        {
            record["data_base64"] = Convert.ToBase64String(data.Bytes.Span);
        }
        return [.. WireJson.Encode(record), (byte)'\n'];
    }
}
