using TiKvActors.Storage.Resources;
using Reservation = TiKvActors.Storage.Resources.ResponseQuota.Reservation;

namespace TiKvActors.Storage.Tests;

public sealed class ResponseQuotaTests
{
    private const long MiB = 1 << 20;
    private const long Limit = 170 * MiB;

    private readonly ResponseQuota _quota = new(Limit);

    [Fact]
    public void Unread_responses_of_one_user_leave_memory_for_another()
    {
        var hostile = _quota.OpenAccount("hostile");
        foreach (var bytes in new[] { 50 * MiB, 2 * MiB, MiB, 10_000 })
        {
            for (var keyspace = 0u; keyspace < 1000; keyspace++)
            {
                var unread = hostile.Open(keyspace, canWait: true)!;
                _ = unread.TryGrow(bytes) || unread.TryEnqueue();
            }
        }

        Assert.True(Open("shop").TryGrow(12 * MiB));
        Assert.All(Enumerable.Range(0, 100), _ => Assert.True(Open("shop").TryGrow(10_000)));
        hostile.Dispose();
        Assert.Equal(12 * MiB + 1_000_000, _quota.Bytes);
        Assert.Null(hostile.Open(0, canWait: true));
    }

    [Fact]
    public void User_who_waits_for_its_own_memory_blocks_no_other()
    {
        Assert.True(Open("hostile").TryGrow(40 * MiB));
        var waiter = Open("hostile");
        Assert.False(waiter.TryGrow(100 * MiB));
        Assert.True(waiter.TryEnqueue());

        Assert.True(Open("shop").TryGrow(80 * MiB));
    }

    /// <summary>Clients read without pause. In each step, a random client's response grows by a MiB.</summary>
    [Theory]
    [InlineData("shop", 100)]
    [InlineData("shop", 20)]
    [InlineData("blog", 100)]
    [InlineData("blog", 20)]
    public void Largest_response_finishes_among_many_that_grow_concurrently(string otherUser, int otherMiB)
    {
        var random = new Random(1);
        var clients = Enumerable
            .Range(0, 16)
            .Select(i => (i == 0 ? Read("shop", 102) : Read(otherUser, otherMiB)).GetEnumerator())
            .ToList();

        for (var step = 0; step < 400_000; step++)
        {
            clients[random.Next(clients.Count)].MoveNext();
            Assert.True(_quota.Bytes <= Limit);
        }

        Assert.All(clients, client => Assert.InRange(client.Current, 4, int.MaxValue));
    }

    /// <returns>After each step, the number of finished responses.</returns>
    private IEnumerable<int> Read(string user, int mebibytes)
    {
        for (var finished = 0; ; finished++)
        {
            using var reservation = Open(user);
            var size = 0;
            while (size < mebibytes)
            {
                size = reservation.TryGrow(MiB) ? size + 1 : 0;
                var waits = size == 0 && reservation.TryEnqueue();
                do yield return finished;
                while (waits && !reservation.TryDequeue());
            }
        }
    }

    private Reservation Open(string user) => _quota.OpenAccount(user).Open(keyspace: 0, canWait: true)!;
}
