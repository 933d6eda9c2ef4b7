namespace TiKvActors.Regions.Tests.Transactions;

public class ScenarioTests
{
    public static TheoryData<string> Files() => GoldenFile.In("tests/Regions.Tests/Transactions/Scenarios");

    [Theory, MemberData(nameof(Files))]
    public void Prints_what_the_golden_file_says(string file) => GoldenFile.Open(file).Check(new Scenario().Execute);
}
