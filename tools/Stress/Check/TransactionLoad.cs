using System.Globalization;
using System.Text.Json;
using TiKvActors.Client;

namespace TiKvActors.Stress.Check;

/// <summary>
/// Runs the transactions of one client process of <c>tkv stress check --workload txn</c>. Some move money between a few
/// accounts; half of these are pessimistic, and some of the optimistic ones lock what they read. Others add up all
/// accounts; some of these read the past, or from any replica. In between run gets without a timestamp, and the
/// transactions of <see cref="RotaLoad"/>.
/// </summary>
internal sealed class TransactionLoad(LoadOptions load, HistoryWriter history)
{
    private const int MaxPauseMilliseconds = 20;
    private const int MaxAccounts = 4;

    /// <summary>The length of some values: too long for the commit record, so they are stored separately.</summary>
    private const int LongValue = 300;

    /// <inheritdoc cref="CheckLoad.RunAsync"/>
    public async Task RunAsync(Action connected, CancellationToken stop)
    {
        await using var tikv = await CheckLoad.ConnectAsync(load.Endpoints, load.Client);
        var client = tikv.Transactions;
        connected();
        await Task.WhenAll(
            Enumerable
                .Range(1, load.Clients)
                .Select(number => Task.Run(() => WorkerOf(client, number).RunAsync(stop), CancellationToken.None))
        );
        await CheckLoad.TolerateAsync(() => WorkerOf(client, 0).AuditAsync(TimeSpan.Zero));
    }

    private Worker WorkerOf(ITransactionClient client, int number) =>
        new(client, new CallRecorder(history, number), load.RandomOf(number), load.Keys, load.PrefixOf(number));

    private sealed class Worker(
        ITransactionClient client,
        CallRecorder recorder,
        Random random,
        int keys,
        string valuePrefix
    )
    {
        private int _lastValue;

        public async Task RunAsync(CancellationToken stop)
        {
            var rota = new RotaLoad(recorder, random, keys, NewId);
            while (!stop.IsCancellationRequested)
            {
                await CheckLoad.TolerateAsync(() =>
                    random.Next(21) switch
                    {
                        0 => AuditAsync(TimeSpan.Zero),
                        1 => AuditAsync(TimeSpan.FromMilliseconds(random.Next(1, 5_000))),
                        < 6 => rota.RunAsync(client),
                        6 => rota.ClaimAsync(client),
                        < 10 => rota.TakeDeskAsync(client),
                        < 15 => TransferAsync(),
                        _ => GetAsync(),
                    }
                );
                await Task.Delay(random.Next(MaxPauseMilliseconds), CancellationToken.None);
            }
        }

        /// <param name="age">
        /// The age of the snapshot. One that reads the past may miss what was committed before the read.
        /// </param>
        public Task AuditAsync(TimeSpan age)
        {
            TikvBytes[] all = [.. Enumerable.Range(0, keys).Select(k => (TikvBytes)CheckLoad.Key(k))];
            var replicas = new SnapshotOptions { ReplicaRead = (ReplicaRead)random.Next(3) };
            return recorder.RunAsync(
                HistoryKind.Transaction,
                json =>
                {
                    json.WriteNumber("began", age == TimeSpan.Zero ? HistoryWriter.Now : 0);
                    HistoryWriter.WriteTexts(json, "keys", all.Select(k => k.ToArray()));
                },
                async () =>
                {
                    using var snapshot =
                        age == TimeSpan.Zero
                            ? await client.SnapshotAsync(replicas)
                            : await client.StaleSnapshotAsync(age);
                    return await snapshot.BatchGetAsync(all);
                },
                (json, values) => HistoryWriter.WriteTexts(json, "values", values)
            );
        }

        private async Task GetAsync()
        {
            var key = (TikvBytes)CheckLoad.Key(random.Next(keys));
            await recorder.RunAsync(
                HistoryKind.Transaction,
                json =>
                {
                    json.WriteNumber("began", HistoryWriter.Now);
                    HistoryWriter.WriteTexts(json, "keys", [key.ToArray()]);
                },
                () => client.GetAsync(key),
                (json, value) => HistoryWriter.WriteTexts(json, "values", [value])
            );
        }

        private async Task TransferAsync()
        {
            var accounts = Enumerable
                .Range(0, 1 + random.Next(MaxAccounts))
                .Select(_ => random.Next(keys))
                .Distinct()
                .Select(k => (TikvBytes)CheckLoad.Key(k))
                .ToArray();
            var isPessimistic = random.Next(2) == 0;
            var isLocked = isPessimistic || random.Next(3) == 0;
            var isolation = random.Next(2) == 0 ? TransactionIsolation.Snapshot : TransactionIsolation.Serializable;
            var began = HistoryWriter.Now;
            await using var transaction = await client.BeginAsync(
                new TransactionOptions { Pessimistic = isPessimistic, Isolation = isolation }
            );
            var found = isLocked ? await transaction.LockAsync(accounts) : await transaction.BatchGetAsync(accounts);

            var written = new byte[]?[accounts.Length];
            var changed = 1 + random.Next(accounts.Length);
            var amount = changed == 1 ? 0 : random.Next(1, 10);
            for (var i = 0; i < changed; i++)
            {
                var payment = i switch
                {
                    0 => -amount,
                    1 => amount,
                    _ => 0,
                };
                written[i] = Accounts.ValueOf(Accounts.BalanceOf(found[i]) + payment, NewId());
                await transaction.PutAsync(accounts[i], written[i]!);
            }

            void Describe(Utf8JsonWriter json)
            {
                json.WriteNumber("began", began);
                json.WriteBoolean("locked", isLocked);
                HistoryWriter.WriteTexts(json, "keys", accounts.Select(k => k.ToArray()));
                HistoryWriter.WriteTexts(json, "values", found);
                HistoryWriter.WriteTexts(json, "written", written);
            }

            // The written values are recorded before any other transaction can find them.
            await recorder.RunAsync(HistoryKind.Transaction, Describe, () => transaction.CommitAsync());
        }

        private string NewId()
        {
            var id = string.Create(CultureInfo.InvariantCulture, $"{valuePrefix}{++_lastValue}");
            return random.Next(16) == 0 ? id.PadRight(LongValue, '.') : id;
        }
    }
}
