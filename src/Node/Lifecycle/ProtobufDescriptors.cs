using System.Runtime.CompilerServices;
using TiKvActors.Protocol;

namespace TiKvActors.Node.Lifecycle;

/// <summary>
/// Works around a race in Google.Protobuf 3.36 (protocolbuffers/protobuf#29696): descriptors that are initialized
/// concurrently can corrupt a shared dictionary, and then stay unusable. Earlier versions are no alternative, because
/// they mishandle malformed lengths. Thread-safe.
/// </summary>
internal static class ProtobufDescriptors
{
    private static readonly Lock _gate = new();

    /// <summary>Initializes the descriptors of the protocol's files, one after the other.</summary>
    public static void Initialize()
    {
        var types = typeof(AdministrationReflection).Assembly.GetTypes();
        lock (_gate)
        {
            foreach (var file in types.Where(type => type.Name.EndsWith("Reflection", StringComparison.Ordinal)))
                RuntimeHelpers.RunClassConstructor(file.TypeHandle);
        }
    }
}
