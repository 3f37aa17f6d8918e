using System.Net;

namespace Kvs.Client;

/// <summary>The body of a request, which each attempt can send again.</summary>
internal sealed class Body
{
    private const int ChunkBytes = 256 << 10;

    private readonly Func<Stream, CancellationToken, Task> _write;
    private readonly string? _type;

    private Body(long length, Func<Stream, CancellationToken, Task> write, string? type = null) =>
        (Length, _write, _type) = (length, write, type);

    public long Length { get; }

    public static Body Json(byte[] json) => Of(json, "application/json");

    public static Body Of(string text) => Of(Utf8Text.Encode(Names.Required(text)));

    public static Body Of(ReadOnlyMemory<byte> bytes, string? type = null) =>
        new(bytes.Length, (target, token) => target.WriteAsync(bytes, token).AsTask(), type);

    /// <summary>Returns the rest of a stream.</summary>
    public static Body Of(Stream source)
    {
        if (!source.CanRead || !source.CanSeek)
        {
            throw new InvalidRequestException("the stream must be readable and seekable, to allow a retry");
        }
        var (start, end) = (source.Position, Math.Max(source.Position, source.Length));
        // An abandoned attempt may still be reading when the next one starts.
        var reading = new SemaphoreSlim(1);

        async Task<int> ReadAsync(long position, Memory<byte> buffer, CancellationToken token)
        {
            await reading.WaitAsync(token).ConfigureAwait(false);
            try
            {
                source.Position = position;
                return await source.ReadAtLeastAsync(buffer, 1, cancellationToken: token).ConfigureAwait(false);
            }
            catch (Exception error) when (error is not OperationCanceledException)
            {
                throw new InvalidRequestException($"cannot read the stream: {error.Message}", error);
            }
            finally
            {
                reading.Release();
            }
        }

        return new(end - start, async (target, token) =>
        {
            var buffer = new byte[Math.Min(end - start, ChunkBytes)];
            for (var position = start; position < end;)
            {
                var wanted = buffer.AsMemory(0, (int)Math.Min(end - position, buffer.Length));
                var count = await ReadAsync(position, wanted, token).ConfigureAwait(false);
                await target.WriteAsync(wanted[..count], token).ConfigureAwait(false);
                position += count;
            }
        });
    }

    /// <summary>The body in one attempt. An exception doesn't reliably say whether a request was sent, so this tracks it.</summary>
    public sealed class Content : HttpContent
    {
        private const int Unsent = 0, Sent = 1, Withdrawn = 2;

        private readonly Body _body;
        private int _state;

        public Content(Body body)
        {
            _body = body;
            Headers.ContentType = body._type is null ? null : new(body._type);
        }

        /// <summary>Returns true if no byte has been sent, and then prevents that any is.</summary>
        public bool TryWithdraw() => Interlocked.CompareExchange(ref _state, Withdrawn, Unsent) != Sent;

        protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) =>
            SerializeToStreamAsync(stream, context, CancellationToken.None);

        protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context, CancellationToken cancellationToken) =>
            Interlocked.CompareExchange(ref _state, Sent, Unsent) == Withdrawn
                ? Task.FromCanceled(new CancellationToken(canceled: true))
                : _body._write(stream, cancellationToken);

        protected override bool TryComputeLength(out long length)
        {
            length = _body.Length;
            return true;
        }
    }
}
