using Google.Protobuf;
using TiKvActors.Cluster.Meta;
using TiKvActors.Protocol;
using TiKvActors.Regions.Meta;

namespace TiKvActors.Actors.Meta;

/// <summary>
/// The meta group's record of the sites in which PD should run. PD derives them from its placement rules and writes
/// them here, because the group's leader needs them while there is no PD.
/// </summary>
internal sealed class PdSiteRecord(MetaClient group)
{
    private const string Name = "pd/sites";

    /// <summary>
    /// The record is compared at this interval, because a write may have failed, or an earlier PD may have written
    /// late.
    /// </summary>
    private static readonly TimeSpan _checkInterval = TimeSpan.FromSeconds(10);

    private PreferredSites? _wanted;
    private TimeSpan _checkedAt;
    private Task _writing = Task.CompletedTask;

    /// <returns>Null if the cluster has never preferred a site.</returns>
    public static IReadOnlyList<string>? Read(IMetaView rows) =>
        MetaRecords.Read(rows, Name) is { } record ? PreferredSites.Parser.ParseFrom(record.Value).Sites : null;

    /// <summary>Brings the record up to date in the background. Called repeatedly, always by the same actor.</summary>
    public void Update(IEnumerable<string> sites, TimeSpan now)
    {
        var wanted = new PreferredSites { Sites = { sites } };
        if (_writing.IsCompleted && (!wanted.Equals(_wanted) || now - _checkedAt >= _checkInterval))
        {
            _wanted = wanted;
            _checkedAt = now;
            _writing = WriteAsync(wanted.ToByteString());
        }
    }

    private async Task WriteAsync(ByteString value)
    {
        try
        {
            var record = await group.ReadRecordAsync(Name).ConfigureAwait(false);
            if (value != (record?.Value ?? ByteString.Empty))
                await group.PutRecordAsync(Name, record?.Revision ?? 0, value).ConfigureAwait(false);
        }
        catch (Exception e) when (e is MetaGroupException or Akka.Actor.AskTimeoutException)
        {
            // The next check retries.
        }
    }
}
