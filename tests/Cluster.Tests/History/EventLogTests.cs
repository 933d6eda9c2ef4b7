using TiKvActors.Cluster.History;
using Kind = TiKvActors.Protocol.NodeEvent.Types.Kind;

namespace TiKvActors.Cluster.Tests.History;

public sealed class EventLogTests
{
    private readonly EventLog _events = new(TimeProvider.System);

    [Fact]
    public void Storm_of_elections_pushes_out_only_older_elections()
    {
        _events.Record(Kind.Membership, "node left");
        _events.Record(Kind.Warning, "disk full");
        Parallel.For(1, 10_000, region => _events.Record(Kind.Election, "elected", (ulong)region));
        _events.Record(Kind.Election, "last", 10_000);
        _events.Record(Kind.Action, "drained");

        var all = _events.Read();
        Assert.Equal(EventLog.MaxPerKind + 3, all.Count);
        Assert.Equal(
            ["drained", "last", "disk full", "node left"],
            all.Select(e => e.Text).Where(text => text != "elected")
        );
        Assert.Equal(10_000ul, all[1].RegionId);
    }

    [Theory]
    [InlineData("")]
    [InlineData("x")]
    public void Long_text_is_cut_between_characters(string start)
    {
        _events.Record(Kind.Action, start + string.Concat(Enumerable.Repeat("😀", 10_000)));
        var text = Assert.Single(_events.Read()).Text;
        Assert.InRange(text.Length, EventLog.MaxTextLength - 1, EventLog.MaxTextLength);
        Assert.EndsWith("😀…", text, StringComparison.Ordinal);
    }

    [Fact]
    public void Unknown_kind_is_refused() =>
        Assert.Throws<ArgumentOutOfRangeException>(() => _events.Record((Kind)99, "text"));
}
