using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Stress.Check;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Reads some registers and lists, and writes unique values to some of them. The values that are read show in which
/// order transactions took effect, and <see cref="IsolationChecker"/> checks whether snapshot isolation allows it. Some
/// transactions lock keys that they only read, some write without reading.
/// </summary>
internal sealed class HistoryClient(StoreCluster cluster, int number)
    : TransactionClient(cluster, $"history client {number}")
{
    private const string List = "4",
        Register = "5";

    // On both sides of the raw keys, like the bank's accounts.
    private static readonly ByteString[] Keys =
    [
        .. new[] { $"j{List}", $"j{Register}", $"s{List}", $"s{Register}" }.Select(ByteString.CopyFromUtf8),
    ];

    private int _written;

    protected override async Task AuditAsync(ulong timestamp)
    {
        if (await ReadAsync(timestamp, Keys, isPessimistic: false) is (_, { } found))
            Record(
                timestamp,
                HistoryOutcome.Ok,
                [.. Keys.Zip(found, (key, value) => Read(key, value, isLocked: false))],
                []
            );
        await GetLatestAsync(World.Pick(Keys));
    }

    /// <summary>Gets a key without a timestamp. A real client would use a snapshot if the key is locked.</summary>
    private async Task GetLatestAsync(ByteString key)
    {
        var began = Cluster.Pd.NextTimestamp(1);
        var get = new GetRequest
        {
            Context = new Context { IsolationLevel = IsolationLevel.RccheckTs },
            Key = key,
            Version = ulong.MaxValue,
        };
        var caller = new TxnCaller(Cluster, $"history client {number}");
        if (await caller.TryAsync<GetResponse>(RegionKeys.FromTxnKey(key), _ => get, 2) is not { Error: null } found)
            return;
        var value = found.NotFound ? null : found.Value.ToStringUtf8();
        Record(began, HistoryOutcome.Ok, [Read(key, value, isLocked: false)], []);
    }

    protected override async Task TransactAsync()
    {
        var keys = Keys.ToArray();
        World.Random.Shuffle(keys);
        keys = keys[..World.Random.Next(1, keys.Length + 1)];
        // Write skew occurs between transactions that read more keys than they write, without locks. So often only one
        // key is changed.
        var changed = keys[..World.Pick([1, World.Random.Next(1, keys.Length + 1)])];
        var isPessimistic = Prefers(0.4);
        var isLocked = isPessimistic || World.Chance(0.1);
        // A lock request returns the value of its key. A transaction that appends to a list has to know the value.
        ByteString[] read =
        [
            .. keys.Where(k => isPessimistic || IsList(k) || !changed.Contains(k) || World.Chance(0.7)),
        ];
        var start = await TimestampAsync();
        if (await ReadAsync(start, read, isPessimistic) is not var (forUpdate, found))
            return;

        var writes = new List<TxnWrite>();
        var mutations = new List<Mutation>();
        foreach (var key in changed)
        {
            var value = $"{number}.{++_written}";
            writes.Add(new TxnWrite(key.ToStringUtf8(), value));
            mutations.Add(Put(key, IsList(key) ? $"{found[Array.IndexOf(read, key)]} {value}".TrimStart() : value));
        }

        if (isLocked)
            mutations.AddRange(keys.Except(changed).Select(key => new Mutation { Op = Op.Lock, Key = key }));
        var outcome = await CommitAsync(start, mutations, forUpdate);
        Record(start, outcome, [.. read.Zip(found, (key, value) => Read(key, value, isLocked))], writes);
        await GetLatestAsync(changed[^1]);
    }

    /// <summary>
    /// Records a transaction for the checker. PD's timestamps serve as its clock: a snapshot must contain every commit
    /// that was acknowledged before the snapshot's timestamp was issued.
    /// </summary>
    private void Record(
        ulong start,
        HistoryOutcome outcome,
        IReadOnlyList<TxnRead> reads,
        IReadOnlyList<TxnWrite> writes
    )
    {
        World.Coverage.Count($"history: {(writes.Count == 0 ? "only read" : outcome)}");
        Cluster.Transactions.Add(
            new CheckedTransaction($"{number}@{start}", outcome, reads, writes)
            {
                Began = (long)start,
                Ended = outcome == HistoryOutcome.Ok ? (long)Cluster.Pd.NextTimestamp(1) : RegisterOperation.Never,
            }
        );
    }

    private static bool IsList(ByteString key) => key.ToStringUtf8().EndsWith(List, StringComparison.Ordinal);

    private static TxnRead Read(ByteString key, string? value, bool isLocked) =>
        new(key.ToStringUtf8(), value?.Split(' ') ?? [], isLocked);
}
