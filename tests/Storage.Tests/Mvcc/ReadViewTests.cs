using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Storage.Tests.Mvcc;

public class ReadViewTests
{
    private const ulong ReadTs = 100;

    private static readonly byte[] Key = MvccRows.Key("k");
    private static readonly byte[] Primary = MvccRows.Key("p");
    private static readonly LockRecord Found = new()
    {
        Kind = LockKind.Put,
        Primary = ByteString.CopyFromUtf8("p"),
        StartTs = 50,
        MinCommitTs = 51,
    };

    [Theory]
    [InlineData(LockKind.Put, 50, 51, LockCheckResult.Blocks)]
    [InlineData(LockKind.Delete, 50, 51, LockCheckResult.Blocks)]
    [InlineData(LockKind.Lock, 50, 51, LockCheckResult.None)]
    [InlineData(LockKind.Pessimistic, 50, 51, LockCheckResult.None)]
    // A lock has no effect if its transaction can only commit above the read timestamp.
    [InlineData(LockKind.Put, 101, 0, LockCheckResult.None)]
    [InlineData(LockKind.Put, 100, 0, LockCheckResult.Blocks)]
    [InlineData(LockKind.Put, 50, 101, LockCheckResult.None)]
    [InlineData(LockKind.Put, 50, 100, LockCheckResult.Blocks)]
    internal void Lock_blocks_only_reads_that_could_see_its_commit(
        LockKind kind,
        ulong startTs,
        ulong minCommitTs,
        LockCheckResult expected
    )
    {
        var found = Found with { Kind = kind, StartTs = startTs, MinCommitTs = minCommitTs };
        Assert.Equal(expected, new ReadView(ReadTs).EffectOf(Key, found));
    }

    [Fact]
    public void Read_of_the_latest_version_ignores_a_primary_lock_that_cannot_be_committed_yet()
    {
        var latest = new ReadView(ReadView.Latest);
        Assert.Equal(LockCheckResult.None, latest.EffectOf(Primary, Found));
        Assert.Equal(LockCheckResult.Blocks, latest.EffectOf(Key, Found));
        Assert.Equal(LockCheckResult.Blocks, latest.EffectOf(Primary, Found with { UseAsyncCommit = true }));
        Assert.Equal(LockCheckResult.Blocks, new ReadView(ReadTs).EffectOf(Primary, Found));
    }

    [Fact]
    public void Read_passes_the_locks_of_transactions_whose_outcome_it_knows()
    {
        Assert.Equal(
            LockCheckResult.None,
            new ReadView(ReadTs, new Context { ResolvedLocks = { 50 } }).EffectOf(Key, Found)
        );
        var committed = new Context { CommittedLocks = { 50 } };
        Assert.Equal(LockCheckResult.ReadThrough, new ReadView(ReadTs, committed).EffectOf(Key, Found));
        Assert.Equal(LockCheckResult.Blocks, new ReadView(ReadTs, committed, needsCommitTs: true).EffectOf(Key, Found));
        Assert.Equal(
            LockCheckResult.Blocks,
            new ReadView(ReadTs, committed).EffectOf(Key, Found with { StartTs = 49 })
        );
    }

    [Fact]
    public void Read_committed_ignores_all_locks_and_its_checking_variant_those_that_change_no_data()
    {
        var committed = new ReadView(ReadTs, new Context { IsolationLevel = IsolationLevel.Rc });
        Assert.Equal(LockCheckResult.None, committed.EffectOf(Key, Found));
        var checking = new ReadView(ReadTs, new Context { IsolationLevel = IsolationLevel.RccheckTs });
        var newer = Found with { StartTs = 101 };
        Assert.Equal(LockCheckResult.Blocks, checking.EffectOf(Key, newer));
        Assert.Equal(LockCheckResult.None, checking.EffectOf(Key, newer with { Kind = LockKind.Lock }));
        var conflict = checking.ErrorOf(Key, newer).Conflict;
        Assert.Equal((ReadTs, 101ul, "k"), (conflict.StartTs, conflict.ConflictTs, conflict.Key.ToStringUtf8()));
        Assert.Equal(WriteConflict.Types.Reason.RcCheckTs, conflict.Reason);
    }
}
