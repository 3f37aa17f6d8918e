using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using System.Net.Sockets;

namespace Tests;

/// <summary>An HTTP server on loopback, for mocks and for proxies with faults. Each connection carries one request.</summary>
internal sealed class Server : IDisposable
{
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly ConcurrentBag<TcpClient> _connections = [];

    /// <summary>The connection closes when <paramref name="handle"/> returns.</summary>
    public Server(Func<Exchange, Task> handle)
    {
        _listener.Start();
        Url = $"http://{_listener.LocalEndpoint}";
        _ = AcceptAsync(handle);
    }

    public string Url { get; }

    public ConcurrentQueue<Exchange> Requests { get; } = [];

    /// <summary>Returns a proxy to the shared cluster. Each request takes the next of the faults, while there are any.</summary>
    public static Server Proxy(params Func<Exchange, Task>[] faults)
    {
        ConcurrentQueue<Func<Exchange, Task>> left = new(faults);
        return new(it => left.TryDequeue(out var fault) ? fault(it) : it.ForwardAsync());
    }

    public void Dispose()
    {
        _listener.Dispose();
        _connections.ToList().ForEach(it => it.Dispose());
    }

    private async Task AcceptAsync(Func<Exchange, Task> handle)
    {
        while (true)
        {
            var connection = await _listener.AcceptTcpClientAsync();
            _connections.Add(connection);
            _ = Task.Run(async () =>
            {
                using (connection)
                {
                    var exchange = await Exchange.ReadAsync(connection.GetStream());
                    Requests.Enqueue(exchange);
                    await handle(exchange);
                }
            });
        }
    }
}

/// <summary>A request, and the ways to respond to it.</summary>
internal sealed record Exchange(Stream Client, string Method, string Target, Dictionary<string, string> Headers, byte[] Body)
{
    public static async Task<Exchange> ReadAsync(Stream client)
    {
        var (head, next) = (new List<byte>(), new byte[1]);
        while (head is not [.., 13, 10, 13, 10])
        {
            await client.ReadExactlyAsync(next);
            head.Add(next[0]);
        }
        var lines = Encoding.Latin1.GetString([.. head]).Split("\r\n", StringSplitOptions.RemoveEmptyEntries);
        var headers = lines[1..].Select(it => it.Split(": ", 2)).ToDictionary(it => it[0], it => it[1], StringComparer.OrdinalIgnoreCase);
        if (headers.Remove("Expect"))
        {
            await client.WriteAsync("HTTP/1.1 100 Continue\r\n\r\n"u8.ToArray());
        }
        var body = new byte[int.Parse(headers.GetValueOrDefault("Content-Length", "0"), CultureInfo.InvariantCulture)];
        await client.ReadExactlyAsync(body);
        return new(client, lines[0].Split(' ')[0], lines[0].Split(' ')[1], headers, body);
    }

    public async Task RespondAsync(int status, string body, string headers = "")
    {
        var head = $"HTTP/1.1 {status} Mock\r\nConnection: close\r\nContent-Length: {Encoding.UTF8.GetByteCount(body)}\r\n{headers}\r\n";
        await Client.WriteAsync(Encoding.UTF8.GetBytes(head + body));
    }

    /// <summary>Passes the request to a node and the response to the client, until either closes.</summary>
    public async Task ForwardAsync(string? node = null)
    {
        using var upstream = await SendAsync(node);
        await Task.WhenAny(upstream.GetStream().CopyToAsync(Client), HangAsync());
    }

    /// <summary>Passes the request to a node, and returns the response instead of sending it.</summary>
    public async Task<byte[]> FetchAsync(string? node = null)
    {
        using var upstream = await SendAsync(node);
        using var response = new MemoryStream();
        await upstream.GetStream().CopyToAsync(response);
        return response.ToArray();
    }

    /// <summary>Forwards the request, and the response up to the end of <paramref name="text"/>.</summary>
    public async Task CutAfterAsync(string text)
    {
        using var upstream = await SendAsync(null);
        var (sent, next) = ("", new byte[1]);
        while (!sent.EndsWith(text, StringComparison.Ordinal))
        {
            await upstream.GetStream().ReadExactlyAsync(next);
            sent += (char)next[0];
        }
        await Client.WriteAsync(Encoding.Latin1.GetBytes(sent));
    }

    /// <summary>Stays silent until the client closes the connection.</summary>
    public Task HangAsync() => Client.CopyToAsync(Stream.Null);

    private async Task<TcpClient> SendAsync(string? node)
    {
        var url = new Uri(node ?? Ring.Urls[Random.Shared.Next(3)]);
        var upstream = new TcpClient { NoDelay = true };
        await upstream.ConnectAsync(url.Host, url.Port);
        var headers = string.Concat(Headers.Select(it => $"{it.Key}: {it.Value}\r\n"));
        var head = $"{Method} {Target} HTTP/1.1\r\nConnection: close\r\n{headers}\r\n";
        await upstream.GetStream().WriteAsync(Encoding.Latin1.GetBytes(head));
        await upstream.GetStream().WriteAsync(Body);
        return upstream;
    }
}
