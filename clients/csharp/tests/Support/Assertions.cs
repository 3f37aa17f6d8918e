using System.Diagnostics;
using System.Runtime.CompilerServices;

namespace Tests;

internal static class Assertions
{
    private static readonly JsonSerializerOptions WithTuples = new() { IncludeFields = true };

    /// <summary>Compares two values by their JSON, so that lists, tuples and records need no types.</summary>
    public static void Same(object? actual, object? expected, [CallerArgumentExpression(nameof(actual))] string what = "") =>
        That(Json(actual) == Json(expected), $"{what} is {Json(actual)}, not {Json(expected)}");

    public static void That(bool condition, [CallerArgumentExpression(nameof(condition))] string problem = "")
    {
        if (!condition)
        {
            throw new AssertionException(problem);
        }
    }

    public static async Task<T> Throws<T>(Func<Task> call, [CallerArgumentExpression(nameof(call))] string what = "") where T : Exception
    {
        try
        {
            await call();
        }
        catch (T error)
        {
            return error;
        }
        throw new AssertionException($"{what} didn't throw {typeof(T).Name}");
    }

    public static async Task Until(Func<Task<bool>> condition, [CallerArgumentExpression(nameof(condition))] string what = "")
    {
        for (var time = Stopwatch.StartNew(); !await condition(); await Task.Delay(20))
        {
            That(time.Elapsed < Patience, $"{what} never became true");
        }
    }

    public static Task Becomes(Func<object?> actual, object? expected, [CallerArgumentExpression(nameof(actual))] string what = "") =>
        Until(() => Task.FromResult(Json(actual()) == Json(expected)), $"{what} == {Json(expected)}");

    private static string Json(object? value) => JsonSerializer.Serialize(value, WithTuples);
}

internal sealed class AssertionException(string problem) : Exception(problem);
