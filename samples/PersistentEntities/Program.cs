// One of three nodes of a bank, with sharded persistent accounts, a projection, and no other database. README.md shows
// how to run it.

using Akka.Actor;
using Akka.Cluster.Hosting;
using Akka.Cluster.Sharding;
using Akka.Hosting;
using Akka.Remote.Hosting;
using TiKvActors.Client;
using TiKvActors.Hosting;
using TiKvActors.Persistence;

var builder = WebApplication.CreateBuilder(args);
builder.Logging.SetMinimumLevel(LogLevel.Warning).AddFilter("Microsoft.Hosting", LogLevel.Information);
int[] nodes = [1, 2, 3];
var self = builder.Configuration.GetValue("node", 1);
var offset = builder.Configuration.GetValue("port-offset", 0);

builder.Services.AddTikvNode(node =>
{
    node.DataDirectory = $"data/bank-{self}";
    node.Join = [.. nodes.Select(n => $"127.0.0.1:{2550 + offset + n}")];
    node.Port = 2550 + offset + self;
    node.ClientPortOffset = offset + self - 1;
});
builder.Services.AddAkka("bank", akka =>
    akka.WithRemoting("127.0.0.1", 8110 + offset + self)
        .WithClustering(
            new ClusterOptions { SeedNodes = [.. nodes.Select(n => $"akka.tcp://bank@127.0.0.1:{8110 + offset + n}")] }
        )
        .WithAkkaClusterReadinessCheck()
        .AddHocon("akka.loglevel = WARNING\nakka.cluster.split-brain-resolver.stable-after = 10s", HoconAddMode.Prepend)
        .WithTikvPersistence(journalBuilder: journal =>
            journal.AddWriteEventAdapter<DepositTagger>("tagger", [typeof(Deposited)])
        )
        .WithShardRegion<Account>(
            "account",
            id => Props.Create(() => new Account(id)),
            HashCodeMessageExtractor.Create(30, message => (message as IAccountCommand)?.Id),
            new ShardOptions
            {
                StateStoreMode = StateStoreMode.DData,
                PassivateIdleEntityAfter = TimeSpan.FromSeconds(5),
            }
        )
);
builder.Services.AddTikvProjection<StatementProjection>("statements", DepositTagger.Tag);

var app = builder.Build();
app.MapHealthChecks("/health");
app.MapPost("/accounts/{id}/{amount}", (string id, int amount) => AskAsync(new Deposit(id, amount)));
app.MapGet("/accounts/{id}", (string id) => AskAsync(new GetDeposits(id)));
app.MapGet("/statements", (ITikvClient tikv) =>
    StatementProjection.Statements.ScanAsync(tikv.Transactions).ToDictionaryAsync(s => s.Account, s => s.Amounts)
);
app.MapPost("/statements/rebuild", ([FromKeyedServices("statements")] TikvProjection statements) =>
    statements.RebuildAsync()
);
app.MapGet("/awake", async (IRequiredActor<Account> accounts) =>
{
    var shards = await accounts.ActorRef.Ask<ShardRegionStats>(GetShardRegionStats.Instance, TimeSpan.FromSeconds(10));
    return shards.Stats.Values.Sum();
});
app.Run($"http://127.0.0.1:{5000 + offset + self}");

async Task<IResult> AskAsync(IAccountCommand command)
{
    var accounts = await app.Services.GetRequiredService<IRequiredActor<Account>>().GetAsync();
    try
    {
        return Results.Ok((await accounts.Ask<Deposits>(command, TimeSpan.FromSeconds(10))).Amounts);
    }
    catch (AskTimeoutException)
    {
        // A deposit may or may not have happened.
        return Results.StatusCode(StatusCodes.Status504GatewayTimeout);
    }
}
