using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Storage.Mvcc;

/// <summary>The result of reading a key: a value, no value, or an error.</summary>
/// <param name="Value">Null if the key has no value. Empty if the caller asked only for keys.</param>
/// <param name="CommitTs">The commit timestamp of the value; 0 if the value was taken from a lock.</param>
/// <param name="Error">A lock that blocks the reader, or a conflict; otherwise null.</param>
internal readonly record struct MvccGetResult(ByteString? Value, ulong CommitTs = 0, KeyError? Error = null)
{
    public static MvccGetResult Nothing => default;

    public static MvccGetResult Failed(KeyError error) => new(null, 0, error);
}
