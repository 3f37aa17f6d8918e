using System.Net;
using System.Text.RegularExpressions;

namespace Kvs.Client;

/// <summary>Whether a failed call may have changed anything.</summary>
public enum Outcome
{
    /// <summary>The call changed nothing. This is the outcome of every failed read.</summary>
    NotApplied,

    /// <summary>The write may have been applied.</summary>
    Unknown,
}

/// <summary>A call has failed, after any retries.</summary>
public partial class KvsException : Exception
{
    internal KvsException(string problem, Exception? cause = null) : base(problem, cause) => Problem = problem;

    /// <summary>Covers all attempts of the call: it is unknown if any of them may have been applied.</summary>
    public Outcome Outcome { get; internal set; }

    /// <summary>Whether the same call may succeed later.</summary>
    public bool IsRetryable { get; internal set; }

    /// <summary>The key of a write. Repeat the call with this key, and the write still counts once.</summary>
    public string? IdempotencyKey { get; internal set; }

    /// <summary>The stable code in a node's response: one of <see cref="ErrorCode"/>, or one of a later release.</summary>
    public string? Code { get; internal set; }

    /// <summary>The HTTP status, if a node or a proxy has responded.</summary>
    public HttpStatusCode? StatusCode { get; internal set; }

    /// <summary>The <see cref="Client.Step.Index"/> of the transaction's step that a node has refused.</summary>
    public int? Step { get; internal set; }

    /// <summary>What a call on many boards did on each board that has reported, in the order of the names.</summary>
    public IReadOnlyList<BoardOutcome> Boards { get; internal set; } = [];

    /// <summary>Says what happened, whether anything changed, and what to do.</summary>
    public override string Message => Unchanged().Replace(Problem, "") + (Outcome, IsRetryable) switch
    {
        (Outcome.NotApplied, false) => " (nothing changed)",
        (Outcome.NotApplied, true) => " (nothing changed; the call can be repeated)",
        (_, true) => " (the write may have been applied; repeat it with this exception's IdempotencyKey)",
        _ => " (the write may have been applied; check the data)",
    };

    internal string Problem { get; set; }

    /// <summary>The cluster's time, if a node has refused an idempotency key because of its date.</summary>
    internal long? ClusterTimeMs { get; set; }

    /// <summary>Matches how a node states the outcome of one attempt, which may not be that of the call.</summary>
    [GeneratedRegex("[;:,.] [Nn]othing (?:changed|was changed|was done)(?=$|[;:.])")]
    private static partial Regex Unchanged();
}
