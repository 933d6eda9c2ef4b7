using Google.Protobuf;
using TiKvActors.Coprocessor.Jobs;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Tikvpb;
using static TiKvActors.Hosting.Tests.Guards.SecuredCluster;
using static TiKvActors.Hosting.Tests.Services.WireBytes;

namespace TiKvActors.Hosting.Tests.Guards;

/// <summary>The costliest known requests for the keyspace shop: refused ones, and just admitted ones.</summary>
/// <param name="raw">The context of the keyspace's raw region.</param>
/// <param name="txn">The context of its transactional region.</param>
internal sealed class HostileRequests(Context raw, Context txn, ulong clusterId)
{
    private const string Store = "/tikvpb.Tikv/";

    // MySQL's column types.
    private const int BigInt = 8;
    private const int Json = 245;
    private const int LongBlob = 251;

    /// <summary>The key of the table row that the plans need.</summary>
    public static byte[] RowKey { get; } = [.. "t"u8, 0x80, 0, 0, 0, 0, 0, 0, 1, .. "_r"u8, 0x80, 0, 0, 0, 0, 0, 0, 1];

    public static byte[] EmptyRow { get; } = [0x80, 0, 0, 0, 0, 0];

    public IEnumerable<Attack> All()
    {
        var millions = GzipFrame([.. Repeat(Field(1, []), 10_000_000), .. Field(2, new byte[10_000_000])]);
        yield return new("10 million requests, no grant", Store + "BatchCommands", _ => millions, User: "stranger");
        yield return new("10 million requests", Store + "BatchCommands", _ => millions);
        var get = BatchCommandsCases.ToRequest(new RawGetRequest { Context = raw, Key = Key('r', 1, "k") });
        yield return Fixed("32,000 gets", Store + "BatchCommands", Batch(get.ToByteArray(), 32_000));
        yield return Fixed("10 million pairs", Store + "RawBatchPut", Repeat(Field(2, []), 10_000_000));
        yield return Fixed("colliding unknown fields", Store + "RawGet", Field(1, CollidingFields()));
        var pairs = Keys('r', "p", 38_000).Select(key => new KvPair { Key = key, Value = key });
        yield return Fixed(
            "38,000 pairs",
            Store + "RawBatchPut",
            new RawBatchPutRequest { Context = raw, Pairs = { pairs } }.ToByteArray()
        );
        yield return Fixed(
            "110,000 deletions",
            Store + "RawBatchDelete",
            new RawBatchDeleteRequest { Context = raw, Keys = { Keys('r', "d", 110_000) } }.ToByteArray()
        );
        var put = new RawPutRequest
        {
            Context = raw,
            Key = Key('r', 1, "large"),
            Value = ByteString.CopyFrom(new byte[8_000_000]),
        };
        var large = Frame(put.ToByteArray());
        yield return new("8 MB value", Store + "RawPut", _ => large);
        var query = new QueryRegionRequest
        {
            Header = new() { ClusterId = clusterId },
            Ids = { Enumerable.Range(1, 40_000).Select(i => ((ulong)i << 32) | (uint)i) },
        };
        yield return Fixed("40,000 colliding ids", "/pdpb.PD/QueryRegion", query.ToByteArray()) with
        {
            Port = Ports.Pd,
        };

        var needle = Call(ScalarFuncSig.Concat, LongBlob, Repeated("ab", 3_000_000), Text("baab"));
        var replaced = Call(ScalarFuncSig.Replace, LongBlob, Repeated("ab", 10_000_000), needle, Text(""));
        yield return Plan("REPLACE", Call(ScalarFuncSig.Length, BigInt, replaced));
        var path = Call(ScalarFuncSig.Concat, LongBlob, Text("$"), Repeated(".a", 14_000_000));
        var extracted = Call(
            ScalarFuncSig.JsonExtractSig,
            Json,
            Call(ScalarFuncSig.CastStringAsJson, Json, Text("1")),
            path
        );
        yield return Plan("JSON_EXTRACT", Call(ScalarFuncSig.JsonLengthSig, BigInt, extracted));
        var matches = Call(ScalarFuncSig.RegexpLikeSig, BigInt, Repeated("a", 1_000_000), Text("(a?){1000}b"));
        yield return Plan("REGEXP", matches);

        const string Commit = "one-phase commit beside batch gets";
        var written = Keys('x', "w", 20_000).ToList();
        var prewrite = new PrewriteRequest
        {
            Context = txn,
            Mutations = { written.Select(key => new Mutation { Key = key, Value = key }) },
            PrimaryLock = written[0],
            LockTtl = 3_000,
            TryOnePc = true,
        };
        yield return Timed(Commit, "KvPrewrite", prewrite, ts => new PrewriteRequest { StartVersion = ts });
        var read = new BatchGetRequest { Context = txn, Keys = { Keys('x', "v", 20_000) } };
        yield return Timed(Commit, "KvBatchGet", read, ts => new BatchGetRequest { Version = ts });
    }

