using System.Text;

namespace TiKvActors.Support;

/// <summary>
/// A text file of commands and their expected output. Each block has a command, a line <c>----</c>, and the output.
/// With <c>TKV_REWRITE=1</c>, the tests write the actual output into the files; review the difference before you commit
/// it.
/// </summary>
internal sealed class GoldenFile
{
    private readonly string _path;

    private GoldenFile(string path) => _path = path;

    /// <summary>Returns the paths of all golden files in a directory.</summary>
    /// <param name="folder">The path of the directory, relative to the repository.</param>
    public static TheoryData<string> In(string folder) =>
        [
            .. Directory
                .GetFiles(PathOf(folder), "*.txt")
                .Select(f => Path.GetRelativePath(PathOf(""), f))
                .Order(StringComparer.Ordinal),
        ];

    public static GoldenFile Open(string file) => new(PathOf(file));

    /// <summary>Executes the commands in the file, and compares their output with the recorded output.</summary>
    /// <param name="execute">
    /// Executes a command and returns its output. An empty output is recorded as <c>ok</c>.
    /// </param>
    public void Check(Func<string, string> execute) => Compare(Run(File.ReadAllText(_path), execute));

    /// <summary>Compares the whole file with a string of any format.</summary>
    public void Compare(string actual)
    {
        if (Environment.GetEnvironmentVariable("TKV_REWRITE") == "1")
            File.WriteAllText(_path, actual);
        else
            Assert.Equal(File.ReadAllText(_path), actual);
    }

    private static string Run(string text, Func<string, string> execute)
    {
        var output = new StringBuilder();
        using var lines = new StringReader(text);
        var inExpected = false;
        while (lines.ReadLine() is { } line)
        {
            if (inExpected && line.Length > 0)
                continue;
            inExpected = line == "----";
            if (inExpected || line.Length == 0 || line[0] == '#')
            {
                if (!inExpected)
                    output.Append(line).Append('\n');
                continue;
            }
            var printed = execute(line);
            output.Append(line).Append("\n----\n").Append(printed.Length == 0 ? "ok\n" : printed);
        }
        return output.ToString();
    }

    private static string PathOf(string file) => Path.Combine(Checkout.Root, file);
}
