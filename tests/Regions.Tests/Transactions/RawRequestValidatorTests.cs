using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Transactions.Raw;

namespace TiKvActors.Regions.Tests.Transactions;

public sealed class RawRequestValidatorTests
{
    /// <summary>A scan whose page ends at a key of maximum length continues from that key's successor.</summary>
    [Theory]
    [InlineData(APIVersion.V1)]
    [InlineData(APIVersion.V1Ttl)]
    [InlineData(APIVersion.V2)]
    public void Range_bound_may_be_the_successor_of_a_key_of_maximum_length(APIVersion mode)
    {
        Assert.Null(new RawRequestValidator(mode).CheckKey(Key(mode, RequestLimits.MaxKeyBytes)));
        Assert.Contains(
            "max key size exceeded",
            new RawRequestValidator(mode).CheckKey(Key(mode, RequestLimits.MaxKeyBytes + 1))
        );
        Assert.Null(
            new RawRequestValidator(mode).CheckRange(
                Key(mode, RequestLimits.MaxKeyBytes + 1),
                Key(mode, RequestLimits.MaxKeyBytes + 1)
            )
        );
        Assert.Contains(
            "max key size exceeded",
            new RawRequestValidator(mode).CheckRange(
                Key(mode, RequestLimits.MaxKeyBytes + 2),
                Key(mode, RequestLimits.MaxKeyBytes + 2)
            )
        );
    }

    [Theory]
    [InlineData(APIVersion.V1, APIVersion.V2, "tikv.pd.api-version = v1 or v1ttl")]
    [InlineData(APIVersion.V1Ttl, APIVersion.V2, "tikv.pd.api-version = v1 or v1ttl")]
    [InlineData(APIVersion.V1Ttl, APIVersion.V1, "tikv.pd.api-version = v1ttl")]
    [InlineData(APIVersion.V2, APIVersion.V1, "tikv.pd.api-version = v2")]
    [InlineData(APIVersion.V2, APIVersion.V1Ttl, "tikv.pd.api-version = v2")]
    [InlineData(APIVersion.V3, APIVersion.V2, "the API modes are v1, v1ttl and v2")]
    [InlineData((APIVersion)9, APIVersion.V1, "the API modes are v1, v1ttl and v2")]
    [InlineData(APIVersion.V1, APIVersion.V1Ttl, null)]
    public void Refusal_of_a_request_of_another_API_mode_names_the_remedy(
        APIVersion request,
        APIVersion cluster,
        string? remedy
    )
    {
        var refusal = RawRequestValidator.CheckMode(new Context { ApiVersion = request }, cluster);
        if (remedy is null)
            Assert.Null(refusal);
        else
            Assert.Contains(remedy, refusal, StringComparison.Ordinal);
    }

    private static ByteString Key(APIVersion mode, int userBytes) =>
        ByteString.CopyFrom([.. mode == APIVersion.V2 ? "r\0\0\0"u8 : default, .. new byte[userBytes]]);
}
