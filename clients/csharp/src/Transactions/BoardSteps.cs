namespace Kvs.Client;

/// <summary>Adds steps on one period of a board to a transaction.</summary>
public class PeriodSteps
{
    internal PeriodSteps(Transaction tx, StepTarget key) => (Tx, Target) = (tx, key);

    private protected Transaction Tx { get; }

    private protected StepTarget Target { get; }

    /// <summary>Requires a condition of a member's score. A number is compared with a column, by default the first.</summary>
    public Step Check(string member, Condition condition, string? column = null) =>
        Tx.Check(Member(member) with { Column = column }, condition);

    /// <summary>Reads a member's score, if it has one.</summary>
    public ReadStep<Score?> Score(string member) => Tx.Read<Score?>(Member(member), null, WireJson.Decode<Score>);

    /// <summary>Submits a score to all open periods.</summary>
    public Step<SubmitResult> Submit(SubmitMode mode, string member, Score score, EntryData? data = null) => Tx.Add(
        new() { Submit = new() { Key = Target.Key, Period = Target.Period, Mode = mode, Member = member, Score = score, Data = data } },
        Target.Key,
        (SubmitResult it) => it);

    /// <summary>Replaces the member's score.</summary>
    public Step<SubmitResult> Set(string member, Score score, EntryData? data = null) => Submit(SubmitMode.Set, member, score, data);

    /// <summary>Adds to the member's score.</summary>
    public Step<SubmitResult> Add(string member, Score score, EntryData? data = null) => Submit(SubmitMode.Add, member, score, data);

    /// <summary>Keeps the better of the stored score and this one.</summary>
    public Step<SubmitResult> Best(string member, Score score, EntryData? data = null) => Submit(SubmitMode.Best, member, score, data);

    private StepTarget Member(string member) => Target with { Member = Names.Required(member) };
}

/// <summary>Adds steps on a board to a transaction.</summary>
public sealed class BoardSteps : PeriodSteps
{
    internal BoardSteps(Transaction tx, StepTarget key) : base(tx, key) { }

    /// <summary>Selects a period instead of the board's first. For a submit, it must still be open.</summary>
    public PeriodSteps Period(string period) => new(Tx, Target with { Period = period });

    /// <summary>Removes a member from the open periods. The result is whether it had an entry.</summary>
    public Step<bool> Remove(string member) => Tx.Counted(new() { RemoveScore = new() { Key = Target.Key, Member = member } }, Target.Key);
}
