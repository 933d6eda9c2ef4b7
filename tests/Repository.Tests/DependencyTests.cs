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

    [Theory]
    [InlineData("TiKvActors.Protocol", "Google.Protobuf", "Grpc.Core.Api")]
    [InlineData("TiKvActors.Raft", "TiKvActors.Protocol", "Google.Protobuf")]
    [InlineData("TiKvActors.Storage", "TiKvActors.Protocol", "Google.Protobuf", "RocksDbSharp")]
    [InlineData(
        "TiKvActors.Regions.Meta",
        "TiKvActors.Protocol",
        "TiKvActors.Raft",
        "TiKvActors.Storage",
        "Google.Protobuf"
    )]
    [InlineData(
        "TiKvActors.Regions",
        "TiKvActors.Protocol",
        "TiKvActors.Raft",
        "TiKvActors.Storage",
        "TiKvActors.Regions.Meta",
        "Google.Protobuf",
        "TiKvActors.Regions.Monitoring"
    )]
    [InlineData(
        "TiKvActors.Regions.Transactions",
        "TiKvActors.Protocol",
        "TiKvActors.Regions",
        "TiKvActors.Storage",
        "Google.Protobuf",
        "TiKvActors.Regions.Coprocessor"
    )]
    [InlineData("TiKvActors.Regions.Coprocessor", "TiKvActors.Protocol", "TiKvActors.Storage", "Google.Protobuf")]
    [InlineData("TiKvActors.Placement", "TiKvActors.Protocol", "Google.Protobuf", "Cronos")]
    [InlineData("TiKvActors.Protocol.Routing", "TiKvActors.Protocol", "Google.Protobuf")]
    [InlineData("TiKvActors.Regions.Access", "TiKvActors.Protocol", "Google.Protobuf")]
    [InlineData("TiKvActors.Placement.Etcd", "TiKvActors.Protocol", "Google.Protobuf")]
    [InlineData(
        "TiKvActors.Regions.Feeds",
        "TiKvActors.Protocol",
        "TiKvActors.Regions",
        "TiKvActors.Storage",
        "Google.Protobuf"
    )]
    [InlineData("TiKvActors.ActorProtocol", "TiKvActors.Protocol", "Google.Protobuf", "Akka")]
    [InlineData(
        "TiKvActors.Actors.Journal",
        "TiKvActors.Protocol",
        "TiKvActors.Storage",
        "Google.Protobuf",
        "Akka",
        "Akka.Persistence"
    )]
    [InlineData(
        "TiKvActors.Actors",
        "TiKvActors.Protocol",
        "TiKvActors.Raft",
        "TiKvActors.Storage",
        "TiKvActors.Regions",
        "TiKvActors.Regions.Transactions",
        "TiKvActors.Placement",
        "TiKvActors.Protocol.Routing",
        "TiKvActors.Actors.Journal",
        "Google.Protobuf",
        "Akka",
        "Akka.Cluster",
        "Akka.Cluster.Sharding",
        "Akka.Cluster.Tools",
        "Akka.Persistence",
        "Akka.Remote",
        "DotNetty.Transport",
        "DotNetty.Common",
        "DotNetty.Handlers",
        "TiKvActors.Regions.Meta",
        "TiKvActors.ActorProtocol",
        "TiKvActors.Regions.Monitoring",
        "TiKvActors.Placement.Etcd",
        "TiKvActors.Regions.Feeds",
        "Hyperion"
    )]
    [InlineData(
        "TiKvActors.Client",
        "TiKvActors.Protocol",
        "TiKvActors.Protocol.Routing",
        "Google.Protobuf",
        "Grpc.Core.Api",
        "Grpc.Net.Client"
    )]
    [InlineData(
        "TiKvActors.Client.Admin",
        "TiKvActors.Client",
        "TiKvActors.Protocol",
        "TiKvActors.Protocol.Routing",
        "Google.Protobuf"
    )]
    [InlineData(
        "TiKvActors.Backup",
        "TiKvActors.Client",
        "TiKvActors.Client.Admin",
        "TiKvActors.Protocol",
        "TiKvActors.Protocol.Routing",
        "Google.Protobuf",
        "AWSSDK.Core",
        "AWSSDK.S3",
        "ZstdSharp"
    )]
    [InlineData(
        "TiKvActors.Hosting.Grpc",
        "TiKvActors.Protocol",
        "TiKvActors.Storage",
        "TiKvActors.Actors.Journal",
        "TiKvActors.Actors",
        "TiKvActors.Regions.Monitoring",
        "Google.Protobuf",
        "Akka",
        "Akka.Cluster",
        "Grpc.Core.Api",
        "Grpc.Net.Client",
        "Grpc.Net.Common",
        "Grpc.AspNetCore.Server",
        "Grpc.AspNetCore.Server.Reflection",
        "Grpc.AspNetCore.HealthChecks",
        "Grpc.HealthCheck",
        "Grpc.Reflection",
        "TiKvActors.Placement.Etcd",
        "TiKvActors.Regions.Feeds",
        "TiKvActors.Regions.Access"
    )]
    [InlineData(
        "TiKvActors.Hosting",
        "TiKvActors.Protocol",
        "TiKvActors.Storage",
        "TiKvActors.Actors.Journal",
        "TiKvActors.Actors",
        "TiKvActors.Client",
        "TiKvActors.Hosting.Grpc",
        "Google.Protobuf",
        "Akka",
        "Akka.Cluster",
        "Akka.Cluster.Sharding",
        "TiKvActors.Protocol.Routing",
        "Grpc.Core.Api",
        "Akka.Hosting",
        "Akka.DependencyInjection",
        "TiKvActors.Backup",
        "TiKvActors.Client"
    )]
    [InlineData("TiKvActors.Client.Caching", "TiKvActors.Client", "TiKvActors.Protocol")]
    [InlineData("TiKvActors.Client.Locks", "TiKvActors.Client", "TiKvActors.Protocol", "DistributedLock.Core")]
    [InlineData("TiKvActors.Client", "TiKvActors.Client", "Akka", "Akka.DependencyInjection", "Akka.Streams")]
    [InlineData(
        "TiKvActors.Coordination",
        "TiKvActors.Client",
        "TiKvActors.Client.Locks",
        "TiKvActors.Client",
        "Akka",
        "Akka.Coordination",
        "Akka.Hosting"
    )]
    [InlineData(
        "TiKvActors.Persistence",
        "TiKvActors.Client",
        "TiKvActors.Client",
        "TiKvActors.Protocol",
        "Google.Protobuf",
        "Akka",
        "Akka.Hosting",
        "Akka.Persistence",
        "Akka.Persistence.Hosting",
        "Akka.Persistence.Query",
        "Akka.Streams"
    )]
    [InlineData(
        "TiKvActors.WebConsole",
        "TiKvActors.Client",
        "TiKvActors.Client.Admin",
        "TiKvActors.Regions.Monitoring",
        "TiKvActors.Protocol",
        "Google.Protobuf"
    )]
    public void Assembly_references_only_the_allowed_assemblies(string project, params string[] allowed)
    {
        var used = Assembly
            .Load(project)
            .GetReferencedAssemblies()
            .Select(a => a.Name!)
            .Where(name =>
                !name.StartsWith("System", StringComparison.Ordinal)
                && !name.StartsWith("Microsoft.", StringComparison.Ordinal)
                && name != "netstandard"
            );
        Assert.Empty(used.Except(allowed));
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
