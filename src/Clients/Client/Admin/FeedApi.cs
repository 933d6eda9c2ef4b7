using TiKvActors.Client.Cluster;
using TiKvActors.Protocol;
using Change = TiKvActors.Protocol.ChangeFeedRequest.Types.Change;

namespace TiKvActors.Client.Admin;

/// <summary>Manages the log backup tasks, which PD's node runs. Thread-safe.</summary>
public sealed class FeedApi
{
    private readonly ClusterConnection _cluster;

    internal FeedApi(ClusterConnection cluster) => _cluster = cluster;

    /// <summary>Lists the log backup tasks in the order of their names.</summary>
    public async Task<IReadOnlyList<FeedInfo>> ListAsync(CancellationToken cancellationToken = default)
    {
        var response = await _cluster
            .AskPdAsync<ListFeedsResponse>("listing the feeds", () => new ListFeedsRequest(), cancellationToken)
            .ConfigureAwait(false);
        return [.. response.Feeds.Select(status => new FeedInfo(status))];
    }

    /// <summary>Finds a log backup task by its name.</summary>
    /// <returns>Null if there is no such log backup task.</returns>
    public async Task<FeedInfo?> GetAsync(string name, CancellationToken cancellationToken = default) =>
        (await ListAsync(cancellationToken).ConfigureAwait(false)).FirstOrDefault(info => info.Feed.Name == name);

    /// <summary>
    /// Creates a log backup task, which begins after the call has returned. Creating the same one again is harmless.
    /// </summary>
    /// <exception cref="ServerErrorException">The task is invalid, or a different one has its name.</exception>
    /// <exception cref="UndeterminedException">PD did not respond in time.</exception>
    public Task CreateAsync(Feed feed, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(feed);
        var spec = new FeedSpec
        {
            Name = feed.Name,
            Location = feed.Location,
            Keyspace = feed.Keyspace ?? "",
            KeyFile = feed.KeyFile ?? "",
            KeyVariable = feed.KeyVariable ?? "",
            KeepMillis = (long)feed.KeepFor.TotalMilliseconds,
            MaxGcLagMillis = (long)feed.MaxGcLag.TotalMilliseconds,
        };
        return _cluster.ChangePdAsync<FeedResponse>(
            "creating a feed",
            () => new CreateFeedRequest { Spec = spec },
            cancellationToken
        );
    }

    /// <summary>
    /// Pauses a log backup task, and waits until it has stopped writing. It still blocks GC, up to
    /// <see cref="Feed.MaxGcLag"/>.
    /// </summary>
    /// <exception cref="ServerErrorException">There is no such log backup task.</exception>
    /// <exception cref="UndeterminedException">
    /// PD did not respond in time, or the task did not stop in time.
    /// </exception>
    public Task PauseAsync(string name, CancellationToken cancellationToken = default) =>
        StopAsync(name, Change.Pause, cancellationToken);

    /// <summary>Resumes a log backup task from its checkpoint.</summary>
    /// <exception cref="ServerErrorException">There is no such log backup task.</exception>
    /// <exception cref="UndeterminedException">PD did not respond in time.</exception>
    public Task ResumeAsync(string name, CancellationToken cancellationToken = default) =>
        ChangeAsync(name, Change.Resume, cancellationToken);

    /// <summary>
    /// Removes a log backup task, and waits until it has stopped writing. What it has written stays, and can be
    /// restored.
    /// </summary>
    /// <inheritdoc cref="PauseAsync" path="/exception"/>
    public Task RemoveAsync(string name, CancellationToken cancellationToken = default) =>
        StopAsync(name, Change.Remove, cancellationToken);

    private async Task StopAsync(string name, Change change, CancellationToken cancellationToken)
    {
        await ChangeAsync(name, change, cancellationToken).ConfigureAwait(false);
        await _cluster
            .WaitUntilStoppedAsync<ListFeedsResponse>(
                $"stopping feed {name}",
                () => new ListFeedsRequest(),
                response => response.Stopping.Contains(name),
                cancellationToken
            )
            .ConfigureAwait(false);
    }

    private Task<FeedResponse> ChangeAsync(string name, Change change, CancellationToken cancellationToken) =>
        _cluster.ChangePdAsync<FeedResponse>(
            $"change of feed {name}",
            () => new ChangeFeedRequest { Name = name, Change = change },
            cancellationToken
        );
}
