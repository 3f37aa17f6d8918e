using System.Text.RegularExpressions;

namespace Tests;

/// <summary>Installs the package in a new project, and runs the guide there while a node is killed.</summary>
internal static partial class GuideTests
{
    public static Task ThePurchaseLosesItsNode() =>
        RunAsync("dotnet", it => Encoding.UTF8.GetString(it.Body).Contains("order-1"));

    /// <summary>The guide makes too few calls to route, so the node that gets Bob's score also serves the view.</summary>
    public static Task TheLiveLeagueLosesItsNode() =>
        RunAsync(Environment.GetEnvironmentVariable("TEST_NEWER_DOTNET") ?? "dotnet", it => it.Target == "/v1/boards/league/members/bob");

    /// <summary>Kills the node that has applied the first request that is fatal, before the client gets the response.</summary>
    private static async Task RunAsync(string dotnet, Func<Exchange, bool> isFatal)
    {
        var guide = await File.ReadAllTextAsync($"{Child.Variable("TEST_CHECKOUT")}/docs/guide/csharp.md");
        var project = Directory.CreateDirectory(Path.Combine(Path.GetTempPath(), $"kvs-guide-{Guid.NewGuid():N}", "Game"));
        try
        {
            await BuildAsync(dotnet, project.FullName, guide);
            using var cluster = await Cluster.StartAsync();
            var kills = 0;
            var proxies = Array.ConvertAll(cluster.Urls, node => new Server(async it =>
            {
                if (isFatal(it) && Interlocked.Exchange(ref kills, 1) == 0)
                {
                    await it.FetchAsync(node);
                    cluster.Kill(node);
                    return;
                }
                await it.ForwardAsync(node);
            }));
            var nodes = string.Join(',', proxies.Select(it => it.Url));
            var output = await Child.RunAsync(
                project.FullName, [dotnet, "built/Game.dll"], ("KVS_NODES", nodes), ("KVS_PASSWORD", Cluster.Password));
            Array.ForEach(proxies, it => it.Dispose());
            Same(output.TrimEnd().Split('\n'), Printed().Matches(guide).Select(it => it.Value));
            Same(kills, 1);
        }
        finally
        {
            project.Parent!.Delete(recursive: true);
        }
    }

    private static async Task BuildAsync(string dotnet, string project, string guide)
    {
        var packages = Child.Variable("TEST_PACKAGES");
        // Only the package under test is a source, so nothing is downloaded.
        await File.WriteAllTextAsync(
            Path.Combine(project, "nuget.config"),
            $"""<configuration><packageSources><clear /><add key="kvs" value="{packages}" /></packageSources></configuration>""");
        await Child.RunAsync(project, [dotnet, "new", "console", "--no-restore", "--no-update-check"]);
        await Child.RunAsync(project, [dotnet, "add", "package", "Kvs.Client", "--source", packages]);
        foreach (var file in Block().Matches(guide).GroupBy(it => it.Value.StartsWith("// Records.cs", StringComparison.Ordinal)))
        {
            await File.WriteAllTextAsync(Path.Combine(project, file.Key ? "Records.cs" : "Program.cs"), string.Concat(file));
        }
        await File.WriteAllTextAsync(Path.Combine(project, "token.key"), Cluster.TokenKey);
        await Child.RunAsync(project, [dotnet, "build", "--no-restore", "-warnaserror", "--output", "built"]);
    }

    [GeneratedRegex("(?<=^```csharp\n).*?(?=^```)", RegexOptions.Multiline | RegexOptions.Singleline)]
    private static partial Regex Block();

    [GeneratedRegex("(?<=; // => ).*")]
    private static partial Regex Printed();
}
