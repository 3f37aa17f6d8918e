// Runs the public static methods of the classes named `…Tests`. An argument selects those whose names contain it.

using System.Diagnostics;
using System.Globalization;
using System.Reflection;
using System.Runtime.InteropServices;
using Tests;

// A request must not depend on how the user's culture writes numbers.
var culture = (CultureInfo)CultureInfo.InvariantCulture.Clone();
(culture.NumberFormat.NumberDecimalSeparator, culture.NumberFormat.NegativeSign) = (",", "−");
CultureInfo.DefaultThreadCurrentCulture = culture;

var tests = (
    from type in Assembly.GetExecutingAssembly().GetTypes()
    where type.Name.EndsWith("Tests", StringComparison.Ordinal)
    from method in type.GetMethods(BindingFlags.Public | BindingFlags.Static)
    select (Name: $"{type.Name}.{method.Name}", Run: method.CreateDelegate<Func<Task>>()))
    .Concat(Cases.All())
    .Where(test => args.All(test.Name.Contains))
    .ToList();

using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, _ => Child.KillAll());
using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, _ => Child.KillAll());
AppDomain.CurrentDomain.UnhandledException += (_, _) => Child.KillAll();

var failures = 0;
using (Ring = await Cluster.StartAsync())
{
    foreach (var (name, run) in tests)
    {
        var time = Stopwatch.StartNew();
        try
        {
            await run().WaitAsync(TimeSpan.FromMinutes(5));
            Console.WriteLine($"ok      {name} ({time.ElapsedMilliseconds} ms)");
        }
        catch (Exception error)
        {
            failures++;
            Console.WriteLine($"FAILED  {name}\n{error}");
        }
    }
}
Child.KillAll();
Console.WriteLine($"{tests.Count - failures} passed, {failures} failed");
return failures == 0 && tests.Count > 0 ? 0 : 1;
