using System.Diagnostics;

namespace Tests;

/// <summary>Three real nodes on loopback, from the binary in <c>KVS_BIN</c>.</summary>
internal sealed class Cluster : IDisposable
{
    public const string Password = "the-password-of-the-tests";
    public const string TokenKey = "the-token-key-of-the-tests-0123456789\n";

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("kvs-client-");
    private readonly List<(Process Process, JsonNode Addresses)> _nodes = [];

    public string[] Urls => [.. _nodes.Select(it => $"http://{it.Addresses["http"]}")];

    public static async Task<Cluster> StartAsync()
    {
        var cluster = new Cluster();
        await cluster.WriteSecretAsync("password", Password);
        await cluster.WriteSecretAsync("token.key", TokenKey);
        await cluster.AddNodeAsync("--buckets=16", "--quorum=3,2,2");
        var join = $"--join={cluster._nodes[0].Addresses["rpc"]}";
        await cluster.AddNodeAsync(join);
        await cluster.AddNodeAsync(join);
        foreach (var (_, addresses) in cluster._nodes)
        {
            string[] status = [Child.Variable("KVS_BIN"), "ring", "status", $"--connect={addresses["resp"]}", "--password-file=password"];
            await Until(async () => (await Child.Start(cluster._directory.FullName, status).StandardOutput.ReadToEndAsync())
                .Replace(" ", "").Contains("safetostopyes"));
        }
        return cluster;
    }

    /// <summary>Returns a client for the routes that <see cref="KvsClient"/> lacks.</summary>
    public static HttpClient NewHttpClient() =>
        new(new SocketsHttpHandler { UseProxy = false }) { DefaultRequestHeaders = { Authorization = new("Bearer", Password) } };

    /// <summary>Runs a command of the Redis port.</summary>
    public async Task RunAsync(string command)
    {
        using var http = NewHttpClient();
        using var body = new StringContent(JsonSerializer.Serialize(new { command }));
        (await http.PostAsync($"{Urls[0]}/v1/commands", body)).EnsureSuccessStatusCode();
    }

    public void Kill(string url) => Child.Kill(_nodes[Array.IndexOf(Urls, url)].Process);

    public void Dispose()
    {
        _nodes.ForEach(it => Child.Kill(it.Process));
        _directory.Delete(recursive: true);
    }

    private async Task WriteSecretAsync(string name, string text)
    {
        await File.WriteAllTextAsync(Path.Combine(_directory.FullName, name), text);
        await Child.RunAsync(_directory.FullName, ["chmod", "600", name]);
    }

    private async Task AddNodeAsync(params string[] flags)
    {
        var process = Child.Start(_directory.FullName,
        [
            Child.Variable("KVS_BIN"),
            "serve",
            "--json",
            "--log-level=error",
            "--memory=512MiB",
            $"--node-name=n{_nodes.Count}",
            $"--data-dir=n{_nodes.Count}",
            "--password-file=password",
            "--token-key-file=token.key",
            "--rpc-addr=127.0.0.1:0",
            "--resp-addr=127.0.0.1:0",
            "--http-addr=127.0.0.1:0",
            .. flags,
        ]);
        var addresses = await process.StandardOutput.ReadLineAsync() ?? throw new InvalidOperationException("A node didn't start.");
        _nodes.Add((process, JsonNode.Parse(addresses)!));
    }
}
