using System.Collections.Concurrent;
using System.Diagnostics;

namespace Tests;

/// <summary>Starts processes, and makes sure that none outlives the tests.</summary>
internal static class Child
{
    private static readonly ConcurrentBag<Process> Started = [];

    public static string Variable(string name) =>
        Environment.GetEnvironmentVariable(name) ?? throw new InvalidOperationException($"{name} is not set; run `./check test`.");

    public static Process Start(string directory, string[] command, params (string Name, string Value)[] variables)
    {
        var start = new ProcessStartInfo(command[0], command[1..]) { WorkingDirectory = directory, RedirectStandardOutput = true };
        foreach (var name in start.Environment.Keys.Where(it => it.StartsWith("KVS_", StringComparison.Ordinal)).ToList())
        {
            start.Environment.Remove(name);
        }
        foreach (var (name, value) in variables)
        {
            start.Environment[name] = value;
        }
        var process = Process.Start(start)!;
        Started.Add(process);
        return process;
    }

    /// <summary>Returns what a command prints, and throws if it fails.</summary>
    public static async Task<string> RunAsync(string directory, string[] command, params (string Name, string Value)[] variables)
    {
        var process = Start(directory, command, variables);
        var output = await process.StandardOutput.ReadToEndAsync();
        await process.WaitForExitAsync();
        return process.ExitCode == 0 ? output : throw new InvalidOperationException($"{string.Join(' ', command)} failed:\n{output}");
    }

    public static void Kill(Process process)
    {
        process.Kill();
        process.WaitForExit();
    }

    public static void KillAll() => Started.ToList().ForEach(Kill);
}
