using System.Text;

namespace TiKvActors.Client;

/// <summary>A key and its value, as read from the cluster.</summary>
/// <param name="Key">The key, without the prefix of its keyspace.</param>
/// <param name="Value">The value; empty if a scan returns only keys.</param>
public readonly record struct Pair(byte[] Key, byte[] Value)
{
    /// <summary>The key as UTF-8 text. Bytes that are not UTF-8 become U+FFFD.</summary>
    public string KeyString => Encoding.UTF8.GetString(Key);

    /// <summary>The value as UTF-8 text. Bytes that are not UTF-8 become U+FFFD.</summary>
    public string ValueString => Encoding.UTF8.GetString(Value);
}

/// <summary>A key and its object. Unlike a <c>KeyValuePair</c>, it survives Akka's default serializer.</summary>
/// <param name="Key">The key, without the prefix of its keyspace.</param>
/// <param name="Value">The object that the serializer has read.</param>
public readonly record struct Pair<T>(TikvBytes Key, T? Value);
