using Google.Protobuf;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Placement.Etcd;

/// <summary>
/// A request's keys. An empty end means the start alone, and a single zero byte means all keys from the start on.
/// </summary>
internal readonly record struct KeyInterval(ByteString Start, ByteString End)
{
    public static Comparer<ByteString> Order { get; } = Comparer<ByteString>.Create(KeyRanges.Compare);

    public bool IsOpenEnded => End.Span is [0];

    public bool IsEmpty => !Contains(Start);

    public bool Contains(ByteString key) =>
        End.IsEmpty
            ? key == Start
            : KeyRanges.Compare(key, Start) >= 0 && (IsOpenEnded || KeyRanges.Compare(key, End) < 0);
}
