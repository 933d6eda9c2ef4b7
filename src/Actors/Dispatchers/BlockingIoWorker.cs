using Akka.Actor;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Actors.Dispatchers;

/// <summary>
/// Runs jobs that wait for disk I/O, sequentially, on its own dispatcher. Sends each result to the sender of the job.
/// </summary>
internal sealed class BlockingIoWorker : UntypedActor
{
    /// <param name="What">The name of the job in error messages.</param>
    /// <param name="Work">Returns the message for the sender.</param>
    public sealed record Run(string What, Func<object> Work);

    public static Props Props() =>
        Akka.Actor.Props.Create(() => new BlockingIoWorker()).WithDispatcher("tikv.internal.dispatchers.slow");

    protected override void OnReceive(object message)
    {
        if (message is not Run run)
        {
            Unhandled(message);
            return;
        }

        object result;
        try
        {
            result = run.Work();
        }
        catch (Exception e)
        {
            // Not swallowed: the sender decides what the failure means.
            result = new JobFailed(run.What, e);
        }

        Sender.Tell(result);
    }
}
