using System.Reflection;
using Google.Protobuf.Reflection;

namespace TiKvActors.Protocol.Tests;

public sealed class ProtobufVersionTests
{
    /// <summary>
    /// A starting node initializes descriptors on several threads. In Google.Protobuf 3.36 they share a dictionary
    /// without a lock, so a start sometimes fails. The race is too rare for a test to provoke.
    /// </summary>
    [Fact]
    public void Descriptors_share_no_plain_dictionary()
    {
        var shared = typeof(FileDescriptor).GetFields(BindingFlags.Static | BindingFlags.NonPublic);

        Assert.DoesNotContain(shared, field => field.FieldType.Name == typeof(Dictionary<,>).Name);
    }
}
