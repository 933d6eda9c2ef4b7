using System.Buffers;
using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.Regions.Links;

/// <summary>
/// Reassembles the messages that other stores send in chunks. A message is lost if one of its chunks is. Not
/// thread-safe.
/// </summary>
internal sealed class ChunkAssembler(LinkLimits limits)
{
    private sealed class Partial(int size)
    {
        public byte[] Buffer { get; } = _buffers.Rent(size);

        public int Size => size;

        public int Length { get; set; }

        public TimeSpan ExtendedAt { get; set; }
    }

    /// <summary>Saves allocations on the large object heap. It retains at most 16 MiB.</summary>
    private static readonly ArrayPool<byte> _buffers = ArrayPool<byte>.Create(2 << 20, maxArraysPerBucket: 4);

    private readonly Dictionary<(ulong StoreId, ulong MessageId), Partial> _partial = [];

    /// <summary>The memory of the incomplete messages.</summary>
    public long Bytes { get; private set; }

    /// <returns>The message that the chunk completes; null if none.</returns>
    /// <exception cref="InvalidDataException">The chunk or its message is damaged.</exception>
    public LinkMessage? Add(ulong storeId, LinkChunk chunk, TimeSpan now)
    {
        if ((long)chunk.Offset + chunk.Data.Length > chunk.Size)
            throw new InvalidDataException("a chunk ends beyond its message");
        if (chunk.Data.Length == chunk.Size)
            return Parse(chunk.Data.Span, chunk.Envelope);

        var key = (storeId, chunk.MessageId);
        if (!_partial.TryGetValue(key, out var message))
        {
            if (chunk.Offset > 0 || Bytes + chunk.Size > limits.MemoryBytes)
                return null;
            message = new Partial((int)chunk.Size);
            _partial.Add(key, message);
            Bytes += chunk.Size;
        }

        if (chunk.Offset != message.Length || chunk.Size != message.Size)
        {
            Remove(key);
            return null;
        }

        chunk.Data.CopyTo(message.Buffer, message.Length);
        message.Length += chunk.Data.Length;
        message.ExtendedAt = now;
        if (message.Length < chunk.Size)
            return null;
        var whole = Parse(message.Buffer.AsSpan(0, message.Size), chunk.Envelope);
        Remove(key);
        return whole;
    }

    /// <summary>Drops the messages whose last chunks were lost.</summary>
    public void DropAbandoned(TimeSpan now)
    {
        foreach (var (key, message) in _partial)
        {
            if (now - message.ExtendedAt > 4 * limits.StallTimeout)
                Remove(key);
        }
    }

    private void Remove((ulong, ulong) key)
    {
        _partial.Remove(key, out var message);
        Bytes -= message!.Size;
        _buffers.Return(message.Buffer);
    }

    private static LinkMessage Parse(ReadOnlySpan<byte> bytes, LinkEnvelope? envelope)
    {
        if (envelope is null)
            return new LinkMessage(RaftMessage.Parser.Parse(bytes));
        try
        {
            return new LinkMessage(Manifests.MessageOf(envelope.Manifest).Parse(bytes), envelope);
        }
        catch (ArgumentException e)
        {
            throw new InvalidDataException("a chunk has an unknown manifest", e);
        }
    }
}
