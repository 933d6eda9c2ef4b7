using System.Buffers;
using Google.Protobuf;
using TiKvActors.Coprocessor.Codecs;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Tests.Costs;

/// <summary>Builds the parts of plans, and rows for them.</summary>
internal static class Plans
{
    public static FieldType TypeOf(DatumKind kind, int collation = 46)
    {
        var code = kind switch
        {
            DatumKind.Int => ColumnType.BigInt,
            DatumKind.Real => ColumnType.Double,
            DatumKind.Decimal => ColumnType.Decimal,
            DatumKind.Time => ColumnType.DateTime,
            DatumKind.Duration => ColumnType.Time,
            DatumKind.Json => ColumnType.Json,
            DatumKind.Vector => ColumnType.Vector,
            _ => ColumnType.Char,
        };
        var charset = Collation.IsGbk(collation) ? "gbk" : "utf8mb4";
        const uint ParsesJson = 1 << 18;
        return new FieldType
        {
            Tp = (int)code,
            Flag = ParsesJson,
            Flen = -1,
            Decimal = -1,
            Collate = -collation,
            Charset = Collation.Of(-collation).IsBinary ? "binary" : charset,
        };
    }

    public static Expr Column(int index, DatumKind kind = DatumKind.String, int collation = 46) =>
        new()
        {
            Tp = ExprType.ColumnRef,
            Val = Sortable(index),
            FieldType = TypeOf(kind, collation),
        };

    /// <param name="value">An integer or a string.</param>
    public static Expr Constant(Datum value, int collation = 46) =>
        new()
        {
            Tp = value.Kind == DatumKind.Int ? ExprType.Int64 : ExprType.String,
            Val = value.Kind == DatumKind.Int ? Sortable(value.Bits) : ByteString.CopyFrom(value.Bytes),
            FieldType = TypeOf(value.Kind, collation),
        };

    public static Expr Call(ScalarFuncSig function, DatumKind result, params IEnumerable<Expr> arguments) =>
        new()
        {
            Tp = ExprType.ScalarFunc,
            Sig = function,
            FieldType = TypeOf(result),
            Children = { arguments },
        };

    public static Executor Project(params IEnumerable<Expr> columns) =>
        new() { Projection = new() { Exprs = { columns } } };

    public static IEnumerable<ColumnInfo> ColumnsOf(Datum[] row) =>
        row.Select(
            (value, id) =>
                new ColumnInfo
                {
                    ColumnId = id,
                    Tp = TypeOf(value.Kind).Tp,
                    Decimal = -1,
                    Collation = -46,
                }
        );

    /// <summary>Returns a plan that scans a table with these rows, and returns no columns.</summary>
    public static GeneratedPlan Scan(Datum[][] rows, params IEnumerable<Executor> executors)
    {
        var scan = new Executor { TblScan = new() { Columns = { ColumnsOf(rows[0]) } } };
        var request = new DAGRequest { Flags = SqlCall.SelectFlags, Executors = { scan, executors } };
        return new GeneratedPlan(request, Array.ConvertAll(rows, PairOf));
    }

    /// <summary>Encodes a row in format 1.</summary>
    public static (byte[] Key, byte[] Value) PairOf(Datum[] row) =>
        (new byte[TableDecoder.IntegerKeyBytes], Encode(row.SelectMany((value, id) => new[] { id, value })));

    public static byte[] Encode(params IEnumerable<Datum> values)
    {
        var output = new ArrayBufferWriter<byte>();
        var context = new EvalContext(new());
        foreach (var value in values)
            DatumCodec.Write(output, value, SqlType.Of(TypeOf(value.Kind)), context);
        return output.WrittenSpan.ToArray();
    }

    public static T[] Many<T>(int count, Func<int, T> create) => [.. Enumerable.Range(0, count).Select(create)];

    private static ByteString Sortable(long number) => ByteString.CopyFrom(Encode(number).AsSpan(1));
}
