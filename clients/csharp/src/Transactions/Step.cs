namespace Kvs.Client;

/// <summary>A step of a <see cref="Transaction"/>.</summary>
public class Step
{
    internal Step(int index, TransactionStep json, string key) => (Index, Json, Key) = (index, json, key);

    /// <summary>The step's position, from 0. Compare it with <see cref="KvsException.Step"/>.</summary>
    public int Index { get; }

    internal TransactionStep Json { get; }

    internal string Key { get; }

    internal virtual void Complete(JsonElement result) { }
}

/// <summary>A step with a result.</summary>
public class Step<T> : Step
{
    private readonly Func<JsonElement, T> _decode;
    private StrongBox<T>? _result;

    internal Step(int index, TransactionStep json, string key, Func<JsonElement, T> decode) : base(index, json, key) => _decode = decode;

    /// <summary>The result.</summary>
    /// <exception cref="InvalidOperationException">The transaction has not been committed.</exception>
    public T Value => (_result ?? throw NotCommitted()).Value!;

    internal override void Complete(JsonElement result) => _result = new(_decode(result));

    private protected static InvalidOperationException NotCommitted() => new("A step has no result until CommitAsync has succeeded.");
}

/// <summary>A step that reads a value.</summary>
public sealed class ReadStep<T> : Step<T>
{
    private string? _version;

    internal ReadStep(int index, StepTarget target, Func<JsonElement, T> decode)
        : base(index, new() { Get = target }, target.Key, decode) { }

    /// <summary>The version, for <see cref="Condition.Unchanged"/> in a later transaction. An absent value has one too.</summary>
    /// <exception cref="InvalidOperationException">The transaction has not been committed.</exception>
    public string Version => _version ?? throw NotCommitted();

    internal override void Complete(JsonElement result)
    {
        var read = WireJson.Decode<StepValue>(result);
        base.Complete(read.Value);
        _version = read.Version;
    }
}
