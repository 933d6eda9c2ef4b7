namespace TiKvActors.Protocol.Common;

/// <summary>
/// Implements the blocking calls that interfaces demand. The calls need the thread pool to complete, so a thread of the
/// pool is replaced while it waits.
/// </summary>
internal static class SyncOverAsync
{
#pragma warning disable VSTHRD002 // No await of these calls returns to the caller's synchronization context.
    public static void Wait(Task call)
    {
        var added = Thread.CurrentThread.IsThreadPoolThread && !call.IsCompleted ? ThreadPoolCompensation.Add(1) : 0;
        try
        {
            call.GetAwaiter().GetResult();
        }
        finally
        {
            ThreadPoolCompensation.Remove(added);
        }
    }

    public static T Wait<T>(Task<T> call)
    {
        Wait((Task)call);
        return call.Result;
    }
#pragma warning restore VSTHRD002

    public static void Wait(ValueTask call) => Wait(call.AsTask());

    public static T Wait<T>(ValueTask<T> call) => Wait(call.AsTask());
}
