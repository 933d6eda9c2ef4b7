namespace TiKvActors.Raft.Tests;

public class ScenarioTests
{
    public static TheoryData<string> Files() => GoldenFile.In("tests/Raft.Tests/testdata");

    [Theory, MemberData(nameof(Files))]
    public void Scenario_prints_the_expected_output(string file) => GoldenFile.Open(file).Check(new Scenario().Execute);
}
