namespace Kvs.Client;

/// <summary>The rules for names, members and fields.</summary>
internal static class Names
{
    /// <summary>Proxies and other clients resolve <c>.</c> and <c>..</c> in a path, even if they are escaped.</summary>
    public static bool FitsPath(string name) => name is not ("" or "." or "..");

    /// <summary>Refuses a name that a path can't hold.</summary>
    public static string Checked(string name)
    {
        ArgumentNullException.ThrowIfNull(name);
        return FitsPath(name) ? name : throw new InvalidRequestException("a name or a field must not be \"\", \".\" or \"..\"");
    }

    /// <summary>Refuses null, with which a step would address its whole key.</summary>
    public static string Required(string name, [CallerArgumentExpression(nameof(name))] string? parameter = null) =>
        name ?? throw new ArgumentNullException(parameter);
}
