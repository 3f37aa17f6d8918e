using System.Diagnostics;
using System.Globalization;

namespace Tests;

internal static class RoutingTests
{
    /// <summary>Keys and their buckets among 65,536, from the reference implementation of XXH3.</summary>
    private static readonly (string Key, int Bucket)[] Buckets =
    [
        (Letters(1), 59078),
        (Letters(3), 30895),
        (Letters(4), 25751),
        (Letters(8), 28485),
        (Letters(9), 57565),
        (Letters(16), 62644),
        (Letters(17), 55299),
        (Letters(33), 45127),
        (Letters(97), 39182),
        (Letters(128), 23495),
        (Letters(129), 26105),
        (Letters(240), 40281),
        ($"{{{Letters(144)}}}{Letters(240)}", 37086),
        ("Zoë", 17633),
        ("a{}{b}", 57602),
        ("a}b{c", 50466),
    ];

    public static async Task ABusyClientSendsEachCallToItsOwnerUntilThatFails()
    {
        var isDown = false;
        using Server first = Mock(0), second = Mock(1, isDown: () => isDown);
        using var kvs = new KvsClient(Options(first.Url, second.Url));
        await Until(async () => await ServersAsync(kvs) == "0101010101010101");

        var tx = kvs.Transaction();
        var server = tx.Counter(Buckets[0].Key).Add();
        tx.Board(Buckets[1].Key).Remove("a");
        await tx.CommitAsync();
        Same((server.Value, await kvs.Counter(Buckets[0].Key).AddAsync()), (1, 0));

        isDown = true;
        second.Requests.Clear();
        Same(await ServersAsync(kvs), "0000000000000000");
        That(second.Requests.Count(it => it.Target != "/v1/ring/owned") <= 1);
    }

    public static async Task ACallStaysInTheClusterOfTheCurrentNode()
    {
        using Server first = Mock(0), second = Mock(1, cluster: "standby");
        using var kvs = new KvsClient(Options(first.Url, second.Url));
        var usual = await ServersAsync(kvs);
        for (var round = 0; round < 20 || !AskedForHints(first) || !AskedForHints(second); round++)
        {
            Same(await ServersAsync(kvs), usual);
        }
    }

    public static async Task AClientThatCannotOrMustNotRouteAsksForNoHints()
    {
        using Server first = Mock(0), second = Mock(1);
        var both = Options(first.Url, second.Url);
        foreach (var options in List(Options(first.Url), both with { Routing = false }, both with { Password = null, Token = "token" }))
        {
            using var kvs = new KvsClient(options);
            for (var round = 0; round < 10; round++)
            {
                await ServersAsync(kvs);
            }
        }
        That(!AskedForHints(first) && !AskedForHints(second));
    }

    public static async Task TheNodesStopForwardingTheCallsOfABusyClient()
    {
        using var http = Cluster.NewHttpClient();
        async Task<long> ForwardedAsync() => (await Task.WhenAll(Ring.Urls.Select(url => http.GetStringAsync($"{url}/metrics"))))
            .Sum(page => long.Parse(page.Split("\nkvs_entity_forwarded_total ")[1].Split('\n')[0], CultureInfo.InvariantCulture));

        foreach (var database in List(0, 7))
        {
            using var kvs = new KvsClient(Options() with { Database = database });
            await Until(async () =>
            {
                var before = await ForwardedAsync();
                var watch = Stopwatch.StartNew();
                for (var n = 0; n < 60; n++)
                {
                    await kvs.Feed(Name($"feed/{n} é")).AddAsync("goal");
                    await kvs.Counter(Name($"{n}")).AddAsync();
                }
                var after = await ForwardedAsync();
                // The nodes also forward their own polls, so count those for as long.
                await Task.Delay(watch.Elapsed);
                var polls = await ForwardedAsync() - after;
                return after - before - polls < 20;
            });
        }
    }

    private static string Letters(int length) => string.Concat(Enumerable.Repeat("abcdefghijk", 22))[..length];

    private static bool AskedForHints(Server node) => node.Requests.Any(it => it.Target == "/v1/ring/owned");

    private static async Task<string> ServersAsync(KvsClient kvs)
    {
        var servers = "";
        foreach (var (key, _) in Buckets)
        {
            servers += await kvs.Hash(key).GetAsync("field");
        }
        return servers;
    }

    /// <summary>Returns a node that owns every other bucket, and answers each call with its number.</summary>
    private static Server Mock(int number, string cluster = "a", Func<bool>? isDown = null) => new(it =>
    {
        var owned = Buckets.Where((_, at) => at % 2 == number).Select(it => it.Bucket);
        object response = it.Target switch
        {
            "/v1/ring/owned" =>
                new { cluster, home = 0, hash_length = 32, buckets = 65536, hash_tags = true, owned, databases = List(1 + number) },
            "/v1/transactions" =>
                new { results = JsonNode.Parse(it.Body)!["steps"]!.AsArray().Select(_ => new { sum = number, count = 0 }) },
            _ => number,
        };
        return it.RespondAsync(isDown?.Invoke() == true ? 503 : 200, JsonSerializer.Serialize(response));
    });
}
