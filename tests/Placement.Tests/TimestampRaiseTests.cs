using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Tests;

public sealed class TimestampRaiseTests
{
    private readonly JournaledPd _pd = new();

    [Fact]
    public void Raise_by_more_than_a_year_is_refused_unless_PD_is_that_far_ahead_already()
    {
        Assert.Null(Refusal(0));
        Assert.Null(Refusal(DaysAhead(365)));
        Assert.Contains("400 days ahead", Refusal(DaysAhead(400)));
        Assert.NotNull(Refusal(ulong.MaxValue));
        _pd.Persist([_pd.State.ExtendTimestamps(_pd.Time.AddDays(401).ToUnixTimeMilliseconds(), TimeSpan.Zero)]);
        Assert.Null(Refusal(DaysAhead(400)));
        Assert.NotNull(Refusal(DaysAhead(402)));
    }

    [Fact]
    public void Stores_are_told_the_new_time()
    {
        var call = Assert.Single(_pd.State.AnnounceTime(default, 1234));
        Assert.True(
            call
                is {
                    Address: "host:1",
                    Message: GetGCStateResponse { Header.Error: null, GcState: not null, NowMillis: 1234 }
                }
        );
    }

    private ulong DaysAhead(int days) =>
        (ulong)TimestampLayout.Compose(_pd.Time.AddDays(days).ToUnixTimeMilliseconds(), 0);

    private string? Refusal(ulong timestamp) =>
        _pd
            .State.CheckRaise(
                new RaiseTimestampsRequest { Header = JournaledPd.Header, Timestamp = timestamp },
                _pd.Wall
            )
            ?.Error.Message;
}
