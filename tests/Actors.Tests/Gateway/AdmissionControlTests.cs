using TiKvActors.Actors.Routing;

namespace TiKvActors.Actors.Tests.Gateway;

public sealed class AdmissionControlTests
{
    [Fact]
    public void Admission_limits_the_number_and_the_bytes_of_requests()
    {
        var admission = new AdmissionControl(3, 100);
        Assert.True(admission.TryEnter(60));
        Assert.False(admission.TryEnter(41));
        Assert.True(admission.TryEnter(40));
        Assert.True(admission.TryEnter());
        Assert.False(admission.TryEnter());
        admission.Leave(60);
        Assert.True(admission.TryEnter(60));
        Assert.Equal(3, admission.InFlight);
    }

    [Theory]
    [InlineData(8, 1_000)]
    [InlineData(1_000, 80)]
    public void Requests_that_pile_up_leave_room_for_others(int limit, int byteLimit)
    {
        var admission = new AdmissionControl(limit, byteLimit);
        Assert.Equal(7, Enumerable.Range(0, 20).Count(_ => admission.TryEnter(10, leavesRoom: true)));
        Assert.True(admission.TryEnter(10));
    }

    [Fact]
    public void Request_of_any_size_is_admitted_when_it_is_the_only_one()
    {
        var admission = new AdmissionControl(3, 100);
        Assert.True(admission.TryEnter(1_000));
        Assert.False(admission.TryEnter(1));
        admission.Leave(1_000);
        Assert.True(admission.TryEnter(100));
    }
}
