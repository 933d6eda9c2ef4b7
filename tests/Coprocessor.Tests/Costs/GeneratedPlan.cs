using Google.Protobuf;
using TiKvActors.Coprocessor.Jobs;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Tests.Costs;

/// <summary>A family of plans in which something grows.</summary>
/// <param name="Create">Returns the plan whose input has roughly a number of bytes.</param>
/// <param name="LargeSize">A size at which quadratic work would stand out.</param>
internal sealed record PlanDimension(string Name, Func<int, GeneratedPlan> Create, int LargeSize = 32 << 10);

/// <summary>The outcome of a plan, and the sums of what its rows have paid.</summary>
internal sealed record PlanOutcome(ByteString? Result, Exception? Failure, long Steps, long Bytes);

/// <summary>A request, and the pairs that it reads.</summary>
internal sealed record GeneratedPlan(IMessage Request, params (byte[] Key, byte[] Value)[] Pairs)
{
    /// <summary>The encoded request, which doesn't follow later changes.</summary>
    public ByteString Data => field ??= Request.ToByteString();

    public long InputBytes => Data.Length + Pairs.Sum(pair => (long)pair.Key.Length + pair.Value.Length);

    public GeneratedPlan With(Action<DAGRequest> change)
    {
        change((DAGRequest)Request);
        return this;
    }

    /// <param name="deadlineSteps">The work after which the plan is canceled at its next checkpoint.</param>
    public PlanOutcome Run(long deadlineSteps = long.MaxValue)
    {
        var type = Request switch
        {
            DAGRequest => CoprocessorHandler.DagType,
            AnalyzeReq => CoprocessorHandler.AnalyzeType,
            _ => CoprocessorHandler.ChecksumType,
        };
        var steps = 0L;
        var bytes = 0L;
        var budget = new RowBudget(checkpoint: CheckDeadline);
        try
        {
            var handler = CoprocessorHandler.Create(type, Data, seed: 1, RecordedRequest.Now, nonce: 1, budget);
            foreach (var (key, value) in Pairs)
            {
                BeginRow(value.Length);
                handler.Add(key, value);
            }

            var largestRowBytes = Pairs.Select(pair => pair.Value.Length).DefaultIfEmpty().Max();
            do BeginRow(largestRowBytes);
            while (handler.Drain());
            return new(handler.Finish(TimeSpan.Zero), null, steps, bytes);
        }
        catch (Exception e) when (e is SqlException or UnsupportedRequestException or OperationCanceledException)
        {
            return new(null, e, steps + budget.Steps, bytes + budget.PeakBytes);
        }

        void BeginRow(long rowBytes)
        {
            CheckDeadline(budget);
            steps += budget.Steps;
            bytes += budget.PeakBytes;
            budget.BeginRow(rowBytes);
        }

        void CheckDeadline(RowBudget row)
        {
            if (steps + row.Steps > deadlineSteps)
                throw new OperationCanceledException();
        }
    }
}
