using Google.Protobuf;
using TiKvActors.Coprocessor.Expressions;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using static TiKvActors.Coprocessor.Tests.Costs.Plans;

namespace TiKvActors.Coprocessor.Tests.Costs;

/// <summary>Generates calls of a function. It learns the parameters by compiling the function.</summary>
/// <param name="hasConstants">True if integers and strings are constants of the plan, instead of columns.</param>
internal sealed class FunctionPlans(ScalarFuncSig function, int collation, bool hasConstants)
{
    private const int MaxFixedArguments = 6;
    private const int ArgumentBytes = 128;
    private const int PairSize = 256 << 10;

    /// <summary>A function accepts at least one of these for its strings: a number, a path, or flags.</summary>
    private static readonly string[] _texts = ["1", "$[0]", "i"];

    /// <summary>The values for a parameter that must be a constant: a unit, or an escape character.</summary>
    private readonly Datum[] _keywords = [hasConstants ? "SECOND" : "DAY_SECOND", (long)'\\'];

    /// <returns>Nothing if the generator finds no call that succeeds.</returns>
    public List<PlanDimension> Generate()
    {
        var calls = Enumerable.Range(0, MaxFixedArguments + 1).Select(FindCall).OfType<Argument[]>().ToList();
        // A function ignores surplus arguments.
        calls = [.. calls.Where((call, i) => i == 0 || !call[^1].IsKeyword)];
        if ((FindCall(MaxFixedArguments + 2) ?? FindCall(MaxFixedArguments + 3)) is not [.., { IsKeyword: false }] many)
            return [.. calls.Where(call => call == calls[0] || call == calls[^1]).SelectMany(LargeArguments)];
        return [.. LargeArguments(calls.Last(call => call.Length <= 3)), .. ManyArguments(many)];
    }

    private static Datum SmallValue(DatumKind kind, string text) =>
        kind switch
        {
            DatumKind.Int => 1L,
            DatumKind.Real => (Datum)0.5,
            DatumKind.Decimal => SqlDecimal.Of(1),
            DatumKind.Time => SqlTime.Of(2020, 1, 1),
            DatumKind.Duration => new SqlDuration(0),
            DatumKind.Json => ValueShape.JsonOf("""{"a":[1]}"""),
            DatumKind.Vector => Datum.OfVector(new byte[] { 1, 1, 1, 1 }),
            _ => text,
        };

    private static Argument[] With(Argument[] call, int index, Datum value) =>
        [.. call[..index], new(value), .. call[(index + 1)..]];

    private IEnumerable<PlanDimension> LargeArguments(Argument[] call)
    {
        yield return new(Name(call, "a long result type"), n => PlanOf(call, resultLength: 64 * n));
        foreach (var shape in ValueShape.All)
        {
            foreach (var i in PlacesFor(shape))
                yield return new(Name(call, $"{shape} at {i}"), n => PlanOf(With(call, i, shape.Of(n))));
        }

        foreach (var (first, second) in ValueShape.Pairs)
        {
            foreach (
                var (i, j) in PlacesFor(first).SelectMany(i => PlacesFor(second).Where(j => j > i), (i, j) => (i, j))
            )
            {
                var name = Name(call, $"{first} at {i} and {second} at {j}");
                yield return new(name, n => PlanOf(With(With(call, i, first.Of(n)), j, second.Of(n))), PairSize);
            }
        }

        IEnumerable<int> PlacesFor(ValueShape shape) =>
            Enumerable.Range(0, call.Length).Where(i => !call[i].IsKeyword && call[i].Value.Kind == shape.Kind);
    }

    private IEnumerable<PlanDimension> ManyArguments(Argument[] call)
    {
        yield return new(Name(call, "many more"), n => PlanOf(Extend(n)), PairSize);
        foreach (var shape in ValueShape.All.Where(shape => shape.Kind == call[0].Value.Kind))
            yield return new(Name(call, $"{shape} and many more"), n => PlanOf(With(Extend(n), 0, shape.Of(n))));

        Argument[] Extend(int bytes) => [.. call, .. Many(bytes / ArgumentBytes, i => call[^(2 - i % 2)])];
    }

    private string Name(Argument[] call, string what) =>
        $"{function} with {call.Length} {(hasConstants ? "constants" : "columns")} in collation {collation}, {what}";

    /// <summary>Returns small arguments with which the function succeeds; null if none.</summary>
    private Argument[]? FindCall(int count)
    {
        foreach (var keyword in _keywords)
        {
            var type = SqlType.Of(TypeOf(DatumKind.String, collation));
            var probe = new Probe(type, Many(count, _ => new Expression(type, _ => keyword, keyword)));
            if (Record.Exception(() => FunctionRegistry.Find(function)(probe)) is UnsupportedRequestException)
                continue;
            return _texts.Select(CallWith).FirstOrDefault(call => PlanOf(call).Run().Failure is null);

            Argument[] CallWith(string text) =>
                Array.ConvertAll(probe.Kinds, kind => new Argument(
                    kind is null ? keyword : SmallValue(kind.Value, text),
                    kind is null
                ));
        }

        return null;
    }

    private GeneratedPlan PlanOf(Argument[] arguments, int resultLength = -1)
    {
        var call = Call(function, DatumKind.String);
        call.FieldType = TypeOf(DatumKind.String, collation);
        call.FieldType.Flen = resultLength;
        var row = new List<Datum>();
        foreach (var (value, isKeyword) in arguments)
        {
            if (isKeyword || (hasConstants && value.Kind is DatumKind.Int or DatumKind.String))
            {
                call.Children.Add(Constant(value, collation));
                continue;
            }

            call.Children.Add(Column(row.Count, value.Kind, collation));
            row.Add(value);
        }

        return Scan(
            [
                [.. row],
            ],
            Project(call)
        );
    }

    /// <param name="IsKeyword">True if the function doesn't evaluate the argument for each row.</param>
    private sealed record Argument(Datum Value, bool IsKeyword = false);

    /// <summary>Records the kinds of values that a function asks for.</summary>
    private sealed record Probe(SqlType Type, Expression[] Arguments)
        : FunctionCall(Type, Arguments, new EvalContext(new()), ByteString.Empty)
    {
        public DatumKind?[] Kinds { get; } = new DatumKind?[Arguments.Length];

        public override Evaluator Argument(int index, DatumKind kind)
        {
            // This throws if there are too few arguments.
            _ = this[index];
            Kinds[index] = kind;
            return _ => SmallValue(kind, "");
        }
    }
}
