namespace Kvs.Client;

/// <summary>What a check requires. In a range, an absent score fails, and any other absent value counts as 0.</summary>
public sealed class Condition
{
    private readonly Func<CheckStep, Func<object?, JsonElement>, CheckStep> _apply;

    private Condition(Func<CheckStep, Func<object?, JsonElement>, CheckStep> apply) => _apply = apply;

    /// <summary>The target exists.</summary>
    public static Condition Exists { get; } = new((check, _) => check with { Exists = true });

    /// <summary>The target doesn't exist.</summary>
    public static Condition Absent { get; } = new((check, _) => check with { Exists = false });

    /// <summary>The target has this value. An absent target equals nothing, not even 0.</summary>
    public static Condition EqualTo(object? value) => new((check, encode) => check with { EqualTo = encode(value) });

    /// <summary>The target holds this number or a larger one.</summary>
    public static Condition AtLeast(Number min) => new((check, _) => check with { AtLeast = min });

    /// <summary>The target holds this number or a smaller one.</summary>
    public static Condition AtMost(Number max) => new((check, _) => check with { AtMost = max });

    /// <summary>The target holds a number in this inclusive range.</summary>
    public static Condition Between(Number min, Number max) => new((check, _) => check with { AtLeast = min, AtMost = max });

    /// <summary>The target still has the version that a read has returned.</summary>
    public static Condition Unchanged(string version)
    {
        ArgumentNullException.ThrowIfNull(version);
        return new((check, _) => check with { Version = version });
    }

    internal CheckStep On(StepTarget target, Func<object?, JsonElement> encode) => _apply(
        new()
        {
            Key = target.Key,
            Field = target.Field,
            Member = target.Member,
            Entry = target.Entry,
            Record = target.Record,
            Period = target.Period,
            Column = target.Column,
        },
        encode);
}
