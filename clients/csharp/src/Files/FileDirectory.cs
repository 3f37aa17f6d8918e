using System.Net;

namespace Kvs.Client;

/// <summary>A directory of files of any size.</summary>
public sealed class FileDirectory
{
    private const int ChunkBytes = 64 << 10;

    /// <summary>A download fails after this many responses in a row that break before their first byte.</summary>
    private const int StallsMax = 5;

    private readonly Transport _transport;

    internal FileDirectory(Transport transport, string name) => (_transport, Name) = (transport, name);

    /// <summary>The directory's name.</summary>
    public string Name { get; }

    /// <summary>Writes a file, and returns its size.</summary>
    /// <exception cref="ConflictException">The file exists, and <paramref name="ifAbsent"/> is set.</exception>
    public Task<long> PutAsync(
        string file, ReadOnlyMemory<byte> content, bool ifAbsent = false,
        string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        UploadAsync(Put(file, ifAbsent, idempotencyKey), Body.Of(content), cancellationToken);

    /// <summary>Writes a file from the rest of a seekable stream, and returns its size.</summary>
    /// <exception cref="ConflictException">The file exists, and <paramref name="ifAbsent"/> is set.</exception>
    public Task<long> PutAsync(
        string file, Stream content, bool ifAbsent = false, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        UploadAsync(Put(file, ifAbsent, idempotencyKey), Body.Of(content), cancellationToken);

    /// <summary>Appends to a file, and returns its size. If the node dies during the call, the outcome stays unknown.</summary>
    public Task<long> AppendAsync(
        string file, ReadOnlyMemory<byte> content, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        UploadAsync(Api.AppendFile(Name, file, idempotencyKey), Body.Of(content), cancellationToken);

    /// <summary>Appends the rest of a seekable stream, and returns the file's size. If the node dies, the outcome stays unknown.</summary>
    public Task<long> AppendAsync(
        string file, Stream content, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        UploadAsync(Api.AppendFile(Name, file, idempotencyKey), Body.Of(content), cancellationToken);

    /// <summary>Copies a file within the directory, and returns its size.</summary>
    public Task<long> CopyAsync(string from, string to, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        UploadAsync(Api.PutFile(Name, to, idempotencyKey, copy: Names.Required(from)), null, cancellationToken);

    /// <summary>Deletes a file, and returns whether it existed.</summary>
    public Task<bool> DeleteAsync(string file, string? idempotencyKey = null, CancellationToken cancellationToken = default) =>
        _transport.ExistedAsync(Api.DeleteFile(Name, file, idempotencyKey), cancellationToken);

    /// <summary>Downloads a file of less than 2 GiB into memory, or the bytes from an <paramref name="offset"/>.</summary>
    /// <exception cref="NotFoundException">The file doesn't exist.</exception>
    public async Task<byte[]> ReadAsync(string file, long offset = 0, long? length = null, CancellationToken cancellationToken = default)
    {
        using var bytes = new MemoryStream();
        await DownloadAsync(file, bytes, offset, length, cancellationToken).ConfigureAwait(false);
        return bytes.ToArray();
    }

    /// <summary>
    /// Copies a file to a stream, or the bytes from an <paramref name="offset"/>, and returns their number. After a failure,
    /// it resumes at another node.
    /// </summary>
    /// <exception cref="NotFoundException">The file doesn't exist.</exception>
    /// <exception cref="ConflictException">The file has changed before the download could resume.</exception>
    public async Task<long> DownloadAsync(
        string file, Stream destination, long offset = 0, long? length = null, CancellationToken cancellationToken = default)
    {
        if (offset < 0 || length < 0 || length > long.MaxValue - offset)
        {
            throw new InvalidRequestException("the offset and the length must be a range of bytes");
        }
        var (position, end, buffer) = (offset, offset + length, new byte[ChunkBytes]);
        string? etag = null;
        for (var stalls = 1; position != end; stalls++)
        {
            var range = position == 0 && end is null ? null : $"bytes={position}-{end - 1}";
            var request = Api.GetFile(Name, file) with { Headers = [("Range", range), ("If-Match", etag)] };
            using var attempt = await _transport.OpenAsync(request, cancellationToken).ConfigureAwait(false);
            if (position > 0 && attempt.Response.StatusCode != HttpStatusCode.PartialContent)
            {
                throw new KvsException($"{attempt.Node} ignored the range of bytes");
            }
            etag ??= attempt.Response.Headers.ETag?.ToString();
            try
            {
                Memory<byte> Wanted() => buffer.AsMemory(0, (int)Math.Min(ChunkBytes, end - position ?? ChunkBytes));
                while (position != end && await attempt.ReadAsync(Wanted()).ConfigureAwait(false) is > 0 and var count)
                {
                    await destination.WriteAsync(buffer.AsMemory(0, count), cancellationToken).ConfigureAwait(false);
                    (position, stalls) = (position + count, 0);
                }
                break;
            }
            catch (UnavailableException error)
            {
                cancellationToken.ThrowIfCancellationRequested();
                if (stalls >= StallsMax || etag is null)
                {
                    error.Outcome = Outcome.NotApplied;
                    throw;
                }
                _transport.Session.Avoid(attempt.Node);
            }
        }
        return position - offset;
    }

    /// <summary>Lists the files, sorted by name, and fetches pages as needed.</summary>
    public IAsyncEnumerable<FileEntry> ListAsync(
        string? prefix = null, int pageSize = 100, CancellationToken cancellationToken = default) =>
        _transport.ListAsync(
            (FilePage? last) => Api.ListFiles(Name, prefix: prefix, after: last?.Files[^1].Name, limit: Pages.Size(pageSize)),
            page => (page.Files, page.More && page.Files.Count > 0),
            cancellationToken);

    private Request<Uploaded> Put(string file, bool ifAbsent, string? idempotencyKey) =>
        Api.PutFile(Name, file, idempotencyKey) with { Headers = [("If-None-Match", ifAbsent ? "*" : null)] };

    private Task<long> UploadAsync(Request<Uploaded> request, Body? content, CancellationToken cancellationToken) =>
        _transport.CallAsync(request with { Content = content }, it => it.Size, cancellationToken);
}
