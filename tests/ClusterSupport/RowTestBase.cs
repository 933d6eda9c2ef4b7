using Google.Protobuf;
using TiKvActors.Backup;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.ClusterSupport;

/// <summary>Gives tests of backups and watches some rows, and ways to write and read them.</summary>
public abstract class RowTestBase
{
    /// <summary>
    /// Rows with short and long values, which transactions store differently. The golden backups have them, too.
    /// </summary>
    protected static IReadOnlyList<(string Key, string Value)> Rows { get; } =
    [.. Enumerable.Range(0, 200).Select(i => ($"k{i:000}", $"value {i}".PadRight(i % 2 * 300, '.')))];

    protected static IAsyncEnumerable<RawKeyValue> RowsToLoad =>
        Rows.Select(r => new RawKeyValue(r.Key, r.Value)).ToAsyncEnumerable();

    protected static async Task FillAsync(TikvClient client, KeyKinds kinds = KeyKinds.All)
    {
        if (kinds.HasFlag(KeyKinds.Raw))
            await client.Raw.BatchPutAsync(await RowsToLoad.ToListAsync());
        if (kinds.HasFlag(KeyKinds.Transactional))
            await CommitAsync(client, Rows.Select(row => (row.Key, (string?)row.Value)));
    }

    /// <param name="changes">A null value deletes its key.</param>
    protected static Task CommitAsync(TikvClient client, params IEnumerable<(string Key, string? Value)> changes) =>
        client.Transactions.RunAsync(async transaction =>
        {
            foreach (var (key, value) in changes)
                await (value is null ? transaction.DeleteAsync(key) : transaction.PutAsync(key, value));
        });

    protected static async Task<List<(string Key, string Value)>> ScanAsync(IKeyReader reader) =>
        await reader.ScanAsync("", "").Select(pair => (pair.KeyString, pair.ValueString)).ToListAsync();

    protected static Task<List<(string Key, string Value)>> ScanTransactionalAsync(TikvClient client) =>
        client.Transactions.RunAsync(transaction => ScanAsync(transaction));

    /// <summary>Checks that both the raw and the transactional keys are exactly these.</summary>
    protected static async Task AssertRowsAsync(IEnumerable<(string, string)> expected, TikvClient client)
    {
        Assert.Equal(expected, await ScanAsync(client.Raw));
        Assert.Equal(expected, await ScanTransactionalAsync(client));
    }

    /// <summary>Returns the request key of a transactional key.</summary>
    protected static async Task<ByteString> KeyInAsync(TikvClient client, string keyspace, string key) =>
        ByteString.CopyFrom([
            (byte)'x',
            0,
            0,
            (byte)(await client.Admin.Keyspaces.GetAsync(keyspace))!.Id,
            .. ByteString.CopyFromUtf8(key),
        ]);

    /// <summary>Prewrites a key for a transaction that neither ends nor expires during the test.</summary>
    /// <returns>The transaction's start timestamp.</returns>
    public static async Task<ulong> HoldAsync(TikvClient client, string keyspace, string key)
    {
        var held = await KeyInAsync(client, keyspace, key);
        var prewrite = new PrewriteRequest
        {
            Mutations = { new Mutation { Key = held } },
            PrimaryLock = held,
            StartVersion = await client.Admin.GetTimestampAsync(),
            LockTtl = 600_000,
        };
        await SendAsync(client, held, prewrite);
        return prewrite.StartVersion;
    }

    /// <summary>Sends a request that the client has no call for to the region of a request key.</summary>
    private protected static Task SendAsync(
        TikvClient client,
        ByteString key,
        IRegionRequest request,
        KeyKind kind = KeyKind.Transactional
    ) =>
        BulkClient.RunAsync(
            client,
            async cluster =>
            {
                var range = new RowRange(kind, null, ByteString.Empty, key, ByteString.CopyFrom([.. key, 0]));
                await cluster.SendToRegionsAsync(
                    "a test's request",
                    [range],
                    _ => (IRegionRequest)request.Descriptor.Parser.ParseFrom(request.ToByteArray()),
                    isExclusive: false,
                    default
                );
                return true;
            },
            default
        );

    /// <summary>Deletes transactional keys of one region with all their versions.</summary>
    protected static async Task DestroyRangeAsync(TikvClient client, string keyspace, string start, string end)
    {
        var first = await KeyInAsync(client, keyspace, start);
        await SendAsync(
            client,
            first,
            new DeleteRangeRequest { StartKey = first, EndKey = await KeyInAsync(client, keyspace, end) }
        );
    }

    /// <summary>
    /// Acts as a client that deletes its primary key and puts "left" into another key, but dies before it commits that.
    /// </summary>
    protected static async Task AbandonAsync(
        TikvClient client,
        ByteString primary,
        ByteString secondary,
        bool commitsPrimary = true
    )
    {
        var startTs = await client.Admin.GetTimestampAsync();
        var context = new Context
        {
            ApiVersion = KeyspaceKeys.IdOf(primary.Span) is null ? APIVersion.V1 : APIVersion.V2,
        };
        Mutation[] mutations =
        [
            new() { Op = Op.Del, Key = primary },
            new() { Key = secondary, Value = ByteString.CopyFromUtf8("left") },
        ];
        foreach (var mutation in mutations)
        {
            var prewrite = new PrewriteRequest
            {
                Context = context,
                PrimaryLock = primary,
                StartVersion = startTs,
                LockTtl = 1,
            };
            await SendAsync(client, mutation.Key, new PrewriteRequest(prewrite) { Mutations = { mutation } });
        }

        var commit = new CommitRequest
        {
            Context = context,
            Keys = { primary },
            StartVersion = startTs,
        };
        commit.CommitVersion = await client.Admin.GetTimestampAsync();
        if (commitsPrimary)
            await SendAsync(client, primary, commit);
    }
}
