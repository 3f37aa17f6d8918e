using System.Globalization;
using System.Text.Json.Serialization;

namespace Kvs.Client;

public sealed partial record BoardPeriod
{
    /// <summary>The number that <see cref="Board.CloseSeasonAsync"/> takes. It is null unless the period is a season.</summary>
    [JsonIgnore]
    public long? Season => Id.Split(':') is ["season", var number] ? long.Parse(number, CultureInfo.InvariantCulture) : null;
}
