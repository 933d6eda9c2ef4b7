using System.Reflection.Metadata;
using System.Reflection.PortableExecutable;

namespace TiKvActors.Raft.Tests;

/// <summary>
/// Tests that the Raft core gets time and random numbers as parameters, and uses no threads or disks. The tests read
/// which members of other assemblies it references.
/// </summary>
public class PurityTests
{
    [Theory]
    [InlineData("System.DateTime")]
    [InlineData("System.Diagnostics.Stopwatch.")]
    [InlineData("System.TimeProvider.")]
    [InlineData("System.Environment.")]
    [InlineData("System.Random.get_Shared")]
    [InlineData("System.Random..ctor")]
    [InlineData("System.Guid.")]
    [InlineData("System.Threading.")]
    [InlineData("System.Runtime.CompilerServices.Async")]
    [InlineData("System.IO.")]
    [InlineData("System.Console.")]
    public void Raft_core_does_not_use_clocks_threads_or_disks(string prefix)
    {
        var members = ReferencedMembers().ToHashSet();
        // The compiler uses this property in iterators.
        members.Remove("System.Environment.get_CurrentManagedThreadId");
        // The peers of a store share one EntryCacheBudget.
        members.ExceptWith(["System.Threading.Volatile.Read", "System.Threading.Volatile.Write"]);
        Assert.Contains("System.Math.Min", members);
        Assert.DoesNotContain(members, member => member.StartsWith(prefix, StringComparison.Ordinal));
    }

    private static IEnumerable<string> ReferencedMembers()
    {
        using var assembly = new PEReader(File.OpenRead(typeof(RaftNode).Assembly.Location));
        var metadata = assembly.GetMetadataReader();
        foreach (var member in metadata.MemberReferences.Select(metadata.GetMemberReference))
        {
            if (member.Parent.Kind != HandleKind.TypeReference)
                continue;
            var type = metadata.GetTypeReference((TypeReferenceHandle)member.Parent);
            StringHandle[] names = [type.Namespace, type.Name, member.Name];
            yield return string.Join('.', names.Select(metadata.GetString));
        }
    }
}
