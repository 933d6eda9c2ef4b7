using Google.Protobuf;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>A call of a function being compiled. Its methods build the evaluators that most functions need.</summary>
/// <param name="Type">The type of the result. Its collation is the one by which the function compares strings.</param>
/// <param name="Metadata">A message with further settings, for some functions.</param>
internal record FunctionCall(SqlType Type, Expression[] Arguments, EvalContext EvalContext, ByteString Metadata)
{
    public Expression this[int index] =>
        index < Arguments.Length
            ? Arguments[index]
            : throw UnsupportedRequestException.Malformed("a function has too few arguments");

    /// <summary>Returns an argument as a kind of value. Tests override this to learn a function's parameters.</summary>
    public virtual Evaluator Argument(int index, DatumKind kind) => this[index].As(kind, EvalContext);

    public Evaluator[] Rest(int index, DatumKind kind) =>
        [.. Arguments.Skip(index).Select((_, i) => Argument(index + i, kind))];

    /// <summary>Applies a function to the arguments. The result is NULL if one of them is.</summary>
    public Evaluator Map(DatumKind kind, Func<Datum, Datum> function)
    {
        var argument = Argument(0, kind);
        return row => argument(row) is { IsNull: false } value ? function(value) : Datum.Null;
    }

    /// <inheritdoc cref="Map(DatumKind, Func{Datum, Datum})"/>
    public Evaluator Map(DatumKind first, DatumKind second, Func<Datum, Datum, Datum> function)
    {
        var left = Argument(0, first);
        var right = Argument(1, second);
        return row =>
            (left(row), right(row)) is ({ IsNull: false } a, { IsNull: false } b) ? function(a, b) : Datum.Null;
    }

    /// <inheritdoc cref="Map(DatumKind, Func{Datum, Datum})"/>
    public Evaluator Map(DatumKind first, DatumKind second, DatumKind third, Func<Datum, Datum, Datum, Datum> function)
    {
        var x = Argument(0, first);
        var y = Argument(1, second);
        var z = Argument(2, third);
        return row =>
            (x(row), y(row), z(row)) is ({ IsNull: false } a, { IsNull: false } b, { IsNull: false } c)
                ? function(a, b, c)
                : Datum.Null;
    }

    /// <summary>
    /// Returns a parser for the values of an argument. It parses a constant only once, when the first row needs it.
    /// </summary>
    public Func<Datum, T> Parser<T>(int index, Func<Datum, T> parse)
        where T : class
    {
        T? parsed = null;
        return this[index].Constant is null ? parse : value => parsed ??= ParseAndKeep(value);

        T ParseAndKeep(Datum value)
        {
            var mark = EvalContext.Budget.Bytes;
            var result = parse(value);
            EvalContext.Budget.KeepSince(mark);
            return result;
        }
    }
}
