namespace Kvs.Client;

/// <summary>
/// Up to 256 conditions, reads and writes on any keys of a database. Adding a step sends nothing. The commit runs them in
/// order, and applies all writes or none. A transaction is for one thread.
/// </summary>
/// <example>
/// <code>
/// var tx = kvs.Transaction();
/// tx.Counter("coins/ann").Check(Condition.AtLeast(30));
/// var balance = tx.Counter("coins/ann").Add(-30);
/// await tx.CommitAsync();
/// Console.WriteLine(balance.Value);
/// </code>
/// </example>
public sealed class Transaction
{
    internal const int StepsMax = 256;

    private readonly Transport _transport;
    private readonly List<Step> _steps = [];

    internal Transaction(Transport transport) => _transport = transport;

    internal ValueJson Values => _transport.Session.Values;

    /// <summary>Returns the steps on a string key.</summary>
    public StringSteps String(string name) => new(this, Whole(name));

    /// <summary>Returns the steps on a counter.</summary>
    public CounterSteps Counter(string name) => new(this, Whole(name));

    /// <summary>Returns the steps on a hash.</summary>
    public HashSteps Hash(string name) => new(this, Whole(name));

    /// <summary>Returns the steps on a set.</summary>
    public SetSteps Set(string name) => new(this, Whole(name));

    /// <summary>Returns the steps on a table.</summary>
    public TableSteps<T> Table<T>(string name) where T : class => new(this, Whole(name));

    /// <summary>Returns the steps on a feed of strings.</summary>
    public FeedSteps<string> Feed(string name) => Feed<string>(name);

    /// <summary>Returns the steps on a feed whose values are stored as JSON, unless they are strings.</summary>
    public FeedSteps<T> Feed<T>(string name) => new(this, Whole(name));

    /// <summary>Returns the steps on a board.</summary>
    public BoardSteps Board(string name) => new(this, Whole(name));

    /// <summary>Requires a condition of a whole key. Tables and boards support only existence.</summary>
    public Step Check(string name, Condition condition) => Check(Whole(name), condition);

    /// <summary>Deletes a name of any type. The result is whether it existed.</summary>
    public Step<bool> Delete(string name) => Counted(new() { Delete = new() { Key = Names.Checked(name) } }, name);

    /// <summary>Sets the TTL of a name. The result is whether it exists.</summary>
    public Step<bool> Expire(string name, TimeSpan ttl) =>
        Counted(new() { Expire = new() { Key = Names.Checked(name), TtlMs = Durations.Milliseconds(ttl) } }, name);

    /// <summary>
    /// Runs the steps, and sets their results. Each call runs them again, unless it repeats an earlier call's
    /// <paramref name="idempotencyKey"/>. That key also remembers a failed condition.
    /// </summary>
    /// <exception cref="ConditionFailedException">A check has failed, so nothing has changed.</exception>
    public async Task CommitAsync(string? idempotencyKey = null, CancellationToken cancellationToken = default)
    {
        Step[] steps = [.. _steps];
        foreach (var put in steps.Select(it => it.Json.PutRecord).OfType<PutRecordStep>())
        {
            await _transport.Session.KeyFields.CheckAsync(_transport, put.Key, put.Record, put.Value, cancellationToken)
                .ConfigureAwait(false);
        }
        var request = Api.RunTransaction(new() { Steps = [.. steps.Select(it => it.Json)] }, idempotencyKey) with
        {
            IsWrite = steps.Any(it => it.Json is { Get: null, Check: null }),
            // A board is the likeliest hot key.
            OwnerKey = (steps.FirstOrDefault(it => it.Json is not { Submit: null, RemoveScore: null }) ?? steps.FirstOrDefault())?.Key,
        };
        // Decoding is a part of the attempt, so its failure doesn't claim that nothing has changed.
        await _transport.CallAsync(request, it => Complete(steps, it.Results), cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Runs the steps with a new idempotency key, and sets their results.</summary>
    /// <exception cref="ConditionFailedException">A check has failed, so nothing has changed.</exception>
    public Task CommitAsync(CancellationToken cancellationToken) => CommitAsync(null, cancellationToken);

    internal Step Add(TransactionStep json, string key) => Append(new Step(_steps.Count, json, key));

    internal Step<T> Add<TResult, T>(TransactionStep json, string key, Func<TResult, T> select) =>
        Append(new Step<T>(_steps.Count, json, key, result => select(WireJson.Decode<TResult>(result))));

    /// <summary>Adds a step whose result is whether it has counted an item.</summary>
    internal Step<bool> Counted(TransactionStep json, string key) => Add(json, key, (StepCount it) => it.Count > 0);

    internal Step Check(StepTarget target, Condition condition, Func<object?, JsonElement>? encode = null) =>
        Add(new() { Check = condition.On(target, encode ?? Values.Encode) }, target.Key);

    /// <summary>Adds a read, whose result is <paramref name="absent"/> if the target is.</summary>
    internal ReadStep<T> Read<T>(StepTarget target, T absent, Func<JsonElement, T> decode) =>
        Append(new ReadStep<T>(_steps.Count, target, value => value.ValueKind == JsonValueKind.Null ? absent : decode(value)));

    internal Step<bool> Remove(StepTarget target) => Counted(new() { Remove = target }, target.Key);

    internal Step<long> Increment(StepTarget target, long amount) => Add(
        new() { Increment = new() { Key = target.Key, Field = target.Field, Record = target.Record, By = amount } },
        target.Key,
        (StepSum it) => it.Sum);

    private static StepTarget Whole(string name) => new() { Key = Names.Checked(name) };

    private static Step[] Complete(Step[] steps, IReadOnlyList<JsonElement?> results)
    {
        if (results.Count != steps.Length)
        {
            throw new DecodeException($"the response has {results.Count} results for {steps.Length} steps");
        }
        foreach (var step in steps)
        {
            step.Complete(results[step.Index] ?? WireJson.ToElement(new { }));
        }
        return steps;
    }

    private TStep Append<TStep>(TStep step) where TStep : Step
    {
        _steps.Add(step);
        return step;
    }
}

/// <summary>Runs the calls that have no route of their own.</summary>
internal static class ShortTransactions
{
    /// <summary>Commits the steps that <paramref name="build"/> adds, and returns the result of the one that it returns.</summary>
    public static async Task<T> RunAsync<T>(
        this Transport transport, Func<Transaction, Step<T>> build, string? idempotencyKey, CancellationToken cancellationToken)
    {
        var tx = new Transaction(transport);
        var step = build(tx);
        await tx.CommitAsync(idempotencyKey, cancellationToken).ConfigureAwait(false);
        return step.Value;
    }
}
