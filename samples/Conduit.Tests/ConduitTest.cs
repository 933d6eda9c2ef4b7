using System.Net.Http.Json;
using System.Text.Json.Nodes;
using Microsoft.AspNetCore.Mvc.Testing;
using Microsoft.AspNetCore.TestHost;
using Microsoft.Extensions.DependencyInjection;
using TiKvActors.Client;
using TiKvActors.Hosting;

/// <summary>The cluster that the tests of one class share. The classes run in parallel.</summary>
public sealed class ClusterFixture : IAsyncLifetime
{
    public TikvTestCluster Cluster { get; private set; } = null!;

    public async ValueTask InitializeAsync() => Cluster = await TikvTestCluster.StartAsync();

    public async ValueTask DisposeAsync() => await Cluster.DisposeAsync();
}

/// <summary>Each test runs its instances of the application in a new keyspace.</summary>
public abstract class ConduitTest(ClusterFixture fixture) : IClassFixture<ClusterFixture>, IDisposable
{
    private readonly WebApplicationFactory<Program> _app = new();
    private readonly string _keyspace = $"k{Random.Shared.Next()}";

    /// <summary>The client of the instance that was started last.</summary>
    protected ITransactionClient Transactions { get; private set; } = null!;

    public void Dispose()
    {
        _app.Dispose();
        GC.SuppressFinalize(this);
    }

    protected static Task<HttpResponseMessage> RegisterAsync(HttpClient http, string username) =>
        http.PostAsJsonAsync(
            "/api/users",
            new
            {
                user = new
                {
                    username,
                    email = $"{username}@x.org",
                    password = "pw",
                },
            }
        );

    protected static Task<HttpResponseMessage> PostAsync(HttpClient http, string title, params string[] tagList) =>
        http.PostAsJsonAsync(
            "/api/articles",
            new
            {
                article = new
                {
                    title,
                    description = "d",
                    body = "b",
                    tagList,
                },
            }
        );

    /// <returns>The article's path.</returns>
    protected static async Task<string> PublishAsync(HttpClient http, string title, params string[] tags) =>
        $"{(await PostAsync(http, title, tags)).EnsureSuccessStatusCode().Headers.Location}";

    /// <summary>Starts another instance, and returns a client that is logged in there as a new user.</summary>
    protected async Task<HttpClient> StartAsync(string username)
    {
        var instance = _app.WithWebHostBuilder(web =>
            web.ConfigureTestServices(services => services.UseTikvTestCluster(fixture.Cluster, _keyspace))
        );
        var http = instance.CreateClient();
        Transactions = instance.Services.GetRequiredService<ITikvClient>().Transactions;
        var response = await RegisterAsync(http, username);
        var body = await response.EnsureSuccessStatusCode().Content.ReadFromJsonAsync<JsonNode>();
        http.DefaultRequestHeaders.Authorization = new("Token", $"{body!["user"]!["token"]}");
        return http;
    }
}
