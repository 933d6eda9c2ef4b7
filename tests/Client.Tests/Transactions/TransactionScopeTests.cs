using System.Transactions;
using TiKvActors.Client.Locks;
using TiKvActors.Client.Tests.Tables;

namespace TiKvActors.Client.Tests.Transactions;

/// <summary>Tests that nothing of an application commits inside a scope, which could be abandoned afterwards.</summary>
public sealed class TransactionScopeTests : TableTestBase
{
    [Theory]
    [InlineData(TransactionScopeAsyncFlowOption.Enabled, false, false)]
    [InlineData(TransactionScopeAsyncFlowOption.Enabled, true, false)]
    [InlineData(TransactionScopeAsyncFlowOption.Enabled, false, true)]
    [InlineData(TransactionScopeAsyncFlowOption.Suppress, false, false)]
    public void Write_in_a_scope_is_refused_and_leaves_no_lock(
        TransactionScopeAsyncFlowOption flow,
        bool isPessimistic,
        bool isComplete
    ) =>
        Time.Run(async () =>
        {
            using (var scope = new TransactionScope(flow))
            {
                if (isComplete)
                    scope.Complete();
                var error = await Assert.ThrowsAsync<InvalidRequestException>(() =>
                    Client.RunAsync(
                        transaction => transaction.PutAsync("k", "v"),
                        new() { Pessimistic = isPessimistic }
                    )
                );
                Assert.Contains("TransactionScopeOption.Suppress", error.Message);
            }

            using var next = await Client.BeginAsync(new() { Pessimistic = true });
            Assert.Null(await next.LockAsync("k", wait: TimeSpan.Zero));
        });

    [Fact]
    public void Transaction_that_begins_or_commits_in_a_scope_is_refused() =>
        Time.Run(async () =>
        {
            using var before = await Client.BeginAsync();
            ITransaction within;
            using (new TransactionScope(TransactionScopeAsyncFlowOption.Enabled))
            {
                within = await Client.BeginAsync();
                await within.PutAsync("a", "");
                await before.PutAsync("b", "");
                await Assert.ThrowsAsync<InvalidRequestException>(() => before.CommitAsync());
            }

            await Assert.ThrowsAsync<InvalidRequestException>(() => within.CommitAsync());
            Assert.Equal(0, await Client.CountAsync(KeyRange.All));
        });

    [Fact]
    public void Reads_suppressed_writes_sequences_and_locks_work_in_a_scope() =>
        Time.Run(async () =>
        {
            var locks = new TikvLockProvider(await Cluster.ConnectAsync(), new() { TimeProvider = Time });
            using var scope = new TransactionScope(TransactionScopeAsyncFlowOption.Enabled);
            using (new TransactionScope(TransactionScopeOption.Suppress, TransactionScopeAsyncFlowOption.Enabled))
                await Client.RunAsync(transaction => transaction.PutAsync("k", "v"));

            Assert.Equal("v", (await Client.RunAsync(transaction => transaction.LockAsync("k"))).S());
            Assert.Equal(1, await new TikvSequence(Client, "numbers").NextAsync());
            await using var held = await locks.CreateLock("mutex").AcquireAsync();
            Assert.True(held.IsHeld);
        });
}
