using Google.Protobuf;
using TiKvActors.Coprocessor.Expressions;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using static TiKvActors.Coprocessor.Tipb.ScalarFuncSig;

namespace TiKvActors.Coprocessor.Tests;

/// <summary>Tests the conversions between strings and bytes, and the rarer functions of strings.</summary>
public sealed class ConversionTests
{
    [Theory]
    [InlineData(ToBinary, "a中é", "61D6D0A8A6")]
    [InlineData(ToBinary, "€", "error 1300")]
    [InlineData(ToBinary, "😀", "error 1300")]
    internal void Text_is_encoded_in_GBK(ScalarFuncSig function, string text, string expected) =>
        Assert.Equal(expected, new SqlCall(function, "varchar binary", $"varchar charset gbk:{text}").Outcome());

    [Theory]
    [InlineData(FromBinary, "gbk", "61D6D0A8A6", "a中é")]
    [InlineData(FromBinary, "gbk", "A2E3", "€")]
    [InlineData(FromBinary, "gbk", "61D6", "error 3854")]
    [InlineData(FromBinary, "gbk", "8061", "error 3854")]
    [InlineData(FromBinary, "gbk", "AAA1", "error 3854")]
    [InlineData(FromBinary, "utf8mb4", "F09F9880EFBFBD", "😀\uFFFD")]
    [InlineData(FromBinary, "utf8mb4", "EDA080", "error 3854")]
    [InlineData(FromBinary, "utf8", "F09F9880", "😀")]
    [InlineData(FromBinary, "ascii", "61", "a")]
    [InlineData(FromBinary, "ascii", "C3A4", "error 3854")]
    [InlineData(FromBinary, "latin1", "C3A4", "ä")]
    internal void Bytes_are_decoded(ScalarFuncSig function, string charset, string bytes, string expected) =>
        Assert.Equal(expected, new SqlCall(function, $"varchar charset {charset}", $"blob binary:{bytes}").Outcome());

    [Fact]
    public void Cast_of_invalid_bytes_to_text_fails()
    {
        var context = new EvalContext(new DAGRequest { Flags = SqlCall.SelectFlags });
        var type = new FieldType
        {
            Tp = (int)ColumnType.VarChar,
            Flen = -1,
            Charset = "utf8mb4",
        };
        var bytes = new Expr
        {
            Tp = ExprType.String,
            Val = ByteString.CopyFrom(0x61, 0xFF),
            FieldType = type,
        };
        var cast = Expression.Compile(Apply(CastStringAsString, Apply(FromBinary, bytes)), columns: 0, context);

        var error = Assert.Throws<SqlException>(() => cast.Evaluate([]));

        Assert.Equal(@"Cannot convert string 'a\xFF' from binary to utf8mb4", error.Message);

        Expr Apply(ScalarFuncSig function, Expr argument) =>
            new()
            {
                Tp = ExprType.ScalarFunc,
                Sig = function,
                FieldType = type,
                Children = { argument },
            };
    }

    [Theory]
    [InlineData(Uuid, 0, "13814000-1dd2-11b2-8000-010000000000", "13814001-1dd2-11b2-8000-010000000000")]
    [InlineData(Uuid, -1, "13814000-1dd2-11b2-bfff-ffffffffffff", "13814001-1dd2-11b2-bfff-ffffffffffff")]
    internal void Uuids_have_the_time_and_the_nonce_of_their_request(
        ScalarFuncSig function,
        long nonce,
        string first,
        string second
    )
    {
        var context = new EvalContext(new DAGRequest()) { StartedAt = DateTimeOffset.UnixEpoch, Nonce = nonce };
        var call = new SqlCall(function, "varchar") { EvalContext = context };
        Assert.Equal([first, second], [call.Outcome(), call.Outcome()]);
    }

    [Theory]
    [InlineData(ScalarFuncSig.Space, "bigint:3", "   ")]
    [InlineData(ScalarFuncSig.Space, "bigint:-3", "")]
    [InlineData(ScalarFuncSig.Space, "bigint:16777217", "NULL")]
    [InlineData(ScalarFuncSig.Space, "bigint:67108865", "NULL, warning 1301")]
    [InlineData(UncompressedLength, "blob binary:", "0")]
    [InlineData(UncompressedLength, "blob binary:05000000", "0, warning 1259")]
    [InlineData(UncompressedLength, "blob binary:0201008078", "2147483906")]
    internal void Length_is_used_or_read(ScalarFuncSig function, string argument, string expected) =>
        Assert.Equal(expected, new SqlCall(function, "varchar", argument).Outcome());
}
