using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;

namespace TiKvActors.Regions.Links;

/// <summary>A message that a link carries.</summary>
/// <param name="Envelope">Null for a <see cref="RaftMessage"/>, which names its receiver itself.</param>
internal readonly record struct LinkMessage(IMessage Body, LinkEnvelope? Envelope = null)
{
    /// <summary>Returns the approximate size, which for a Raft message is cheaper than the exact one.</summary>
    public int EstimateSize()
    {
        if (Body is not RaftMessage raft)
            return Body.CalculateSize();
        var bytes = 64 + raft.StartKey.Length + raft.EndKey.Length;
        var entries = raft.Message?.Entries;
        for (var i = 0; i < entries?.Count; i++)
            bytes += 16 + entries[i].Data.Length + entries[i].Context.Length;
        return bytes;
    }
}
