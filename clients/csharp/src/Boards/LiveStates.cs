using System.Text.Json.Serialization;

namespace Kvs.Client;

/// <summary>The state of a live ranking.</summary>
public sealed record LiveRanking
{
    /// <summary>The entries, best first.</summary>
    public required IReadOnlyList<LiveEntry> Entries { get; init; }

    /// <summary>The period. It is null while the board doesn't exist, and for a sorted set.</summary>
    public BoardPeriod? Period { get; init; }
}

/// <summary>An entry of a live ranking.</summary>
public sealed record LiveEntry
{
    /// <summary>The rank in the board, from 1.</summary>
    public required long Rank { get; init; }

    /// <summary>The member.</summary>
    [JsonConverter(typeof(JsonTextConverter))]
    public required string Member { get; init; }

    /// <summary>The score.</summary>
    public required Score Score { get; init; }

    /// <summary>The data that was stored with the entry.</summary>
    public EntryData? Data { get; init; }
}

/// <summary>The state of a member's live cohort.</summary>
public sealed record LiveCohort
{
    /// <summary>The cohort's table, best first. It is empty until the member has played in the period.</summary>
    public required IReadOnlyList<CohortEntry> Entries { get; init; }

    /// <summary>The period. It is null while the board doesn't exist.</summary>
    public BoardPeriod? Period { get; init; }

    /// <summary>The member's tier, from 1 for the lowest. It is null while the board doesn't exist.</summary>
    public int? Tier { get; init; }

    /// <summary>The number of the cohort, if the member has played.</summary>
    public long? Cohort { get; init; }

    /// <summary>The member's rank in the cohort, if it has played.</summary>
    public int? Rank { get; init; }

    /// <summary>Where the member's place leads.</summary>
    public BoardMovement? Movement { get; init; }
}
