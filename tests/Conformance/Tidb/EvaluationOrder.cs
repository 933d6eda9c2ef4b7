using TiKvActors.Coprocessor.Tipb;

namespace TiKvActors.Conformance.Tidb;

/// <summary>
/// Recognizes an error that only one side reports, because it comes from an expression that the result doesn't need.
/// See "The order of evaluation is unspecified" in docs/reference/sql.md.
/// </summary>
internal static class EvaluationOrder
{
    public static bool Explains(RecordedRequest request, Answer ours, Answer tidb) =>
        ExecutorInput
            .AllOf(request)
            .Any(input =>
                (ours.Error, tidb.Error) switch
                {
                    (0, not 0) => FailsInRejectedRow(input, tidb.Rows[0]),
                    (not 0, 0) => input.Expressions.Any(expr => FailsAfterNullArgument(expr, input, ours.Rows[0])),
                    _ => false,
                }
            );

    /// <summary>A store stops at the first false condition. Without push-down, the order can be another.</summary>
    private static bool FailsInRejectedRow(ExecutorInput input, string error) =>
        input
            .Conditions.Select(condition => input.Evaluate(condition, isCondition: true))
            .SkipWhile(outcome => outcome is not { Error: null, Value.Bits: 0 })
            .Any(outcome => outcome.Error == error);

    /// <summary>TiDB can stop at an argument that is NULL. A store evaluates the others, too, as TiKV does.</summary>
    private static bool FailsAfterNullArgument(Expr call, ExecutorInput input, string error) =>
        call.Children.Any(child => FailsAfterNullArgument(child, input, error))
        || (
            !IsControlFlow(call.Sig)
            && call.Children.Select(child => input.Evaluate(child))
                .SkipWhile(outcome => outcome is not { Error: null, Value.IsNull: true })
                .Any(outcome => outcome.Error == error)
        );

    private static bool IsControlFlow(ScalarFuncSig function) =>
        Array.Exists(["If", "CaseWhen", "Coalesce"], name => $"{function}".StartsWith(name));
}
