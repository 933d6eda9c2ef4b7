using Akka.Event;
using TiKvActors.Actors.Meta;
using TiKvActors.Meta;
using TiKvActors.Protocol;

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
            Assert.True(cache.Update(new MetaMemberBook { Revision = revision, Table = MemberTable.Of(Members(addresses)) }));
    }

    private static List<MetaMember> Members(params string[] addresses) =>
        [.. addresses.Select((address, i) => new MetaMember { Id = (ulong)i + 1, Address = address })];
}
