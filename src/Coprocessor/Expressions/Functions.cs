using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>The table of the implemented scalar functions. All others belong into TiDB's blacklist.</summary>
internal sealed class Functions
{
    private static readonly Functions _all = new();

    private readonly Dictionary<ScalarFuncSig, Func<Call, Evaluator>> _compilers = [];

    private Functions()
    {
        Comparisons.AddTo(this);
        ControlFlow.AddTo(this);
        Arithmetic.AddTo(this);
        Casts.AddTo(this);
        StringFunctions.AddTo(this);
        TimeFunctions.AddTo(this);
        TimeCasts.AddTo(this);
        DateArithmetic.AddTo(this);
        JsonFunctions.AddTo(this);
        JsonBuilders.AddTo(this);
        MathFunctions.AddTo(this);
        RegexpFunctions.AddTo(this);
        CharsetConversions.AddTo(this);
        VectorFunctions.AddTo(this);
    }

    public static IReadOnlyCollection<ScalarFuncSig> Implemented => _all._compilers.Keys;

    public static Kind[] Numbers => [Kind.Int, Kind.Real, Kind.Decimal];

    /// <summary>The kinds for which the generic functions have signatures.</summary>
    public static Kind[] Kinds => [.. Numbers, Kind.String, Kind.Time, Kind.Duration, Kind.Json];

    public static Func<Call, Evaluator> Find(ScalarFuncSig signature) =>
        _all._compilers.GetValueOrDefault(signature) ?? throw RefusalException.Unsupported($"the function {signature}");

    /// <param name="signature">The name in signatures.proto.</param>
    public void Add(string signature, Func<Call, Evaluator> compile) =>
        _compilers.Add(Enum.Parse<ScalarFuncSig>(signature, ignoreCase: true), compile);

    /// <summary>Adds a function that needs only the values of its arguments, and returns NULL for NULL.</summary>
    public void Add(string signature, Kind kind, Func<Datum, Datum> function) =>
        Add(signature, call => call.Map(kind, function));

    /// <inheritdoc cref="Add(string, Kind, Func{Datum, Datum})"/>
    public void Add(string signature, Kind kind, Func<Datum, Datum, Datum> function) =>
        Add(signature, call => call.Map(kind, kind, function));
}
