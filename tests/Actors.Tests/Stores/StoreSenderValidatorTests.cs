using Akka.Actor;
using TiKvActors.Actors.Regions;

namespace TiKvActors.Actors.Tests.Stores;

public sealed class StoreSenderValidatorTests
{
    private static readonly Address Registered = new("akka.tcp", "tikv", "a", 1);
    private static readonly Address Elsewhere = new("akka.tcp", "tikv", "b", 1);
    private readonly StoreSenderValidator _senders = new(TimeSpan.FromSeconds(2));

    [Fact]
    public void Second_process_does_not_count_while_the_store_is_heard_from_its_registered_address()
    {
        for (var second = 0; second < 10; second++)
        {
            Assert.True(Accepts(Registered, second));
            Assert.False(Accepts(Elsewhere, second + 0.5));
        }

        Assert.True(Accepts(Elsewhere, 11));
        Assert.True(Accepts(Registered, 11.5));
        Assert.False(Accepts(Elsewhere, 12));
    }

    [Fact]
    public void Store_that_was_registered_elsewhere_counts_there_immediately()
    {
        Assert.True(Accepts(Registered, 0));
        Assert.True(_senders.Accepts(3, Elsewhere, "b:1", TimeSpan.FromSeconds(0.1)));
        Assert.False(_senders.Accepts(3, Registered, "b:1", TimeSpan.FromSeconds(0.2)));
    }

    [Fact]
    public void Store_whose_address_is_not_known_yet_counts_from_anywhere()
    {
        Assert.True(_senders.Accepts(3, Registered, null, TimeSpan.Zero));
        Assert.True(_senders.Accepts(3, Elsewhere, null, TimeSpan.Zero));
    }

    private bool Accepts(Address from, double second) => _senders.Accepts(3, from, "a:1", TimeSpan.FromSeconds(second));
}
