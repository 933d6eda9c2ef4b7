using System.IO.Compression;
using System.Text.Json;
using Google.Protobuf;
using TiKvActors.Coprocessor.Jobs;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Support;

/// <summary>A plan that TiDB has sent for a statement, the pairs it read, and its result.</summary>
/// <param name="Result">
/// TiDB's own evaluation agreed with it, except where that deviates from both MySQL and TiKV.
/// </param>
internal sealed record RecordedRequest(string Sql, byte[] Plan, byte[][] Pairs, byte[] Result)
{
    private static readonly string _file = Path.Combine(Checkout.Root, "tests/Coprocessor.Tests/recorded.json.br");

    /// <summary>The time at which all recorded requests run.</summary>
    public static DateTimeOffset Now { get; } = new(2025, 12, 31, 23, 30, 15, 987, TimeSpan.Zero);

    public static List<RecordedRequest> Load()
    {
        using var stream = new BrotliStream(File.OpenRead(_file), CompressionMode.Decompress);
        return JsonSerializer.Deserialize<List<RecordedRequest>>(stream)!;
    }

    public static void Save(List<RecordedRequest> requests)
    {
        using var stream = new BrotliStream(File.Create(_file), new BrotliCompressionOptions { Quality = 9 });
        JsonSerializer.Serialize(stream, requests);
    }

    /// <summary>Removes the timings and the wording of messages from a result.</summary>
    public static byte[] Normalize(ByteString result)
    {
        var response = SelectResponse.Parser.ParseFrom(result);
        response.ExecutionSummaries.Clear();
        foreach (var error in response.Warnings.Append(response.Error))
            error?.ClearMsg();
        return response.ToByteArray();
    }

    /// <summary>Returns the names of the executors, column types, aggregates and signatures in a plan.</summary>
    public static IEnumerable<string> FeaturesOf(byte[] plan) =>
        DAGRequest
            .Parser.ParseFrom(plan)
            .Executors.SelectMany(e =>
                ((IEnumerable<Expr>)[.. e.Selection?.Conditions ?? [], .. e.Aggregation?.AggFunc ?? []])
                    .SelectMany(FeaturesOf)
                    .Concat(
                        ((e.TblScan?.Columns ?? e.IdxScan?.Columns) ?? []).Select(column =>
                            $"{e.Tp} {column.Tp} {column.Collation}"
                        )
                    )
                    .Append($"{e.Tp}")
            )
            .Distinct();

    /// <summary>Returns whether the result is another one on another day, so that a replay can't check it.</summary>
    public bool DependsOnClock() => Run() != Run(CoprocessorHandler.DagType, Now.AddDays(400));

    public ByteString Run(long type = CoprocessorHandler.DagType) => Run(type, Now);

    private ByteString Run(long type, DateTimeOffset now)
    {
        try
        {
            var budget = new RowBudget();
            var handler = CoprocessorHandler.Create(type, ByteString.CopyFrom(Plan), seed: 1, now, nonce: 1, budget);
            foreach (var bytes in handler.IsDescending ? Enumerable.Reverse(Pairs) : Pairs)
            {
                var pair = KvPair.Parser.ParseFrom(bytes);
                budget.BeginRow(pair.Value.Length);
                if (!handler.Add(pair.Key.Memory, pair.Value.Memory))
                    break;
                handler.ForgetRow();
            }

            do budget.BeginRow(handler.MemoryBytes);
            while (handler.Drain());

            return handler.Finish(TimeSpan.Zero);
        }
        catch (SqlException e)
        {
            return CoprocessorHandler.ResultOf(e);
        }
    }

    private static IEnumerable<string> FeaturesOf(Expr expr) =>
        expr.Children.SelectMany(FeaturesOf).Append(expr.Tp == ExprType.ScalarFunc ? $"{expr.Sig}" : $"{expr.Tp}");
}
