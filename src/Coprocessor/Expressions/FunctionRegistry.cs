using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>The table of the implemented scalar functions. All others belong into TiDB's blacklist.</summary>
internal sealed class FunctionRegistry
{
    private static readonly FunctionRegistry _all = new();

    private readonly Dictionary<ScalarFuncSig, Func<FunctionCall, Evaluator>> _compilers = [];

    private FunctionRegistry()
    {
        Comparisons.AddTo(this);
        ControlFlow.AddTo(this);
        Arithmetic.AddTo(this);
        Casts.AddTo(this);
        StringFunctions.AddTo(this);
        TimeFunctions.AddTo(this);
        UnixTimeFunctions.AddTo(this);
        TimeCasts.AddTo(this);
        DateArithmetic.AddTo(this);
        JsonFunctions.AddTo(this);
        JsonModifyFunctions.AddTo(this);
        MathFunctions.AddTo(this);
        RegexpFunctions.AddTo(this);
        CharsetConversions.AddTo(this);
        VectorFunctions.AddTo(this);
    }

    public static IReadOnlyCollection<ScalarFuncSig> Implemented => _all._compilers.Keys;

    public static DatumKind[] Numbers => [DatumKind.Int, DatumKind.Real, DatumKind.Decimal];

    /// <summary>The kinds for which the generic functions have signatures.</summary>
    public static DatumKind[] Kinds =>
        [.. Numbers, DatumKind.String, DatumKind.Time, DatumKind.Duration, DatumKind.Json];

    public static Func<FunctionCall, Evaluator> Find(ScalarFuncSig signature) =>
        _all._compilers.GetValueOrDefault(signature)
        ?? throw UnsupportedRequestException.Unsupported($"the function {signature}");

    /// <param name="signature">The name in signatures.proto.</param>
    public void Add(string signature, Func<FunctionCall, Evaluator> compile) =>
        _compilers.Add(Enum.Parse<ScalarFuncSig>(signature, ignoreCase: true), compile);

    /// <summary>Adds a function that needs only the values of its arguments, and returns NULL for NULL.</summary>
    public void Add(string signature, DatumKind kind, Func<Datum, Datum> function) =>
        Add(signature, call => call.Map(kind, function));

    /// <inheritdoc cref="Add(string, DatumKind, Func{Datum, Datum})"/>
    public void Add(string signature, DatumKind kind, Func<Datum, Datum, Datum> function) =>
        Add(signature, call => call.Map(kind, kind, function));
}
