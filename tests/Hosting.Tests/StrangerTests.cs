using System.Text;
using Akka.Actor;
using Akka.Dispatch.SysMsg;
using Google.Protobuf;

namespace TiKvActors.Hosting.Tests;

/// <summary>
/// Tests a node against an attacker that can connect to the port of its actor protocol, which is open on loopback.
/// </summary>
public sealed class StrangerTests
{
    private const int LastSerializer = 40;
    private const int Containers = 6;
    private const int Cluster = 5;
    private const int Misc = 16;

    [Fact]
    public async Task Foreign_messages_cannot_stop_a_node_or_its_actors_or_remove_members()
    {
        await using var cluster = new ServerCluster(1);
        await cluster.StartAsync(0);
        await cluster.RunAsync("raw", "put", "key", "value");
        var node = cluster.AddressOf(0);
        using var stranger = new Stranger();
        var before = await stranger.IdentifyAsync(node, "/user/tikv/kv");

        foreach (var message in Fatal())
        {
            stranger.Say(node, "/user/tikv", message);
            Assert.Equal(before, await stranger.IdentifyAsync(node, "/user/tikv/kv"));
        }

        foreach (
            var path in new[]
            {
                "/user",
                "/user/tikv",
                "/user/tikv/kv",
                "/user/tikv/store",
                "/system/cluster",
                "/system/cluster/core/daemon",
            }
        )
        {
            foreach (var message in new object[] { PoisonPill.Instance, Kill.Instance })
            {
                stranger.Say(node, path, message);
                stranger.Select(node, path, message);
            }

            foreach (var change in new[] { "Leave", "Down" })
                stranger.Say(
                    node,
                    path,
                    new Stranger.Spoken(
                        Cluster,
                        $"Akka.Cluster.ClusterUserAction+{change}, Akka.Cluster",
                        AddressOf(node)
                    )
                );
        }

        Assert.Equal(before, await stranger.IdentifyAsync(node, "/user/tikv/kv"));
        foreach (var message in new ISystemMessage[] { new Terminate(), new Suspend() })
        {
            // The node closes the connection on which such a message arrives.
            using var other = new Stranger();
            other.Say(node, "/user/tikv/kv", message);
            Assert.Equal(before, await stranger.IdentifyAsync(node, "/user/tikv/kv"));
        }

        await cluster.AreMembersAsync(0);
        Assert.Equal("value", await cluster.RunAsync("raw", "get", "key"));
        Assert.DoesNotContain("starts again", cluster[0].Output, StringComparison.Ordinal);
    }

    /// <summary>
    /// Returns messages that would overflow the stack of a node that reads them with Akka's own serializers, or that
    /// follows the actor path in them.
    /// </summary>
    private static IEnumerable<object> Fatal()
    {
        var generics = string.Concat(Enumerable.Repeat("System.Collections.Generic.List`1[[", 12_000));
        for (var serializer = 0; serializer <= LastSerializer; serializer++)
            yield return new Stranger.Spoken(serializer, generics, []);
        yield return new Stranger.Spoken(
            Containers,
            "",
            Field(1, [.. Field(1, []), .. Number(2, 1), .. Field(3, Encoding.UTF8.GetBytes(generics))])
        );

        byte[] nested = [];
        for (var depth = 0; depth < 5_000; depth++)
            nested = Field(1, [.. Field(1, nested), .. Number(2, Containers)]);
        yield return new Stranger.Spoken(Containers, "", nested);

        yield return new Stranger.Spoken(
            Misc,
            "AR",
            Field(
                1,
                Encoding.UTF8.GetBytes(
                    "akka.tcp://tikv@nowhere:1/user" + string.Concat(Enumerable.Repeat("/a", 100_000))
                )
            )
        );

        // This path goes from a child to its parent and back, repeatedly.
        var steps = Enumerable.Repeat(
            (byte[])[.. Field(2, Number(1, 1)), .. Field(2, [.. Number(1, 2), .. Field(2, "tikv"u8)])],
            100_000
        );
        yield return new Stranger.Spoken(
            Containers,
            "",
            [.. Field(1, Number(2, 0)), .. steps.SelectMany(step => step)]
        );
    }

    /// <summary>Returns a node's address as Akka's protobuf message AddressData.</summary>
    private static byte[] AddressOf(string node)
    {
        var parts = node.Split(':');
        return
        [
            .. Field(1, "tikv"u8),
            .. Field(2, Encoding.UTF8.GetBytes(parts[0])),
            .. Number(3, int.Parse(parts[1])),
            .. Field(4, "akka.tcp"u8),
        ];
    }

    private static byte[] Field(int number, ReadOnlySpan<byte> bytes) =>
        Encoded(number, WireFormat.WireType.LengthDelimited, bytes.Length, bytes);

    private static byte[] Number(int number, int value) => Encoded(number, WireFormat.WireType.Varint, value, []);

    private static byte[] Encoded(int number, WireFormat.WireType type, int value, ReadOnlySpan<byte> rest)
    {
        using var stream = new MemoryStream();
        using (var output = new CodedOutputStream(stream, leaveOpen: true))
        {
            output.WriteTag(number, type);
            output.WriteInt32(value);
        }

        stream.Write(rest);
        return stream.ToArray();
    }
}
