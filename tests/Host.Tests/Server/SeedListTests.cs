using TiKvActors.Host.Server;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Tests.Server;

public class SeedListTests
{
    [Theory]
    [InlineData("a:1,b:1,c:1", "1@a:1 2@b:1 3@c:1")]
    [InlineData("b:1,a:1,c:1", "1@a:1 2@b:1 3@c:1")]
    [InlineData("10.0.0.10:2551,10.0.0.9:2551", "1@10.0.0.9:2551 2@10.0.0.10:2551")]
    [InlineData("akka.tcp://tikv@b:1,a:1", "1@a:1 2@b:1")]
    [InlineData("localhost:2552,127.0.0.1:2551", "1@127.0.0.1:2551 2@127.0.0.1:2552")]
    [InlineData("fd00::2:2551,[FD00:0::1]:2551", "1@[fd00::1]:2551 2@[fd00::2]:2551")]
    [InlineData("B:1,a:1", "1@a:1 2@b:1")]
    [InlineData("7@a:1,3@b:1", "7@a:1 3@b:1")]
    public void Seeds_get_the_same_ids_in_any_order(string seeds, string members) =>
        Assert.Equal(members, Number(seeds, "127.0.0.1"));

    [Fact]
    public void Seed_at_the_loopback_address_gets_the_host_name_of_the_node() =>
        Assert.Equal("1@localhost:2551 2@localhost:2552", Number("127.0.0.1:2551,localhost:2552", "localhost"));

    [Theory]
    [InlineData("a:1,b:1,c:1", "1@b:1 2@a:1 3@c:1")]
    [InlineData("c:1,d:1,b:1", "1@b:1 2@d:1 3@c:1")]
    [InlineData("z:1,y:1,x:1", "1@z:1 2@y:1 3@x:1")]
    [InlineData("a:1,b:1,c:1,d:1", "1@b:1 2@a:1 3@c:1 4@d:1")]
    public void Founders_keep_their_ids(string seeds, string members) =>
        Assert.Equal(members, Number(seeds, "b", "b:1", "a:1", "c:1"));

    [Theory]
    [InlineData("1@a:1,b:1")]
    [InlineData("a")]
    [InlineData("fd00::1")]
    [InlineData("0@a:1")]
    [InlineData("x@a:1")]
    [InlineData("a:65536")]
    public void Invalid_seed_is_refused(string seeds) =>
        Assert.Equal(ExitCode.BadUsage, Assert.Throws<CommandException>(() => Number(seeds, "a")).ExitCode);

    private static string Number(string seeds, string host, params string[] founders) =>
        string.Join(
            ' ',
            SeedList.Number(
                seeds.Split(','),
                host,
                [.. founders.Select((address, i) => new MetaMember { Id = (ulong)i + 1, Address = address })]
            )
        );
}
