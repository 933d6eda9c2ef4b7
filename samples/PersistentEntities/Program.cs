// One of three instances of a bank, with sharded persistent accounts and a projection. Its database is embedded, or on
// servers that it reaches by actor messages. README.md shows how to run it.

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

// Without a node, the console writes its audit here.
builder.Logging.AddFilter("TiKvActors.Management", LogLevel.Information);
int[] nodes = [1, 2, 3];
var self = builder.Configuration.GetValue("node", 1);
var offset = builder.Configuration.GetValue("port-offset", 0);

if (builder.Configuration["servers"] is { } servers)
{
    builder.Services.AddTikvClient(servers, client => client.UseActorMessages());
}
else
{
    builder.Services.AddTikvNode(node =>
    {
        node.DataDirectory = $"data/bank-{self}";
        node.Join = [.. nodes.Select(n => $"127.0.0.1:{2550 + offset + n}")];
        node.Port = 2550 + offset + self;
        node.ClientPortOffset = offset + self - 1;
    });
}

var extractor = HashCodeMessageExtractor.Create(30, message => (message as IEntityCommand)?.Id);
var shards = new ShardOptions
{
    StateStoreMode = StateStoreMode.DData,
    PassivateIdleEntityAfter = TimeSpan.FromSeconds(5),
    HandOffStopMessage = new StopEntity(),
};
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
        .WithShardRegion<Account>("account", id => Props.Create(() => new Account(id)), extractor, shards)
        .WithShardRegion<Member>("member", id => Props.Create(() => new Member(id)), extractor, shards)
);
builder.Services.AddTikvReminders<TrialEnds, Member>(Member.Reminders);
builder.Services.AddTikvProjection<StatementProjection>("statements", DepositTagger.Tag);

var app = builder.Build();
app.MapHealthChecks("/health");

// The bank listens only on this machine. Anywhere else, call RequireAuthorization instead.
app.MapTikvManagement("/tikv", console => console.AllowChanges = true).AllowAnonymous();
app.MapPost("/accounts/{id}/{amount}", (string id, int amount) =>
    AskAsync<Account, Deposits>(new Deposit(id, amount, Guid.NewGuid()), state => Results.Ok(state.Amounts))
);
app.MapGet("/accounts/{id}", (string id) =>
    AskAsync<Account, Deposits>(new GetDeposits(id), state => Results.Ok(state.Amounts))
);
app.MapPost("/members/{id}/{email}", (string id, string email, int trialSeconds = 30) =>
    AskAsync<Member, Membership>(new Register(id, email, TimeSpan.FromSeconds(trialSeconds)), state =>
        state.Email == email ? Results.Ok(state) : Results.Conflict("the address is taken, or the member has another")
    )
);
app.MapGet("/members/{id}", (string id) => AskAsync<Member, Membership>(new GetMembership(id), Results.Ok));
app.MapGet("/statements", (ITikvClient tikv) =>
    StatementProjection.Statements.ScanAsync(tikv.Transactions).ToDictionaryAsync(s => s.Account, s => s.Amounts)
);
app.MapPost("/statements/rebuild", ([FromKeyedServices("statements")] TikvProjection statements) =>
    statements.RebuildAsync()
);
app.MapGet("/awake", async (IRequiredActor<Account> accounts) =>
{
    var stats = await accounts.ActorRef.Ask<ShardRegionStats>(GetShardRegionStats.Instance, TimeSpan.FromSeconds(10));
    return stats.Stats.Values.Sum();
});
app.Run($"http://127.0.0.1:{5000 + offset + self}");

async Task<IResult> AskAsync<TEntity, TState>(IEntityCommand command, Func<TState, IResult> respond)
{
    var region = await app.Services.GetRequiredService<IRequiredActor<TEntity>>().GetAsync();
    // Akka.Cluster.Sharding may drop a command while its shard moves.
    for (var attempt = 0; attempt < 10; attempt++)
    {
        try
        {
            return respond(await region.Ask<TState>(command, TimeSpan.FromSeconds(1)));
        }
        catch (AskTimeoutException)
        {
            app.Logger.LogDebug("Entity {Id} has not responded", command.Id);
        }
    }

    // The command may or may not have happened.
    return Results.StatusCode(StatusCodes.Status504GatewayTimeout);
}
