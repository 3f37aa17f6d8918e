namespace Kvs.Client;

/// <summary>The pauses between retries.</summary>
internal static class Backoff
{
    private const double PauseMsMin = 25, PauseMsMax = 2_000;

    /// <summary>Returns an exponential pause with jitter.</summary>
    public static TimeSpan After(int failures) =>
        TimeSpan.FromMilliseconds(Math.Min(PauseMsMin * Math.Pow(2, failures), PauseMsMax) * (1 + Random.Shared.NextDouble()) / 2);

    /// <summary>Waits, but returns early and without an exception if the token is canceled.</summary>
    public static async Task PauseAsync(TimeSpan pause, CancellationToken cancellationToken) =>
        await Task.Delay(pause, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    /// <summary>Limits a time to the range that a timer accepts.</summary>
    public static TimeSpan ForTimer(TimeSpan time) => TimeSpan.FromMilliseconds(Math.Clamp(time.TotalMilliseconds, 0, int.MaxValue));
}
