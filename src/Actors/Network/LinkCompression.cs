using System.IO.Compression;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Serialization;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Actors.Network;

/// <summary>Compresses the messages between stores in different sites, with Brotli's fastest level.</summary>
internal static class LinkCompression
{
    /// <summary>A smaller message fits into one packet anyway.</summary>
    private const int MinBytes = 1024;

    /// <summary>Limits the memory that a damaged or hostile message can claim.</summary>
    private const int MaxBytes = 64 << 20;

    /// <summary>Compresses a batch's Raft messages. The SST files of snapshots are compressed already.</summary>
    public static void Compress(StoreRaftBatch batch)
    {
        if (batch.Batch is not null && TryCompress(batch.Batch) is { } messages)
        {
            batch.CompressedBatch = messages;
            batch.Batch = null;
        }

        if (batch.Chunk is { Envelope: null } && TryCompress(batch.Chunk) is { } chunk)
        {
            batch.CompressedChunk = chunk;
            batch.Chunk = null;
        }
    }

    /// <exception cref="InvalidDataException">The bytes are damaged.</exception>
    public static void Expand(StoreRaftBatch batch)
    {
        if (batch.CompressedBatch is { } messages)
            batch.Batch = Expand(messages, BatchRaftMessage.Parser);
        if (batch.CompressedChunk is { } chunk)
            batch.Chunk = Expand(chunk, LinkChunk.Parser);
    }

    /// <returns>Null unless that saves a tenth.</returns>
    public static CompressedMessage? TryCompress(IMessage message)
    {
        if (message.CalculateSize() is < MinBytes or > MaxBytes)
            return null;
        var plain = message.ToByteArray();
        var packed = GC.AllocateUninitializedArray<byte>(plain.Length - plain.Length / 10);
        return BrotliEncoder.TryCompress(plain, packed, out var length, quality: 0, window: 18)
            ? new CompressedMessage
            {
                Size = (uint)plain.Length,
                Data = UnsafeByteOperations.UnsafeWrap(packed.AsMemory(0, length)),
            }
            : null;
    }

    /// <exception cref="InvalidDataException">The bytes are damaged.</exception>
    public static T Expand<T>(CompressedMessage compressed, MessageParser<T> parser)
        where T : IMessage<T>
    {
        var plain = GC.AllocateUninitializedArray<byte>((int)Math.Min(compressed.Size, MaxBytes));
        return BrotliDecoder.TryDecompress(compressed.Data.Span, plain, out var length) && length == compressed.Size
            ? parser.Parse(plain)
            : throw new InvalidDataException("a compressed message is damaged");
    }
}
