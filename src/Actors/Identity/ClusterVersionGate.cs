using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Identity;

/// <summary>
/// The cluster version as this node knows it. It determines which features the node may use, and rejects messages that
/// need a version that the node has not recorded in its directory (docs/internals/adr/0015-cluster-version.md).
/// Thread-safe.
/// </summary>
internal sealed class ClusterVersionGate : IExtension
{
    /// <summary>
    /// Published on the event stream each time the node hears of a version that it supports and has yet to record.
    /// </summary>
    internal sealed record Heard(uint Version);

    private readonly TaskCompletionSource<string> _refused = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly ProgramVersion _program = ProgramVersion.Current;
    private readonly Lock _gate = new();
    private readonly EventStream _events;
    private readonly ILoggingAdapter _log;
    private volatile uint _current;
    private volatile ClusterVersionStatus? _status;

    private ClusterVersionGate(ExtendedActorSystem system)
    {
        _events = system.EventStream;
        _log = DynamicLevelLog.Of(system, typeof(ClusterVersionGate));
        _current = _program.Assumed;
        KeepsData = system.Settings.Config.GetString("tikv.data-directory", "") is { Length: > 0 };
    }

    /// <summary>
    /// The highest cluster version whose features the node may use; 0 if it knows none yet. It never decreases. A node
    /// that keeps data has recorded it durably.
    /// </summary>
    public uint Current => _current;

    /// <summary>
    /// Completes with the reason and the remedy if the program is too old or too new for the cluster.
    /// </summary>
    internal Task<string> Refused => _refused.Task;

    internal bool KeepsData { get; }

    /// <summary>PD's last response; null until there is one. Must not be modified.</summary>
    internal ClusterVersionStatus? Status
    {
        get => _status;
        set => _status = value;
    }

    public static ClusterVersionGate Get(ActorSystem system) => system.WithExtension<ClusterVersionGate, Provider>();

    /// <summary>
    /// Returns whether the node may process a message from a node of its cluster. If not, the node records the version
    /// or stops. The sender has to resend the message.
    /// </summary>
    /// <param name="version">The cluster version that the sender knows. It may be lower than the cluster's.</param>
    internal bool Accepts(uint version)
    {
        if (version <= _current)
            return true;
        if (version >= _program.Oldest)
            Learn(version);
        return false;
    }

    /// <summary>Records the version of the node's own cluster soon, or refuses it.</summary>
    internal void Learn(uint version)
    {
        if (version <= _current || !Check(version))
            return;
        if (KeepsData)
            _events.Publish(new Heard(version));
        else
            Raise(version);
    }

    /// <summary>
    /// Returns whether the program supports the cluster's version. If not, completes <see cref="Refused"/>.
    /// </summary>
    internal bool Check(uint version)
    {
        if (_program.CheckSupports(version, "the cluster") is not { } reason)
            return true;
        if (_refused.TrySetResult(reason))
            _log.VersionRefused(reason);
        return false;
    }

    /// <summary>
    /// Turns the features of a version on. If the node keeps data, its directory must have recorded the version.
    /// </summary>
    internal void Raise(uint version)
    {
        lock (_gate)
            _current = Math.Max(_current, version);
    }

    internal sealed class Provider : ExtensionIdProvider<ClusterVersionGate>
    {
        public override ClusterVersionGate CreateExtension(ExtendedActorSystem system) => new(system);
    }
}
