using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Protocol.Routing;

/// <summary>Describes a call for messages. The text is only composed when it is needed.</summary>
/// <param name="Count">The number of keys, for calls on several keys.</param>
internal readonly record struct CallDescription(string What, ReadOnlyMemory<byte>? Key = null, int? Count = null)
{
    public static implicit operator CallDescription(string what) => new(what);

    public override string ToString()
    {
        if (Key is { } key)
            return $"{What} {KeyText.Brief(key.Span)}";
        if (Count is { } count)
            return $"{What} {Plurals.Count(count, "key")}";
        return What;
    }
}
