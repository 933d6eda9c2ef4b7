using System.Text.Json;

namespace TiKvActors.Conformance;

/// <summary>
/// Runs the programs in node/ and python/. Each prints the outcomes of its cases, and then a summary.
/// </summary>
internal static class ForeignClient
{
    public static async Task AssertPassesAsync(string program, object settings)
    {
        var isPython = Path.GetExtension(program) == ".py";
        Needs.Available(isPython ? PythonPackages.Unavailable : NodePackages.Unavailable);
        var output = await Programs.RunAsync(
            [isPython ? PythonPackages.Interpreter : "node", program, JsonSerializer.Serialize(settings)],
            isPython ? PythonPackages.Directory : NodePackages.Directory
        );
        // Node.js also exits with 0 if a case waits for an event that can't happen any more.
        Assert.True(output.Split('\n').Contains("0 failed"), $"{program}:\n{output}");
    }
}
