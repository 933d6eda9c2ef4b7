using TiKvActors.Backup.Format;
using TiKvActors.Client;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Backup.Cluster;

/// <summary>
/// Checks from a node that all PD nodes share a directory and an encryption key. A node that is down, or too old to be
/// asked, passes.
/// </summary>
internal sealed class SharedLocationProbe(BulkClient cluster, BackupScheduleSpec spec)
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(5);

    private readonly BackupAddress _address = new()
    {
        ClusterId = cluster.Admin.ClusterId,
        Name = BackupFiles.NewProbeName(),
        Location = spec.Location,
        KeyFile = spec.KeyFile,
        KeyVariable = spec.KeyVariable,
    };

    /// <param name="self">host:port of this node's actor protocol.</param>
    /// <returns>What a node cannot do; null if all have passed.</returns>
    public async Task<string?> RunAsync(string self, CancellationToken cancellation)
    {
        var pd = await cluster.AskPdAsync<GetMembersResponse>(
            "listing members",
            () => new GetMembersRequest(),
            cancellation
        );
        if (pd.Members.Count < 2)
            return null;
        var others = pd.Members.Where(member => !member.PeerUrls.Contains(Member.PeerUrlOf(self))).ToList();
        if (others.Count == pd.Members.Count)
        {
            // This node need not have the directory, so members probe instead. The leader's URL may be this node's.
            var followers = others.Where(member => member.MemberId != pd.Leader.MemberId);
            return await AskAsync(followers, file: null, 2 * _timeout, cancellation);
        }

        try
        {
            return await WriteAndAskAsync(others, cancellation);
        }
        catch (TikvException e)
        {
            return $"{self}: {e.Message}";
        }
    }

    private async Task<string?> WriteAndAskAsync(List<Member> members, CancellationToken cancellation)
    {
        using var location = BackupLocation.Open(spec.Location);
        var files = location.FilesOf(_address.Name, BackupKey.FromSource(spec.KeyFile, spec.KeyVariable));
        try
        {
            return await AskAsync(members, await files.WriteProbeAsync(cancellation), _timeout, cancellation);
        }
        finally
        {
            await files.DeleteAsync(CancellationToken.None);
        }
    }

    private async Task<string?> AskAsync(
        IEnumerable<Member> members,
        DataFile? file,
        TimeSpan timeout,
        CancellationToken cancellation
    )
    {
        var probe = new LocationProbe
        {
            Backup = _address,
            File = file?.ToMessage(),
            Writes = true,
        };
        var problems = await Task.WhenAll(members.SelectMany(member => member.ClientUrls.Take(1)).Select(AskOneAsync));
        return problems.OfType<string>().FirstOrDefault();

        async Task<string?> AskOneAsync(string url)
        {
            using var connection = new BackupWorkerConnection(
                cluster.Connection.Environment.Options,
                url.Split("://")[1]
            );
            try
            {
                await connection.ProbeAsync(probe, timeout, cancellation);
                return null;
            }
            catch (NodeUnreachableException e)
            {
                return e.IsFailedPrecondition ? e.Message : null;
            }
        }
    }
}
