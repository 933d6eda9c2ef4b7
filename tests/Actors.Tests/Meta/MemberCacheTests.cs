using Akka.Event;
using Google.Protobuf;
using TiKvActors.Actors.Meta;
using TiKvActors.Protocol;
using TiKvActors.Regions.Meta;

namespace TiKvActors.Actors.Tests.Meta;

public sealed class MemberCacheTests
{
    [Fact]
    public void Address_at_which_a_member_was_found_holds_until_the_table_names_a_new_one()
    {
        var cache = new MemberCache(Members("a", "b"), directory: "", NoLogger.Instance);
        Learn(1, "a", "b");
        Assert.True(cache.RecordAddress(1, "x"));
        Assert.False(cache.RecordAddress(1, "x"));
        Assert.False(cache.RecordAddress(3, "x"));
        Assert.Equal(Members("x", "b"), cache.Current.Members);
        Learn(2, "a", "c");
        Assert.Equal(Members("x", "c"), cache.Current.Members);
        Learn(3, "y", "c");
        Assert.Equal(Members("y", "c"), cache.Current.Members);

        void Learn(ulong revision, params string[] addresses) =>
            Assert.True(
                cache.Update(new MetaMemberBook { Revision = revision, Table = MemberTable.Of(Members(addresses)) })
            );
    }

    [Fact]
    public void Stored_table_that_knows_none_of_the_configured_members_is_ignored()
    {
        using var directory = new TemporaryDirectory();
        var book = new MetaMemberBook { Revision = 4, Table = MemberTable.Of(Members("a", "b")) };
        File.WriteAllBytes(directory.File("members"), book.ToByteArray());
        List<MetaMember> founder = [new() { Id = 101, Address = "x" }];
        Assert.Equal(
            Members("a", "b"),
            new MemberCache(Members("old"), directory.Path, NoLogger.Instance).Current.Members
        );
        Assert.Equal(founder, new MemberCache(founder, directory.Path, NoLogger.Instance).Current.Members);
    }

    private static List<MetaMember> Members(params string[] addresses) =>
        [.. addresses.Select((address, i) => new MetaMember { Id = (ulong)i + 1, Address = address })];
}
