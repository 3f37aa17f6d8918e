using System.Runtime.CompilerServices;

namespace Tests;

/// <summary>The cluster that most tests share, and their clients.</summary>
internal static class Fixture
{
    /// <summary>Long enough for a busy machine.</summary>
    public static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    private static readonly Lazy<KvsClient> Shared = new(() => new(Options()));

    public static Cluster Ring { get; set; } = null!;

    public static KvsClient Store => Shared.Value;

    public static BoardDeclaration Points => new() { Columns = [new() { Name = "points", Type = BoardColumnType.I64 }] };

    public static KvsClientOptions Options(params string[] nodes) => new()
    {
        Nodes = nodes.Length > 0 ? nodes : Ring.Urls,
        // A password file usually ends with a line break.
        Password = $"{Cluster.Password}\n",
        Timeout = Patience,
        AttemptTimeout = Patience,
    };

    /// <summary>Returns a name that no other test uses.</summary>
    public static string Name(string suffix = "", [CallerMemberName] string test = "") => $"{test}/{suffix}";

    public static async Task<Board> Declared(string name, BoardDeclaration? rules = null)
    {
        await Store.Board(name).DeclareAsync(rules ?? Points);
        return Store.Board(name);
    }

    public static T[] List<T>(params T[] items) => items;

    public static Submission Entry(string member, Score score) => new() { Member = member, Score = score };

    public static async Task<List<T>> All<T>(IAsyncEnumerable<T> items)
    {
        List<T> all = [];
        await foreach (var item in items)
        {
            all.Add(item);
        }
        return all;
    }

    public static async Task<T> Next<T>(IAsyncEnumerator<T> items) =>
        await items.MoveNextAsync() ? items.Current : throw new InvalidOperationException("The loop has ended.");
}

internal sealed record Player(long Id, string Name = "", string Team = "", long Goals = 0);
