using Google.Protobuf;
using TiKvActors.ActorProtocol;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Placement;
using TiKvActors.Actors.Stores;
using TiKvActors.Cluster.Membership;
using TiKvActors.Cluster.Meta;
using TiKvActors.Placement.Etcd;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Serialization;
using TiKvActors.Raft;
using TiKvActors.Regions;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Meta;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Stores;
using Region = TiKvActors.Protocol.Metapb.Region;
using Store = TiKvActors.Protocol.Metapb.Store;

namespace TiKvActors.Actors.Nodes;

/// <summary>
/// Makes a stopped node the only meta group member, after the group has lost its majority permanently
/// (docs/internals/adr/0001-meta-group.md, "Loss of the majority"). A member keeps its copy of PD's state. Any other
/// store bootstraps a new group, whose PD knows only what that store knows. Blocks on disk I/O. Not thread-safe.
/// </summary>
internal sealed class PdReset
{
    /// <summary>Puts epochs and revisions above all that the lost members can have reached without this one.</summary>
    private const ulong SkippedRevisions = 1_000_000;

    /// <summary>
    /// A new group's initial member gets the first id of the next hundred, because the old group may have had more
    /// members.
    /// </summary>
    private const ulong MemberIdBlock = 100;

    /// <summary>A commit that is further ahead of the clock has a timestamp that a client made up.</summary>
    private static readonly TimeSpan _maxClockError = TimeSpan.FromDays(365);

    private readonly StoreEngines _engines;
    private readonly IReadOnlyList<Store> _stores;

    /// <summary>The group's configuration on this member; null if the directory has no copy of PD's state.</summary>
    private readonly Region? _group;

    /// <summary>The revision of the member table that a plain store has cached. The new one must be higher.</summary>
    private readonly ulong _knownRevision;

    /// <summary>Reads the directory, and changes nothing.</summary>
    /// <param name="engines">The open directory. The caller closes it.</param>
    /// <param name="formerNodes">The former PD nodes. Needed only if the directory has no table of them.</param>
    /// <param name="address">The node's host:port. Null for the one that the directory knows.</param>
    /// <exception cref="ArgumentException">
    /// The directory doesn't know the members or the address, and they are not given.
    /// </exception>
    /// <exception cref="StorageException">The directory is damaged, or belongs to no cluster.</exception>
    public PdReset(StoreEngines engines, IReadOnlyList<string> formerNodes, string? address)
    {
        if (address is not null && NetworkAddress.Split(address) is null)
            throw new ArgumentException($"\"{address}\" is not the address of a node: it must have the form HOST:PORT");
        address = address is null ? null : NetworkAddress.Normalize(address);
        _engines = engines;
        _stores = StoreAddressFile.Load(engines.Directory).Read();
        var membership = engines.MetaMembership;
        if (
            membership is not null
            && engines.Data.ReadRegionState(MetaRegion.Id) is { State: PeerState.Normal, Region: var group }
            && RegionTransitions.FindPeer(group, membership.MemberId) is not null
        )
        {
            _group = group;
            using var snapshot = engines.Data.NewSnapshot();
            var members = MemberTableRules.Present(
                TableIn(MetaRecords.Read(new MetaSnapshotView(snapshot), MemberTableRules.Record))
            );
            address ??= members.FirstOrDefault(m => m.Id == membership.MemberId)?.Address;
            Member = new MetaMember { Id = membership.MemberId, Address = address ?? throw NoAddress() };
            Others = [.. members.Where(m => m.Id != Member.Id)];
            return;
        }

        var ident = engines.Ident
            ?? throw new StorageException(
                $"data directory {engines.Directory} has neither a store nor a copy of PD's state"
            );
        var known = MemberCache.Peek(engines.Directory);
        _knownRevision = known?.Revision ?? 0;
        var formerMembers = known is null
            ? ClusterDiscovery.Number(formerNodes)
            : MemberTableRules.Present(known.Table);
        if (formerMembers.Count == 0)
            throw new ArgumentException("the directory does not name the former PD nodes, so give them with --join");
        address ??= _stores.FirstOrDefault(s => s.Id == ident.StoreId)?.Address;
        var highest = Math.Max(formerMembers.Max(m => m.Id), membership?.MemberId ?? 0);
        Member = new MetaMember
        {
            Id = (highest / MemberIdBlock + 1) * MemberIdBlock + 1,
            Address = address ?? throw NoAddress(),
        };
        Others = formerMembers;

        static ArgumentException NoAddress() =>
            new("the directory does not say at which address this node runs, so give it with --address");
    }

