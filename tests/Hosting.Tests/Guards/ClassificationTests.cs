using Google.Protobuf;
using Google.Protobuf.Reflection;
using Grpc.Core;
using Grpc.Reflection.V1;
using TiKvActors.Cluster.Access;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using static TiKvActors.Hosting.Tests.Guards.SecuredCluster;

namespace TiKvActors.Hosting.Tests.Guards;

/// <summary>
/// Goes through all calls of all services, and through all keys of their requests, so that none is forgotten.
/// </summary>
[Collection(nameof(SecuredCluster))]
public sealed class ClassificationTests(SecuredCluster cluster)
{
    /// <summary>The fields of bytes that name no key of the store.</summary>
    private static readonly string[] _notKeys =
    [
        "kvrpcpb.RawPutRequest.value",
        "kvrpcpb.KvPair.value",
        "kvrpcpb.KvPair.error",
        "kvrpcpb.KvPair.mapped_value",
        "kvrpcpb.RawCASRequest.value",
        "kvrpcpb.RawCASRequest.previous_value",
        "kvrpcpb.Mutation.value",
        "tikvactors.Condition.value",
        "coprocessor.Request.data",
        "kvrpcpb.ReadIndexRequest.ranges",
        // It follows the prefix of a row that the request has read: see KeyMappingTests.
        "tikvactors.KeyMapping.infix",
    ];

    private static readonly ServiceDescriptor[] _services =
    [
        .. typeof(Administration)
            .Assembly.GetTypes()
            .Select(type => type.GetProperty("Descriptor"))
            .Where(property => property?.PropertyType == typeof(ServiceDescriptor))
            .Select(property => (ServiceDescriptor)property!.GetValue(null)!),
    ];

    internal static IEnumerable<MethodDescriptor> Methods => _services.SelectMany(service => service.Methods);

    [Fact]
    public void Every_call_is_classified() =>
        Assert.Empty(Methods.Where(method => LevelOf(method) == AccessLevel.Node).Select(PathOf));

    [Fact]
    public void Call_that_is_not_classified_is_refused_even_to_an_administrator()
    {
        var grant = new Grant { User = "ada", Privilege = Grant.Types.Privilege.Admin };
        var rules = new IndexedAccessPolicy(new AccessPolicy { IsEnabled = true, Grants = { grant } });

        Assert.False(
            rules.Allow(
                new Caller(CallerKind.User, "ada"),
                RpcAccessRules.Of("/pdpb.PD/Invented", request: null).AccessLevel
            )
        );
    }

    [Fact]
    public void Every_key_of_a_request_counts_for_its_keyspace()
    {
        var types = Methods
            .Where(method => LevelOf(method) is AccessLevel.Read or AccessLevel.Write)
            .Select(method => method.InputType);
        foreach (var type in types)
        {
            var fields = new List<string>();
            var own = KeysOf(type, field =>
            {
                fields.Add(field);
                return Key('x', 1, "k");
            });
            Assert.True(fields.Count == 0 || own.Keyspace == 1, type.FullName);
            foreach (var foreign in fields)
                Assert.True(
                    KeysOf(type, field => Key('x', field == foreign ? (byte)2 : (byte)1, "k")).Keyspace != 1,
                    foreign
                );
        }

        static RequestKeyspaceFinder KeysOf(MessageDescriptor type, Func<string, ByteString> key) =>
            KvAccessRule.Of((IRegionRequest)Fill(type, key), hasKeyspaces: true).Keys!;
    }

