using Google.Protobuf;

namespace TiKvActors.Protocol.Kvrpcpb;

public sealed partial class Condition
{
    /// <summary>True if it doesn't matter which value the key has.</summary>
    internal bool IgnoresValue => !HasValue || (IsPrefix && Value.IsEmpty);

    /// <param name="stored">Null if the key is absent.</param>
    internal bool HoldsFor(ByteString? stored)
    {
        if (stored is null || !HasValue)
            return stored is null && !HasValue;
        return IsPrefix ? stored.Span.StartsWith(Value.Span) : stored == Value;
    }
}
