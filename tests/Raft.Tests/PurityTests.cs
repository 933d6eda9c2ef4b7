namespace TiKvActors.Raft.Tests;

/// <summary>
/// Tests that the Raft core gets time and random numbers as parameters, and uses no threads, disks or actors.
/// The tests search its source files.
/// </summary>
public class PurityTests
{
    private static string Sources => Path.Combine(Checkout.Root, "src", "Raft");

    [Theory]
    [InlineData("DateTime")]
    [InlineData("Stopwatch")]
    [InlineData("TimeProvider")]
    [InlineData("Environment.")]
    [InlineData("Random.Shared")]
    [InlineData("new Random(")]
    [InlineData("Guid.")]
    [InlineData("System.Threading")]
    [InlineData("Task")]
    [InlineData("async ")]
    [InlineData("lock (")]
    [InlineData("System.IO")]
    [InlineData("Akka")]
    [InlineData("Console.")]
    public void Raft_core_does_not_use_clocks_threads_disks_or_actors(string word)
    {
        var files = Directory.GetFiles(Sources, "*.cs");
        Assert.NotEmpty(files);
        foreach (var file in files)
            Assert.DoesNotContain(word, File.ReadAllText(file));
    }

    [Fact]
    public void Raft_core_references_only_the_protocol() =>
        Assert.DoesNotContain(typeof(RaftNode).Assembly.GetReferencedAssemblies(), a =>
            a.Name!.StartsWith("Akka", StringComparison.Ordinal)
            || a.Name.StartsWith("TiKvActors.", StringComparison.Ordinal) && a.Name != "TiKvActors.Protocol"
        );
}
