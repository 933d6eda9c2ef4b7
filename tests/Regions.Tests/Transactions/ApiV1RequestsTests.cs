using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Transactions.Raw;

namespace TiKvActors.Regions.Tests.Transactions;

public sealed class ApiV1RequestsTests : IResponder
{
    private IMessage? _response;

    void IResponder.Respond(IMessage response) => _response = response;

    [Fact]
    public void Write_with_an_unknown_outcome_gets_an_error_that_clients_do_not_retry()
    {
        var response = new RawCASResponse { RegionError = RegionErrors.UndeterminedResult("the leader has died") };

        new ApiV1Responder(this, isWrite: true).Respond(response);

        Assert.Equal(
            new RawCASResponse { Error = "the outcome of the write is unknown: the leader has died" },
            _response
        );
    }

    /// <summary>client-java takes any response without a region error for a success.</summary>
    [Fact]
    public void Split_that_fails_keeps_a_region_error()
    {
        var error = RegionErrors.UndeterminedResult("the leader has died");

        new ApiV1Responder(this, isWrite: true).Respond(new SplitRegionResponse { RegionError = error });

        Assert.Equal(new SplitRegionResponse { RegionError = RegionErrors.Other(error.Message) }, _response);
    }

    [Fact]
    public void Read_does_not_learn_the_leader_of_another_region()
    {
        var error = RegionErrors.NotLeader(7, new Protocol.Metapb.Peer { Id = 8, StoreId = 9 });

        new ApiV1Responder(this, isWrite: false).Respond(new RawGetResponse { RegionError = error });

        Assert.Equal(new RawGetResponse { RegionError = RegionErrors.Other(error.Message) }, _response);
    }

    [Fact]
    public void Scan_that_is_cut_short_resumes_at_a_plain_key()
    {
        var scan = new RawScanResponse { ResumeKey = ByteString.CopyFromUtf8("r\0\0\0next") };

        new ApiV1Responder(this, isWrite: false).Respond(scan);

        Assert.Equal("next", Assert.IsType<RawScanResponse>(_response).ResumeKey.ToStringUtf8());
    }

    [Fact]
    public void Scan_may_begin_at_a_bound_that_is_longer_than_any_key()
    {
        var scan = new RawScanRequest
        {
            Context = new Context(),
            StartKey = ByteString.CopyFrom(new byte[2 * RequestLimits.MaxKeyBytes]),
            Limit = 1,
        };

        Assert.Null(
            Regions.Transactions.RequestFactory.Check(ApiV1Requests.Translate(scan, region: null), APIVersion.V2)
        );
    }
}
