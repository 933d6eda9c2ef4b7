using Akka.Configuration;
using Akka.Event;
using Akka.Remote;

namespace TiKvActors.Actors.Membership;

/// <summary>
/// A failure detector that never suspects a member (<c>akka.cluster.failure-detector.implementation-class</c>). For
/// members that only use the cluster. Otherwise a client's suspicion could cause other members to be downed.
/// </summary>
internal sealed class NoOpFailureDetector : FailureDetector
{
    /// <summary>The constructor that Akka calls, once for each monitored member.</summary>
    public NoOpFailureDetector(Config config, EventStream events) { }

    public override bool IsAvailable => true;

    public override bool IsMonitoring => true;

    public override void HeartBeat() { }
}
