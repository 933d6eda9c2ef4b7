using Akka.Configuration;
using TiKvActors.Node.Sessions;
using TiKvActors.Node.Sharding;

namespace TiKvActors.Hosting.Tests.Sessions;

public class SessionIdsTests
{
    [Fact]
    public void Session_near_a_key_is_in_the_shard_of_its_region()
    {
        var session = SessionIds.Near("ada"u8, "a-b");
        var shard = SessionIds.ShardOf(session)!;
        Assert.Equal($"{shard}-a-b", session);
        Assert.Equal("ada", RangeShardIds.StartOf(shard).ToStringUtf8());
        Assert.Equal(shard, SessionIds.ShardOf(SessionIds.Near("ada"u8, "other")));
        Assert.NotEqual(shard, SessionIds.ShardOf(SessionIds.Near([], "a-b")));
    }

    [Fact]
    public void Other_sessions_are_spread_over_a_few_shards()
    {
        var shards = Enumerable
            .Range(0, 10_000)
            .Select(i => SessionIds.ShardOf(SessionIds.OnAnyNode($"{i}"))!)
            .Distinct()
            .ToList();
        Assert.Equal(64, shards.Count);
        Assert.DoesNotContain(shards, RangeShardIds.IsShardId);
        Assert.Equal(SessionIds.OnAnyNode("ada"), SessionIds.OnAnyNode("ada"));
        Assert.NotEqual(
            SessionIds.ShardOf(SessionIds.OnAnyNode("ada")),
            SessionIds.ShardOf(SessionIds.OnAnyNode("ada", attempt: 1))
        );
    }

    [Theory]
    [InlineData("")]
    [InlineData("ada")]
    [InlineData("any1-ada")]
    [InlineData("any64-ada")]
    [InlineData("any07")]
    [InlineData("x00000061-ada")]
    public void Invalid_session_id_has_no_shard(string session) => Assert.Null(SessionIds.ShardOf(session));

    [Fact]
    public void Session_settings_have_defaults_and_refuse_invalid_values()
    {
        Assert.Equal(TimeSpan.FromSeconds(10), SessionSettings.Read(Config.Empty).OwnerLease);
        var wrong = Assert.Throws<ConfigurationException>(() =>
            SessionSettings.Read(ConfigurationFactory.ParseString("tikv.txn.owner-lease = 0s"))
        );
        Assert.Contains("tikv.txn.owner-lease", wrong.Message, StringComparison.Ordinal);
    }
}
