using TiKvActors.Client.Queues;
using TiKvActors.Client.Tests.Queues;

namespace TiKvActors.Client.Tests.Tables;

/// <summary>Opens a table and a queue of format 2, as each release since 1.0.0-rc.3 has written them.</summary>
public sealed class ReleasedTableTests : TableTestBase
{
    private const string Folder = "tests/Client.Tests/Tables/Recorded";

    private static readonly DateTimeOffset _noon = new(2020, 1, 1, 12, 0, 0, TimeSpan.Zero);

    private readonly TikvTable<User, int> _users = new("user", user => user.Id);
    private readonly TikvQueue<Mail> _queue = new("mail");
    private readonly TikvUniqueIndex<User, string> _byEmail;
    private readonly RecurringJob<Mail> _nightly;

    public ReleasedTableTests()
    {
        _byEmail = _users.UniqueIndex("email", user => user.Email.ToLowerInvariant()).Version(2);
        _nightly = new(_queue, "nightly", "0 3 * * *", TimeZoneInfo.Utc, new Mail("all"));
    }

    public static TheoryData<string> Releases => Released.In(Folder);

    [Theory]
    [MemberData(nameof(Releases))]
    public void Changed_index_and_paused_queue_of_a_release_open(string release)
    {
        var file = $"{Folder}/{release}/pairs.txt";
        var path = Path.Combine(Checkout.Root, file);
        if (Released.IsRecording && !File.Exists(path))
            File.WriteAllLines(path, new ReleasedTableTests().Record());

        Time.Run(async () =>
        {
            await LoadRecordingAsync(file);

            Assert.Equal(new User(1, "Ada@x"), await _byEmail.GetAsync(Client, "ada@x"));
            await Assert.ThrowsAsync<DuplicateValueException>(() => PutAsync(_users, new User(2, "ADA@x")));
            var report = await _byEmail.VerifyAsync(Client);
            Assert.Equal((0, 0), (report.MissingEntries, report.StaleEntries));

            var status = await _queue.GetStatusAsync(Client);
            Assert.Equal((true, 1), (status.IsPaused, status.Blocked));
            await _queue.ResumeAsync(Client);
            Assert.True(await Client.RunAsync(t => _queue.CancelAsync(t, "first")));
            var second = await _queue.GetAsync(Client, "second");
            Assert.Equal((JobState.Waiting, "ada"), (second?.State, second?.Sequence));

            // Only the stored schedule tells that an occurrence was missed.
            await _nightly.ServeAsync(Client, _noon.AddDays(1), default);
            Assert.Equal(2, await _queue.ScanAsync(Client, JobState.Waiting).CountAsync());
        });
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public void Running_and_blocked_jobs_of_a_release_finish_in_their_order(string release) =>
        Time.Run(async () =>
        {
            await LoadRecordingAsync($"{Folder}/{release}/pairs.txt");
            await _queue.ResumeAsync(Client);

            await _queue
                .Store.RescueAsync(Client, (job, _) => new(job.Claim, "", job.Due, false), default)
                .CountAsync();

            var jobs = await _queue.DrainAsync(Client);
            Assert.Equal(["first", "second"], jobs.Select(job => _queue.Read(job, Client.Serializer).To));
        });

    private List<string> Record() =>
        Time.Run(async () =>
        {
            var before = new TikvTable<User, int>("user", user => user.Id);
            before.UniqueIndex("email", user => user.Email);
            await PutAsync(before, new User(1, "Ada@x"));
            await _byEmail.BuildAsync(Client);

            foreach (var id in new[] { "first", "second" })
                await Client.RunAsync(t => _queue.EnqueueAsync(t, new Mail(id), new() { Id = id, Sequence = "ada" }));
            // The first job runs in a worker that dies, and blocks the second.
            await new JobClaim(_queue.Store.Table, TimeSpan.FromSeconds(1), default).RunAsync(Client, () => 2);
            await _nightly.ServeAsync(Client, _noon, default);
            await _queue.PauseAsync(Client);

            return await Client
                .ScanAsync(KeyRange.All)
                .Select(pair => $"{Convert.ToHexString(pair.Key)} {Convert.ToHexString(pair.Value)}".TrimEnd())
                .ToListAsync();
        });

    private sealed record User(int Id, string Email);

    private sealed record Mail(string To);
}
