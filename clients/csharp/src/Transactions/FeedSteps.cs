namespace Kvs.Client;

/// <summary>Adds steps on a feed to a transaction.</summary>
public sealed class FeedSteps<T>
{
    private readonly Transaction _tx;
    private readonly StepTarget _key;

    internal FeedSteps(Transaction tx, StepTarget key) => (_tx, _key) = (tx, key);

    /// <summary>Requires a condition of the entry with this key. Equality compares the stored text.</summary>
    public Step Check(string key, Condition condition) => _tx.Check(
        Entry(key),
        condition,
        value => WireJson.ToElement(value is T typed ? _tx.Values.ToFeedValue(typed) : _tx.Values.ToFeedValue(value)));

    /// <summary>Reads the value of the entry with this key. If that is absent, the result is the type's default.</summary>
    public ReadStep<T?> Get(string key) => _tx.Read(Entry(key), default, _tx.Values.FromFeedValue<T?>);

    /// <summary>Reads the length, the head and the retention, if the feed exists.</summary>
    public ReadStep<FeedInfo?> Info() => _tx.Read<FeedInfo?>(_key, null, WireJson.Decode<FeedInfo>);

    /// <summary>Appends an entry. The result is its number.</summary>
    public Step<long> Add(T value) => _tx.Add(PutEntry(null, value), _key.Key, (WrittenEntry it) => it.Eid);

    /// <summary>Replaces the entry with this key, or adds it.</summary>
    public Step<WrittenEntry> Put(string key, T value) => _tx.Add(PutEntry(Names.Required(key), value), _key.Key, (WrittenEntry it) => it);

    /// <summary>Removes the entry with this key. The result is whether it existed.</summary>
    public Step<bool> Remove(string key) => _tx.Remove(Entry(key));

    private StepTarget Entry(string key) => _key with { Entry = Names.Required(key) };

    private TransactionStep PutEntry(string? key, T value) =>
        new() { PutEntry = new() { Key = _key.Key, Entry = key, Value = _tx.Values.ToFeedValue(value) } };
}
