using System.Diagnostics;
using System.Net;

namespace Kvs.Client;

/// <summary>The retry policy of one call, without any I/O.</summary>
internal sealed class Retry(Session session, EncodedRequest request, TimeSpan? timeout)
{
    public static readonly TimeSpan DefaultTimeout = TimeSpan.FromSeconds(30);

    /// <summary>A node lets a retry take over the idempotency key of a failed node after this time.</summary>
    private static readonly TimeSpan Claim = TimeSpan.FromMinutes(1);

    /// <summary>A last attempt with less time would only turn a known outcome into an unknown one.</summary>
    private static readonly TimeSpan AttemptMin = TimeSpan.FromMilliseconds(50);

    private readonly long _start = Stopwatch.GetTimestamp();
    private readonly TimeSpan _upload = TimeSpan.FromSeconds(4.0 * (request.Body?.Length ?? 0) / (1 << 20));
    private TimeSpan _claim;
    private int _failures;
    private int _timeouts;
    private bool _hasRenewed;

    /// <summary>Whether any attempt so far may have changed something.</summary>
    public bool MayHaveApplied { get; private set; }

    private int NodeCount => session.Nodes.Urls.Count;

    private TimeSpan Left => (timeout ?? DefaultTimeout + _upload + _claim) - Stopwatch.GetElapsedTime(_start);

    /// <summary>Returns how long the current attempt waits for its node.</summary>
    public TimeSpan Patience()
    {
        var seconds = (session.Options.AttemptTimeout.TotalSeconds + _upload.TotalSeconds) * Math.Pow(2, _timeouts / NodeCount);
        var left = Left;
        return seconds < left.TotalSeconds ? TimeSpan.FromSeconds(seconds) : left;
    }

    /// <summary>Turns the error of an attempt into that of the whole call.</summary>
    public void Record(KvsException error, bool wasAccepted)
    {
        // A response that can't be decoded belongs to a write that was applied.
        var mayHaveApplied = MayHaveApplied || (wasAccepted && error is not UnavailableException) || error.Outcome == Outcome.Unknown;
        MayHaveApplied = mayHaveApplied && request.Key is not null && !ErrorResponse.CoversAllAttempts(error);
        error.Outcome = MayHaveApplied ? Outcome.Unknown : Outcome.NotApplied;
        error.IdempotencyKey = request.Key?.Text;
        if (MayHaveApplied)
        {
            request.Key!.IsReplaceable = false;
        }
    }

    /// <summary>Leaves the failed node, and returns the pause before the next attempt. Returns null to give up.</summary>
    public TimeSpan? Next(Attempt failed, KvsException error)
    {
        if (error.StatusCode == HttpStatusCode.Unauthorized && !_hasRenewed && failed.RenewToken())
        {
            _hasRenewed = true;
            return TimeSpan.Zero;
        }
        if (!error.IsRetryable)
        {
            return null;
        }
        if (error.StatusCode == HttpStatusCode.Conflict)
        {
            _claim = Claim;
        }
        _timeouts += failed.HasTimedOut ? 1 : 0;
        session.Avoid(failed.Node);
        var pause = ++_failures % NodeCount == 0 ? Backoff.After(_failures / NodeCount) : TimeSpan.Zero;
        return Left < pause + AttemptMin ? null : pause;
    }
}