    [Theory]
    [InlineData("stranger")]
    [InlineData("blog")]
    [InlineData("monitor")]
    public async Task Node_refuses_every_call_for_which_the_user_lacks_the_grant(string user)
    {
        var called = 0;
        var context = await cluster.ContextAsync(Key('x', 1));
        foreach (var port in new[] { Ports.Pd, Ports.Store })
        {
            var invoker = cluster.Channel(user, port).CreateCallInvoker();
            foreach (var method in (await ListServicesAsync(invoker)).SelectMany(service => service.Methods))
            {
                if (
                    (LevelOf(method), user)
                    is
                        (AccessLevel.Anyone, _)
                        or
                        (AccessLevel.User, not "stranger")
                        or
                        (AccessLevel.Monitor, "monitor")
                )
                    continue;
                var request = method.InputType.Parser.ParseFrom(ByteString.Empty);
                if (request is IRegionRequest)
                    ((IRegionRequest)(request = Fill(method.InputType, _ => Key('x', 1, "k")))).Context = context;
                var response = await CallAsync(invoker, method, request);
                Assert.True(
                    response.Contains("permission denied", StringComparison.Ordinal),
                    $"{PathOf(method)}: {response}"
                );
                called++;
            }
        }

        Assert.True(called > 70, $"{called} calls");
    }

    internal static string PathOf(MethodDescriptor method) => $"/{method.Service.FullName}/{method.Name}";

    internal static AccessLevel LevelOf(MethodDescriptor method) =>
        method.InputType.Parser.ParseFrom(ByteString.Empty) is IRegionRequest request
            ? KvAccessRule.Of(request, hasKeyspaces: true).AccessLevel
            : RpcAccessRules.Of(PathOf(method), request: null).AccessLevel;

    /// <summary>Creates a message with a key in each field of bytes, also in nested messages.</summary>
    private static IMessage Fill(MessageDescriptor type, Func<string, ByteString> key)
    {
        var message = type.Parser.ParseFrom(ByteString.Empty);
        foreach (
            var field in type
                .Fields.InFieldNumberOrder()
                .Where(f => f.Name != "context" && !_notKeys.Contains(f.FullName))
        )
        {
            object? value = field.FieldType switch
            {
                FieldType.Bytes => key(field.FullName),
                FieldType.Message => Fill(field.MessageType, key),
                _ => null,
            };
            if (value is not null && field.IsRepeated)
                ((System.Collections.IList)field.Accessor.GetValue(message)).Add(value);
            else if (value is not null)
                field.Accessor.SetValue(message, value);
        }

        return message;
    }

    /// <summary>Asks a port for its services, apart from gRPC's own.</summary>
    private static async Task<List<ServiceDescriptor>> ListServicesAsync(CallInvoker invoker)
    {
        using var call = new ServerReflection.ServerReflectionClient(invoker).ServerReflectionInfo();
        await call.RequestStream.WriteAsync(new ServerReflectionRequest { ListServices = "" });
        Assert.True(await call.ResponseStream.MoveNext());
        var names = call.ResponseStream.Current.ListServicesResponse.Service.Select(service => service.Name);
        return
        [
            .. names
                .Where(name => name.Split('.')[0] != "grpc")
                .Select(name => _services.Single(service => service.FullName == name)),
        ];
    }

    /// <summary>
    /// Makes a call of any kind as a stream, which is the same on the wire. Returns the first response or the error.
    /// </summary>
    private static async Task<string> CallAsync(CallInvoker invoker, MethodDescriptor method, IMessage request)
    {
        var marshaller = Marshallers.Create(
            message => message.ToByteArray(),
            bytes => method.OutputType.Parser.ParseFrom(bytes)
        );
        using var call = invoker.AsyncDuplexStreamingCall(
            new Method<IMessage, IMessage>(
                MethodType.DuplexStreaming,
                method.Service.FullName,
                method.Name,
                marshaller,
                marshaller
            ),
            null,
            new CallOptions(deadline: DateTime.UtcNow.AddMinutes(1))
        );
        try
        {
            // A stream is refused before its first request.
            if (!method.IsClientStreaming)
                await call.RequestStream.WriteAsync(request);
            await call.RequestStream.CompleteAsync();
            return await call.ResponseStream.MoveNext() ? $"{call.ResponseStream.Current}" : "no response";
        }
        catch (RpcException e)
        {
            return e.StatusCode == StatusCode.PermissionDenied ? e.Status.Detail : $"{e.StatusCode}";
        }
    }
}
