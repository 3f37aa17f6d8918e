using System.Text.Json.Serialization;

namespace Kvs.Client;

/// <summary>The announcement of a closed period. Read a board's feed of closings as <c>Feed&lt;Closing&gt;</c>.</summary>
public sealed record Closing
{
    /// <summary>The board's name.</summary>
    [JsonPropertyName("board"), JsonConverter(typeof(TextConverter))]
    public required string Board { get; init; }

    /// <summary>The period's id, such as <c>season:3</c>.</summary>
    [JsonPropertyName("period")]
    public required string Period { get; init; }

    /// <summary>The number of members in the period.</summary>
    [JsonPropertyName("members")]
    public required long Members { get; init; }

    /// <summary>When the period started, in Unix milliseconds.</summary>
    [JsonPropertyName("starts_ms")]
    public required long StartsMs { get; init; }

    /// <summary>When the period ended, in Unix milliseconds.</summary>
    [JsonPropertyName("ends_ms")]
    public required long EndsMs { get; init; }

    /// <summary>The number of this closing among those of the period, from 1.</summary>
    [JsonPropertyName("part")]
    public int Part { get; init; } = 1;

    /// <summary>Whether another closing with winners of the period follows.</summary>
    [JsonPropertyName("more")]
    public bool More { get; init; }

    /// <summary>Up to 50 winners. It is null unless the board has the rule <see cref="BoardDeclaration.Winners"/>.</summary>
    [JsonPropertyName("winners")]
    public IReadOnlyList<Winner>? Winners { get; init; }
}

/// <summary>One of the best members of a closed period.</summary>
public sealed record Winner
{
    /// <summary>The rank, from 1. In a league, it is the rank in the cohort.</summary>
    [JsonPropertyName("rank")]
    public required int Rank { get; init; }

    /// <summary>The member.</summary>
    [JsonPropertyName("member"), JsonConverter(typeof(JsonTextConverter))]
    public required string Member { get; init; }

    /// <summary>The score.</summary>
    [JsonPropertyName("score")]
    public required Score Score { get; init; }

    /// <summary>In a league, the tier in which the member played.</summary>
    [JsonPropertyName("tier")]
    public int? Tier { get; init; }

    /// <summary>In a league, the number of the cohort.</summary>
    [JsonPropertyName("cohort")]
    public long? Cohort { get; init; }

    /// <summary>In a league, whether the member moves to another tier.</summary>
    [JsonPropertyName("movement")]
    public BoardMovement? Movement { get; init; }
}
