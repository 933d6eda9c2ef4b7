namespace TiKvActors.Client.Tests.Programs;

/// <summary>
/// Checks random programs over the whole transaction API against <see cref="TransactionModel"/> and
/// <see cref="ConflictModel"/>.
/// </summary>
public class RandomProgramTests
{
    /// <summary>
    /// The outcomes that the programs must reach. A client that refused everything would break no promise.
    /// </summary>
    private static readonly string[] _outcomes =
    [
        "commit: committed",
        "run: committed",
        "commit: OperationCanceled",
        "commit: InvalidOperation",
        "Undetermined",
        "WriteConflict",
        "TxnRetryable",
        "KeyExists",
        "CommitTooLate",
        "LockTimeout",
        "returns to savepoint",
    ];

    [Fact]
    public void Random_programs_get_what_the_docs_promise()
    {
        if (int.TryParse(Environment.GetEnvironmentVariable("TKV_SEED"), out var only))
        {
            Run(only);
            return;
        }

        var missing = _outcomes.ToList();
        for (var seed = 1; seed <= Tier.Count(300, 3_000); seed++)
        {
            var trace = Run(seed);
            missing.RemoveAll(trace.Contains);
        }

        Assert.Empty(missing);
    }

    [Fact]
    public void Seed_repeats_its_program()
    {
        for (var seed = 1; seed <= 20; seed++)
            Assert.Equal(Run(seed), Run(seed));
    }

    private static string Run(int seed)
    {
        var run = new ProgramRun(seed);
        var failure = Record.Exception(run.Run);
        var trace = string.Join('\n', run.Trace);
        Assert.True(failure is null, $"TKV_SEED={seed}: {failure}\n{trace}");
        return trace;
    }
}
