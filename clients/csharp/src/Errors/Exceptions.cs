namespace Kvs.Client;

/// <summary>The client or a node has refused an argument, because it is invalid or exceeds a limit.</summary>
public class InvalidRequestException : KvsException
{
    internal InvalidRequestException(string problem, Exception? cause = null) : base(problem, cause) { }
}

/// <summary>Another record has this value in a unique index.</summary>
public sealed class NotUniqueException : InvalidRequestException
{
    internal NotUniqueException(string problem) : base(problem) { }
}

/// <summary>The password or the token is wrong or has expired, or doesn't allow the call.</summary>
public sealed class AccessDeniedException : KvsException
{
    internal AccessDeniedException(string problem) : base(problem) { }
}

/// <summary>Something that the call needs doesn't exist, such as a board, a period, a table or a file.</summary>
public sealed class NotFoundException : KvsException
{
    internal NotFoundException(string problem) : base(problem) { }

    /// <summary>Whether only the requested item is missing, as opposed to its board or its table.</summary>
    internal bool IsItem { get; init; }
}

/// <summary>The stored data rules the call out: a closed period, another type, or a reused idempotency key.</summary>
public class ConflictException : KvsException
{
    internal ConflictException(string problem) : base(problem) { }
}

/// <summary>A condition is false, so nothing has changed. <see cref="KvsException.Step"/> says which one.</summary>
public sealed class ConditionFailedException : ConflictException
{
    internal ConditionFailedException(string problem, JsonElement? found) : base(problem) => Found = found;

    /// <summary>The stored value; a counter's is a string. It is null if the value is absent, or too large to send.</summary>
    public JsonElement? Found { get; }
}

/// <summary>No node could serve the call in time.</summary>
public sealed class UnavailableException : KvsException
{
    internal UnavailableException(string problem, Exception? cause = null) : base(problem, cause) => IsRetryable = true;
}

/// <summary>A response or a stored value doesn't have the expected type.</summary>
public sealed class DecodeException : KvsException
{
    internal DecodeException(string problem, Exception? cause = null) : base(problem, cause) { }
}

/// <summary>A write was canceled after it was sent, so it may have been applied.</summary>
public sealed class WriteCanceledException : OperationCanceledException
{
    internal WriteCanceledException(string? idempotencyKey, CancellationToken token)
        : base("The write was canceled, but may have been applied.", token) => IdempotencyKey = idempotencyKey;

    /// <summary>Repeat the call with this key, and the write still counts once. A table's update has no key.</summary>
    public string? IdempotencyKey { get; }
}
