namespace Kvs.Client;

/// <summary>Adds steps on a string key to a transaction.</summary>
public sealed class StringSteps
{
    private readonly Transaction _tx;
    private readonly StepTarget _key;

    internal StringSteps(Transaction tx, StepTarget key) => (_tx, _key) = (tx, key);

    /// <summary>Requires a condition of the value.</summary>
    public Step Check(Condition condition) => _tx.Check(_key, condition);

    /// <summary>Reads the value, if the key exists.</summary>
    public ReadStep<string?> Get() => _tx.Read<string?>(_key, null, WireJson.Decode<string>);

    /// <summary>Replaces the value and the TTL.</summary>
    public Step Set(string value, TimeSpan? ttl = null) => _tx.Add(
        new() { Set = new() { Key = _key.Key, Value = value, TtlMs = ttl is { } time ? Durations.Milliseconds(time) : null } }, _key.Key);
}

/// <summary>Adds steps on a counter to a transaction.</summary>
public sealed class CounterSteps
{
    private readonly Transaction _tx;
    private readonly StepTarget _key;

    internal CounterSteps(Transaction tx, StepTarget key) => (_tx, _key) = (tx, key);

    /// <summary>Requires a condition of the value.</summary>
    public Step Check(Condition condition) => _tx.Check(_key, condition);

    /// <summary>Reads the value, which is 0 for a missing key.</summary>
    public ReadStep<long> Get() => _tx.Read(_key, 0, value => CounterKey.Parse(_key.Key, WireJson.Decode<string>(value)));

    /// <summary>Adds an amount, which may be negative. The result is the new value.</summary>
    public Step<long> Add(long amount = 1) => _tx.Increment(_key, amount);
}

/// <summary>Adds steps on a hash to a transaction.</summary>
public sealed class HashSteps
{
    private readonly Transaction _tx;
    private readonly StepTarget _key;

    internal HashSteps(Transaction tx, StepTarget key) => (_tx, _key) = (tx, key);

    /// <summary>Requires a condition of a field.</summary>
    public Step Check(string field, Condition condition) => _tx.Check(Field(field), condition);

    /// <summary>Reads a field's value, if the field exists.</summary>
    public ReadStep<string?> Get(string field) => _tx.Read<string?>(Field(field), null, WireJson.Decode<string>);

    /// <summary>Reads the fields and their values.</summary>
    public ReadStep<IReadOnlyDictionary<string, string>> Entries() =>
        _tx.Read(_key, new Dictionary<string, string>(), WireJson.Decode<IReadOnlyDictionary<string, string>>);

    /// <summary>Sets a field. The result is whether it is new.</summary>
    public Step<bool> Put(string field, string value) => _tx.Counted(SetFields([new(field, value)]), _key.Key);

    /// <summary>Sets fields. The result is how many are new.</summary>
    public Step<long> PutAll(IReadOnlyDictionary<string, string> fields) =>
        _tx.Add(SetFields(fields), _key.Key, (StepCount it) => it.Count);

    /// <summary>Adds to a field's 64-bit integer, which starts at 0. The result is the new value.</summary>
    public Step<long> Add(string field, long amount = 1) => _tx.Increment(Field(field), amount);

    /// <summary>Removes a field. The result is whether it existed.</summary>
    public Step<bool> Remove(string field) => _tx.Remove(Field(field));

    private StepTarget Field(string field) => _key with { Field = Names.Checked(field) };

    private TransactionStep SetFields(IEnumerable<KeyValuePair<string, string>> fields) =>
        new() { SetFields = new() { Key = _key.Key, Fields = HashKey.Checked(fields) } };
}

/// <summary>Adds steps on a set to a transaction.</summary>
public sealed class SetSteps
{
    private readonly Transaction _tx;
    private readonly StepTarget _key;

    internal SetSteps(Transaction tx, StepTarget key) => (_tx, _key) = (tx, key);

    /// <summary>Requires a member to be present, absent or unchanged.</summary>
    public Step Check(string member, Condition condition) => _tx.Check(Member(member), condition);

    /// <summary>Reads whether the set has a member.</summary>
    public ReadStep<bool> Contains(string member) => _tx.Read(Member(member), false, WireJson.Decode<bool>);

    /// <summary>Reads the members.</summary>
    public ReadStep<IReadOnlyList<string>> Members() => _tx.Read(_key, [], WireJson.Decode<IReadOnlyList<string>>);

    /// <summary>Adds a member. The result is whether it is new.</summary>
    public Step<bool> Add(string member) => _tx.Counted(new() { AddMember = new() { Key = _key.Key, Member = member } }, _key.Key);

    /// <summary>Removes a member. The result is whether it existed.</summary>
    public Step<bool> Remove(string member) => _tx.Remove(Member(member));

    private StepTarget Member(string member) => _key with { Member = Names.Required(member) };
}
