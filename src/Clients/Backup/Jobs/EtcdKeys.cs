using Google.Protobuf;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Client;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Etcdserverpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Mvccpb;

namespace TiKvActors.Backup.Jobs;

/// <summary>Saves and restores the keys of etcd's API. PD's quota limits them to a few megabytes.</summary>
internal sealed class EtcdKeys(BulkClient cluster)
{
    /// <summary>etcd's limit for the operations of a transaction.</summary>
    private const int BatchKeys = 128;

    /// <summary>Leaves room in a request of 1.5 MiB.</summary>
    private const int BatchBytes = 1 << 20;

    private const int MaxNamedKeys = 10;

    /// <summary>A range with this key as both bounds has all keys.</summary>
    private static readonly ByteString _unbounded = ByteString.CopyFrom(0);

    /// <summary>Returns the keys that outlive their clients, at one revision. TiDB creates its own again.</summary>
    public async Task<List<SavedEtcdKey>> ReadAsync(CancellationToken cancellation) =>
        [
            .. (await ReadAllAsync(cancellation))
                .Where(pair => pair.Lease == 0 && !IsOfTidb(pair.Key.Span))
                .Select(pair => new SavedEtcdKey(pair.Key, pair.Value)),
        ];

    /// <summary>Adds the keys that the cluster lacks, and names those that have other values there.</summary>
    public async Task RestoreAsync(
        IReadOnlyList<SavedEtcdKey> saved,
        Action<string>? notice,
        CancellationToken cancellation
    )
    {
        Dictionary<ByteString, ByteString> present;
        try
        {
            do
            {
                present = (await ReadAllAsync(cancellation)).ToDictionary(pair => pair.Key, pair => pair.Value);
            } while (!await TryAddAsync(saved.Where(pair => !present.ContainsKey(pair.Key)), cancellation));
        }
        catch (TikvException e)
        {
            throw new BackupException(
                $"cannot restore etcd's keys: {e.Message}. If they lack space, raise tikv.pd.etcd.quota",
                e
            );
        }

        var different = saved.Where(pair => present.GetValueOrDefault(pair.Key, pair.Value) != pair.Value).ToList();
        notice?.Invoke($"restored {Plurals.Count(saved.Count - different.Count, "key")} of etcd's API");
        if (different.Count > 0)
            notice?.Invoke(
                $"skipped {Plurals.Count(different.Count, "key")} of etcd's API with other values in the cluster: "
                    + string.Join(", ", different.Take(MaxNamedKeys).Select(pair => KeyText.Brief(pair.Key.Span)))
            );
    }

    /// <summary>A TiDB in a keyspace puts the second prefix before its keys.</summary>
    private static bool IsOfTidb(ReadOnlySpan<byte> key) =>
        key.StartsWith("/tidb/"u8) || key.StartsWith("/keyspaces/tidb/"u8);

    private async Task<IEnumerable<KeyValue>> ReadAllAsync(CancellationToken cancellation) =>
        (await AskAsync<RangeResponse>(new RangeRequest { Key = _unbounded, RangeEnd = _unbounded }, cancellation)).Kvs;

    /// <returns>False if one of the keys exists by now.</returns>
    private async Task<bool> TryAddAsync(IEnumerable<SavedEtcdKey> missing, CancellationToken cancellation)
    {
        var batch = new TxnRequest();
        foreach (var (key, value) in missing)
        {
            var put = new PutRequest { Key = key, Value = value };
            var bytes = (2 * key.Length) + value.Length;
            // A comparison repeats the key, which could make the request of a large pair exceed the size limit.
            if (bytes > BatchBytes)
            {
                await AskAsync<PutResponse>(put, cancellation);
                continue;
            }

            if (batch.Success.Count == BatchKeys || batch.CalculateSize() + bytes > BatchBytes)
            {
                if (!(await AskAsync<TxnResponse>(batch, cancellation)).Succeeded)
                    return false;
                batch = new TxnRequest();
            }

            batch.Compare.Add(new Compare { Key = key, Target = Compare.Types.CompareTarget.Create });
            batch.Success.Add(new RequestOp { RequestPut = put });
        }

        return (await AskAsync<TxnResponse>(batch, cancellation)).Succeeded;
    }

    private Task<T> AskAsync<T>(IMessage request, CancellationToken cancellation)
        where T : class, IMessage =>
        cluster.Connection.Nodes.AskAsync<T>(
            cluster.Start("a call of etcd's API", cancellation),
            request,
            cluster.Connection.Environment.Options.SlowAttemptTimeout
        );
}
