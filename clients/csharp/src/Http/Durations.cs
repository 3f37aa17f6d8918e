namespace Kvs.Client;

/// <summary>Writes durations in the unit of a node.</summary>
internal static class Durations
{
    /// <summary>Rounds up, so that a short TTL doesn't become 0.</summary>
    public static long Milliseconds(TimeSpan duration) => (long)Math.Ceiling(duration.TotalMilliseconds);

    public static string Format(TimeSpan duration) => FormattableString.Invariant($"{Milliseconds(duration)}ms");
}
