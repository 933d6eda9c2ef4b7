using System.Text.Json.Nodes;
using TiKvActors.Client;

namespace TiKvActors.Host.Tests.Commands;

[Collection<SharedPlayground>]
public sealed class QueueCommandTests(SharedPlayground cluster)
{
    [Fact]
    public async Task Commands_list_retry_discard_pause_and_resume_and_diagnose_reports_the_queue()
    {
        var (keyspace, client) = await cluster.CreateKeyspaceAsync();
        var queue = new TikvQueue<Mail>("mail");
        foreach (var id in new[] { "a", "b\e[2J", "c" })
            await client.Transactions.RunAsync(t => queue.EnqueueAsync(t, new("ada"), new() { Id = id }));
        await queue.RunAllAsync(client.Transactions, new Failing());

        Assert.Matches(
            @"mail +active +0 +0 +0 +0 +3\s+warning: queue mail has dead letters",
            await RunAsync(0, "list")
        );
        var letters = await RunAsync(0, "jobs", "mail");
        Assert.Matches(@"b\\x1B\[2J +20.*Z +10 +\{""to"":""ada""\} +System.IO.IOException: no\\x07 server", letters);
        Assert.DoesNotContain(letters, character => char.IsControl(character) && character != '\n');
        var json = (await RunAsync(0, "jobs", "mail", "--json", "--limit", "1")).Split('\n');
        Assert.Equal("ada", (string?)JsonNode.Parse(json[0])!["job"]!["to"]);
        Assert.Contains("raise --limit", json[1]);

        await RunAsync(3, "pause", "male");
        await RunAsync(0, "pause", "mail");
        var (diagnosis, _) = await cluster.RunAsync(1, "ctl", "diagnose", "--json");
        Assert.Contains($"In keyspace {keyspace}, queue mail is paused", diagnosis);
        await RunAsync(0, "resume", "mail");

        await RunAsync(2, "retry", "mail");
        Assert.Contains("retried 1 job", await RunAsync(0, "retry", "mail", "a"));
        await RunAsync(3, "discard", "mail", "a", "--yes");
        Assert.Contains("discarded 2 jobs", await RunAsync(0, "discard", "mail", "--all", "--yes"));
        await RunAsync(0, "discard", "mail", "a", "--state", "waiting", "--yes");
        Assert.Equal(new QueueStatus(0, null, 0, 0, 0), await queue.GetStatusAsync(client.Transactions));

        async Task<string> RunAsync(int exitCode, params string[] arguments)
        {
            var (text, messages) = await cluster.RunAsync(exitCode, ["queue", .. arguments, "--keyspace", keyspace]);
            return text + messages;
        }
    }

    private sealed record Mail(string To);

    private sealed class Failing : IJobHandler<Mail>
    {
        public Task HandleAsync(TikvJob<Mail> job, CancellationToken cancellationToken) =>
            throw new IOException("no\a server");
    }
}
