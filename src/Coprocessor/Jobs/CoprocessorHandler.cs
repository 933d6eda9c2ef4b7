using Google.Protobuf;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.Coprocessor.Jobs;

/// <summary>
/// The work of one request. The caller scans the request's ranges, passes each pair to <see cref="Add"/>, and then
/// calls <see cref="Finish"/>. Not thread-safe. All methods can throw an <see cref="UnsupportedRequestException"/>.
/// </summary>
internal abstract class CoprocessorHandler
{
    public const int DagType = 103;
    public const int AnalyzeType = 104;
    public const int ChecksumType = 105;

    /// <summary>Parsing, compiling and evaluating recurse, and must fit into a thread's stack.</summary>
    public const int MaxDepth = 500;

    public virtual bool IsDescending => false;

    /// <summary>False if the values may be left empty.</summary>
    public virtual bool NeedsValues => true;

    /// <summary>The size that all keys have; 0 if they can differ.</summary>
    public virtual int KeyBytes => 0;

    /// <summary>A guess at how many pairs the job will take.</summary>
    public virtual ulong ExpectedPairs => ulong.MaxValue;

    /// <summary>The number of rows that are in the result so far.</summary>
    public virtual long ResultRows => 0;

    /// <summary>The job's approximate memory usage.</summary>
    public abstract long MemoryBytes { get; }

    /// <summary>
    /// Returns the memory of the objects into which <see cref="Create"/> would parse a plan. Call it first: it also
    /// checks that the plan is safe to parse.
    /// </summary>
    /// <param name="limit">Measuring stops when the result exceeds this. The plan must not be parsed then.</param>
    public static long MeasurePlan(long type, ByteString data, long limit = long.MaxValue)
    {
        try
        {
            return MeterOf(type).Measure(data.Span, limit, MaxDepth, keepsUnknownFields: false);
        }
        catch (InvalidDataException)
        {
            throw Unparsable();
        }
    }

    /// <param name="seed">Decides which rows are sampled for statistics.</param>
    /// <param name="now">The time for SYSDATE, and the date for a TIME that becomes a date-time.</param>
    /// <param name="nonce">A random number that makes the UUIDs of this request unique.</param>
    /// <param name="budget">The caller begins a row before each <see cref="Add"/> and <see cref="Drain"/>.</param>
    /// <exception cref="SqlException">A constant fails the statement.</exception>
    public static CoprocessorHandler Create(
        long type,
        ByteString data,
        int seed,
        DateTimeOffset now,
        long nonce,
        RowBudget budget
    )
    {
        budget.BeginPlan(data.Length);
        try
        {
            if (type is DagType or AnalyzeType or ChecksumType)
                PlanFields.Check(MeterOf(type), data.Span, MaxDepth);
            using var input = CodedInputStream.CreateWithLimits(
                new MemoryStream(data.ToByteArray()),
                int.MaxValue,
                MaxDepth
            );
            return type switch
            {
                DagType => new DagHandler(
                    DAGRequest.Parser.WithDiscardUnknownFields(true).ParseFrom(input),
                    now,
                    nonce,
                    budget
                ),
                ChecksumType => new ChecksumHandler(
                    ChecksumRequest.Parser.WithDiscardUnknownFields(true).ParseFrom(input)
                ),
                AnalyzeType => AnalyzeReq.Parser.WithDiscardUnknownFields(true).ParseFrom(input) switch
                {
                    { Tp: Tipb.AnalyzeType.TypeFullSampling, ColReq: { } columns } => new AnalyzeTableHandler(
                        columns,
                        new Random(seed),
                        budget
                    ),
                    { Tp: Tipb.AnalyzeType.TypeIndex, IdxReq: { } index } => new AnalyzeIndexHandler(index),
                    _ => throw new UnsupportedRequestException(
                        "the store collects only statistics of version 2: set tidb_analyze_version = 2"
                    ),
                },
                _ => throw new UnsupportedRequestException($"coprocessor requests of type {type} are not supported"),
            };
        }
        catch (Exception e) when (e is InvalidProtocolBufferException or InvalidDataException)
        {
            // The parser reports both causes by this exception, with advice that is meant for programmers.
            throw Unparsable();
        }
    }

    /// <summary>Returns the response's data for a statement that has failed.</summary>
    public static ByteString ResultOf(SqlException failure) =>
        new SelectResponse
        {
            Error = new Error { Code = (int)failure.Code, Msg = failure.Message },
        }.ToByteString();

    /// <param name="key">Without the prefix of a keyspace. It is valid only during the call.</param>
    /// <returns>False if the job needs no further pairs.</returns>
    /// <exception cref="SqlException">The statement fails.</exception>
    public abstract bool Add(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value);

    /// <summary>After the last pair, moves at most one row that the job has buffered into the result.</summary>
    /// <returns>False if none is left.</returns>
    /// <exception cref="SqlException">The statement fails.</exception>
    public virtual bool Drain() => false;

    /// <summary>Drops the last row's values before a pause, because <see cref="MemoryBytes"/> omits them.</summary>
    public virtual void ForgetRow() { }

    /// <summary>Returns the response's data, once the job is drained.</summary>
    /// <param name="elapsed">The time that the work has taken.</param>
    public abstract ByteString Finish(TimeSpan elapsed);

    private static ProtobufMeter MeterOf(long type) =>
        ProtobufMeter.Of(
            type switch
            {
                DagType => DAGRequest.Descriptor,
                AnalyzeType => AnalyzeReq.Descriptor,
                _ => ChecksumRequest.Descriptor,
            }
        );

    private static UnsupportedRequestException Unparsable() =>
        new($"an expression is nested more than {MaxDepth} levels deep, or the request is damaged");
}
