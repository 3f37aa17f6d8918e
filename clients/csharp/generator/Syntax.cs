using System.Security;

namespace Generator;

/// <summary>Writes names and comments in C#.</summary>
internal static class Syntax
{
    public static string Pascal(string name) => string.Concat(name.Split('_').Select(word => char.ToUpperInvariant(word[0]) + word[1..]));

    public static string Parameter(string name) =>
        name is "as" or "decimal" or "for" or "null" ? $"@{name}" : name[0] + Pascal(name)[1..];

    /// <summary>Returns an XML comment for a description in Markdown.</summary>
    public static string Summary(string description, string indent = "")
    {
        var text = SecurityElement.Escape(description.ReplaceLineEndings(" ")).Replace("&apos;", "'").Replace("&quot;", "\"");
        return $"{indent}/// <summary>{Regex.Replace(text, "`([^`]*)`", "<c>$1</c>")}</summary>\n";
    }
}
