namespace Kvs.Client;

/// <summary>Adds steps on a table to a transaction. A field is a JSON name, or a path such as <c>claimed.day1</c>.</summary>
public sealed class TableSteps<T> where T : class
{
    private readonly Transaction _tx;
    private readonly StepTarget _key;

    internal TableSteps(Transaction tx, StepTarget key) => (_tx, _key) = (tx, key);

    /// <summary>Requires a condition of a record.</summary>
    public Step Check(TableKey key, Condition condition) => _tx.Check(Record(key), condition);

    /// <summary>Requires a condition of a record's field.</summary>
    public Step CheckField(TableKey key, string field, Condition condition) => _tx.Check(Field(key, field), condition);

    /// <summary>Reads a record, if it exists.</summary>
    public ReadStep<T?> Get(TableKey key) => _tx.Read(Record(key), null, _tx.Values.Decode<T?>);

    /// <summary>Reads a record's field. If that is absent or null, the result is the type's default.</summary>
    public ReadStep<TField?> GetField<TField>(TableKey key, string field) =>
        _tx.Read(Field(key, field), default, _tx.Values.Decode<TField?>);

    /// <summary>Writes a record. The result is whether its key is new. Its key fields must not contradict the key.</summary>
    public Step<bool> Put(TableKey key, T record) =>
        _tx.Counted(new() { PutRecord = new() { Key = _key.Key, Record = key.Json, Value = _tx.Values.Encode(record) } }, _key.Key);

    /// <summary>Adds to a field's 64-bit integer, which starts at 0. The result is the new value. The record must exist.</summary>
    public Step<long> AddToField(TableKey key, string field, long amount = 1) => _tx.Increment(Field(key, field), amount);

    /// <summary>Deletes a record. The result is whether it existed.</summary>
    public Step<bool> Delete(TableKey key) => _tx.Remove(Record(key));

    private StepTarget Record(TableKey key) => _key with { Record = key.Json };

    private StepTarget Field(TableKey key, string field) => Record(key) with { Field = Names.Required(field) };
}
