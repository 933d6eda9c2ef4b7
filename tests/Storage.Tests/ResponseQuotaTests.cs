using TiKvActors.Storage.Resources;
using Reservation = TiKvActors.Storage.Resources.ResponseQuota.Reservation;

namespace TiKvActors.Storage.Tests;

public sealed class ResponseQuotaTests
{
    private const long MiB = 1 << 20;
    private const long Limit = 170 * MiB;

    private readonly VirtualTime _time = new();
    private readonly ResponseQuota _quota;

    public ResponseQuotaTests() => _quota = new(Limit) { Time = _time };

    [Fact]
    public void Stalled_call_of_a_trusted_client_leaves_memory_for_its_keyspace()
    {
        var stalled = _quota.OpenAccount();
        for (var i = 0; i < 1000; i++)
            stalled.Open(keyspace: 0, canWait: false)!.TryGrow(MiB / 2);

        Assert.True(_quota.OpenAccount().Open(keyspace: 0, canWait: false)!.TryGrow(8 * MiB));
    }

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

    [Theory]
    [InlineData(25)]
    [InlineData(40)]
    public void User_who_waits_for_its_own_memory_blocks_no_other(int heldMiB)
    {
        Assert.True(Open("hostile").TryGrow(heldMiB * MiB));
        Assert.True(Open("blog").TryGrow(5 * MiB));
        var waiter = Open("hostile");
        Assert.False(waiter.TryGrow(100 * MiB));
        Assert.True(waiter.TryEnqueue());

        Assert.True(Open("shop").TryGrow(80 * MiB));
    }

    [Fact]
    public void Waiter_evicts_only_the_oldest_unread_call_of_a_larger_user()
    {
        var oldest = LeaveUnread("hostile", 60);
        var younger = LeaveUnread("hostile", 60);
        var smaller = LeaveUnread("blog", 10);
        var waiter = Enqueue("shop", 40);
        Assert.False(waiter.TryDequeue());
        Assert.False(oldest.Evicted.IsCancellationRequested);

        _time.Pass(TimeSpan.FromSeconds(3));
        Assert.False(waiter.TryDequeue());
        Assert.False(waiter.TryDequeue());

        Assert.Equal([oldest], new[] { oldest, younger, smaller }.Where(call => call.Evicted.IsCancellationRequested));
        oldest.Dispose();
        Assert.True(waiter.TryDequeue());
    }

    [Fact]
    public void Waiter_that_cannot_be_served_evicts_no_smaller_user_and_soon_stops_blocking()
    {
        var slow = LeaveUnread("blog", 50);
        var hostile = Enqueue("hostile", 100);
        var waiter = Enqueue("shop", 30);

        _time.Pass(TimeSpan.FromSeconds(5));

        Assert.False(hostile.TryDequeue());
        Assert.False(slow.Evicted.IsCancellationRequested);
        Assert.True(waiter.TryDequeue());
    }

    [Fact]
    public void Waiter_accepts_less_than_twice_its_size()
    {
        LeaveUnread("blog", 35);
        var brief = LeaveUnread("blog", 80);
        var waiter = Enqueue("shop", 52);
        brief.Dispose();

        _time.Pass(TimeSpan.FromSeconds(1));

        Assert.True(waiter.TryDequeue());
        Assert.True(waiter.TryGrow(55 * MiB));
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
            _time.Pass(TimeSpan.FromMicroseconds(500));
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

    private ResponseQuota.Account LeaveUnread(string user, int mebibytes)
    {
        var account = _quota.OpenAccount(user);
        var reservation = account.Open(keyspace: 0, canWait: true)!;
        Assert.True(reservation.TryGrow(mebibytes * MiB));
        reservation.Complete();
        return account;
    }

    private Reservation Enqueue(string user, int mebibytes)
    {
        var reservation = Open(user);
        Assert.False(reservation.TryGrow(mebibytes * MiB));
        Assert.True(reservation.TryEnqueue());
        return reservation;
    }

    private Reservation Open(string user) => _quota.OpenAccount(user).Open(keyspace: 0, canWait: true)!;
}
