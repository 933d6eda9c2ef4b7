using TiKvActors.Backup.Format;
using TiKvActors.Backup.Logs;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Tests.Logs;

public sealed class LoggedGrantsTests : BackupTestBase
{
    [Theory]
    [InlineData(15, "ada")]
    [InlineData(20, "ada")]
    [InlineData(22, null)]
    [InlineData(26, "bob")]
    [InlineData(30, "bob")]
    // The task lagged, so it saw the change of millisecond 55 at its checkpoint 40.
    [InlineData(45, null)]
    [InlineData(56, "eve")]
    // Only a limit has changed in millisecond 65.
    [InlineData(62, "eve")]
    // An earlier release has written the checkpoint 80.
    [InlineData(75, null)]
    [InlineData(90, "joe")]
    public async Task Moment_has_its_own_grants_unless_the_log_cannot_know_them(long time, string? user)
    {
        var log = Location.LogOf("task-1@log", key: null);
        var writer = new BackupLogWriter(log, Timeline.FirstTimestampOf(5), segmentLength: ulong.MaxValue);
        (long Checkpoint, SavedPolicies? Policies)[] checkpoints =
        [
            (10, PoliciesOf("ada", changedAt: 1)),
            (20, PoliciesOf("ada", changedAt: 1)),
            (30, PoliciesOf("bob", changedAt: 25)),
            (40, PoliciesOf("eve", changedAt: 55)),
            (60, PoliciesOf("eve", changedAt: 55)),
            (70, PoliciesOf("eve", changedAt: 65)),
            (80, null),
            (90, PoliciesOf("joe", changedAt: 91)),
        ];
        foreach (var (checkpoint, policies) in checkpoints)
        {
            var content = new ManifestContent([], new Dictionary<string, string>(), [], []) { Policies = policies };
            await writer.CheckpointAsync(Timeline.FirstTimestampOf(checkpoint), Samples.Summary, content, default);
        }

        var (segments, _) = await log.ReadSegmentsAsync(default);
        var found = PointInTimeRestore.PoliciesAt(Timeline.FirstTimestampOf(time), segments)!;

        Assert.Equal(user, found.Uncertainty is null ? Assert.Single(found.Access.Grants).User : null);
    }

    private static SavedPolicies PoliciesOf(string user, long changedAt) =>
        new(new AccessPolicy { Grants = { new Grant { User = user } } }, []) { ChangedAt = changedAt };
}
