using System.CommandLine;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Tests.Commands;

public sealed class ResultFileTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [Fact]
    public void New_file_appears_only_with_the_result()
    {
        var path = _directory.File("chart.svg");
        var file = Check(path);
        Assert.False(File.Exists(path));

        file.Write(writer => writer.Write("new"));

        Assert.Equal("new", File.ReadAllText(path));
    }

    [Fact]
    public void Earlier_result_stays_until_there_is_a_new_one()
    {
        var path = _directory.File("chart.svg");
        File.WriteAllText(path, "earlier");
        var file = Check(path);
        Assert.Equal("earlier", File.ReadAllText(path));

        file.Write(writer => writer.Write("new"));

        Assert.Equal("new", File.ReadAllText(path));
    }

    [Fact]
    public void File_in_a_missing_folder_is_refused_before_the_measurement()
    {
        var refusal = Assert.Throws<CommandException>(() => Check(_directory.File("missing/chart.svg")));
        Assert.Equal(ExitCode.BadUsage, refusal.ExitCode);
    }

    private static ResultFile Check(string path)
    {
        var option = new Option<string>("--chart");
        return ResultFile.Of(new Command("bench") { option }.Parse(["--chart", path]), option)!;
    }
}
