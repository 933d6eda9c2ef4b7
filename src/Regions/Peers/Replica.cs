using Google.Protobuf;
using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// The state that all parts of a <see cref="Peer"/> share: the region as this replica has applied it, and the output to
/// which they add. It calls no part.
/// </summary>
internal sealed class Replica(PeerConfig config, RaftNode raft, PeerInitialState initial)
{
    /// <summary>
    /// Null while there is no output. Empty outputs of thousands of waiting peers would have to be copied by every
    /// garbage collection.
    /// </summary>
    private PeerOutput? _out;

    public PeerConfig Config => config;

    /// <summary>The region as of <see cref="AppliedIndex"/>.</summary>
    public Region Region { get; set; } = initial.Region;

    public MetaPeer Self { get; set; } = initial.Self;

    public PeerState State { get; set; } = PeerState.Normal;

    /// <summary>Invariant: never above what the appliers have written.</summary>
    public ulong AppliedIndex { get; set; } = initial.AppliedIndex;

    /// <summary>That of the current applier; null from a snapshot's installation until it has a new one.</summary>
    public EmptyRangeCache? Cleared { get; set; }

    public RegionLoad? Load { get; set; }

    /// <summary>True while the region is the source of a prepared merge, and so serves no requests.</summary>
    public bool IsMerging { get; set; } = initial.Merge is not null;

    /// <summary>The estimated size of the region's rows; null if unknown.</summary>
    public long? RegionBytes { get; set; }

    public bool IsInitialized => Region.Peers.Count > 0;

    /// <summary>The region's leader; null if none is known.</summary>
    public MetaPeer? Leader => raft.LeaderId == 0 ? null : RegionTransitions.FindPeer(Region, raft.LeaderId);

    public string RegionName => MetaRegion.Describe(Region.Id);

    /// <summary>The peer's next output. Reading this property creates it, so read it only to add something.</summary>
    internal PeerOutput Out => _out ??= new PeerOutput();

    public bool HasOutput => _out is not null;

    internal PeerOutput TakeOutput()
    {
        var output = Out;
        _out = null;
        return output;
    }

    public void Reply(RegionRequest request, Error? error, object? result = null) =>
        Out.Replies.Add(new PendingReply(request, error, result));

    /// <summary>Returns the context for a request that the store makes on its own.</summary>
    public Protocol.Kvrpcpb.Context CurrentContext() =>
        new()
        {
            RegionId = Region.Id,
            RegionEpoch = Region.RegionEpoch,
            Peer = Self,
        };

    public RaftRequestHeader CommandHeader() =>
        new()
        {
            RegionId = Region.Id,
            Peer = Self,
            RegionEpoch = Region.RegionEpoch,
            Term = raft.Term,
            // During a flashback the region accepts only the flashback's own commands, so this is one of them.
            Flags = Region.IsInFlashback ? RegionTransitions.FlashbackFlag : 0,
        };

    public ByteString Encode(AdminRequest command) =>
        RaftCommandCodec.Encode(new RaftCmdRequest { Header = CommandHeader(), AdminRequest = command });

    public RaftMessage MessageTo(MetaPeer to) =>
        new()
        {
            RegionId = Region.Id,
            FromPeer = Self,
            ToPeer = to,
            RegionEpoch = Region.RegionEpoch,
        };

    public Error NotLeader() => RegionErrors.NotLeader(Region.Id, raft.IsLeader ? null : Leader);

    public Error Busy(string reason) => RegionErrors.ServerIsBusy(reason, PeerConfig.BusyBackoff);

    /// <summary>
    /// Returns the error for a refused proposal. Nothing was appended, so these errors promise that the command had no
    /// effect.
    /// </summary>
    public Error ErrorOf(Refusal refusal, long bytes) =>
        refusal switch
        {
            Refusal.NoLeader or Refusal.NotLeader => NotLeader(),
            Refusal.TooMuchInFlight => Busy($"{RegionName} has too many bytes of proposals that are not applied yet"),
            Refusal.Transferring => RegionErrors.LeaderTransferring(Region.Id),
            Refusal.InvalidTarget => RegionErrors.Other(
                $"only another voter that responds can take over the leadership of {RegionName}"
            ),
            Refusal.ConfChangePending => Busy($"an earlier membership change of {RegionName} is not finished"),
            Refusal.EntryTooLarge => RegionErrors.RaftEntryTooLarge(
                Region.Id,
                (ulong)bytes,
                (ulong)config.MaxEntryBytes
            ),
            Refusal.StaleTerm => RegionErrors.StaleCommand(
                $"the term has changed to {raft.Term} since the command was computed"
            ),
            _ => RegionErrors.Other($"{RegionName} refused the proposal: {refusal}"),
        };
}
