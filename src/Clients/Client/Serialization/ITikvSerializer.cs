namespace TiKvActors.Client;

/// <summary>
/// Converts objects to values and back. An implementation must be thread-safe. Its exceptions reach the caller,
/// those of reads inside an <see cref="UnreadableValueException"/>.
/// </summary>
public interface ITikvSerializer
{
    /// <summary>Returns the bytes to store for an object.</summary>
    byte[] Serialize<T>(T value);

    /// <summary>Returns the object that a stored value describes.</summary>
    T? Deserialize<T>(ReadOnlySpan<byte> bytes);
}
