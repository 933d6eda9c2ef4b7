namespace TiKvActors.Regions.Coprocessor.Types;

/// <summary>MySQL's numbers of errors and warnings.</summary>
internal enum SqlError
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
internal sealed class SqlException(SqlError code, string message) : Exception(message)
{
    public SqlError Code => code;

    public static SqlException OutOfRange(string type, string operation) =>
        new(SqlError.OutOfRange, $"{type} value is out of range in '{operation}'");
}

/// <summary>A request is malformed, or asks for something that isn't implemented exactly.</summary>
internal sealed class RefusalException(string message) : Exception(message)
{
    /// <summary>The advice for what the normal blacklist can't keep from the stores.</summary>
    public const string UseScansOnly =
        "let TiDB evaluate everything, by the statements that 'tkv tidb init-sql --scans-only' prints";

    public static RefusalException Malformed(string what) => new($"malformed plan or row: {what}");

    public static RefusalException Unsupported(string what) =>
        new(
            $"the store does not implement {what}: "
                + "run the statements that 'tkv tidb init-sql' prints on every TiDB server"
        );
}
