using TiKvActors.Client.Tests.Tables;

namespace TiKvActors.Client.Tests.Queues;

public sealed class JobClassTests : TableTestBase
{
    private readonly TikvQueue<Mail> _first = new("mail");

    [Fact]
    public void Another_class_of_the_same_shape_can_neither_enqueue_nor_run_jobs() =>
        Time.Run(async () =>
        {
            await EnqueueAsync(_first, new("ada"));
            var other = new TikvQueue<DeleteAccount>("mail");

            Assert.Contains("ClassName to \"Mail\"", await RefusalOfAsync(() => EnqueueAsync(other, new("bob"))));
            Assert.Contains("has jobs of class Mail", await RefusalOfAsync(() => ClaimAsync(other)));

            Assert.Equal([new("ada")], await ClaimAsync(new TikvQueue<DeleteAccount>("mail") { ClassName = "Mail" }));
        });

    [Fact]
    public void New_member_needs_no_wait_and_no_older_worker_drops_it() =>
        Time.Run(async () =>
        {
            await EnqueueAsync(_first, new("ada"));
            var start = Time.GetTimestamp();
            await EnqueueAsync(new TikvQueue<CopiedMail>("mail") { ClassName = "Mail" }, new("bob", "eve"));

            Assert.True(Time.GetElapsedTime(start) < TimeSpan.FromSeconds(1));
            var failure = await Assert.ThrowsAsync<InvalidDataException>(() => ClaimAsync(_first));
            Assert.Contains("'copy'", failure.Message);
        });

    [Fact]
    public void Renamed_member_needs_a_migration_and_both_releases_work_until_it_is_active() =>
        Time.Run(async () =>
        {
            await EnqueueAsync(_first, new("1"));
            var careless = new TikvQueue<RenamedMail>("mail") { ClassName = "Mail" };
            Assert.Contains(
                """queue.Migration(1).Rename("to", "recipient")""",
                await RefusalOfAsync(() => EnqueueAsync(careless, new("never")))
            );

            var second = new TikvQueue<RenamedMail>("mail") { ClassName = "Mail" };
            second.Migration(1).Rename("to", "recipient");
            await EnqueueAsync(second, new("2"));
            Assert.Equal(["1", "2"], (await ClaimAsync(_first)).Select(mail => mail.To).Order());

            await EnqueueAsync(_first, new("3"));
            await second.MigrateAsync(Client);
            await EnqueueAsync(second, new("4"));
            Assert.Contains("too old", await RefusalOfAsync(() => ClaimAsync(_first)));
            Assert.Equal(["3", "4"], (await ClaimAsync(second)).Select(mail => mail.Recipient).Order());
            await _first.PauseAsync(Client);
            Assert.True((await _first.GetStatusAsync(Client)).IsPaused);
        });

    [Fact]
    public void Queue_that_begins_with_a_migration_keeps_its_class() =>
        Time.Run(async () =>
        {
            var queue = new TikvQueue<RenamedMail>("mail");
            queue.Migration(1).Convert<int, string>("recipient", number => $"{number}");
            Assert.Contains("queue's MigrateAsync", await RefusalOfAsync(() => EnqueueAsync(queue, new("never"))));

            await queue.MigrateAsync(Client);

            await EnqueueAsync(queue, new("ada"));
            Assert.Equal([new("ada")], await ClaimAsync(queue));
            Assert.Contains("RenamedMail", await RefusalOfAsync(() => EnqueueAsync(_first, new("bob"))));
        });

    private Task<bool> EnqueueAsync<T>(TikvQueue<T> queue, T job)
        where T : notnull => Client.RunAsync(transaction => queue.EnqueueAsync(transaction, job));

    private async Task<List<T>> ClaimAsync<T>(TikvQueue<T> queue)
        where T : notnull
    {
        var claiming = new TiKvActors.Client.Queues.JobClaim(queue.Store.Table, TimeSpan.FromMinutes(1), default);
        return (await claiming.RunAsync(Client, () => 10)).Jobs.ConvertAll(job => queue.Read(job, Client.Serializer));
    }

    private sealed record Mail(string To);

    private sealed record DeleteAccount(string To);

    private sealed record CopiedMail(string To, string? Copy);

    private sealed record RenamedMail(string Recipient);
}
