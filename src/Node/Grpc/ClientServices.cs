using Akka.Actor;
using TiKvActors.Actors.Nodes;
using TiKvActors.Client;
using TiKvActors.Node.Access;
using TiKvActors.Node.Grpc.Admission;
using TiKvActors.Node.Grpc.Services;
using TiKvActors.Protocol;
using TiKvActors.Protocol.ImportSstpb;
using TiKvActors.Protocol.Keyspacepb;
using TiKvActors.Protocol.MetaStoragepb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.ResourceManagerpb;
using ChangeData = TiKvActors.Protocol.Cdcpb.ChangeData;
using Etcdserverpb = TiKvActors.Protocol.Etcdserverpb;
using TikvRpc = TiKvActors.Protocol.Tikvpb.Tikv;

namespace TiKvActors.Node.Grpc;

/// <summary>
/// The services of a node, and the limits that their callers share, whether they come through the
/// <see cref="ClientPorts"/>, by actor messages, or from the node's own process. Thread-safe.
/// </summary>
internal sealed class ClientServices : IAsyncDisposable
{
    private readonly CancellationTokenSource _stopped = new();
    private readonly LeaderRedirectTracker _redirections = new(TimeProvider.System);
    private readonly StoreCallLimits _rules;
    private readonly Lazy<Task> _disposal;

    /// <summary>The client for chunks of backups and restores.</summary>
    private readonly Lazy<TikvClient> _client;

    /// <param name="system">
    /// Returns the node's actor system, which runs <see cref="Tikv"/>. It may return another one at each call.
    /// </param>
    public ClientServices(
        Func<ActorSystem> system,
        ClientPortSettings settings,
        NodeAccessControl access,
        Func<TikvClient> createClient
    )
    {
        _client = new Lazy<TikvClient>(createClient);
        _rules = new StoreCallLimits(settings.MaxResponseBytes, _redirections);
        _disposal = new Lazy<Task>(CloseAsync);
        // The ports open the bridge when they have warmed up.
        Actors = new ActorBridge(system) { ClosedReason = settings.Enabled ? "the node is starting" : null };
        Settings = settings.Common with
        {
            Admission = new PortAdmission(
                settings.ReceivingBytes,
                Actors.Node.MaxRequestsBytes,
                access,
                TimeProvider.System
            ),
        };
        var worker = new BackupWorkerService(Actors, _client, new BackupAccessAudit(access.Audit));
        OfBackups = new(BackupWorker.Descriptor, binder => BackupWorker.BindService(binder, worker));
        var administration = new AdministrationService(Actors);
        OfAdministration = new(Administration.Descriptor, binder => Administration.BindService(binder, administration));
        if (Actors.Node.Settings.StoreEnabled)
        {
            string[] addresses = [settings.Advertised.Store, Actors.Node.Address];
            LocalStore = new InProcessKvService(Actors, _rules, access, addresses, Settings.MaxReceiveBytes);
        }
    }

    public ActorBridge Actors { get; }

    /// <summary>The settings that all ways to the services share.</summary>
    public GrpcSettings Settings { get; }

    /// <summary>The direct path to the store for clients in this process; null on a node without a store.</summary>
    public InProcessKvService? LocalStore { get; }

    /// <summary>Cancelled when the node no longer serves clients.</summary>
    public CancellationToken Stopped => _stopped.Token;

    public GrpcService OfBackups { get; }

    public GrpcService OfAdministration { get; }

    public GrpcService[] OfStore(ActorBridge actors, NodeAccessControl? access)
    {
        var service = new KvService(actors, _rules, access);
        return
        [
            new GrpcService(TikvRpc.Descriptor, binder => TikvRpc.BindService(binder, service)),
            new GrpcService(Protocol.Bulk.Descriptor, binder =>
                Protocol.Bulk.BindService(binder, new BulkService(service))
            ),
            new GrpcService(ImportSST.Descriptor, binder =>
                ImportSST.BindService(binder, new ImportService(actors, service))
            ),
            new GrpcService(ChangeData.Descriptor, binder =>
                ChangeData.BindService(binder, new ChangeDataService(actors))
            ),
        ];
    }

    /// <inheritdoc cref="PdMembers" path="/param[@name='namesActorPorts']"/>
    public static GrpcService[] OfPd(ActorBridge actors, bool namesActorPorts = false)
    {
        var members = new PdMembers(actors, namesActorPorts);
        var pd = new PdService(actors, members);
        var keyspaces = new KeyspaceService(actors);
        var storage = new MetaStorageService(members);
        var etcd = new EtcdForwarder(actors);
        var cluster = new EtcdClusterService(members);
        var kv = new EtcdKvService(etcd, new EtcdSafePointHandler(actors));
        return
        [
            new(PD.Descriptor, binder => PD.BindService(binder, pd)),
            new(Keyspace.Descriptor, binder => Keyspace.BindService(binder, keyspaces)),
            new(MetaStorage.Descriptor, binder => MetaStorage.BindService(binder, storage)),
            new(Etcdserverpb.Cluster.Descriptor, binder => Etcdserverpb.Cluster.BindService(binder, cluster)),
            new(Etcdserverpb.KV.Descriptor, binder => Etcdserverpb.KV.BindService(binder, kv)),
            new(Etcdserverpb.Lease.Descriptor, binder =>
                Etcdserverpb.Lease.BindService(binder, new EtcdLeaseService(etcd))
            ),
            new(Etcdserverpb.Watch.Descriptor, binder =>
                Etcdserverpb.Watch.BindService(binder, new EtcdWatchService(etcd))
            ),
            new(ResourceManager.Descriptor, binder =>
                ResourceManager.BindService(binder, new ResourceManagerService())
            ),
        ];
    }

    /// <summary>Waits while clients still learn from this store that it has transferred its leaders.</summary>
    public Task RedirectClientsAsync() =>
        // If the whole cluster stops, there are no new leaders to tell clients of.
        Actors.Node.TransfersLeaders
            ? _redirections.EndAsync()
            : Task.CompletedTask;

    public ValueTask DisposeAsync() => new(_disposal.Value);

    private async Task CloseAsync()
    {
        await RedirectClientsAsync().ConfigureAwait(false);
        await _stopped.CancelAsync().ConfigureAwait(false);
        Settings.Admission.Dispose();
        if (_client.IsValueCreated)
            await _client.Value.DisposeAsync().ConfigureAwait(false);
    }
}
