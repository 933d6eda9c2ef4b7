// The backend of Conduit, the blogging site that the RealWorld project specifies. Db.cs declares its tables.
// It embeds its database:
//     dotnet run --project samples/Conduit
//     curl localhost:5000/api/users --json '{"user": {"username": "ada", "email": "ada@x.org", "password": "secret"}}'
//     curl localhost:5000/api/profiles/ada
//     ./tkv txn scan --tuples --data samples/Conduit/data/conduit
// With --ConnectionStrings:Tikv=127.0.0.1:2379, any number of instances share a cluster instead. To run the tests:
//     dotnet test samples/Conduit.Tests

using TiKvActors.Client;
using TiKvActors.Hosting;

// A release that declares a migration activates it once all instances of a cluster run that release:
//     dotnet run --project samples/Conduit migrate 127.0.0.1:2379
if (args is ["migrate", var connectionString])
{
    await using var client = new TikvClient(connectionString);
    await Db.MigrateAsync(client.Transactions);
    return;
}

var builder = WebApplication.CreateBuilder(args);
builder.Logging.AddFilter("Microsoft.AspNetCore", LogLevel.Warning);
builder.Configuration["Tikv:DataDirectory"] ??= "data/conduit";
if (builder.Configuration.GetConnectionString("Tikv") is { } cluster)
    builder.Services.AddTikvClient(cluster);
else
    builder.Services.AddTikvNode(builder.Configuration.GetSection("Tikv"));
Tokens.AddTo(builder.Services);
builder.Services.AddTikvWorker<WelcomeMail, WelcomeMailSender>(Db.Outbox).AddTikvExpiry(Db.Confirmations);
builder.Services.AddTikvWorker<CommentMail, CommentMailSender>(Db.CommentMails);
builder.Services.AddTikvWorker<DailyReport, DailyReporter>(Db.Reports);
builder.Services.AddTikvRecurringJob(Db.Reports, "daily", "0 6 * * *", TimeZoneInfo.Utc, new DailyReport());
builder.Services.AddAuthorization().AddCors();

var app = builder.Build();
app.UseCors(cors => cors.AllowAnyOrigin().AllowAnyHeader().AllowAnyMethod());
app.UseAuthentication();
app.UseAuthorization();

var transactions = app.Services.GetRequiredService<ITikvClient>().Transactions;
var open = app.MapGroup("/api").AddEndpointFilter(ApiException.FilterAsync);
var secured = open.MapGroup("").RequireAuthorization();
new UserEndpoints(transactions, app.Services.GetRequiredService<Tokens>()).Map(open, secured);
new ArticleEndpoints(transactions).Map(open, secured);
new ListEndpoints(transactions).Map(open, secured);
app.MapHealthChecks("/health");
app.Run();
