using Google.Protobuf;
using TiKvActors.Actors.Gateway;
using TiKvActors.Actors.Routing;
using TiKvActors.Protocol.Kvrpcpb;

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
    public void Request_of_any_size_is_admitted_beside_small_ones_only()
    {
        var admission = new AdmissionControl(3, 100);
        Assert.True(admission.TryEnter(1_000));
        Assert.False(admission.TryEnter(26));
        Assert.True(admission.TryEnter(1));
        admission.Leave(1_000);
        Assert.True(admission.TryEnter(100));
    }

    [Theory]
    [InlineData(64, 64_000)]
    [InlineData(64_000, 640)]
    public void Each_tenant_leaves_room_for_the_next(int limit, int byteLimit)
    {
        var admission = new AdmissionControl(limit, byteLimit);
        Assert.Equal([48, 12, 3, 1], new[] { "a", "b", "c", null }.Select(Fill).ToList());
        admission.For("a").Leave(10);
        Assert.Equal(0, Fill("a"));
        Assert.Equal(63, admission.InFlight);

        int Fill(string? tenant) => Enumerable.Range(0, 100).Count(_ => admission.For(tenant).TryEnter(10));
    }

    [Fact]
    public void Reads_of_tenants_leave_room_for_the_writes_of_others()
    {
        var admission = new AdmissionControl(10_000, 64 << 20);
        Assert.NotEqual(0, Fill("a"));
        Assert.True(TryEnter("b", new RawPutRequest(), 8 << 20));
        Assert.NotEqual(0, Fill("b"));
        Assert.True(TryEnter(null, new RawPutRequest(), 1 << 20));

        int Fill(string tenant) =>
            Enumerable.Range(0, 1_000).Count(_ => TryEnter(tenant, new RawBatchGetRequest(), 100_000));

        bool TryEnter(string? tenant, IRegionRequest request, int bytes) =>
            admission.For(tenant).TryEnter(bytes, RequestGateway.LeavesRoom(request, bytes, tenant));
    }

    [Fact]
    public void Prewrite_pays_for_each_mutation_and_for_the_primary_key_in_its_lock()
    {
        var prewrite = new PrewriteRequest
        {
            PrimaryLock = ByteString.CopyFrom(new byte[8_000]),
            Mutations = { Enumerable.Repeat(new Mutation(), 1_000) },
        };
        Assert.InRange(RequestCost.OfData(prewrite), 8_000_000, 8_100_000);
        Assert.InRange(RequestCost.OfElements(prewrite), 100_000, 200_000);
    }
}
