using System.Text.Json.Nodes;
using System.Text.Json.Serialization;

namespace Kvs.Client;

// A null property leaves its rule unchanged, so removing a rule needs a property of its own.
public sealed partial record BoardChanges
{
    /// <summary>Keeps all closed periods, unless <see cref="Keep"/> sets a number.</summary>
    [JsonIgnore]
    public bool KeepAll { get; init; }

    /// <summary>Removes the board's limit, unless <see cref="Limit"/> sets a new one.</summary>
    [JsonIgnore]
    public bool RemoveLimit { get; init; }

    /// <summary>Removes the score that a promotion needs, unless <see cref="PromoteMin"/> sets a new one.</summary>
    [JsonIgnore]
    public bool RemovePromoteMin { get; init; }

    internal JsonObject ToJson()
    {
        var json = JsonObject.Create(WireJson.ToElement(this))!;
        if (KeepAll)
        {
            json.TryAdd("keep", null);
        }
        if (RemoveLimit)
        {
            json.TryAdd("limit", null);
        }
        if (RemovePromoteMin)
        {
            json.TryAdd("promote_min", null);
        }
        return json;
    }
}