    private static Attack Fixed(string name, string path, byte[] message)
    {
        var frame = GzipFrame(message);
        return new(name, path, _ => frame);
    }

    /// <summary>Encodes the request once, and appends each timestamp: concatenated messages are merged.</summary>
    private static Attack Timed(string name, string method, IMessage request, Func<ulong, IMessage> timestamp)
    {
        var bytes = request.ToByteArray();
        return new(name, Store + method, ts => Frame([.. bytes, .. timestamp(ts).ToByteArray()]));
    }

    private static IEnumerable<ByteString> Keys(char mode, string prefix, int count) =>
        Enumerable.Range(0, count).Select(i => Key(mode, 1, $"{prefix}{i:D6}"));

    private static Expr Call(ScalarFuncSig function, int type, params Expr[] arguments) =>
        new()
        {
            Tp = ExprType.ScalarFunc,
            Sig = function,
            FieldType = TypeOf(type),
            Children = { arguments },
        };

    private static Expr Text(string text) =>
        new()
        {
            Tp = ExprType.String,
            Val = ByteString.CopyFromUtf8(text),
            FieldType = TypeOf(LongBlob),
        };

    private static Expr Repeated(string text, int times)
    {
        var bytes = ByteString.CopyFrom(0x80, 0, 0, 0, 0, (byte)(times >> 16), (byte)(times >> 8), (byte)times);
        var count = new Expr
        {
            Tp = ExprType.Int64,
            Val = bytes,
            FieldType = TypeOf(BigInt),
        };
        return Call(ScalarFuncSig.Replace, LongBlob, Call(ScalarFuncSig.Space, LongBlob, count), Text(" "), Text(text));
    }

    private static FieldType TypeOf(int type) =>
        new()
        {
            Tp = type,
            Flen = -1,
            Collate = -46,
            Charset = "utf8mb4",
        };

    private Attack Plan(string name, Expr condition)
    {
        var scan = new TableScan
        {
            Columns =
            {
                new ColumnInfo
                {
                    ColumnId = 1,
                    Tp = BigInt,
                    PkHandle = true,
                },
            },
        };
        var plan = new DAGRequest { OutputOffsets = { 0 } };
        plan.Executors.Add(new Executor { Tp = ExecType.TypeTableScan, TblScan = scan });
        plan.Executors.Add(
            new Executor
            {
                Tp = ExecType.TypeSelection,
                Selection = new() { Conditions = { condition } },
            }
        );
        var request = new Protocol.Coprocessorpb.Request
        {
            Context = txn,
            Tp = CoprocessorHandler.DagType,
            Data = plan.ToByteString(),
            Ranges =
            {
                new Protocol.Coprocessorpb.KeyRange { Start = Key('x', 1, "t"), End = Key('x', 1, "u") },
            },
        };
        return Timed(name, "Coprocessor", request, ts => new Protocol.Coprocessorpb.Request { StartTs = ts }) with
        {
            User = "reader",
        };
    }
}

/// <param name="Name">Attacks with the same name run together.</param>
/// <param name="Body">Returns the body of a call, for a new timestamp.</param>
internal sealed record Attack(
    string Name,
    string Path,
    Func<ulong, byte[]> Body,
    string User = "shop",
    int Port = Ports.Store
);
