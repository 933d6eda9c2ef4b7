using System.Buffers;
using System.Text;
using Google.Protobuf;
using TiKvActors.Coprocessor.Codecs;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using TiKvActors.Protocol.Keys;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Benchmarks.Scans;

/// <summary>The table of sql.sh as TiDB stores it, and the plans that TiDB sends for its two queries.</summary>
internal static class SalesTable
{
    private static readonly DateTime _firstDay = new(2020, 1, 1);

    private static readonly FieldType _integer = new() { Tp = (int)ColumnType.BigInt };
    private static readonly FieldType _date = new() { Tp = (int)ColumnType.Date };
    private static readonly FieldType _money = new() { Tp = (int)ColumnType.Decimal, Decimal = 2 };

    /// <summary>The plan of <c>SELECT COUNT(*) FROM sales</c>.</summary>
    public static DAGRequest Count =>
        Plan(
            Scan(new ColumnInfo { Tp = _integer.Tp, PkHandle = true }),
            Aggregate(ExprType.Count, Constant(1), _integer)
        );

    /// <summary>The plan of <c>SELECT SUM(price) FROM sales WHERE shop &lt; 50 AND sold >= '2021-01-01'</c>.</summary>
    public static DAGRequest FilteredSum =>
        Plan(
            Scan(Column(2, _integer), Column(3, _money), Column(4, _date)),
            Filter(
                Compare(ScalarFuncSig.Ltint, ColumnAt(0, _integer), Constant(50)),
                Compare(ScalarFuncSig.Getime, ColumnAt(2, _date), Constant(_firstDay.AddYears(1)))
            ),
            Aggregate(ExprType.Sum, ColumnAt(1, _money), _money)
        );

    public static byte[] Key(long id) => [(byte)'t', .. Sortable(100), .. "_r"u8, .. Sortable(id)];

    public static void Fill(DataEngine data, int rows)
    {
        using var batch = data.NewBatch();
        var random = new Random(1);
        foreach (var ids in Enumerable.Range(0, rows).Chunk(1000))
        {
            foreach (var id in ids)
            {
                var record = new WriteRecord
                {
                    Kind = WriteKind.Put,
                    StartTs = 10,
                    ShortValue = Row(id, random),
                };
                batch.Put(ColumnFamily.Write, MvccKeys.Versioned(Memcomparable.Encode(Key(id)), 11), record.Encode());
            }
            data.Write(batch);
            batch.Clear();
        }
    }

    /// <summary>Returns the shop, the price, the day and a note as a <see cref="RowV2"/>.</summary>
    private static ByteString Row(int id, Random random)
    {
        var price = new ArrayBufferWriter<byte>();
        DecimalCodec.Write(price, SqlDecimal.Of(id % 9973, scale: 2, width: 8));
        byte[][] values =
        [
            [(byte)random.Next(100)],
            price.WrittenSpan.ToArray(),
            BitConverter.GetBytes(SqlTime.Of(_firstDay.AddDays(id % 1000)).Packed),
            Encoding.ASCII.GetBytes(random.GetHexString(32)),
        ];
        var row = new ArrayBufferWriter<byte>();
        row.Write<byte>([RowV2.Marker, 0, 4, 0, 0, 0, 2, 3, 4, 5]);
        var end = 0;
        foreach (var value in values)
        {
            end += value.Length;
            row.WriteLittleEndian((ushort)end);
        }
        foreach (var value in values)
            row.Write(value);
        return ByteString.CopyFrom(row.WrittenSpan);
    }

    private static DAGRequest Plan(params Executor[] executors) =>
        new() { Executors = { executors }, OutputOffsets = { 0 } };

    private static Executor Scan(params ColumnInfo[] columns) => new() { TblScan = new() { Columns = { columns } } };

    private static Executor Filter(params Expr[] conditions) =>
        new() { Selection = new() { Conditions = { conditions } } };

    private static Executor Aggregate(ExprType function, Expr argument, FieldType type)
    {
        var call = new Expr { Tp = function, FieldType = type };
        call.Children.Add(argument);
        return new Executor
        {
            Tp = ExecType.TypeStreamAgg,
            Aggregation = new() { AggFunc = { call } },
        };
    }

    private static ColumnInfo Column(long id, FieldType type) =>
        new()
        {
            ColumnId = id,
            Tp = type.Tp,
            Decimal = type.Decimal,
        };

    private static Expr Compare(ScalarFuncSig signature, Expr left, Expr right) =>
        new()
        {
            Tp = ExprType.ScalarFunc,
            Sig = signature,
            FieldType = _integer,
            Children = { left, right },
        };

    private static Expr ColumnAt(int index, FieldType type) => Leaf(ExprType.ColumnRef, Sortable(index), type);

    private static Expr Constant(long value) => Leaf(ExprType.Int64, Sortable(value), _integer);

    private static Expr Constant(DateTime day) => Leaf(ExprType.MysqlTime, BigEndian(SqlTime.Of(day).Packed), _date);

    private static Expr Leaf(ExprType kind, byte[] value, FieldType type) =>
        new()
        {
            Tp = kind,
            Val = ByteString.CopyFrom(value),
            FieldType = type,
        };

    private static byte[] Sortable(long value) => BigEndian(value ^ long.MinValue);

    private static byte[] BigEndian(long value)
    {
        var bytes = new ArrayBufferWriter<byte>();
        bytes.WriteBigEndian(value);
        return bytes.WrittenSpan.ToArray();
    }
}