    /// <summary>This node as the only member.</summary>
    public MetaMember Member { get; }

    /// <summary>The members that are abandoned. Their ids can never be used again.</summary>
    public IReadOnlyList<MetaMember> Others { get; }

    /// <summary>
    /// Whether the directory has a copy of PD's state. If not, keyspaces' names, settings and placement rules are lost.
    /// </summary>
    public bool HasState => _group is not null;

    /// <summary>
    /// Changes the directory; durable on return. If it is interrupted, it can be retried with a new instance.
    /// </summary>
    /// <param name="now">The wall clock.</param>
    /// <param name="skippedTime">
    /// How far timestamps move beyond the clock, and beyond every timestamp that the directory knows.
    /// </param>
    /// <exception cref="StorageException"/>
    public async Task RunAsync(DateTimeOffset now, TimeSpan skippedTime)
    {
        var reset = DescribeCluster(now, skippedTime);
        if (HasState)
            ApplyLog();
        // From here until the last write, a member is damaged and doesn't vote: its journal is empty although it has
        // applied entries.
        if (_engines.MetaMembership is { } membership)
            await _engines
                .Journal.PurgeAsync(PeerShell.PersistenceIdOf(MetaRegion.Id, membership.MemberId))
                .ConfigureAwait(false);
        // Record the lost members before WriteGroup removes them. If the reset is interrupted and repeated, they are
        // still known.
        if (HasState && _engines.MetaMembership is { } own)
            _engines.SetMetaMembership(new MetaMembership(own) { Superseded = { Others.Except(own.Superseded) } });
        WriteGroup(reset);
        if (!HasState)
            _engines.SetMetaMembership(NewMembership());
    }

    private MetaMemberTable TableIn(MetaRecord? record) =>
        record is null
            ? MemberTableRules.Of(_engines.MetaMembership!.First)
            : MetaMemberTable.Parser.ParseFrom(record.Value);

    private PdStateReset DescribeCluster(DateTimeOffset now, TimeSpan skippedTime)
    {
        var regions = PeerStateLoader.RegionsIn(_engines.Data);
        var ident = _engines.Ident;
        return new PdStateReset
        {
            Identity = ident is null
                ? null
                : new ClusterIdentityDecided { ClusterId = ident.ClusterId, ApiVersion = ident.ApiVersion },
            KeyKind = _engines.KeyKind,
            ClusterVersion = _engines.ClusterVersion,
            Stores = { _stores },
            // A store without regions may have joined a cluster that has some, so it must not let PD create a first
            // region either.
            Replicas = ident is null
                ? 0
                : (uint)regions.Select(r => r.Peers.Count(p => p.Role == PeerRole.Voter)).Append(1).Max(),
            HighestId = regions
                .SelectMany(r => r.Peers.Select(p => p.Id).Append(r.Id))
                .Concat(_stores.Select(s => s.Id))
                .Append(ident?.StoreId ?? 0)
                .Max(),
            TimeMillis = Math.Max(
                now.ToUnixTimeMilliseconds(),
                TimeOfLastCommit(before: (now + _maxClockError).ToUnixTimeMilliseconds())
            ),
            SkippedMillis = (long)skippedTime.TotalMilliseconds,
        };
    }

    /// <summary>
    /// Reads all commits of the store, because the lost PD's clock may have been ahead of this machine's.
    /// </summary>
    /// <returns>Unix milliseconds; 0 if there is no commit.</returns>
    private long TimeOfLastCommit(long before)
    {
        if (_engines.Ident?.ApiVersion != APIVersion.V2 && _engines.KeyKind != KeyKind.Transactional)
            return 0;
        using var snapshot = _engines.Data.NewSnapshot();
        using var cursor = snapshot.OpenCursor(ColumnFamily.Write, [], [], fillCache: false);
        var last = 0ul;
        var limit = (ulong)TimestampLayout.Compose(before, 0);
        for (cursor.SeekToFirst(); cursor.Valid; cursor.Next())
        {
            var timestamp = MvccKeys.TimestampOf(cursor.Key);
            if (timestamp < limit)
                last = Math.Max(last, timestamp);
        }

        return TimestampLayout.Physical((long)last);
    }

