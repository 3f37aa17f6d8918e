namespace Tests;

/// <summary>How a client uses its <see cref="KvsClientOptions.TokenProvider"/>.</summary>
internal static class TokenTests
{
    public static async Task ASlowProviderOutlastsTheCallsThatGaveUp()
    {
        var (token, fetches) = (new TaskCompletionSource<string>(), 0);
        using var kvs = Client(Ring.Urls[0], _ =>
        {
            Interlocked.Increment(ref fetches);
            return token.Task;
        });
        var hasty = kvs.WithTimeout(TimeSpan.FromMilliseconds(1));
        That((await Throws<UnavailableException>(() => hasty.Counter(Name()).GetAsync())).Message.Contains("token provider"));
        token.SetResult(new ReadToken { Prefixes = [Name()] }.Sign(Cluster.TokenKey));
        Same((await kvs.Counter(Name()).GetAsync(), fetches), (0, 1));
    }

    public static async Task ALateRefusalKeepsTheNewToken()
    {
        var (isHeld, release, fetches) = (new TaskCompletionSource(), new TaskCompletionSource(), 0);
        using var proxy = Server.Proxy(async it =>
        {
            isHeld.SetResult();
            await release.Task;
            await it.ForwardAsync();
        });
        var valid = new ReadToken { Prefixes = [Name()] }.Sign(Cluster.TokenKey);
        using var kvs = Client(proxy.Url, _ => Task.FromResult(Interlocked.Increment(ref fetches) == 1 ? "expired" : valid));
        var late = kvs.Counter(Name()).GetAsync();
        await isHeld.Task;
        await kvs.Counter(Name()).GetAsync();
        release.SetResult();
        Same((await late, fetches), (0, 2));
    }

    public static async Task AProviderThatFailsIsCalledAgain()
    {
        var valid = new ReadToken { Prefixes = [Name()] }.Sign(Cluster.TokenKey);
        Queue<Func<string>> results = new([() => throw new IOException("down"), () => null!, () => valid]);
        using var kvs = Client(Ring.Urls[0], _ => Task.FromResult(results.Dequeue()()));
        Same((await kvs.Counter(Name()).GetAsync(), results.Count), (0, 0));
    }

    private static KvsClient Client(string node, Func<CancellationToken, Task<string>> provider) =>
        new(Options(node) with { Password = null, TokenProvider = provider });
}
