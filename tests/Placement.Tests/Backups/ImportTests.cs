using Google.Protobuf;
using TiKvActors.Placement.Backups;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using static TiKvActors.Protocol.ImportState;

namespace TiKvActors.Placement.Tests.Backups;

public sealed class ImportTests
{
    private readonly JournaledPd _pd = new();

    [Fact]
    public void Import_may_be_begun_again_but_not_overlap_another_one()
    {
        Begin(1, "b", "d");
        var writing = Advance(Writing).Import;
        Assert.Equal(writing, Begin(1, "b", "d").Import);
        Assert.Contains("other rows or ranges", Begin(1, "x", "y").Header.Error.Message);
        Assert.Contains("overlap those of import 1", Begin(2, "c", "").Header.Error.Message);
        Assert.Null(Begin(2, "d", "").Header.Error);
    }

    [Fact]
    public void Malformed_requests_are_refused()
    {
        Begin(1, "x", "y");
        ImportResponse[] responses =
        [
            _pd.Ask<ImportResponse>(new BeginImportRequest()),
            _pd.Ask<ImportResponse>(new BeginImportRequest { Import = new Import { Id = 2 } }),
            Begin(0, "a", "b"),
            Begin(2, "b", "b"),
            Begin(2, "a", "b", KeyKind.Unknown),
            Begin(2, new string('a', 1 << 20), "b"),
            Advance((ImportState)9),
            Advance(Writing, commitTs: 0),
            End(),
        ];
        Assert.All(responses, r => Assert.Equal(ErrorType.InvalidValue, r.Header.Error.Type));
        Assert.Equal(Closing, Assert.Single(List()).State);
    }

    [Theory]
    [InlineData(Closing, Committed)]
    [InlineData(Writing, Writing, Closing)]
    [InlineData(Aborted, Aborted, Writing)]
    [InlineData(Aborted, Writing, Aborted, Committed)]
    [InlineData(Committed, Writing, Committed, Aborted, Writing)]
    internal void Change_that_the_state_does_not_allow_is_ignored(ImportState expected, params ImportState[] changes)
    {
        Begin(1, "a", "b");
        Assert.Equal(expected, changes.Select(c => Advance(c)).ToList()[^1].Import.State);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Commit_timestamp_and_progress_last_until_the_import_ends(bool fromSnapshot)
    {
        Begin(1, "a", "b");
        Advance(Writing, commitTs: 7);
        var import = Advance(Writing, commitTs: 8, chunks: 5).Import;
        Assert.Equal(
            (7ul, 5ul, 50ul, _pd.Wall),
            (import.CommitTs, import.DoneChunks, import.DoneBytes, import.ChangedAt)
        );
        _pd.Restart(fromSnapshot);
        _pd.Time += TimeSpan.FromMinutes(1);
        Assert.Equal(import, Advance(Writing, chunks: 3).Import);

        Advance(Committed);
        Assert.All([End(), End(), Advance(Aborted)], r => Assert.True(r is { Header.Error: null, Import: null }));
        _pd.Restart(fromSnapshot);
        Assert.Empty(List());
    }

    [Theory]
    [InlineData(Committed)]
    [InlineData(Aborted)]
    internal void PD_finishes_a_decided_import_that_its_client_does_not_end(ImportState decision)
    {
        Begin(1, "a", "b");
        Advance(Writing);
        Assert.Empty(OrdersAfter(3600));
        var order = new FinishImport(Advance(decision).Import);
        Assert.Empty(OrdersAfter(9));
        Assert.Equal([order], OrdersAfter(1));
        Assert.Empty(OrdersAfter(9));
        Assert.Equal([order], OrdersAfter(1));
        End();
        Assert.Empty(OrdersAfter(10));
    }

    [Theory]
    [InlineData(Committed)]
    [InlineData(Aborted)]
    internal void PD_leaves_a_decided_import_to_a_client_that_sends_keepalives(ImportState decision)
    {
        Begin(1, "a", "b");
        Advance(Writing);
        Advance(decision);
        Assert.Empty(OrdersAfter(9));
        var order = new FinishImport(Advance(decision).Import);
        Assert.Empty(OrdersAfter(9));
        Assert.Equal([order], OrdersAfter(1));
    }

    [Fact]
    public void PD_ends_a_closing_import_that_sends_no_keepalive()
    {
        Begin(1, "a", "b");
        Assert.Empty(OrdersAfter(29));
        var order = new FinishImport(Advance(Closing).Import);
        Assert.Empty(OrdersAfter(29));
        Assert.Equal([order], OrdersAfter(1));
    }

    private IReadOnlyList<BackupDirective> OrdersAfter(int seconds)
    {
        _pd.Time += TimeSpan.FromSeconds(seconds);
        return _pd.State.TakeBackupOrders(_pd.Wall);
    }

    private ImportResponse Begin(ulong id, string start, string end, KeyKind kind = KeyKind.Transactional)
    {
        var range = new ImportRange
        {
            Kind = kind,
            StartKey = ByteString.CopyFromUtf8(start),
            EndKey = ByteString.CopyFromUtf8(end),
        };
        return _pd.Ask<ImportResponse>(
            new BeginImportRequest
            {
                Import = new Import { Id = id, Ranges = { range } },
            }
        );
    }

    private ImportResponse Advance(ImportState state, ulong commitTs = 7, ulong chunks = 0) =>
        _pd.Ask<ImportResponse>(
            new AdvanceImportRequest
            {
                Id = 1,
                State = state,
                CommitTs = commitTs,
                DoneChunks = chunks,
                DoneBytes = chunks * 10,
            }
        );

    private ImportResponse End() => _pd.Ask<ImportResponse>(new EndImportRequest { Id = 1 });

    private Import[] List() => [.. _pd.Ask<ListImportsResponse>(new ListImportsRequest()).Imports];
}
