namespace TiKvActors.Coprocessor.Types;

/// <summary>MySQL's numbers of errors and warnings.</summary>
internal enum SqlErrorCode
{
    Unknown = 1105,
    Regexp = 1139,
    CorruptCompressedData = 1259,
    DataTruncated = 1265,
    TruncatedWrongValue = 1292,
    InvalidCharacter = 1300,
    PacketTooLarge = 1301,
    DivisionByZero = 1365,
    DataTooLong = 1406,
    ScaleAbovePrecision = 1427,
    DatetimeOverflow = 1441,
    Deprecated = 1681,
    OutOfRange = 1690,
    InvalidLogarithm = 3020,
    InvalidJsonText = 3140,
    InvalidJsonPath = 3143,
    JsonPathHasWildcard = 3149,
    JsonPathIsRoot = 3153,
    JsonTooDeep = 3157,
    JsonKeyIsNull = 3158,
    CannotConvertString = 3854,
    BadNumber = 8029,
    CastAsSignedOverflow = 8030,
    CastNegativeAsUnsigned = 8031,
    JsonKeyTooLong = 8129,
}

/// <summary>An error in the evaluation of a statement, with its MySQL code.</summary>
internal sealed class SqlException(SqlErrorCode code, string message) : Exception(message)
{
    public SqlErrorCode Code => code;

    public static SqlException OutOfRange(string type, string operation) =>
        new(SqlErrorCode.OutOfRange, $"{type} value is out of range in '{operation}'");
}

/// <summary>A request is malformed, or asks for something that isn't implemented exactly.</summary>
internal sealed class UnsupportedRequestException(string message) : Exception(message)
{
    public const string LeaveToTidb =
        "let TiDB evaluate the function itself, by a row in mysql.expr_pushdown_blacklist";

    public static UnsupportedRequestException Malformed(string what) => new($"malformed plan or row: {what}");

    public static UnsupportedRequestException Unsupported(string what) =>
        new($"the store does not implement {what}, which TiDB 8.5.3 never asks for");
}