    /// <summary>
    /// Applies the rest of the member's log. Any of its entries may have been committed by the lost leader.
    /// </summary>
    private void ApplyLog()
    {
        var applied = _engines.Data.ReadApplyState(MetaRegion.Id)!;
        var events = _engines
            .Journal.ReadEvents(PeerShell.PersistenceIdOf(MetaRegion.Id, Member.Id), 1, long.MaxValue, long.MaxValue)
            .Select(e => RaftAdvanced.Parser.ParseFrom(e.Payload.Span));
        using var batch = _engines.Data.NewBatch();
        var rows = new MetaBatch(_engines.Data, batch);
        foreach (
            var entry in RecoveredLog.ReadEntries(
                events,
                new LogReadRequest(Member.Id, applied.AppliedIndex + 1, ulong.MaxValue, 0)
            )
        )
        {
            applied.AppliedIndex = entry.Index;
            if (
                entry is { EntryType: EntryType.EntryNormal, Data.IsEmpty: false }
                && RaftCommandCodec.Decode(entry.Data.Span).MetaCommand is { } command
            )
                MetaStateMachine.Execute(command, rows);
        }

        batch.PutApplyState(MetaRegion.Id, applied);
        _engines.Data.Write(batch);
        _engines.Data.Sync();
    }

    /// <summary>Writes the group as if it had just been bootstrapped, with its rows, in one batch.</summary>
    private void WriteGroup(PdStateReset reset)
    {
        using var batch = _engines.Data.NewBatch();
        var rows = new MetaBatch(_engines.Data, batch);
        using var snapshot = _engines.Data.NewSnapshot();
        MetaRecord? Kept(string name) => HasState ? MetaRecords.Read(new MetaSnapshotView(snapshot), name) : null;

        // A member that was installing a snapshot has some rows, but no state.
        if (!HasState)
            rows.DeleteRange([], MetaRegion.End);
        var members = Kept(MemberTableRules.Record);
        var table = MemberTableRules.WithOnly(Member, HasState ? TableIn(members) : MemberTableRules.Of(Others));
        PutRecord(rows, MemberTableRules.Record, members?.Revision ?? _knownRevision, table.ToByteString());
        if (Kept(MembershipActor.Record) is { } incarnation)
            PutRecord(rows, MembershipActor.Record, incarnation.Revision, incarnation.Value);
        AppendEvent(rows, PdSettings.PersistenceId, reset);
        AppendEvent(
            rows,
            EtcdActor.JournalId,
            EtcdStore.SkipUntil(DateTimeOffset.FromUnixTimeMilliseconds(reset.TimeMillis))
        );

        var region = MetaAdmission.FirstConfiguration([Member]);
        region.RegionEpoch.ConfVer = (_group?.RegionEpoch.ConfVer ?? 0) + SkippedRevisions;
        batch.PutRegionState(new RegionLocalState { State = PeerState.Normal, Region = region });
        batch.PutApplyState(MetaRegion.Id, RegionTransitions.InitialApplyState());
        batch.DeleteApplyingSnapshot(MetaRegion.Id);
        _engines.Data.Write(batch);
        _engines.Data.Sync();
    }

    private static void AppendEvent(MetaBatch rows, string persistenceId, IMessage @event) =>
        MetaStateMachine.AppendNext(
            persistenceId,
            rows,
            new MetaEvent
            {
                SerializerId = ProtocolSerializer.Id,
                SerializerManifest = Manifests.Of(@event),
                Payload = @event.ToByteString(),
            }
        );

    private static void PutRecord(MetaBatch rows, string name, ulong revision, ByteString value) =>
        rows.Put(
            MetaRegion.Record(name),
            new MetaRecord { Revision = revision + SkippedRevisions, Value = value }.ToByteArray()
        );

    private MetaMembership NewMembership()
    {
        var initialMember = new MetaMembership
        {
            MemberId = Member.Id,
            Token = MetaAdmission.NewToken(),
            Superseded = { Others },
        };
        return new MetaAdmission([Member], initialMember).Bootstrap();
    }
}
