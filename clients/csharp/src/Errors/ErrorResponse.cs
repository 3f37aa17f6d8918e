using System.Net;

namespace Kvs.Client;

/// <summary>Converts the error response of a node or a proxy.</summary>
internal static class ErrorResponse
{
    /// <summary>Whether a node gives every attempt of a transaction this refusal, so that none was applied.</summary>
    public static bool CoversAllAttempts(KvsException error) =>
        // A node checks the rights before it looks for an earlier attempt.
        error is { Step: not null, IsRetryable: false, StatusCode: < HttpStatusCode.InternalServerError }
            and not AccessDeniedException;

    /// <summary>Returns the exception for a body that may be anything.</summary>
    public static KvsException ToException(string node, int status, byte[] bytes)
    {
        var body = WireJson.TryParse(bytes) ?? default;
        JsonElement? Field(string name) =>
            body.ValueKind == JsonValueKind.Object && body.TryGetProperty(name, out var it) && it.ValueKind != JsonValueKind.Null
                ? it
                : null;
        string? Text(string name) => Field(name) is { ValueKind: JsonValueKind.String } it ? it.GetString() : null;

        var message = status is 502 or 504 ? null : Text("error");
        var isFromNode = message is not null;
        var (code, changed) = isFromNode ? (Text("code"), Text("changed")) : (null, null);
        var problem = message ?? $"{node} responded with status {status}";
        // Status 500 may be one node's failed disk, and the idempotency key makes a retry safe.
        var isTemporary = Field("retry")?.ValueKind == JsonValueKind.True || status is 408 or 429 or 500 or 503
            || (status > 500 && !isFromNode);
        KvsException error = (code, status) switch
        {
            _ when isTemporary => new UnavailableException(problem),
            (ErrorCode.ConditionFailed, _) => new ConditionFailedException(problem, Field("found")),
            (ErrorCode.NotUnique, _) => new NotUniqueException(problem),
            (_, 401 or 403) => new AccessDeniedException(problem),
            // A missing board, period or table is an error of the store, which has `changed`.
            (_, 404) => new NotFoundException(problem)
            {
                IsItem = isFromNode && changed is null && !problem.StartsWith("no such route", StringComparison.Ordinal),
            },
            (_, 409 or 412 or 422) => new ConflictException(problem),
            (_, 400 or 413 or 414 or 416 or 431) => new InvalidRequestException(problem),
            _ => new KvsException(problem),
        };
        // A proxy can't know whether the node has applied the request.
        var isUnknown = changed is null ? status == 500 || (status > 500 && !isFromNode) : changed == "unknown";
        error.Outcome = isUnknown ? Outcome.Unknown : Outcome.NotApplied;
        error.StatusCode = (HttpStatusCode)status;
        error.Code = code;
        error.Step = Field("step") is { ValueKind: JsonValueKind.Number } step && step.TryGetInt32(out var index) ? index : null;
        error.ClusterTimeMs = Field("now_ms") is { ValueKind: JsonValueKind.Number } now && now.TryGetInt64(out var ms) ? ms : null;
        error.Boards = Field("boards") is { ValueKind: JsonValueKind.Array } boards ? WireJson.Decode<List<BoardOutcome>>(boards) : [];
        return error;
    }
}
