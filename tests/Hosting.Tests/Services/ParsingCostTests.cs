using System.Runtime.Serialization;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using TiKvActors.ActorProtocol;
using TiKvActors.Coprocessor.Jobs;
using TiKvActors.Hosting.Tests.Guards;
using TiKvActors.Node.Grpc.Admission;
using TiKvActors.Protocol.Serialization;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Hosting.Tests.Services;

/// <summary>
/// Generates requests for all calls, with one dimension large at a time, and compares what reading them allocates with
/// what they have paid.
/// </summary>
public sealed class ParsingCostTests(ITestOutputHelper print)
{
    private const int Tolerance = 2;
    private const int NegligibleBytes = 12 << 10;

    private static readonly int[] _sizes = [32, 1024];

    [Theory]
    [InlineData("shop")]
    [InlineData("admin")]
    public async Task Request_of_every_call_pays_for_what_it_allocates(string user)
    {
        await using var port = new TestPort();
        var types = ClassificationTests.Methods.Select(method => method.InputType).Distinct();

        Assert.Empty(FindUnpaid(types, Read));

        (long, long) Read(MessageDescriptor type, byte[] request)
        {
            using var reader = port.Open(user, WireBytes.Frame(request));
            var cost = Cost.Of(() =>
                Assert.True(reader.ReadNextAsync(ProtobufMeter.Of(type), default).AsTask().IsCompletedSuccessfully)
            );
            // A trusted caller's short message is covered by the buffers of its call.
            return (cost.AllocatedBytes, Math.Max(request.Length, reader.Account.Budget.Requests.Bytes));
        }
    }

    [Fact]
    public async Task Request_in_a_batch_pays_for_what_it_allocates()
    {
        await using var port = new TestPort();

        Assert.Empty(FindUnpaid([BatchCommandsRequest.Types.Request.Descriptor], Read));

        (long, long) Read(MessageDescriptor type, byte[] command)
        {
            port.Time.RunFor(LargeMessageLimiter.MaxTurn);
            using var reader = port.Open("admin", WireBytes.GzipFrame(WireBytes.Batch(command, 1)));
            var batches = new BatchReader(reader, _ => null);
            var cost = Cost.Of(() => Assert.True(batches.ReadAsync(default).AsTask().IsCompletedSuccessfully));
            return (cost.AllocatedBytes, Math.Max(command.Length, reader.Account.Budget.Requests.Bytes));
        }
    }

    [Fact]
    public void Plan_pays_for_what_it_allocates()
    {
        var types = new Dictionary<MessageDescriptor, int>
        {
            [Coprocessor.Tipb.DAGRequest.Descriptor] = CoprocessorHandler.DagType,
            [Coprocessor.Tipb.AnalyzeReq.Descriptor] = CoprocessorHandler.AnalyzeType,
            [Coprocessor.Tipb.ChecksumRequest.Descriptor] = CoprocessorHandler.ChecksumType,
        };

        Assert.Empty(FindUnpaid(types.Keys, Read));

        (long, long) Read(MessageDescriptor type, byte[] plan)
        {
            var cost = Cost.Of(() => type.Parser.WithDiscardUnknownFields(true).ParseFrom(plan));
            return (
                cost.AllocatedBytes,
                plan.Length + CoprocessorHandler.MeasurePlan(types[type], ByteString.CopyFrom(plan))
            );
        }
    }

    [Fact]
    public void Generator_finds_the_batch_of_empty_requests_if_only_bytes_on_the_wire_count()
    {
        var unpaid = FindUnpaid([BatchCommandsRequest.Descriptor], (type, request) =>
            (Cost.Of(() => type.Parse(request)).AllocatedBytes, request.Length)
        );

        Assert.Contains(unpaid, line =>
            line.Contains("BatchCommandsRequest.requests: empty values", StringComparison.Ordinal)
        );
    }

    [Theory]
    [InlineData("shop")]
    [InlineData("admin")]
    public async Task Batch_of_millions_of_requests_is_refused_before_it_is_parsed(string user)
    {
        await using var port = new TestPort();
        var frame = WireBytes.GzipFrame(WireBytes.Repeat(WireBytes.Field(1, []), 8_000_000));

        // The decompressed message has 16 MB, and the index of a batch up to 1 MB.
        Assert.InRange(Cost.Of(Refuse).AllocatedBytes, 0, 18_000_000);

        void Refuse()
        {
            using var reader = port.Open(user, frame);
            var reading = new BatchReader(reader, _ => null).ReadAsync(default).AsTask();
            Assert.False(Assert.IsType<RefusalException>(reading.Exception?.InnerException).Refusal.IsTemporary);
        }
    }

    [Fact]
    public void Actor_message_with_millions_of_requests_is_not_parsed()
    {
        var serializer = new ProtocolSerializer(null!);
        var batch = WireBytes.Repeat(WireBytes.Field(1, []), 8_000_000);

        var error = Assert.Throws<SerializationException>(() =>
            serializer.FromBinary(batch, serializer.Manifest(new BatchCommandsRequest()))
        );

        Assert.Contains("request too large", error.Message);
    }

    private List<string> FindUnpaid(
        IEnumerable<MessageDescriptor> types,
        Func<MessageDescriptor, byte[], (long Allocated, long Paid)> read
    )
    {
        var requests =
            from type in types
            from dimension in WireBytes.DimensionsOf(type)
            from size in _sizes
            select (type, $"{dimension.Name}, size {size}", dimension.Encode(size));
        var unpaid = new List<string>();
        var count = 0;
        foreach (var (type, name, bytes) in requests)
        {
            count++;
            // The first run may fill static tables and pools.
            if (IsPaid(read(type, bytes)))
                continue;
            var cost = read(type, bytes);
            if (!IsPaid(cost))
                unpaid.Add($"{name}: allocates {cost.Allocated} bytes, and pays for {cost.Paid}");
        }

        print.WriteLine($"{unpaid.Count} of {count} requests don't pay\n{string.Join('\n', unpaid.Take(10))}");
        return unpaid;

        static bool IsPaid((long Allocated, long Paid) cost) =>
            cost.Allocated <= (Tolerance * cost.Paid) + NegligibleBytes;
    }
}
