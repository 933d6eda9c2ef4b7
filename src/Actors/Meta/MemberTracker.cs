using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Regions;
using TiKvActors.Cluster.Membership;
using TiKvActors.Cluster.Meta;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Meta;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Meta;

/// <summary>
/// Follows the meta group's <see cref="MemberTableRules"/>, which every member reads from its own rows. Records this
/// member's new address, and the admission of added members, in the table.
/// </summary>
internal sealed class MemberTracker(
    OwnerActorContext host,
    StoreContext store,
    StoreTransport transport,
    MetaClient client,
    MetaAdmission admission,
    MetaMemberStatus memberStatus,
    string address
)
{
    /// <summary>The group's rows as read from one snapshot.</summary>
    /// <param name="Region">The configuration; null if this member has no data yet or was removed.</param>
    /// <param name="LastPdEvent">The number of the last event in PD's journal.</param>
    /// <param name="PdSites">See <see cref="PdSiteRecord.Read"/>.</param>
    public sealed record RowsRead(
        Region? Region,
        MetaMemberList? MemberList,
        ulong ClusterId = 0,
        long LastPdEvent = 0,
        IReadOnlyList<string>? PdSites = null
    );

    private sealed record CheckMembers;

    private sealed record HelloResponded(ulong MemberId, IActorRef Sender, MetaHelloResponse? Response);

    private sealed record TableRequestEnded;

    /// <summary>
    /// How long a member that was started at a new address waits for a response from its old address before it reports
    /// the new one to the group. Later it keeps asking the old address at this interval.
    /// </summary>
    private static readonly TimeSpan _oldAddressTimeout = TimeSpan.FromSeconds(3);

    private static readonly MetaQuery _lastPdEvent = new()
    {
        ReadHighestSequenceNr = new MetaQuery.Types.ReadHighestSequenceNr { PersistenceId = PdSettings.PersistenceId },
    };

    private readonly ulong _self = store.StoreId;
    private readonly HashSet<ulong> _answering = [];
    private readonly TimeSpan _servesSince = store.Now;
    private TimeSpan _askedOldAddress;
    private bool _isReadingRows;
    private bool _isRequestingTable;
    private bool _hasReportedRemoval;

    private bool IsRemoved =>
        client.MemberList.Table is { } table && MemberTableRules.Find(table, _self) is { Removed: true };

    public void Start(TimeSpan interval)
    {
        FollowAddresses();
        host.Timers.StartPeriodicTimer("members", new CheckMembers(), TimeSpan.Zero, interval);
    }

    public bool Receive(object message)
    {
        switch (message)
        {
            case CheckMembers:
                CheckRows();
                return true;
            case HelloResponded answered:
                _answering.Remove(answered.MemberId);
                if (answered.Response is { } response)
                    answered.Sender.Tell(response);
                return true;
            case TableRequestEnded:
                _isRequestingTable = false;
                return true;
            default:
                return false;
        }
    }

    public Error NoPeer()
    {
        var error = RegionErrors.RegionNotFound(MetaRegion.Id);
        if (IsRemoved)
            error.Message = $"member {_self} was removed from the meta group";
        return error;
    }

    public void CheckRows()
    {
        if (_isReadingRows)
            return;
        _isReadingRows = true;
        var engine = store.Engine;
        host.RunSlow("reading the members of the meta group", () => ReadRows(engine));
    }

    private static RowsRead ReadRows(IDataEngine engine)
    {
        using var snapshot = engine.NewSnapshot();
        if (snapshot.ReadRegionState(MetaRegion.Id) is not { State: PeerState.Normal } state)
            return new RowsRead(null, null);
        var view = new MetaSnapshotView(snapshot);
        var cluster = ClusterIdRecord.ReadId(view);
        var lastPdEvent = MetaQueries.Execute(_lastPdEvent, view).HighestSequenceNr;
        var memberList = MetaRecords.Read(view, MemberTableRules.Record) is { } record
            ? new MetaMemberList { Revision = record.Revision, Table = MetaMemberTable.Parser.ParseFrom(record.Value) }
            : null;
        return new RowsRead(state.Region, memberList, cluster, lastPdEvent, PdSiteRecord.Read(view));
    }

    public void OnRows(RowsRead rows)
    {
        _isReadingRows = false;
        client.Identity.SetCluster(rows.ClusterId);
        client.PdJournal.Saw(rows.LastPdEvent);
        if (rows.MemberList is { } memberList)
            client.UpdateMembers(memberList);
        FollowAddresses();
        if (rows.Region is null)
            // Without rows of its own, this member has to ask whether it still belongs to the group.
            RequestTable(() => client.ReadRecordAsync(MemberTableRules.Record));
        else if (OldAddress(rows.MemberList?.Table) is { } old)
            Move(old);
        var hasItsRole =
            rows.Region is { } region && MetaConfChangePlanner.HasItsRole(_self, region, rows.MemberList?.Table);
        memberStatus.Acceptance = IsRemoved || hasItsRole ? NodeAcceptance.Given : NodeAcceptance.Awaited;
        if (IsRemoved && rows.Region is null && !_hasReportedRemoval)
        {
            _hasReportedRemoval = true;
            host.Log.MetaMemberRemoved(_self);
        }
    }

    /// <returns>The address that the group has for this member; null if that is the current one.</returns>
    private string? OldAddress(MetaMemberTable? table)
    {
        var known = table is null
            ? admission.Membership.First.FirstOrDefault(m => m.Id == _self)?.Address
            : MemberTableRules.Find(table, _self)?.Address;
        return string.IsNullOrEmpty(known) || known == address ? null : known;
    }

    /// <summary>
    /// Reports this member's new address to the group, but first asks at the old one. If a member responds there, this
    /// node runs on a copy of that member's directory.
    /// </summary>
    private void Move(string oldAddress)
    {
        var now = store.Now;
        var isNew = now - _servesSince < _oldAddressTimeout;
        if (isNew || now - _askedOldAddress >= _oldAddressTimeout)
        {
            _askedOldAddress = now;
            host.At(oldAddress)
                .Tell(
                    new MetaHello
                    {
                        Header = transport.HeaderTo(_self),
                        Token = admission.Membership.Token,
                        Address = address,
                    },
                    host.Self
                );
        }

        if (!isNew)
            RequestTable(() => UpdateAsync(table => MemberTableRules.Moved(table, _self, address)));
    }

    private void FollowAddresses()
    {
        // The table may still contain this node's old address.
        client.RecordAddress(_self, address);
        foreach (var member in client.Members.Where(m => m.Id != _self))
            transport.SetAddress(member.Id, member.Address);
    }

    /// <summary>Reads or changes the group's table, unless an earlier request is in progress.</summary>
    private void RequestTable(Func<Task> request)
    {
        if (_isRequestingTable)
            return;
        _isRequestingTable = true;
        RunAsync().PipeTo(host.Self);

        async Task<object> RunAsync()
        {
            try
            {
                await request().ConfigureAwait(false);
            }
            catch (Exception e) when (e is MetaGroupException or AskTimeoutException)
            {
                // The next check retries.
            }

            return new TableRequestEnded();
        }
    }

    /// <summary>Changes the member table, and retries after a conflicting change. Thread-safe.</summary>
    /// <exception cref="MetaGroupException">There was no response in time.</exception>
    /// <exception cref="AskTimeoutException">The actor system terminates.</exception>
    public async Task<MetaMemberTable> UpdateAsync(Func<MetaMemberTable, MetaMemberTable> change)
    {
        while (true)
        {
            var record = await client.ReadRecordAsync(MemberTableRules.Record).ConfigureAwait(false);
            var table = record is null ? FirstTable() : MetaMemberTable.Parser.ParseFrom(record.Value);
            var next = change(table);
            // If the put fails, another change was first: read the table and retry.
            if (
                ReferenceEquals(next, table)
                || await client
                    .PutRecordAsync(MemberTableRules.Record, record?.Revision ?? 0, next.ToByteString())
                    .ConfigureAwait(false)
            )
                return next;
        }
    }

    /// <summary>
    /// Returns the table before its first change: the first configuration with the members' current addresses. This
    /// member's own entry keeps its old address, because <see cref="Move"/> reports the move.
    /// </summary>
    private MetaMemberTable FirstTable() =>
        admission.Membership.First is { Count: > 0 } first
            ? MemberTableRules.Of(
                first.Select(f => f.Id == _self ? f : client.Members.FirstOrDefault(m => m.Id == f.Id) ?? f)
            )
            : throw new MetaGroupException(
                "the group has no member table yet, and only a member of the first configuration can create it"
            );

    public void AdmitAdded(MetaHello hello)
    {
        var id = hello.Header.FromStoreId;
        if (!_answering.Add(id))
            return;
        var sender = host.Sender;
        AnswerAsync().PipeTo(host.Self);

        async Task<object> AnswerAsync()
        {
            try
            {
                MemberAdmissionResult decided = null!;
                await UpdateAsync(table =>
                    {
                        decided = MemberTableRules.Admit(id, hello.Token, hello.Address, table);
                        return decided.Table;
                    })
                    .ConfigureAwait(false);
                return new HelloResponded(id, sender, admission.Respond(hello, decided));
            }
            catch (Exception e) when (e is MetaGroupException or AskTimeoutException)
            {
                // The member resends its hello.
                return new HelloResponded(id, sender, null);
            }
        }
    }
}
