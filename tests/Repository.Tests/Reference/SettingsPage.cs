namespace TiKvActors.Repository.Tests.Reference;

/// <summary>Lists the project's own settings in the files reference.conf, each with the comment above it.</summary>
internal static class SettingsPage
{
    /// <param name="Value">Null for a block of settings.</param>
    private sealed record Entry(string Path, string? Value, string Comment)
    {
        /// <summary>Such as <c>tikv.pd</c>, or <c>akka.persistence.journal.tikv</c> for a plugin.</summary>
        public string Section
        {
            get
            {
                var parts = Path.Split('.');
                var length = Math.Max(2, Array.IndexOf(parts, "tikv") + 1);
                return string.Join('.', parts.SkipLast(Value is null ? 0 : 1).Take(length));
            }
        }
    }

    public static ReferencePage Create()
    {
        var page = new ReferencePage("settings.md", "Settings");
        page.Add(
            """
            These are the settings of nodes and of the plugins for Akka.NET, with their defaults. A description also covers the settings
            after it that have none.
            [Configure a node](../operating/configuration.md) says how to change them, and which ones matter most.
            The files `reference.conf` in `src` also change some of Akka.NET's own defaults.
            """
        );
        var sections = Checkout
            .Files("src", "reference.conf")
            .Order(StringComparer.Ordinal)
            .SelectMany(Read)
            .Where(entry => entry.Path.Split('.').Contains("tikv") && entry.Section != "tikv.internal")
            .GroupBy(entry => entry.Section)
            .OrderBy(section => section.Key.StartsWith("akka", StringComparison.Ordinal))
            .ThenBy(section => section.Key, StringComparer.Ordinal);
        foreach (var section in sections)
        {
            page.Add($"## {section.Key}");
            foreach (var (path, value, comment) in section)
            {
                var meaning = ReferencePage.Prose(comment);
                if (value is not null)
                    page.Add($"- `{path} = {value}`{(meaning.Length > 0 ? "<br>" : "")}{meaning}");
                else if (meaning.Length > 0)
                    page.Add(path == section.Key ? meaning : $"**{path}:** {meaning}");
            }
        }
        return page;
    }

    /// <summary>Reads a file line by line, because Akka's parser drops the comments.</summary>
    private static IEnumerable<Entry> Read(string file)
    {
        var prefixes = new Stack<string>([""]);
        var comment = "";
        foreach (var line in File.ReadLines(Path.Combine(Checkout.Root, file)).Select(line => line.Trim()))
        {
            if (line.StartsWith('#'))
            {
                comment += line[1..];
                continue;
            }

            if (line == "}")
            {
                prefixes.Pop();
            }
            else if (line.EndsWith('{'))
            {
                var path = prefixes.Peek() + line.TrimEnd('{', ' ');
                prefixes.Push($"{path}.");
                yield return new Entry(path, null, comment.Trim());
            }
            else if (line.Split(" = ", 2) is [var name, var value])
            {
                yield return new Entry(prefixes.Peek() + name, value, comment.Trim());
            }
            comment = "";
        }
    }
}
