using Akka.Actor;
using Akka.Dispatch;

namespace TiKvActors.Actors.Journal;

/// <summary>Runs a plugin's reads on its replay dispatcher, because they block on disk I/O.</summary>
internal sealed class ReplayDispatcher(ActorSystem system, string dispatcherPath)
{
    private readonly MessageDispatcher _dispatcher = system.Dispatchers.Lookup(dispatcherPath);

    public Task<T> Run<T>(Func<T> read)
    {
        var done = new TaskCompletionSource<T>(TaskCreationOptions.RunContinuationsAsynchronously);
        _dispatcher.Schedule(() =>
        {
            try
            {
                done.SetResult(read());
            }
            catch (Exception e)
            {
                done.SetException(e);
            }
        });
        return done.Task;
    }
}
