using System.Security.Cryptography;

namespace Kvs.Client;

/// <summary>What a read token allows. A game or a page can read with one, without a password.</summary>
public sealed record ReadToken
{
    private const int KeyBytesMin = 32;

    /// <summary>The names that are fully readable. A prefix matches whole segments.</summary>
    public IReadOnlyList<string> Prefixes { get; init; } = [];

    /// <summary>One member's part of some boards.</summary>
    public MemberView? MemberView { get; init; }

    /// <summary>How long the token is valid: one hour by default.</summary>
    public TimeSpan Ttl { get; init; } = TimeSpan.FromHours(1);

    /// <summary>The database, from 0 to 15.</summary>
    public int Database { get; init; }

    /// <summary>Returns the signed token, without a request.</summary>
    /// <param name="key">The text of the nodes' <c>--token-key-file</c>. Anyone who has it can read all data.</param>
    public string Sign(string key)
    {
        var secret = Utf8Text.Encode(key.Trim().Split('\n')[0].Trim());
        if (secret.Length < KeyBytesMin)
        {
            throw new InvalidRequestException($"a token key needs at least {KeyBytesMin} bytes");
        }
        if (Ttl <= TimeSpan.Zero || (Prefixes.Count == 0 && MemberView is null))
        {
            throw new InvalidRequestException("a token needs a positive Ttl, and Prefixes or a MemberView");
        }
        var exp = DateTimeOffset.UtcNow.ToUnixTimeSeconds() + (long)Math.Ceiling(Ttl.TotalSeconds) + 1;
        var header = WireJson.Encode(new { Alg = "HS256", Typ = "JWT" });
        var claims = WireJson.Encode(new { Prefixes, MemberView, Db = Database, Exp = exp });
        var signed = $"{Base64Url(header)}.{Base64Url(claims)}";
        return $"{signed}.{Base64Url(HMACSHA256.HashData(secret, Utf8Text.Encode(signed)))}";
    }

    private static string Base64Url(byte[] bytes) =>
        Convert.ToBase64String(bytes).TrimEnd('=').Replace('+', '-').Replace('/', '_');
}

/// <summary>Lets a token read one member's entry, neighbours, cohort and result.</summary>
/// <param name="Member">The member.</param>
/// <param name="Boards">The prefixes of the boards.</param>
/// <param name="Friends">The members that it may rank itself among.</param>
/// <param name="Top">How many of the best entries it may read.</param>
public sealed record MemberView(
    string Member, IReadOnlyList<string> Boards, IReadOnlyList<string>? Friends = null, int? Top = null);
