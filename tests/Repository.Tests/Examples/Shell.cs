using System.Text.RegularExpressions;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>
/// A reader's terminal: runs the lines of a page with bash, in a temporary directory in which <c>./tkv</c> works.
/// </summary>
internal sealed partial class Shell : IDisposable
{
    private readonly TemporaryDirectory _directory = new();

    /// <summary>Each line runs in a new process, after these lines.</summary>
    private readonly List<string> _preamble = ["set -eo pipefail"];

    public Shell() => File.WriteAllText(FileOf("tkv"), $"#!/bin/sh\nexec dotnet '{TkvProcess.Program}' \"$@\"\n");

    /// <summary>The strings of the page that the test replaces, such as addresses and placeholders.</summary>
    public Dictionary<string, string> Replacements { get; } = [];

    public string FileOf(string name) => _directory.File(name);

    /// <summary>Runs lines that must succeed. The variables that they set stay for later lines.</summary>
    /// <returns>The output and the errors of all lines.</returns>
    public async Task<string> RunAsync(params string[] lines)
    {
        Assert.NotEmpty(lines);
        List<string> outputs = [];
        foreach (var line in lines)
        {
            if (Assignment().IsMatch(line))
                _preamble.Add(Replace(line));
            else
                outputs.Add(await RunAsync(0, line));
        }

        return string.Join('\n', outputs.Where(output => output.Length > 0));
    }

    /// <summary>Runs a line, and checks its exit status.</summary>
    public async Task<string> RunAsync(int exitCode, string line)
    {
        await using var command = Launch(line);
        var actual = await command.ExitAsync();
        Assert.True(actual == exitCode, $"{line}: exit status {actual}: {command.Output}");
        return command.Output;
    }

    /// <summary>Starts a command that keeps running, such as a server.</summary>
    public TkvProcess Start(string line) => Launch($"exec {line}");

    public void Dispose() => _directory.Dispose();

    private TkvProcess Launch(string line)
    {
        Needs.Unix("bash");
        return new(["bash", "-c", string.Join('\n', ["chmod +x tkv", .. _preamble, Replace(line)])], _directory.Path);
    }

    private string Replace(string line) =>
        Replacements.Aggregate(line, (text, pair) => text.Replace(pair.Key, pair.Value));

    [GeneratedRegex(@"^(export )?[A-Z_]+=")]
    private static partial Regex Assignment();
}
