using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Tests.Terminal;

public sealed class UserSettingsTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [Fact]
    public void Included_files_are_found_relative_to_the_including_file()
    {
        Directory.CreateDirectory(_directory.File("parts"));
        Write("parts/pd.conf", "tikv.pd.initial-stores = 5\ninclude \"stores.conf\"");
        Write("parts/stores.conf", "share = 2\ntikv.pd.leader-schedule-limit = ${share}");
        var file = Write(
            "node.conf",
            "tikv.pd.api-version = v1\ninclude \"parts/pd.conf\"\ntikv.pd.merge-schedule-limit = 3"
        );
        var settings = UserSettings.Read(file);
        Assert.Equal(5, settings.GetInt("tikv.pd.initial-stores"));
        Assert.Equal("v1", settings.GetString("tikv.pd.api-version"));
        Assert.Equal(2, settings.GetInt("tikv.pd.leader-schedule-limit"));
        Assert.Equal(3, settings.GetInt("tikv.pd.merge-schedule-limit"));
    }

    [Theory]
    [InlineData("include \"nowhere.conf\"", "nowhere.conf'")]
    [InlineData("include \"node.conf\"", "includes itself")]
    [InlineData("include \"broken.conf\"", "broken.conf): line 2: { is never closed")]
    [InlineData("include \"misspelt.conf\"", "tikv.pdd is not a setting")]
    public void Error_in_an_included_file_is_named(string text, string message)
    {
        Write("broken.conf", "\na {");
        Write("misspelt.conf", "tikv.pdd = 1");
        var file = Write("node.conf", text);
        Assert.Contains(
            message,
            Assert.Throws<CommandException>(() => UserSettings.Read(file)).Message,
            StringComparison.Ordinal
        );
    }

    private string Write(string name, string text)
    {
        File.WriteAllText(_directory.File(name), text);
        return _directory.File(name);
    }
}
