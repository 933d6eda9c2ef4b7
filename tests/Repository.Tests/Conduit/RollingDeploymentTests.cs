using System.Diagnostics;
using System.Net;
using TiKvActors.Client;

namespace TiKvActors.Repository.Tests.Conduit;

/// <summary>Takes two instances of Conduit through its <see cref="Releases"/>, while people use them.</summary>
[Trait("Tier", "Full")]
[Collection(nameof(PackageTests))]
public sealed class RollingDeploymentTests : IAsyncDisposable
{
    /// <summary>The rounds that each author and visitor completes after each step of a deployment.</summary>
    private const int RoundsPerStep = 3;

    private readonly ITestOutputHelper _output;
    private readonly Stopwatch _watch = Stopwatch.StartNew();
    private readonly Releases _releases = new();
    private readonly PlaygroundProcess _cluster = PlaygroundProcess.Launch("--ephemeral");
    private readonly LoadBalancer _balancer = new();
    private readonly List<Instance> _started = [];
    private readonly Queue<Instance> _serving = [];
    private readonly List<Author> _authors;
    private readonly List<Visitor> _visitors;
    private readonly CancellationTokenSource _stop = new();
    private List<Task> _load = [];

    public RollingDeploymentTests(ITestOutputHelper output)
    {
        _output = output;
        _authors = [new(_balancer, "ada"), new(_balancer, "bob"), new(_balancer, "eve")];
        _visitors = [new(_balancer, "Kim"), new(_balancer, "Lee")];
    }

