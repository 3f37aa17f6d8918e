namespace Kvs.Client;

/// <summary>The idempotency key of one call: the caller's, or one that carries its time, so that a node refuses a late retry.</summary>
internal sealed class WriteKey(Session session, string? given)
{
    public string Text { get; private set; } = given ?? Generate(session);

    /// <summary>Whether the key is generated, and no request with it can have been applied.</summary>
    public bool IsReplaceable { get; set; } = given is null;

    private static long LocalMs => DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();

    /// <summary>Learns the time of a node that has refused the key. Returns whether the call has a new key.</summary>
    public bool Correct(long nowMs)
    {
        session.ClockOffsetMs = nowMs - LocalMs;
        if (!IsReplaceable)
        {
            return false;
        }
        (Text, IsReplaceable) = (Generate(session), false);
        return true;
    }

    private static string Generate(Session session) => $"kvs-{Math.Max(LocalMs + session.ClockOffsetMs, 0)}-{Guid.NewGuid():N}";
}
