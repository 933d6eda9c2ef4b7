using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Storage;
using TiKvActors.Storage.Sst;
using TiKvActors.Storage.Stores;
using State = TiKvActors.Protocol.RaftServerpb.StagingMessage.Types.State;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>
/// Handles the uploads of an import on a region's leader: builds SST files from their parts → asks the followers to
/// pull them → proposes to ingest them. If anything changes meanwhile, the client has to start over.
/// </summary>
internal sealed class SstUploads(
    PeerContext context,
    Replica replica,
    RaftNode raft,
    RequestValidator validator,
    PeerRequestDispatcher requests,
    Proposer proposer,
    StoreWritePressure pressure,
    ImportedSstFiles entryFiles,
    IPeerWorkers workers
)
{
    /// <param name="Files">Null unless the part was the last one.</param>
    private sealed record PartWritten(Upload Upload, ImportedFiles? Files, Exception? Failure);

    private sealed record Discarded;

    private const int MaxUploads = 16;

    /// <summary>The number of election timeouts after which a majority is enough.</summary>
    private const int TimeoutsForAll = 5;

    /// <summary>The number of election timeouts after which an upload without progress ends.</summary>
    private const int MaxTimeouts = 14;

    private readonly List<Upload> _uploads = [];
    private ulong _lastNumber;

    public bool NeedsTicks => _uploads.Count > 0;

    public void Add(SstUploadRequest request)
    {
        var upload = _uploads.Find(known => known.Id == request.Part.UploadId);
        var error = validator.Check(request) ?? CheckTurn(request, upload);
        if (error is not null)
        {
            request.Fail(error);
            return;
        }

        upload ??= Begin(request);
        upload.Request = request;
        upload.NextPart++;
        upload.Ticks = 0;
        workers.RunUpload("building SST files", () => WritePart(upload, request));
    }

    /// <summary>Records a follower's response.</summary>
    public void Step(MetaPeer from, StagingMessage response)
    {
        if (
            response.State == State.Wanted
            || _uploads.Find(known => response.Files.Equals(known.Files)) is not { } upload
        )
            return;
        upload.Responses[from.Id] = response.State;
        // A follower pulls for one upload at a time, so it can be asked for the next one now.
        foreach (var staged in _uploads.FindAll(known => known.Files is not null))
            Distribute(staged);
    }

    public void Tick()
    {
        foreach (var upload in _uploads.ToArray())
        {
            upload.Ticks++;
            if (!raft.IsLeader)
                Abort(upload, replica.NotLeader());
            else if (upload.Ticks > TimeoutsOf(upload) * context.Config.Raft.ElectionTimeoutTicks)
                Abort(upload, Lost("it has taken too long"));
            else if (upload.Files is not null)
                Distribute(upload);
        }
    }

    /// <returns>False if the message is not the result of a job for an upload.</returns>
    public bool Receive(object message)
    {
        if (message is PartWritten written)
            OnWritten(written);
        return message is PartWritten or Discarded;
    }

    public void AbortAll()
    {
        foreach (var upload in _uploads.ToArray())
            Abort(upload, RegionErrors.NotLeader(context.RegionId, null));
    }

    /// <summary>
    /// Our own client sends fewer rows after a timeout. TiDB would send the same ones, so it gets longer.
    /// </summary>
    private static long TimeoutsOf(Upload upload) =>
        upload is { Files: { } files, Request.IsToOpenRegion: true }
            ? MaxTimeouts + ImportedSstFiles.TimeoutsToPull(files)
            : MaxTimeouts;

    private Error? CheckTurn(SstUploadRequest request, Upload? upload)
    {
        if (request.Part.Number != (upload?.NextPart ?? 0) || upload?.Request is not null)
            return Lost($"part {request.Part.Number} is out of order");
        if (pressure.RefusesImports)
            return replica.Busy(pressure.Reason);
        if (upload is null)
            return _uploads.Count < MaxUploads ? null : replica.Busy($"{context.Name} has too many uploads");
        var isSame =
            upload.Region.RegionEpoch.Version == replica.Region.RegionEpoch.Version
            && upload.CommitTs == request.CommitTs;
        return isSame ? null : Lost("the region or the commit timestamp has changed");
    }

    private Upload Begin(SstUploadRequest first)
    {
        _lastNumber++;
        var folder = new StagingId(StagingKind.Import, context.RegionId, raft.Term, _lastNumber);
        var upload = new Upload(
            first.Part.UploadId,
            first.CommitTs,
            replica.Region,
            new SstBuilder(context.Engine.Staging, folder)
        );
        _uploads.Add(upload);
        return upload;
    }

    /// <summary>Runs on a worker's thread. A failure ends the upload, but not the peer.</summary>
    private static PartWritten WritePart(Upload upload, SstUploadRequest request)
    {
        try
        {
            request.WriteTo(upload.Builder, upload.Region, upload.Keys);
            return new PartWritten(upload, request.Part.IsLast ? upload.Builder.Complete() : null, null);
        }
        catch (Exception e) when (e is InvalidDataException or IOException or DamagedFileException || DiskErrors.Is(e))
        {
            return new PartWritten(upload, null, e);
        }
    }

    private void OnWritten(PartWritten written)
    {
        var upload = written.Upload;
        if (written.Files is not null)
            entryFiles.Add(written.Files);
        if (!_uploads.Contains(upload))
            return;

        upload.Ticks = 0;
        switch (written)
        {
            case { Failure: InvalidDataException invalid }:
                upload.Request!.Refuse(invalid.Message);
                Discard(upload);
                break;
            case { Failure: { } failure }:
                Abort(upload, Lost(failure.Message));
                break;
            case { Files: null }:
                upload.Request!.Succeed();
                upload.Request = null;
                break;
            default:
                upload.Files = written.Files;
                Distribute(upload);
                break;
        }
    }

    /// <summary>
    /// Asks the followers that keep up with the log for the files, and proposes when they have responded. So the entry
    /// delays no later ones, and the import is throttled by its replicas.
    /// </summary>
    private void Distribute(Upload upload)
    {
        var awaited = raft
            .Followers.Where(f =>
                f.State is ReplicationState.Probe or ReplicationState.Replicate
                && f.SilentChecks < 2
                && !upload.Responses.ContainsKey(f.Id)
            )
            .Select(f => RegionTransitions.FindPeer(replica.Region, f.Id))
            .OfType<MetaPeer>()
            .ToList();
        var hasMajority = raft.IsMajority(id =>
            id == replica.Self.Id || upload.Responses.GetValueOrDefault(id) == State.Staged
        );
        var isLate = upload.Ticks > TimeoutsForAll * context.Config.Raft.ElectionTimeoutTicks;
        if (hasMajority && (awaited.Count == 0 || isLate))
            Propose(upload, upload.Files!);
        else if (awaited.Count == 0)
            Abort(upload, NoMajority(upload));
        else
            awaited.ForEach(follower => entryFiles.Send(follower, upload.Files!, State.Wanted));
    }

    private Error NoMajority(Upload upload)
    {
        var full = upload.Responses.FirstOrDefault(response => response.Value == State.NoSpace).Key;
        return full == 0
            ? Lost("too few replicas have received its files")
            : FollowerSpace.DiskFullError(replica, full);
    }

    private void Propose(Upload upload, ImportedFiles files)
    {
        var error = entryFiles.Has(files) ? validator.Check(upload.Request!) : Lost("it has taken too long");
        if (error is not null)
        {
            Abort(upload, error);
            return;
        }

        RangeDeletion? ingestion = null;
        if (upload.Request!.IsToOpenRegion)
        {
            // Without a timestamp from PD, the next tick retries.
            if (requests.TakeTimestampAbove(upload.CommitTs, context.Clock.Now) is not { } timestamp)
                return;
            ingestion = RangeDeletionHistory.OfIngestion(upload.Keys, upload.CommitTs, timestamp);
        }

        _uploads.Remove(upload);
        var result = proposer.ProposeIngestion(upload.Request, files, ingestion);
        if (result.Accepted)
            entryFiles.NoteEntry(files, result.Index);
    }

    private void Abort(Upload upload, Error error)
    {
        upload.Request?.Fail(error);
        Discard(upload);
    }

    private void Discard(Upload upload)
    {
        _uploads.Remove(upload);
        workers.RunUpload("deleting an unfinished upload", () =>
        {
            upload.Builder.Dispose();
            return new Discarded();
        });
    }

    private static Error Lost(string reason) => RegionErrors.StaleCommand($"the upload has to start again: {reason}");

    private sealed class Upload(ulong id, ulong commitTs, Region region, SstBuilder builder)
    {
        public ulong Id => id;

        public ulong CommitTs => commitTs;

        public Region Region => region;

        /// <summary>Only the worker uses this and <see cref="Keys"/>, until all parts are written.</summary>
        public SstBuilder Builder => builder;

        public UploadKeyRange Keys { get; } = new();

        public uint NextPart { get; set; }

        /// <summary>The part that is not answered yet.</summary>
        public SstUploadRequest? Request { get; set; }

        /// <summary>The ticks since the last progress.</summary>
        public int Ticks { get; set; }

        /// <summary>Null until all parts are written.</summary>
        public ImportedFiles? Files { get; set; }

        /// <summary>Whether each follower that has answered has staged the files, by peer id.</summary>
        public Dictionary<ulong, State> Responses { get; } = [];
    }
}
