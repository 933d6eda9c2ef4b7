namespace TiKvActors.Conformance.Tidb;

/// <summary>Compares a response with TiDB's own.</summary>
internal static class Verdict
{
    public const string Same = "same";
    public const string SameError = "same error";
    public const string Differs = "differs";
    public const string TidbDeviates = "TiDB deviates from MySQL and TiKV";
    public const string UnneededError = "an expression fails that the result does not need";

    /// <param name="oracle">Runs a statement without push-down.</param>
    /// <returns>The decision, and the responses if someone should look at them.</returns>
    public static async Task<(string Verdict, string? Details)> OfAsync(
        string query,
        Answer ours,
        Func<string, Task<Answer>> oracle
    )
    {
        var byColumn = await oracle(query);
        if (ours.HasResultOf(byColumn) && ours.Warnings.SetEquals(byColumn.Warnings))
            return (ours.Error == 0 ? Same : SameError, null);

        // TiDB has two evaluators, which don't always agree. Among other things, they skip different arguments.
        await oracle("SET tidb_enable_vectorized_expression = 0");
        var byRow = await oracle(query);
        await oracle("SET tidb_enable_vectorized_expression = 1");
        if (ours.HasResultOf(byRow) && ours.Warnings.SetEquals(byRow.Warnings))
            return ("same as TiDB's evaluation by row", null);
        var details =
            $"  ours:   {ours.Beside(byColumn)}\n  TiDB:   {byColumn.Beside(ours)}\n  by row: {byRow.Beside(ours)}";
        var verdict = (ours.Error, byColumn.Error) switch
        {
            _ when ours.HasResultOf(byColumn) || ours.HasResultOf(byRow) => "other warnings",
            (_, -1 or 1105) => "TiDB has an internal error",
            (not (0 or -1 or 1105), not 0) => "another error comes first",
            _ => Differs,
        };
        return (verdict, details);
    }
}
