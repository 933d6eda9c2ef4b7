namespace TiKvActors.Client.Locks;

/// <summary>A call needed a lock that its handle no longer holds. Nothing was written.</summary>
/// <param name="name">The name of the lock.</param>
public sealed class LockLostException(string name)
    : TikvException($"the lock \"{name}\" was lost or released, and may have another holder now: acquire it again");
