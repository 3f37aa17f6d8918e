using System.Globalization;
using System.Text.Json.Serialization;

namespace Kvs.Client;

public sealed partial record BoardPeriod
{
    /// <summary>The number of the season, or null if the period is not a season.</summary>
    [JsonIgnore]
    public long? Season => Id.Split(':') is ["season", var number] ? long.Parse(number, CultureInfo.InvariantCulture) : null;
}
