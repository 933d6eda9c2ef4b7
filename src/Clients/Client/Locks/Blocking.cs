namespace TiKvActors.Client.Locks;

/// <summary>Implements the blocking calls of DistributedLock's interfaces.</summary>
internal static class Blocking
{
#pragma warning disable VSTHRD002 // No await of the locks returns to the caller's synchronization context.
    public static T Wait<T>(ValueTask<T> call) => call.AsTask().GetAwaiter().GetResult();

    public static void Wait(ValueTask call) => call.AsTask().GetAwaiter().GetResult();
#pragma warning restore VSTHRD002
}
