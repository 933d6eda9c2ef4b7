using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Akka.Actor;
using Akka.Hosting;
using Akka.Persistence;
using Akka.Persistence.Journal;
using Akka.Persistence.Query;
using Microsoft.Extensions.DependencyInjection;
using TiKvActors.Client;
using TiKvActors.Client.Locks;
using TiKvActors.Persistence;
using TiKvActors.Persistence.Inspection;
using TiKvActors.Persistence.Projections;
using TiKvActors.Persistence.Rows;

namespace TiKvActors.Host.Tests.Commands;

[Collection<SharedPlayground>]
public sealed class JournalCommandTests(SharedPlayground cluster) : IAsyncLifetime
{
    private string _keyspace = "";
    private TikvClient _client = null!;
    private JournalRows _rows = null!;

    public async ValueTask InitializeAsync()
    {
        (_keyspace, _client) = await cluster.CreateKeyspaceAsync();
        _rows = new JournalRows(_client.Transactions);
    }

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Fact]
    public async Task Commands_show_the_events_and_the_stopped_projection_of_an_application()
    {
        using var application = new TestApplication();
        using var host = application.Build(services =>
            services
                .AddTikvClient($"{cluster.Endpoint},keyspace={_keyspace}")
                .Configure<TikvLockOptions>(locks => locks.KeyPrefix = "shop-locks/")
                .AddAkka("shop", akka => akka.WithTikvPersistence())
                .AddTikvProjection<Refusing>("totals", "carts")
        );
        await host.StartAsync();
        var cart = host.Services.GetRequiredService<ActorSystem>().ActorOf(Props.Create(() => new Cart()));
        await cart.Ask(new Added("fig"), TestApplication.Timeout);
        var projection = host.Services.GetRequiredKeyedService<TikvProjection>("totals");
        await Eventually.TrueAsync(async () => (await projection.GetStatusAsync()).Error is not null, "no error");

        var events = await RunAsync(0, "events", "cart-ada");
        var projections = await RunAsync(0, "projections", "--lock-prefix", "shop-locks/");
        var withOtherLocks = await RunAsync(0, "projections");
        await host.StopAsync();

        Assert.Matches(@"1 +20\S+Z +\S+JournalCommandTests\+Added +carts +\d+ \w+ +\{""Item"":""fig""\}", events);
        Assert.Matches($@"totals +stopped +carts +1 +\d+ s +\S+:{Environment.ProcessId} *\n", projections);
        Assert.Matches(@"warning: projection totals needs attention: .*no\\x07 figs", projections);
        Assert.Contains("none found", withOtherLocks);
    }

    [Fact]
    public async Task Events_are_listed_in_both_directions_and_cannot_control_the_terminal()
    {
        const string Id = @"a\\b\x1B";
        await _rows.AppendAsync("a\\b\e", 0, [1], [0xFF, 0x1B], null, JournalRows.Json("é\u009B\u202E"), [2], null);
        await new EventTable(_client.Transactions, _rows.Keys).DeleteAsync("a\\b\e", 1, default);
        await _client.Transactions.RunAsync(t => t.PutAsync(_rows.Keys.Event("a\\b\e", 5), new byte[] { 0xFF }));

        var events = await RunAsync(0, "events", Id);
        var json = (await RunAsync(0, "events", Id, "--json", "--reverse", "--from", "4", "--limit", "1")).Split('\n');

        Assert.Matches($@"{Regex.Escape(Id)} +6", await RunAsync(0, "entities"));
        Assert.Equal(["2", "4", "5"], Regex.Matches(events, @"(?m)^\d+").Select(number => number.Value));
        Assert.Matches(@"\\xFF\\x1B\s+4 +2020-01-02T03:04:05.000Z +Shop.Added +orders .*""é\\u009B\\u202E""", events);
        Assert.Matches("5 +it is damaged", events);
        Assert.DoesNotContain(events, character => char.IsControl(character) && character != '\n');
        Assert.Equal("é\u009B\u202E", (string?)JsonNode.Parse(json[0])!["content"]!["Text"]);
        Assert.Equal("first-writer", (string?)JsonNode.Parse(json[0])!["writer"]);
        Assert.Contains("continue with --from 2", json[1]);
        Assert.Contains("\"contentBase64\":\"/xs=\"", await RunAsync(0, "event", Id, "2", "--json"));
        await RunAsync(3, "event", Id, "3");
        await RunAsync(1, "event", Id, "5");
    }

    [Fact]
    public async Task Large_snapshot_is_cut_in_the_list_and_printed_whole_by_itself()
    {
        var large = JournalRows.Json(new string('€', 1 << 19));
        await _rows.SaveSnapshotAsync("cart", 0, []);
        await _rows.SaveSnapshotAsync("cart", 7, large);

        Assert.Matches(@"7 .*Shop.Added +1.5 MiB +\{""Text"":""€{71}…", await RunAsync(0, "snapshots", "cart"));
        Assert.Equal(Encoding.UTF8.GetString(large) + "\n", await RunAsync(0, "snapshot", "cart"));
        Assert.Contains("no events are stored", await RunAsync(0, "events", "cart"));
    }

    [Fact]
    public async Task Bad_input_gets_its_reason()
    {
        await _rows.AppendAsync(
            "cart",
            0,
            [
                [1],
            ]
        );

        Assert.Contains("under the key prefix \"x/\"", await RunAsync(3, "events", "cart", "--key-prefix", "x/"));
        Assert.Contains("no persistence id contains \"dog\"", await RunAsync(0, "entities", "dog"));
        Assert.Contains("at most 1024 bytes", await RunAsync(2, "events", new string('x', 1025)));
        Assert.Contains("not UTF-8", await RunAsync(2, "events", @"\xFF"));
        Assert.Contains("negative", await RunAsync(2, "events", "cart", "--from", "-1"));
        Assert.Contains("continuation token", await RunAsync(2, "entities", "--after", "?"));
    }

    [Theory]
    [InlineData(1, 60)]
    [InlineData(7, 60)]
    [InlineData(1000, 0)]
    public async Task Search_finds_each_entity_once_whatever_ends_its_steps(int limit, int seconds)
    {
        string[] ids = [.. Enumerable.Range(0, 40).Select(i => $"cart{i}")];
        // Some entities have only snapshots, and some have more keys than a search reads at a time.
        await Task.WhenAll(
            ids.Index()
                .Select(async entity =>
                {
                    var (i, id) = entity;
                    if (i % 3 != 0)
                        await _rows.AppendAsync(id, 0, Enumerable.Repeat<byte[]>([1], i % 5 == 0 ? 300 : 9));
                    if (i % 3 != 1)
                        await _rows.SaveSnapshotAsync(id, 1, [1]);
                })
        );
        await new JournalRows(_client.Transactions, "akka/eu/").AppendAsync(
            "cart1-in-europe",
            0,
            [
                [1],
            ]
        );
        await _client.Transactions.RunAsync(t => t.PutAsync("akka/settings", "foreign"));
        var journal = new StoredJournal(_client.Transactions, "akka/");

        Assert.Equal(ids.Order(), (await SearchAsync("")).Order());
        var matches = await SearchAsync("cart1");
        Assert.Equal("cart1", matches[0]);
        Assert.Equal(ids.Where(id => id.Contains("cart1")).Order(), matches.Order());

        async Task<List<string>> SearchAsync(string part)
        {
            var found = new List<string>();
            string? token = null;
            do
            {
                var step = await journal.SearchAsync(new(part, token, limit, TimeSpan.FromSeconds(seconds)), default);
                Assert.InRange(step.Items.Count, 0, seconds == 0 ? 2 : limit);
                found.AddRange(step.Items.Select(entity => entity.Id));
                token = step.ContinuationToken;
            } while (token is not null);
            return found;
        }
    }

    [Fact]
    public async Task Lag_counts_the_events_without_an_offset_and_gives_them_none()
    {
        var source = new ProjectionSource(JournalRows.Tag, "akka/");
        await _rows.AppendAsync("cart", 0, [1], [2], [3]);
        await new EventIndexes(_client.Transactions, _rows.Keys).NumberAsync(IndexName.OfTag(source.Tag), default);
        await _rows.AppendAsync("cart", 3, [4], [5]);
        var busy = new JournalRows(_client.Transactions, "busy/");
        await busy.AppendAsync("cart", 0, Enumerable.Repeat<byte[]>([1], ProjectionSummary.MaxCountedEvents + 1));
        var rebuild = new RebuildRequest("", DateTimeOffset.UtcNow.AddHours(1), Events: 3);
        await _rows.PutProjectionAsync("ahead", new(Offset: 9, Source: source));
        await _rows.PutProjectionAsync("behind", new(Offset: 1, Source: source));
        await _rows.PutProjectionAsync("busy", new(Source: source with { KeyPrefix = "busy/" }));
        await _rows.PutProjectionAsync("idle", new(Source: source with { Tag = "none" }));
        await _rows.PutProjectionAsync("old", new(Offset: 1));
        await _rows.PutProjectionAsync("rebuilt", new(Request: rebuild, Source: source));
        await _rows.PutProjectionAsync("remote", new(Source: source with { KeyPrefix = null }));

        var list = await RunAsync(0, "projections");
        var json = await RunAsync(0, "projections", "--json");

        Assert.Matches(@"behind +delayed +orders +4 +\d+ s", list);
        Assert.Matches(@"busy +delayed +orders +10,000\+", list);
        Assert.Matches("idle +up to date +none +0 ", list);
        Assert.Matches("rebuilt +rebuilding +orders +5 ", list);
        Assert.Contains("ahead is unknown: it is ahead of its journal", list);
        Assert.Contains("old is unknown: it has not run with a release", list);
        Assert.Contains("remote is unknown: its journal is in another keyspace", list);
        Assert.Contains("\"lag\":10000,\"lagExact\":false", json);
        Assert.Equal(3, Head.Decode(await _client.Transactions.GetAsync(_rows.Keys.Head(IndexName.OfTag(source.Tag)))));
    }

    private async Task<string> RunAsync(int exitCode, params string[] arguments)
    {
        var (text, messages) = await cluster.RunAsync(exitCode, ["journal", .. arguments, "--keyspace", _keyspace]);
        return text + messages;
    }

    private sealed record Added(string Item);

    private sealed class Cart : ReceivePersistentActor
    {
        public Cart() => Command<Added>(added => Persist(new Tagged(added, ["carts"]), _ => Sender.Tell(added)));

        public override string PersistenceId => "cart-ada";
    }

    private sealed class Refusing : IProjectionHandler
    {
        public Task HandleAsync(
            ITransaction transaction,
            EventEnvelope envelope,
            CancellationToken cancellationToken
        ) => throw new InvalidOperationException("no\a figs");

        public Task<int> ClearAsync(ITransaction transaction, CancellationToken cancellationToken) =>
            Task.FromResult(0);
    }
}
