using System.Globalization;
using Akka.Actor;
using Akka.Configuration;
using Google.Protobuf;
using TiKvActors.Actors.Serialization;
using TiKvActors.Client;
using TiKvActors.Protocol;
using Kind = TiKvActors.Protocol.TxnSessionError.Types.Kind;

namespace TiKvActors.Hosting.Tests.Sessions;

/// <summary>
/// Transfers money by messages to random nodes. Some owners don't wait for the response to their commit, and one node
/// is killed. In the end, the balance of every account must match the outcomes that the owners were told.
/// </summary>
[Trait("Tier", "Full")]
public sealed class SessionBankTests(ITestOutputHelper print)
{
    private const int Accounts = 30;
    private const int Clerks = 8;
    private const int Transfers = 150;

    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(3);

    private readonly long[] _told = new long[Accounts];
    private volatile ICanTell[] _routers = [];
    private int _committed;
    private int _asked;

    [Fact]
    public async Task Every_account_has_the_balance_that_its_owners_were_told()
    {
        await using var cluster = new ServerCluster(3, print) { Settings = "--set tikv.txn.owner-lease=3s" };
        await cluster.StartAsync(0, 1, 2);
        await cluster.AreMembersAsync(0, 1, 2);
        await using var tikv = await TikvClient.ConnectAsync(cluster.Endpoints);
        var client = tikv.Transactions;
        var system = ActorSystem.Create(
            "bank",
            ConfigurationFactory
                .ParseString(
                    """
                    akka { loglevel = ERROR, actor.provider = remote, remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0 } }
                    """
                )
                .WithFallback(RemotingDefaults.Reference())
        );
        try
        {
            _routers =
            [
                .. Enumerable
                    .Range(0, 3)
                    .Select(n => system.ActorSelection($"akka.tcp://tikv@{cluster.AddressOf(n)}/user/tikv/txn")),
            ];
            await client.RunAsync(async opening =>
            {
                for (var account = 0; account < Accounts; account++)
                    await opening.PutAsync(Key(account).ToByteArray(), new byte[sizeof(long)]);
            });
            using var closing = new CancellationTokenSource();
            var clerks = Enumerable.Range(0, Clerks).Select(n => WorkAsync(new Random(n), closing.Token)).ToList();
            await HaveCommittedAsync(Transfers);
            await cluster[1].KillAsync();
            _routers = [_routers[0], _routers[2]];
            await HaveCommittedAsync(_committed + Transfers);
            await closing.CancelAsync();
            await Task.WhenAll(clerks);
            print.WriteLine($"{_committed} transfers committed; of {_asked} the outcome was asked for");

            var end = await client.SnapshotAsync();
            var balances = await end.BatchGetAsync([
                .. Enumerable.Range(0, Accounts).Select(a => (TikvBytes)Key(a).ToByteArray()),
            ]);
            Assert.Equal(_told, balances.Select(balance => BitConverter.ToInt64(balance)));
            Assert.True(_asked > 0);
        }
        finally
        {
            await system.Terminate();
        }
    }

    private Task HaveCommittedAsync(int count) =>
        Eventually.TrueAsync(
            () => Volatile.Read(ref _committed) >= count,
            () => $"{count} transfers are committed, there are {_committed}"
        );

    private async Task WorkAsync(Random random, CancellationToken closing)
    {
        while (!closing.IsCancellationRequested)
        {
            var from = random.Next(Accounts - 1);
            var amount = random.Next(1, 100);
            var to = random.Next(from + 1, Accounts);
            if (!await TransferAsync(random, from, to, amount))
                continue;
            Interlocked.Add(ref _told[from], -amount);
            Interlocked.Add(ref _told[to], amount);
            Interlocked.Increment(ref _committed);
        }
    }

    /// <returns>Whether the transfer was committed.</returns>
    private async Task<bool> TransferAsync(Random random, int from, int to, long amount)
    {
        var query = new TxnOutcomeRequest();
        try
        {
            var begun = await AskAsync<TxnBeginResponse>(
                random,
                new TxnBeginRequest { Pessimistic = random.Next(2) == 0 },
                _timeout
            );
            var read = await AskAsync<TxnLockResponse>(
                random,
                new TxnLockRequest { Session = begun.Session, Keys = { Key(from), Key(to) } },
                _timeout
            );
            if (read.Error is not null)
                return false;
            var put = await AskAsync<TxnPutResponse>(
                random,
                new TxnPutRequest
                {
                    Session = begun.Session,
                    Values = { Changed(read.Values[0], -amount), Changed(read.Values[1], amount) },
                },
                _timeout
            );
            if (put.Error is not null)
                return false;
            query.StartTimestamp = put.StartTimestamp;
            query.PrimaryKey = put.PrimaryKey;
            var timeout = random.Next(8) == 0 ? TimeSpan.FromMilliseconds(random.Next(1, 10)) : _timeout;
            var commit = await AskAsync<TxnCommitResponse>(
                random,
                new TxnCommitRequest { Session = begun.Session, Writes = 2 },
                timeout
            );
            if (commit.Error is not { Kind: Kind.Undetermined })
                return commit.Error is null;
        }
        catch (AskTimeoutException) when (query.PrimaryKey.IsEmpty)
        {
            return false;
        }
        catch (AskTimeoutException)
        {
            // The transfer may have been committed or not, so ask for its outcome.
        }

        Interlocked.Increment(ref _asked);
        var outcome = await Eventually.NotNullAsync(
            () => TryAskAsync(random, query),
            $"the outcome of {query.StartTimestamp} is told"
        );
        return outcome.CommitTimestamp > 0;
    }

    private async Task<TxnOutcomeResponse?> TryAskAsync(Random random, TxnOutcomeRequest query)
    {
        try
        {
            return await AskAsync<TxnOutcomeResponse>(random, query, _timeout) is { Error: null } outcome
                ? outcome
                : null;
        }
        catch (AskTimeoutException)
        {
            return null;
        }
    }

    /// <summary>Sends a request to a random running node, and returns its response.</summary>
    private Task<T> AskAsync<T>(Random random, IMessage request, TimeSpan timeout)
    {
        var routers = _routers;
        return routers[random.Next(routers.Length)].Ask<T>(request, timeout);
    }

    private static TxnValue Changed(TxnValue account, long by) =>
        new()
        {
            Key = account.Key,
            Value = ByteString.CopyFrom(BitConverter.GetBytes(BitConverter.ToInt64(account.Value.Span) + by)),
        };

    private static ByteString Key(int account) =>
        ByteString.CopyFromUtf8(string.Create(CultureInfo.InvariantCulture, $"bank:{account:d2}"));
}
