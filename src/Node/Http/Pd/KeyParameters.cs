using System.Buffers;
using System.Web;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using static TiKvActors.Node.Http.Pd.EndpointErrors;

namespace TiKvActors.Node.Http.Pd;

/// <summary>Reads the region keys in requests for PD's endpoints.</summary>
internal static class KeyParameters
{
    /// <summary>Reverses the escaping of a URL's query. pd-ctl also uses it for keys in paths and bodies.</summary>
    public static ByteString Unescape(string text) =>
        UnsafeByteOperations.UnsafeWrap(HttpUtility.UrlDecodeToBytes(text));

    public static ByteString FromHex(string key)
    {
        var bytes = new byte[key.Length / 2];
        return Convert.FromHexString(key, bytes, out _, out _) == OperationStatus.Done
            ? UnsafeByteOperations.UnsafeWrap(bytes)
            : throw Invalid($"\"{key}\" is not hexadecimal");
    }

    /// <summary>Reads a key as the request's parameter <c>format</c> says. A missing key is empty.</summary>
    public static ByteString InFormat(EndpointCall call, ByteString? key) =>
        call.Query("format") switch
        {
            null => key ?? ByteString.Empty,
            "hex" => FromHex(key?.ToStringUtf8() ?? ""),
            _ => throw Invalid("the only format of keys is hex"),
        };

    /// <summary>
    /// Refuses plain keys in a cluster whose regions begin at encoded keys. PD would keep them, and tools could not
    /// show them.
    /// </summary>
    public static async Task CheckEncodingAsync(EndpointCall call, IEnumerable<ByteString> keys)
    {
        if (
            keys.FirstOrDefault(key =>
                !key.IsEmpty && !(Memcomparable.TryDecode(key.Span, out _, out var end) && end == key.Length)
            )
            is not { } plain
        )
            return;
        var cluster = await call.AskAsync<GetClusterIdentityResponse>(new GetClusterIdentityRequest());
        if (cluster.ApiVersion == APIVersion.V2 || cluster.KeyKind == KeyKind.Transactional)
            throw Invalid(
                $"key {Convert.ToHexString(plain.Span)} must be encoded (memcomparable), "
                    + "as the keys of this cluster's regions are"
            );
    }
}
