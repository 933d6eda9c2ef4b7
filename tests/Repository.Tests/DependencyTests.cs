using System.Reflection;
using ArchUnitNET.Loader;

namespace TiKvActors.Repository.Tests;

/// <summary>
/// Checks that projects and folders depend on each other only as docs/internals/architecture.md allows.
/// </summary>
public class DependencyTests
{
    // Applications use these namespaces, so a folder below may use the public types in them.
    private static readonly string[] _publicNamespaces =
    [
        "TiKvActors.Client",
        "TiKvActors.Hosting",
        "TiKvActors.Backup",
        "TiKvActors.Persistence",
    ];

    public static TheoryData<string> Projects =>
        [
            .. Directory
                .GetFiles(AppContext.BaseDirectory, "TiKvActors.*.dll")
                .Select(f => Path.GetFileNameWithoutExtension(f))
                .Append("tkv"),
        ];

    /// <param name="projects">The projects that it may use, besides Protocol.</param>
    /// <param name="packages">The beginnings of the names of other assemblies that it may use.</param>
    [Theory]
    [InlineData("Protocol", "", "Grpc.Core.Api")]
    [InlineData("Raft", "", "")]
    [InlineData("Storage", "", "RocksDbSharp")]
    [InlineData("Coprocessor", "", "")]
    [InlineData("Regions", "Coprocessor Raft Storage", "")]
    [InlineData("Cluster", "Raft Regions Storage", "")]
    [InlineData("Placement", "", "Cronos")]
    [InlineData("ActorProtocol", "", "Akka DotNetty Grpc.Core.Api")]
    [InlineData("Actors", "ActorProtocol Cluster Placement Raft Regions Storage", "Akka DotNetty")]
    [InlineData("Client", "", "Cronos DistributedLock Grpc.Core.Api Grpc.Net.Client")]
    [InlineData("Akka", "ActorProtocol Client", "Akka")]
    [InlineData("Backup", "Client", "AWSSDK Azure")]
    [InlineData("WebConsole", "Akka Client Cluster Regions", "")]
    [InlineData("Node", "ActorProtocol Actors Backup Client Cluster Placement Regions Storage WebConsole", "Akka Grpc")]
    [InlineData("Hosting", "Actors Akka Client Cluster Node Storage", "Akka Hyperion")]
    public void Project_uses_only_the_allowed_assemblies(string project, string projects, string packages)
    {
        var allowedProjects = $"Protocol {projects}".Split().Select(name => $"TiKvActors.{name}");
        var allowedPrefixes = $"System Microsoft netstandard Google.Protobuf {packages}".Trim().Split();
        var used = Assembly.Load($"TiKvActors.{project}").GetReferencedAssemblies().Select(assembly => assembly.Name!);
        Assert.DoesNotContain(used.Except(allowedProjects), name => !allowedPrefixes.Any(name.StartsWith));
    }

    [Theory]
    [MemberData(nameof(Projects))]
    public void Dependencies_between_the_folders_of_a_project_point_one_way(string project)
    {
        var types = new ArchLoader().LoadAssemblies(Assembly.Load(project)).Build().Types;
        // Function pointers have no namespace. The Razor compiler puts helpers into namespaces of its own.
        var uses = types
            .Where(t => !t.FullName.StartsWith("__Blazor", StringComparison.Ordinal))
            .SelectMany(t => t.Dependencies)
            .Where(d => d.Target is not ArchUnitNET.Domain.GenericParameter && d.Target.Namespace is not null)
            .GroupBy(
                d => (From: d.Origin.Namespace.FullName, To: d.Target.Namespace.FullName),
                d => $"{d.Origin.Name} uses {d.Target.Name}"
            )
            .Where(u => u.Key.From != u.Key.To && !_publicNamespaces.Contains(u.Key.To))
            .ToList();
        bool Reaches(string from, string to, HashSet<string> seen) =>
            from == to || (seen.Add(from) && uses.Any(u => u.Key.From == from && Reaches(u.Key.To, to, seen)));

        var cycles = uses.Where(u => Reaches(u.Key.To, u.Key.From, []))
            .Select(u => (Folders: u.Key, Types: u.Distinct().Order().ToList()));
        var report = cycles
            .OrderBy(c => c.Types.Count)
            .Select(c => $"{c.Folders.From} -> {c.Folders.To}: {string.Join(", ", c.Types)}")
            .ToList();
        Assert.True(report.Count == 0, $"Each of these dependencies is part of a cycle:\n{string.Join('\n', report)}");
    }
}