    private ITransactionClient Transactions => _cluster.Client.Transactions;

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        foreach (var instance in _started)
            await instance.DisposeAsync();
        await _cluster.DisposeAsync();
        _releases.Dispose();
    }

    [Fact]
    public async Task Conduit_changes_members_and_a_unique_index_and_drops_a_table_without_a_failed_request()
    {
        await _releases.BuildAsync();
        await _cluster.ReadyAsync();
        Log("built the releases");
        await DeployFirstReleaseAsync();

        await RollAsync(Release.Summary);
        await MigrateAsync(Release.Summary, migration: 1);
        await BuildEmailIndexAsync();

        await RollAsync(Release.Language);
        await MigrateAsync(Release.Language, migration: 2);

        await RollAsync(Release.CommentsUnused);
        Assert.NotEqual(0, await CountCommentKeysAsync());
        Assert.True(await TikvTables.DropAsync(Transactions, "comment"));
        await KeepServingAsync("dropped the comments");
        await RollAsync(Release.CommentsUndeclared);

        await _stop.CancelAsync();
        await Task.WhenAll(_load);
        await Task.WhenAll(_authors.Select(author => author.CheckAllAsync()));
        await Task.WhenAll(_visitors.Select(visitor => visitor.CheckAllAsync()));
        await CheckStoredDataAsync();
        await CheckStoredUsersAsync();
        Log($"checked all data: {_balancer.TakeSummary()}");
    }

    private async Task DeployFirstReleaseAsync()
    {
        await AddInstanceAsync(Release.Original);
        await AddInstanceAsync(Release.Original);
        await Task.WhenAll(_authors.Select(author => author.RegisterAsync()));
        _load = _authors.ConvertAll(author => Task.Run(() => author.RunAsync(_stop.Token)));
        _load.AddRange(_visitors.Select(visitor => Task.Run(() => visitor.RunAsync(_stop.Token))));
        await KeepServingAsync("deployed the first release");
    }

    /// <summary>Replaces one instance after the other. In between, two releases serve the same articles.</summary>
    private async Task RollAsync(Release release)
    {
        while (_serving.Peek().Release != release)
        {
            var old = _serving.Dequeue();
            await _balancer.DrainAsync(old);
            Assert.Equal(0, await old.TerminateAsync());
            await AddInstanceAsync(release);
            await KeepServingAsync($"deployed {string.Join(" and ", _serving.Select(instance => instance.Release))}");
        }
    }

    /// <summary>Activates a migration. A forgotten instance of the previous release works until then.</summary>
    private async Task MigrateAsync(Release release, int migration)
    {
        var forgotten = await StartAsync(release - 1);
        var list = new Request(HttpMethod.Get, "articles");
        Assert.Equal(HttpStatusCode.OK, (await forgotten.SendAsync(list)).StatusCode);

        await Programs.RunAsync("dotnet", _releases.ProgramOf(release), "migrate", _cluster.Endpoints);

        var article = new
        {
            title = "Too late",
            description = "Figs",
            body = "Figs",
        };
        var publish = new Request(HttpMethod.Post, "articles", new { article }, _authors[0].Token);
        Assert.Equal(HttpStatusCode.InternalServerError, (await forgotten.SendAsync(publish)).StatusCode);
        Assert.Equal(HttpStatusCode.InternalServerError, (await forgotten.SendAsync(list)).StatusCode);
        await forgotten.PrintsAsync($"whose Migration({migration}) was activated");
        await forgotten.KillAsync();
        await KeepServingAsync($"activated migration {migration}");
    }

    /// <summary>Builds version 2 of the index that logins use, while all instances declare both versions.</summary>
    private async Task BuildEmailIndexAsync()
    {
        Assert.All(_visitors, visitor => Assert.False(visitor.TagsAreIgnored));
        foreach (var instance in _serving)
            Assert.Equal("Degraded", await instance.GetHealthAsync());
        LogAccounts();

        await Programs.RunAsync("dotnet", _releases.ProgramOf(Release.Summary), "build", _cluster.Endpoints);
        await KeepServingAsync("built version 2 of the index of addresses");

        Assert.All(_visitors, visitor => Assert.True(visitor.TagsAreIgnored));
        foreach (var instance in _serving)
            Assert.Equal("Healthy", await instance.GetHealthAsync());
        LogAccounts();
    }

    private async Task AddInstanceAsync(Release release)
    {
        var instance = await StartAsync(release);
        _serving.Enqueue(instance);
        _balancer.Add(instance);
    }

    private async Task<Instance> StartAsync(Release release)
    {
        var instance = new Instance(_releases, release, _cluster.Endpoints);
        _started.Add(instance);
        await instance.ReadyAsync();
        return instance;
    }

    /// <summary>Waits until everyone has completed some more rounds. Throws if a request has failed.</summary>
    private async Task KeepServingAsync(string step)
    {
        var goals = CountRounds().ConvertAll(rounds => rounds + RoundsPerStep);
        await Eventually.TrueAsync(() => HasReachedGoals() || _load.Exists(task => task.IsCompleted), step);
        if (_load.Find(task => task.IsCompleted) is { } failed)
            await failed;
        Log($"{step}: {_balancer.TakeSummary()}");

        bool HasReachedGoals() => CountRounds().Zip(goals, (rounds, goal) => rounds >= goal).All(reached => reached);
    }

    private List<int> CountRounds() =>
        [.. _authors.Select(author => author.Rounds), .. _visitors.Select(visitor => visitor.Rounds)];

    private async Task CheckStoredDataAsync()
    {
        var expected = _authors.SelectMany(author => author.Articles).ToList();
        var articles = new TikvTable<StoredArticle, Guid>("article", article => article.Id);
        // Without steps, this fails for any record that the rewrite has missed.
        articles.Migration(2);
        var stored = await articles.ScanAsync(Transactions).ToListAsync();
        Assert.Equal(
            expected.Select(a => (a.Slug, a.Description, a.Creator < Release.Language ? "unknown" : "en")).Order(),
            stored.Select(a => (a.Slug, a.Summary, a.Language)).Order()
        );

        var all = await _balancer.SendAsync(new Request(HttpMethod.Get, "articles"));
        Assert.Equal(expected.Count, (int?)all!.Json["articlesCount"]);
        Assert.Equal(0, await CountCommentKeysAsync());
        Log($"articles: {string.Join(", ", expected.CountBy(article => article.Creator).OrderBy(count => count.Key))}");
    }

    private async Task CheckStoredUsersAsync()
    {
        var users = new TikvTable<StoredUser, Guid>("user", user => user.Id);
        var stored = await users.ScanAsync(Transactions).ToListAsync();
        Assert.Equal(_authors.Count + _visitors.Sum(visitor => visitor.Addresses.Count), stored.Count);
        Assert.Distinct(stored.Select(user => user.Email), StringComparer.OrdinalIgnoreCase);
        LogAccounts();
    }

    /// <summary>Counts the table's definition, records and index entries.</summary>
    private Task<long> CountCommentKeysAsync() =>
        Transactions.CountAsync(KeyRange.Prefix((TikvBytes)new TupleKey("table:comment")));

    private void LogAccounts() =>
        Log(
            $"so far {_visitors.Sum(visitor => visitor.Rounds)} registrations, "
                + $"{_visitors.Sum(visitor => visitor.Logins)} logins, "
                + $"{_visitors.Sum(visitor => visitor.RefusedDuplicates)} refused duplicates"
        );

    private void Log(string message) => _output.WriteLine($"{_watch.Elapsed.TotalSeconds, 4:F0} s: {message}");

    private sealed record StoredArticle(Guid Id, string Slug, string Summary, string Language);

    private sealed record StoredUser(Guid Id, string Email);
}
