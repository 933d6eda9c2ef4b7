using System.Text.Json;
using System.Text.RegularExpressions;

namespace TiKvActors.Conformance;

/// <summary>
/// One run of a program in node/ or python/. The program prints the outcome of each of its cases. A test class starts
/// the run in its first test and not in a fixture, because the time of a fixture would be missing from the list of the
/// slowest classes.
/// </summary>
internal sealed partial class ProgramRun
{
    private readonly Dictionary<string, string?> _outcomes = [];
    private string _output = "";

    /// <summary>Returns the names of a program's cases.</summary>
    public static TheoryData<string> CasesOf(string program) =>
        [
            .. CaseName()
                .Matches(File.ReadAllText(Path.Combine(InterpreterOf(program).Directory, program)))
                .Select(m => m.Groups[1].Value),
        ];

    /// <summary>Returns whether the program's interpreter and packages are installed.</summary>
    public static bool IsPossible(string program) =>
        (IsPython(program) ? PythonPackages.Unavailable : NodePackages.Unavailable) is null;

    public static async Task<ProgramRun> OfAsync(string program, object settings)
    {
        var (directory, interpreter) = InterpreterOf(program);
        var (exitCode, output, errors) = await Programs.TryAsync(
            [interpreter, program, JsonSerializer.Serialize(settings)],
            directory
        );
        var run = new ProgramRun { _output = output + errors };
        foreach (var line in output.Split('\n').Where(l => l.StartsWith('{')))
        {
            using var outcome = JsonDocument.Parse(line);
            run._outcomes.Add(
                outcome.RootElement.GetProperty("name").GetString()!,
                outcome.RootElement.GetProperty("failure").GetString()
            );
        }

        Assert.True(exitCode == 0, $"{program} did not end by itself: exit status {exitCode}: {run._output}");
        return run;
    }

    public void AssertPassed(string name)
    {
        Assert.True(_outcomes.TryGetValue(name, out var failure), $"not run: {_output}");
        Assert.True(failure is null, failure);
    }

    private static (string Directory, string Interpreter) InterpreterOf(string program) =>
        IsPython(program) ? (PythonPackages.Directory, PythonPackages.Interpreter) : (NodePackages.Directory, "node");

    private static bool IsPython(string program) => program.EndsWith(".py", StringComparison.Ordinal);

    [GeneratedRegex("^@?test\\('([^']+)'", RegexOptions.Multiline)]
    private static partial Regex CaseName();
}
