using System.Net;
using Microsoft.Extensions.DependencyInjection;
using TiKvActors.Client;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>The examples of docs/coding/jobs.md, and that of expiry. ReadmeTests runs them.</summary>
internal static class JobsExample
{
    public interface IMailServer
    {
        Task SendAsync(Mail mail, CancellationToken cancellationToken);
    }

    public static async Task RunAsync(string endpoint, TextWriter console)
    {
        var builder = Microsoft.Extensions.Hosting.Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddTikvClient(endpoint).AddSingleton<IMailServer, MailServer>();
        // begin
        builder.Services.AddTikvWorker<Mail, MailSender>(Post.Outbox, worker => worker.Concurrency = 8);
        // end
        // begin
        builder.Services.AddTikvExpiry(Logins.Sessions);
        // end
        // begin
        var zurich = TimeZoneInfo.FindSystemTimeZoneById("Europe/Zurich");
        builder.Services.AddTikvRecurringJob(Post.Outbox, "nightly", "0 3 * * *", zurich, new Mail("ops", "Report"));
        // end
        using var host = builder.Build();
        var client = host.Services.GetRequiredService<ITikvClient>();
        await client.Transactions.RunAsync(txn => Logins.Sessions.PutAsync(txn, new("a", DateTime.UnixEpoch)));
        await host.StartAsync();

        // begin
        await client.Transactions.RunAsync(async txn =>
        {
            await txn.PutAsync("user:ada", "ada@example.org");
            await Post.Outbox.EnqueueAsync(txn, new Mail("ada@example.org", "Welcome!"));
        });
        // end
        await Eventually.TrueAsync(async () => await Post.Receipts.CountAsync(client.Transactions) == 1, "a receipt");
        await Eventually.TrueAsync(
            async () => await Logins.Sessions.CountAsync(client.Transactions) == 0,
            "no session"
        );

        // begin
        var reminder = new JobOptions
        {
            Id = "cart-ada",
            Delay = TimeSpan.FromDays(1),
            Replace = true,
        };
        var mail = new Mail("ada@example.org", "Your cart is waiting.");
        await client.Transactions.RunAsync(txn => Post.Outbox.EnqueueAsync(txn, mail, reminder));
        await client.Transactions.RunAsync(txn => Post.Outbox.CancelAsync(txn, "cart-ada"));
        // end

        // begin
        QueueStatus status = await Post.Outbox.GetStatusAsync(client.Transactions);
        await foreach (var letter in Post.Outbox.ScanDeadLettersAsync(client.Transactions))
            console.WriteLine($"{letter.Id}: {letter.Error}");
        await Post.Outbox.RetryDeadLettersAsync(client.Transactions); // or DiscardDeadLettersAsync
        // end
        Assert.Equal(new QueueStatus(0, null, 0, 0, 0), status);
        await host.StopAsync();
        await SendHookAsync(client, new Hook("ada", new Uri("http://localhost/hook"), "paid"));
    }

    private static async Task SendHookAsync(ITikvClient client, Hook hook)
    {
        // begin
        var inOrder = new JobOptions { Sequence = hook.Tenant, Interval = TimeSpan.FromMilliseconds(100) };
        await client.Transactions.RunAsync(txn => Hooks.Queue.EnqueueAsync(txn, hook, inOrder));
        // end
        using var http = new HttpClient(new BusyOnce());
        Assert.Equal(2, await Hooks.Queue.RunAllAsync(client.Transactions, new Hooks(http)));
    }

    // begin
    public record Hook(string Tenant, Uri Url, string Body);

    public class Hooks(HttpClient http) : IJobHandler<Hook>
    {
        public static readonly TikvQueue<Hook> Queue = new("hook");

        public async Task HandleAsync(TikvJob<Hook> job, CancellationToken cancellationToken)
        {
            using var response = await http.PostAsJsonAsync(job.Value.Url, job.Value.Body, cancellationToken);
            if (response.StatusCode == HttpStatusCode.TooManyRequests)
                job.Snooze(response.Headers.RetryAfter);
            else
                response.EnsureSuccessStatusCode();
        }
    }

    // end

    // begin
    public record Mail(string To, string Text);

    public record Receipt(string Id, string To);

    public static class Post
    {
        public static readonly TikvQueue<Mail> Outbox = new("mail");
        public static readonly TikvTable<Receipt, string> Receipts = new("receipt", r => r.Id);
    }

    public class MailSender(IMailServer server) : IJobHandler<Mail>
    {
        public async Task HandleAsync(TikvJob<Mail> job, CancellationToken cancellationToken)
        {
            await server.SendAsync(job.Value, cancellationToken);
            await job.CompleteAsync(txn =>
                Post.Receipts.InsertAsync(txn, new Receipt(job.IdempotencyKey, job.Value.To))
            );
        }
    }

    // end

    // begin
    public record Session(string Token, DateTime Expires);

    public static class Logins
    {
        public static readonly TikvTable<Session, string> Sessions = new("session", s => s.Token);
        public static readonly TikvIndex<Session> ByExpiry = Sessions.Expiry(s => s.Expires);
    }

    // end

    private sealed class BusyOnce : HttpMessageHandler
    {
        private int _requests;

        protected override Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request,
            CancellationToken cancellationToken
        ) =>
            Task.FromResult(
                new HttpResponseMessage(++_requests == 1 ? HttpStatusCode.TooManyRequests : HttpStatusCode.OK)
            );
    }

    private sealed class MailServer : IMailServer
    {
        public Task SendAsync(Mail mail, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
