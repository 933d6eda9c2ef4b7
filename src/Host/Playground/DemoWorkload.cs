using System.Diagnostics;
using System.Globalization;
using Akka.Configuration;
using TiKvActors.Client;

namespace TiKvActors.Host.Playground;

/// <summary>
/// The workload of <c>tkv playground --demo</c>. Raw requests go to a range of users that moves through all users and
/// then starts over. Transactions transfer money between a few accounts, and occasionally one of them keeps another
/// waiting for a lock.
/// </summary>
/// <param name="messages">
/// Receives a message when requests begin to fail, and when they succeed again. Called on any thread.
/// </param>
internal sealed class DemoWorkload(ITikvClient client, Action<string> messages)
{
    public const int Accounts = 20;
    public const int FirstBalance = 1000;

    private const int Users = 10_000;
    private const int HotUsers = 400;
    private const int HotUsersPerSecond = 50;

    /// <summary>
    /// Only every fourth user exists at the start. The workload adds the others, so regions keep splitting for minutes.
    /// </summary>
    private const int FirstUsersStep = 4;

    private const int ReadsPerBurst = 100;
    private const int WritesPerBurst = 40;
    private const int BlockedAccount = 7;

    /// <summary>Requests that are sent together share messages and syncs, which takes a fraction of the CPU.</summary>
    private static readonly TimeSpan _burstInterval = TimeSpan.FromMilliseconds(500);

    private static readonly TimeSpan _transferInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan _blockInterval = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan _blockTime = TimeSpan.FromSeconds(5);
    private static readonly TransactionOptions _pessimistic = new() { Pessimistic = true };

    private readonly Stopwatch _watch = Stopwatch.StartNew();
    private bool _hasFirstUsers;
    private int _failingLoads;

    /// <summary>The settings with which a few keys make many regions, and PD reacts within seconds.</summary>
    public static Config Settings { get; } =
        ConfigurationFactory.ParseString(
            """
            tikv {
              region.split-keys = 500
              store.pd-heartbeat-interval = 2s
              store.region-heartbeat-interval = 2s
              pd.store-disconnect-time = 6s
              pd.max-store-down-time = 30s
              gc.life-time = 2m
              gc.run-interval = 1m
            }
            """
        );

    public static string AccountKey(int number) => string.Create(CultureInfo.InvariantCulture, $"account:{number:D3}");

    /// <summary>Runs until it is cancelled. Requests that fail don't end it.</summary>
    public Task RunAsync(CancellationToken cancellation) =>
        Task.WhenAll(
            RepeatAsync(_burstInterval, VisitUsersAsync, cancellation),
            RepeatAsync(_transferInterval, c => TransferAsync(Random.Shared.Next(Accounts), c), cancellation),
            RepeatAsync(_blockInterval, BlockAsync, cancellation)
        );

    private async Task RepeatAsync(
        TimeSpan interval,
        Func<CancellationToken, Task> step,
        CancellationToken cancellation
    )
    {
        using var timer = new PeriodicTimer(interval);
        var isFailing = false;
        try
        {
            while (await timer.WaitForNextTickAsync(cancellation))
            {
                try
                {
                    await step(cancellation);
                    if (isFailing && Interlocked.Decrement(ref _failingLoads) == 0)
                        messages("demo: requests succeed again");
                    isFailing = false;
                }
                catch (TikvException e) when (!cancellation.IsCancellationRequested)
                {
                    if (!isFailing && Interlocked.Increment(ref _failingLoads) == 1)
                        messages($"demo: requests fail, and the load keeps trying: {e.Message}");
                    isFailing = true;
                }
            }
        }
        catch (Exception e)
            when (e is OperationCanceledException or TikvException && cancellation.IsCancellationRequested)
        {
            // The playground ends.
        }
    }

    private async Task VisitUsersAsync(CancellationToken cancellation)
    {
        if (!_hasFirstUsers)
        {
            var first = Enumerable.Range(0, Users / FirstUsersStep).Select(i => i * FirstUsersStep);
            await client.Raw.BatchPutAsync(
                [.. first.Select(n => new RawKeyValue(UserKey(n), Profile(n)))],
                null,
                cancellation
            );
            _hasFirstUsers = true;
        }

        var start = (long)(_watch.Elapsed.TotalSeconds * HotUsersPerSecond);
        int HotUser() => (int)((start + Random.Shared.Next(HotUsers)) % Users);
        await Task.WhenAll([
            .. Enumerable
                .Range(0, WritesPerBurst)
                .Select(_ => HotUser())
                .Select(n => client.Raw.PutAsync(UserKey(n), Profile(n), null, cancellation)),
            .. Enumerable.Range(0, ReadsPerBurst).Select(_ => client.Raw.GetAsync(UserKey(HotUser()), cancellation)),
        ]);
    }

    private static string UserKey(int number) => string.Create(CultureInfo.InvariantCulture, $"user:{number:D5}");

    private static string Profile(int number) =>
        string.Create(
            CultureInfo.InvariantCulture,
            $$"""{"name":"User {{number}}","email":"user{{number}}@example.com","seen":"{{DateTime.UtcNow:s}}Z"}"""
        );

    /// <summary>
    /// An account that doesn't exist yet has the first balance, and so has one that the user has filled with text.
    /// </summary>
    private static long BalanceOf(byte[]? value) =>
        value is not null && long.TryParse(value, CultureInfo.InvariantCulture, out var balance)
            ? balance
            : FirstBalance;

    /// <summary>Moves some money from an account to a random other one.</summary>
    private Task TransferAsync(int from, CancellationToken cancellation) =>
        client.Transactions.RunAsync(
            async transaction =>
            {
                TikvBytes[] keys = [AccountKey(from), AccountKey((from + Random.Shared.Next(1, Accounts)) % Accounts)];
                var balances = (await transaction.LockAsync(keys, null, cancellation)).Select(BalanceOf).ToList();
                var amount = Math.Min(balances[0], Random.Shared.Next(1, 100));
                await transaction.PutAsync(
                    keys[0],
                    (balances[0] - amount).ToString(CultureInfo.InvariantCulture),
                    cancellation
                );
                await transaction.PutAsync(
                    keys[1],
                    (balances[1] + amount).ToString(CultureInfo.InvariantCulture),
                    cancellation
                );
            },
            _pessimistic,
            cancellation
        );

    /// <summary>
    /// Holds the lock of an account for a while, as a slow application would, while a transfer waits for it.
    /// </summary>
    private async Task BlockAsync(CancellationToken cancellation)
    {
        await using var blocker = await client.Transactions.BeginAsync(_pessimistic, cancellation);
        await blocker.LockAsync(AccountKey(BlockedAccount), null, cancellation);
        await Task.WhenAll(TransferAsync(BlockedAccount, cancellation), ReleaseLaterAsync());

        async Task ReleaseLaterAsync()
        {
            await Task.Delay(_blockTime, cancellation);
            blocker.RollBack();
        }
    }
}
