using System.Text.RegularExpressions;
using Akka.Configuration;
using TiKvActors.ActorProtocol.Workarounds;

namespace TiKvActors.Actors.Tests.Workarounds;

public sealed class PrivateFieldsTests
{
    [Theory]
    [InlineData("Akka.Remote.RemovedClass", "_field")]
    [InlineData("Akka.Remote.RemoteActorRefProvider", "_removedField")]
    [InlineData("Akka.Remote.RemoteActorRefProvider", "_actorRefResolveThreadLocalCache")]
    public void Field_that_is_missing_or_of_another_type_is_named_with_a_version_that_works(string type, string name)
    {
        var packages = File.ReadAllText(Path.Combine(Checkout.Root, "Directory.Packages.props"));
        var tested = Regex.Match(packages, @"<AkkaVersion>\[([\d.]+)").Groups[1];

        var error = Assert.Throws<ConfigurationException>(() => PrivateFields.InAkka<string>(type, name));

        Assert.Contains($"{type}.{name}", error.Message);
        Assert.Contains($"use Akka.NET {tested} ", error.Message);
    }

    [Fact]
    public void No_other_class_reads_private_members()
    {
        var readers = Checkout
            .Files("src/Actors", "*.cs")
            .Concat(Checkout.Files("src/ActorProtocol", "*.cs"))
            .Concat(Checkout.Files("src/Node", "*.cs"))
            .Where(file => File.ReadAllText(Path.Combine(Checkout.Root, file)).Contains("BindingFlags.NonPublic"));

        Assert.Equal(["src/ActorProtocol/Workarounds/PrivateFields.cs"], readers);
    }
}
