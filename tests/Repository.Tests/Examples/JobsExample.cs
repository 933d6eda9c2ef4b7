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
        var reminder = new JobOptions { Id = "cart-ada", Delay = TimeSpan.FromDays(1) };
        await client.Transactions.RunAsync(async txn =>
        {
            if (!await Post.Outbox.EnqueueAsync(txn, new Mail("ada@example.org", "Your cart is waiting."), reminder))
                await Post.Outbox.RescheduleAsync(txn, "cart-ada", TimeSpan.FromDays(1));
        });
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
    }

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

    private sealed class MailServer : IMailServer
    {
        public Task SendAsync(Mail mail, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
