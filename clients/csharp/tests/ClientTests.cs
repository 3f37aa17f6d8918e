namespace Tests;

/// <summary>The options and the lifetime of a client.</summary>
internal static class ClientTests
{
    public static async Task InvalidOptionsAreRefused()
    {
        var valid = Options();
        foreach (var options in List(
            valid with { Nodes = [] }, Options(""), Options("/v1"), Options("ftp://127.0.0.1"), Options("http://a:secret@127.0.0.1"),
            Options("127.0.0.1:99999"), Options("127.0.0.1?db=1"), valid with { Token = "secret" }, valid with { Database = 16 },
            valid with { Timeout = TimeSpan.Zero }, valid with { AttemptTimeout = TimeSpan.Zero }))
        {
            var error = await Throws<ArgumentException>(() => Task.FromResult(new KvsClient(options)));
            That(!$"{error.Message} {options}".Contains("secret"));
        }
        using var kvs = new KvsClient(
            Options($" {Ring.Urls[0]}/v1/ ") with { Timeout = Timeout.InfiniteTimeSpan, AttemptTimeout = TimeSpan.MaxValue });
        Same(await kvs.Counter(Name()).AddAsync(), 1);
    }

    public static async Task AHeaderCannotBeBrokenByAnArgument()
    {
        using var kvs = new KvsClient(Options() with { Password = null, Token = "a\r\nb: c" });
        await Throws<InvalidRequestException>(() => kvs.Counter("a").GetAsync());
        await Throws<InvalidRequestException>(() => All(Store.Feed("a").ChangesAsync(after: "a\r\nb: c")));
    }

    public static async Task AnInjectedHttpClientIsUsedAndStaysOpen()
    {
        using var proxy = Server.Proxy(it => it.ForwardAsync(), it => it.RespondAsync(302, "", "Location: /v1/feeds/a/info\r\n"));
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        http.DefaultRequestHeaders.Add("X-Studio", "ours");
        var kvs = new KvsClient(Options(proxy.Url), http);
        kvs.WithMaxAge(TimeSpan.Zero).Dispose();
        await kvs.Counter(Name()).AddAsync();
        Same(proxy.Requests.Single().Headers["X-Studio"], "ours");
        That((await Throws<KvsException>(() => kvs.Feed(Name("feed")).AddAsync("a"))).Message.Contains("redirect"));
        kvs.Dispose();
        await Throws<ObjectDisposedException>(() => kvs.Counter(Name()).AddAsync());
        (await http.GetAsync(proxy.Url)).Dispose();
    }

    public static async Task OnlyPlainReadsHaveTheMaximumAge()
    {
        await Store.Table<Player>(Name("table")).CreateAsync();
        using var proxy = Server.Proxy();
        using var kvs = new KvsClient(Options(proxy.Url));
        var cached = kvs.WithMaxAge(TimeSpan.FromSeconds(2));
        await cached.Table<Player>(Name("table")).PutAsync(1, new(1));
        using var view = await cached.Feed(Name("feed")).LiveAsync();
        await cached.Counter(Name()).GetAsync();
        Same(proxy.Requests.Select(it => it.Target.Contains("max_age=2000ms")), List(false, false, false, false, true));
    }

    public static async Task RecordsUseTheJsonOptions()
    {
        using var kvs = new KvsClient(Options() with { JsonOptions = new() { PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseUpper } });
        await kvs.Table<Player>(Name()).CreateAsync();
        await kvs.Table<Player>(Name()).PutAsync(1, new(7));
        Same((await Store.Table<JsonObject>(Name()).GetAsync(1))?["ID"], 7);
        await Throws<InvalidRequestException>(() => kvs.Table<Player>(Name()).PutAsync(1, new(7, "\uD800")));
        await Throws<InvalidRequestException>(() => kvs.Feed<double>(Name("feed")).AddAsync(double.NaN));
    }

    public static async Task PublicFieldsAreStored()
    {
        var feed = Store.Feed<System.Numerics.Vector2>(Name());
        await feed.AddAsync(new(1, 2));
        Same((await Store.Feed(Name()).GetAsync(1))?.Value, """{"x":1,"y":2}""");
        Same((await feed.GetAsync(1))?.Value.Y, 2);
    }

    public static async Task PublicFieldsAreStoredWithAnyJsonOptions()
    {
        JsonSerializerOptions json = new();
        using var kvs = new KvsClient(Options() with { JsonOptions = json });
        var feed = kvs.Feed<(int, string)>(Name());
        await feed.AddAsync((1, "a"));
        Same((await Store.Feed(Name()).GetAsync(1))?.Value, """{"Item1":1,"Item2":"a"}""");
        Same((await feed.GetAsync(1))?.Value, (1, "a"));
        That(!json.IncludeFields);
    }

    public static async Task AWarningIsReportedOnce()
    {
        List<string> warnings = [];
        using var node = new Server(it => it.RespondAsync(200, """{"records":[],"more":false,"warning":"an index is outdated"}"""));
        using var kvs = new KvsClient(Options(node.Url) with { OnWarning = warnings.Add });
        await All(kvs.Table<Player>("t").FindAsync());
        await All(kvs.Table<Player>("t").FindAsync());
        Same(warnings, List("kvs: table t: an index is outdated"));
    }
}
