using Akka.Event;
using Google.Protobuf;
using TiKvActors.Actors.Meta;
using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Tests.Meta;

public sealed class MemberCacheTests
{
    [Fact]
    public void Address_at_which_a_member_was_found_holds_until_the_table_names_a_new_one()
    {
        var cache = new MemberCache(directory: "", NoLogger.Instance);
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
                cache.Update(
                    new MetaMemberList { Revision = revision, Table = MemberTableRules.Of(Members(addresses)) }
                )
            );
    }

    [Fact]
    public void Stored_table_yields_only_to_a_newer_one_or_to_that_of_another_group()
    {
        using var directory = new TemporaryDirectory();
        var memberList = new MetaMemberList { Revision = 4, Table = MemberTableRules.Of(Members("a", "b")) };
        File.WriteAllBytes(directory.File("members"), memberList.ToByteArray());
        var stored = new MemberCache(directory.Path, NoLogger.Instance).Current.MemberList;
        var cache = new MemberCache(directory: "", NoLogger.Instance);
        var first = new MetaMemberList { Table = MemberTableRules.Of(Members("x")) };

        Assert.True(cache.Update(stored));
        Assert.False(cache.Update(first));
        Assert.Equal(Members("a", "b"), cache.Current.Members);
        Assert.True(cache.Update(first, replaces: true));
        Assert.Equal(Members("x"), cache.Current.Members);
    }

    private static List<MetaMember> Members(params string[] addresses) =>
        [.. addresses.Select((address, i) => new MetaMember { Id = (ulong)i + 1, Address = address })];
}
