namespace Generator;

/// <summary>Where the client's types differ from the schemas.</summary>
internal static class Overrides
{
    /// <summary>The schemas in the client's API. Those in their fields are public too.</summary>
    public static readonly string[] Public =
    [
        "Alter",
        "BoardDeclaration",
        "BoardInfo",
        "BoardOutcomes",
        "BoardPage",
        "BoardStatus",
        "BoardSubmission",
        "BoardUpdated",
        "Cohort",
        "CohortView",
        "Entity",
        "ErrorCode",
        "FeedInfo",
        "FileEntry",
        "IndexDeclaration",
        "IndexInfo",
        "MemberTier",
        "Memberships",
        "Submission",
        "SubmitMode",
        "SubmitResult",
        "TableDeclaration",
        "TableInfo",
        "Unread",
        "WrittenEntry",
    ];

    /// <summary>The schemas that the client needs, although no generated operation returns them.</summary>
    public static readonly string[] Extra = ["ErrorCode", "StepCount", "StepSum", "StepValue"];

    /// <summary>The schemas that have a hand-written type.</summary>
    public static readonly Dictionary<string, string> Types = new()
    {
        ["JsonScore"] = "Score",
        ["ScoreColumn"] = "Number",
        ["TextOrBytes"] = "EntryData",
        // Each step decodes its own result.
        ["StepResult"] = "JsonElement",
    };

    /// <summary>The fields with a more exact type.</summary>
    public static readonly Dictionary<string, string> FieldTypes = new()
    {
        ["BoardOutcome.status"] = "BoardStatus",
        ["CheckStep.at_least"] = "Number",
        ["CheckStep.at_most"] = "Number",
    };

    /// <summary>The types and fields whose names are unclear or not allowed in C#.</summary>
    public static readonly Dictionary<string, string> Names = new()
    {
        ["Alter"] = "BoardChanges",
        ["CheckStep.equals"] = "EqualTo",
        ["Cohort.cohort"] = "Number",
        ["FeedInfo.len"] = "Count",
        ["Unread.unread"] = "Count",
    };
}
