namespace Kvs.Client;

/// <summary>Turns a missing item into a result. A missing board, period or table stays an error.</summary>
internal static class Absence
{
    public static async Task<T?> OrAbsentAsync<T>(this Task<T> call, T? absent = default)
    {
        try
        {
            return await call.ConfigureAwait(false);
        }
        catch (NotFoundException error) when (error.IsItem)
        {
            return absent;
        }
    }
}
