using System.Buffers;
using System.Buffers.Binary;
using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Protocol;
using TiKvActors.Protocol.ImportSstpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Rows;
using Error = TiKvActors.Protocol.Errorpb.Error;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Uploads the pairs that TiDB has sorted to a region's leader on this store. Between TiDB's two calls, the state of
/// the upload is in <paramref name="meta"/>, which TiDB forwards. Not thread-safe.
/// </summary>
internal sealed class SstUpload(KvService kv, Context leader, SSTMeta meta, ServerCallContext call)
{
    private const int UuidBytes = 16;
    private const int MaxPartBytes = 1 << 20;

    private static readonly TimeSpan _busyBackoff = TimeSpan.FromMilliseconds(100);

    /// <summary>Longer than the leader waits for its followers to pull a region's worth of files.</summary>
    private static readonly TimeSpan _timeout = TimeSpan.FromMinutes(15);

    private ArrayBufferWriter<byte> _rows = new();

    /// <summary>
    /// Sends the pairs. Those that arrive while the leader is busy with one part make up the next one.
    /// </summary>
    /// <exception cref="InvalidDataException">The pairs are invalid, or the disk is full.</exception>
    /// <exception cref="RpcException">The region has changed. TiDB looks it up, and writes again.</exception>
    public async Task WriteAsync(IAsyncEnumerable<WriteBatch?> batches)
    {
        meta.Parts = 0;
        meta.CommitTs = 0;
        var sending = Task.CompletedTask;
        try
        {
            await foreach (var batch in batches)
            {
                Add(batch);
                if (!sending.IsCompleted && _rows.WrittenCount < MaxPartBytes)
                    continue;
                await sending;
                sending = SendRowsAsync();
            }
        }
        finally
        {
            await sending;
        }

        await SendRowsAsync();
        if (meta.Parts == 0)
            throw new InvalidDataException("the call has no pairs");
    }

    /// <summary>Replicates and ingests the rows.</summary>
    /// <returns>The region error; null on success.</returns>
    /// <exception cref="InvalidDataException">The description is invalid.</exception>
    public Task<Error?> IngestAsync() => SendAsync(ByteString.Empty, isLast: true);

    private void Add(WriteBatch? batch)
    {
        if (batch is null || (meta.CommitTs != 0 && meta.CommitTs != batch.CommitTs))
            throw new InvalidDataException("all messages after the first must be batches with the same timestamp");
        meta.CommitTs = batch.CommitTs;
        foreach (var pair in batch.Pairs)
        {
            if (pair.Op != Pair.Types.OP.Put)
                throw new InvalidDataException("an import cannot delete keys");
            PackedRow.Write(_rows, pair.Key.Span, pair.Value.Span, validUntil: 0);
        }
    }

    private async Task SendRowsAsync()
    {
        if (_rows.WrittenCount == 0)
            return;
        var rows = UnsafeByteOperations.UnsafeWrap(_rows.WrittenMemory);
        _rows = new ArrayBufferWriter<byte>();
        var error = await SendAsync(rows, isLast: false);
        if (error?.DiskFull is not null)
            throw new InvalidDataException(error.Message);
        if (error is not null)
            throw RpcErrors.Of(StatusCode.Aborted, error.Message);
        meta.Parts++;
    }

    /// <summary>Sends a part, and waits while the store is too busy for it.</summary>
    private async Task<Error?> SendAsync(ByteString rows, bool isLast)
    {
        if (meta.Uuid.Length != UuidBytes)
            throw new InvalidDataException($"the uuid must have {UuidBytes} bytes");
        while (true)
        {
            var request = new ImportRowsRequest
            {
                Context = leader.Clone(),
                Space = new RowSpace { Kind = KeyKind.Transactional },
                CommitTs = meta.CommitTs,
                Rows = rows,
                Upload = new UploadPart
                {
                    UploadId = BinaryPrimitives.ReadUInt64BigEndian(meta.Uuid.Span),
                    Number = meta.Parts,
                    IsLast = isLast,
                },
            };
            var response = await kv.AskAsync<ImportRowsResponse>(request, call, _timeout);
            if (response.Error.Length > 0)
                throw new InvalidDataException(response.Error);
            if (response.RegionError?.ServerIsBusy is null)
                return response.RegionError;
            await Task.Delay(_busyBackoff, call.CancellationToken);
        }
    }
}
