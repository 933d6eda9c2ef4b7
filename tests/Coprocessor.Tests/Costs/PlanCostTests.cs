using TiKvActors.Coprocessor.Expressions;

namespace TiKvActors.Coprocessor.Tests.Costs;

/// <summary>
/// Tests that the cost of a plan is about linear in its input, or in what it pays its budget. A plan that pays is
/// refused at a limit, and ends at its deadline.
/// </summary>
public sealed class PlanCostTests
{
    private const int SizeRatio = 128;

    /// <summary>Plans that pay for more steps than this for each byte of their size miss their deadline.</summary>
    private const int DeadlineSteps = 16;

    /// <summary>One collation of each implementation. The default tier takes the first that suits a function.</summary>
    private static readonly int[] _collations = [224, 28, 46, 63];

    [Fact]
    public void Every_function_is_linear_or_pays_before_it_works()
    {
        var dimensions = new List<PlanDimension>();
        var step = Tier.Count(usual: 5, full: 1);
        foreach (var function in FunctionRegistry.Implemented.Where((_, index) => index % step == 0))
        {
            var variants = _collations
                .Select((id, i) => new FunctionPlans(function, id, hasConstants: i % 2 == 1).Generate())
                .Where(variant => variant.Count > 0)
                .Take(Tier.Count(usual: 1, full: int.MaxValue))
                .ToList();
            Assert.True(variants.Count > 0, $"{nameof(FunctionPlans)} finds no valid arguments for {function}");
            dimensions.AddRange(variants.SelectMany(variant => variant));
        }

        AssertLinearOrPaid(dimensions);
    }

    [Fact]
    public void Every_executor_is_linear_or_pays_before_it_works()
    {
        var dimensions = ExecutorPlans.Generate().ToList();

        Assert.All(dimensions, dimension => Assert.Null(dimension.Create(1024).Run().Failure));
        AssertLinearOrPaid(dimensions);
    }

    private static void AssertLinearOrPaid(List<PlanDimension> dimensions)
    {
        var findings = new List<string>();
        foreach (var dimension in dimensions)
        {
            if (Check(dimension) is { } finding)
                findings.Add($"{dimension.Name}: {finding}");
        }

        Console.WriteLine($"{dimensions.Count} dimensions of plans");
        Assert.True(findings.Count == 0, string.Join('\n', findings));
    }

    private static string? Check(PlanDimension dimension)
    {
        var deadline = DeadlineSteps * dimension.LargeSize;
        var small = dimension.Create(dimension.LargeSize / SizeRatio);
        var large = dimension.Create(dimension.LargeSize);
        var paid = large.Run(deadline);

        // Work may leave some garbage behind. Memory that grows by a larger factor must be paid for.
        var allowedBytes = (64 << 10) + 8 * large.InputBytes + 4 * paid.Bytes + 16 * paid.Steps;
        var allocated = Cost.Of(() => large.Run(deadline)).AllocatedBytes;
        if (allocated > allowedBytes)
            return $"{large.InputBytes} bytes allocate {allocated}, but pay for {paid.Bytes} and {paid.Steps} steps";

        var growth = (int)Math.Max(SizeRatio, paid.Steps / Math.Max(small.Run(deadline).Steps, 1));
        return Cost.CheckLinear(size => () => (size == 1 ? small : large).Run(deadline), smallSize: 1, growth);
    }
}
