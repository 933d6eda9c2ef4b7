using System.Reflection;
using Google.Protobuf;
using TiKvActors.Coprocessor.Expressions;
using TiKvActors.Coprocessor.Jobs;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Coprocessor.Tests;

/// <summary>Runs recorded requests without TiDB: as they are, and damaged.</summary>
public sealed class ReplayTests
{
    private static readonly List<RecordedRequest> _recorded = RecordedRequest.Load();

    [Fact]
    public void Recorded_requests_get_their_verified_results() =>
        Assert.Empty(
            _recorded.Where(r => !RecordedRequest.Normalize(r.Run()).SequenceEqual(r.Result)).Select(r => r.Sql)
        );

    [Fact]
    public void Comparison_with_TiDB_excuses_its_deviations_and_little_else()
    {
        var byDeviation = _recorded.ToLookup(request => request.Sql.EndsWith(" -- TiDB deviates"));

        Assert.NotEmpty(byDeviation[true]);
        Assert.All(byDeviation[true], request => Assert.True(TidbDeviations.Affect(request), request.Sql));
        Assert.InRange(byDeviation[false].Count(TidbDeviations.Affect), 0, _recorded.Count / 20);
    }

    [Fact]
    public void Every_implemented_signature_is_in_a_recorded_request_or_a_theory()
    {
        var recorded = _recorded.SelectMany(request => RecordedRequest.FeaturesOf(request.Plan));
        var untested = FunctionRegistry.Implemented.Except(SignaturesInTheories()).Select(signature => $"{signature}");
        var missing = string.Join(' ', untested.Except(recorded));
        Assert.True(missing.Length == 0, $"no recorded request and no theory has {missing}");
    }

    [Fact]
    public void Damaged_plans_keys_and_values_get_a_result_or_a_refusal()
    {
        var random = new Random(Fuzz.Seed);
        foreach (var request in random.GetItems([.. _recorded], 2000 * (int)Fuzz.Time.TotalSeconds))
        {
            var pair = KvPair.Parser.ParseFrom(request.Pairs[random.Next(request.Pairs.Length)]);
            var plan = DAGRequest.Parser.ParseFrom(request.Plan);
            Survive(request with { Plan = Damage(request.Plan).ToByteArray() });
            Survive(request with { Pairs = [new KvPair(pair) { Key = Damage(pair.Key.Span) }.ToByteArray()] });
            Survive(request with { Pairs = [new KvPair(pair) { Value = Damage(pair.Value.Span) }.ToByteArray()] });
            Survive(
                request with
                {
                    Plan = Scramble(AnalysisOf(plan.Executors[0]), random).ToByteArray(),
                },
                CoprocessorHandler.AnalyzeType
            );
            Survive(request with { Plan = Scramble(plan, random).ToByteArray() });
        }

        ByteString Damage(ReadOnlySpan<byte> bytes) =>
            ByteString.CopyFrom(new Mutations(random, [bytes.ToArray()]).Next());
    }

    private static IEnumerable<ScalarFuncSig> SignaturesInTheories() =>
        typeof(ReplayTests)
            .Assembly.DefinedTypes.Where(type => type.Namespace == typeof(ReplayTests).Namespace)
            .SelectMany(type => type.DeclaredMethods)
            .SelectMany(method => method.GetCustomAttributes<InlineDataAttribute>())
            .Select(attribute => attribute.Data)
            .Concat(DateArithmeticTests.Signatures())
            .SelectMany(row => row.OfType<ScalarFuncSig>());

    private static AnalyzeReq AnalysisOf(Executor scan) =>
        scan.TblScan is { } table
            ? new()
            {
                Tp = AnalyzeType.TypeFullSampling,
                ColReq = new() { ColumnsInfo = { table.Columns.Clone() }, SampleSize = 3 },
            }
            : new()
            {
                IdxReq = new()
                {
                    NumColumns = 1,
                    BucketSize = 3,
                    TopNSize = 2,
                },
            };

    /// <summary>Changes a few numbers in a message. Unlike most damaged bytes, that gets past the parser.</summary>
    private static IMessage Scramble(IMessage message, Random random)
    {
        foreach (var field in message.Descriptor.Fields.InDeclarationOrder())
        {
            var value = field.Accessor.GetValue(message);
            foreach (var child in value as IEnumerable<IMessage> ?? (value is IMessage one ? [one] : []))
                Scramble(child, random);
            if (value is not (int or long or Enum) || random.Next(30) > 0)
                continue;
            var number =
                value is Enum
                    ? Convert.ToInt32(value) + random.Next(-12, 13)
                    : random.GetItems(
                        [0, -1, int.MinValue, int.MaxValue, random.Next(17), random.Next(256), random.Next(245, 256)],
                        1
                    )[0];
            field.Accessor.SetValue(
                message,
                value is Enum ? Enum.ToObject(value.GetType(), number) : Convert.ChangeType(number, value.GetType())
            );
        }

        return message;
    }

    private static void Survive(RecordedRequest request, long type = CoprocessorHandler.DagType)
    {
        if (Record.Exception(() => request.Run(type)) is not (null or UnsupportedRequestException) and var e)
            Assert.Fail($"seed {Fuzz.Seed}, {request.Sql}: {e}");
    }
}
