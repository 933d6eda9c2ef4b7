using System.Text.RegularExpressions;
using Akka.Configuration;

namespace TiKvActors.Actors.Tests.Nodes;

public sealed partial class TikvSettingsTests
{
    private static TikvSettings Parse(string hocon) =>
        TikvSettings.From(
            ConfigurationFactory
                .ParseString("tikv.data-directory = /tmp/x\n" + hocon)
                .WithFallback(TikvSettings.Reference())
        );

    [Fact]
    public void Reference_configuration_needs_only_a_data_directory()
    {
        var settings = Parse("");
        Assert.Null(settings.ApiVersion);
        Assert.False(settings.PdEnabled);
        Assert.Equal(TimeSpan.FromSeconds(1), settings.Peer.Raft.ElectionTimeout);
        Assert.Equal((8 << 20) + (64 << 10), settings.Peer.MaxEntryBytes);
        var e = Assert.Throws<ConfigurationException>(() => TikvSettings.From(TikvSettings.Reference()));
        Assert.Contains("tikv.data-directory", e.Message);
    }

    [Theory]
    [InlineData("tikv.pd.api-version = v9", "v9")]
    [InlineData("tikv.pd.initial-stores = 0", "tikv.pd.initial-stores = 0")]
    [InlineData("tikv.pd.store-limit = many", "tikv.pd.store-limit = many")]
    [InlineData("tikv.raft.election-timeout-ticks = -1", "election-timeout-ticks")]
    [InlineData("tikv.region.max-entry-size = 0", "max-entry-size")]
    [InlineData("tikv.store.tick-interval = 0s", "tick-interval")]
    [InlineData("tikv.store.labels = [\"zone\"]", "store.labels")]
    [InlineData("tikv.store.labels = [\"zone=a\", \"zone=b\"]", "store.labels")]
    [InlineData("tikv.pd.store-disconnect-time = 0s", "store-disconnect-time")]
    [InlineData("tikv.cluster.join = [\"127.0.0.1\"]", "--join")]
    public void Error_of_an_invalid_setting_names_it(string hocon, string named) =>
        Assert.Contains(named, Assert.Throws<ConfigurationException>(() => Parse(hocon)).Message);

    [Fact]
    public void Store_labels_are_parsed_as_keys_and_values() =>
        Assert.Equal(
            [("zone", "z-1"), ("host", "10.0.0.1")],
            Parse("tikv.store.labels = [\"zone=z-1\", \"host=10.0.0.1\"]").Store.Labels.Select(l => (l.Key, l.Value))
        );

    /// <summary>
    /// A key that the code reads and reference.conf lacks would silently be 0. A key that the code does not read would
    /// have no effect.
    /// </summary>
    [Fact]
    public void Code_reads_exactly_the_keys_of_the_reference_configuration()
    {
        var source = string.Concat(
            new[] { "TikvSettings.cs", "JoinConfig.cs" }.Select(name =>
                File.ReadAllText(Path.Combine(Checkout.Root, "src/Actors", name))
            )
        );
        var read = Read()
            .Matches(source)
            .Select(m =>
                (m.Groups["section"].Value == "config" ? "" : m.Groups["section"].Value + ".") + m.Groups["key"].Value
            )
            .ToHashSet();
        Assert.True(read.Count > 30);

        var config = TikvSettings.Reference().GetConfig("tikv");
        Assert.All(read, key => Assert.True(config.HasPath(key), $"tikv.{key} is not in reference.conf"));
        var own = ConfigurationFactory
            .FromResource("TiKvActors.Actors.reference.conf", typeof(TikvSettings).Assembly)
            .GetConfig("tikv")
            .AsEnumerable()
            .SelectMany(section => Leaves(section.Key, section.Value))
            .Where(key => !key.StartsWith("dispatchers."));
        Assert.All(own, key => Assert.True(read.Contains(key), $"nobody reads tikv.{key}"));
    }

    private static IEnumerable<string> Leaves(string key, Akka.Configuration.Hocon.HoconValue value) =>
        value.IsObject() ? value.GetObject().Items.SelectMany(i => Leaves($"{key}.{i.Key}", i.Value)) : [key];

    [GeneratedRegex("""\b(?<section>config|pd|store|raft|region)(\.(?!Section)\w+\(|, )"(?<key>[a-z.-]+)"[,)]""")]
    private static partial Regex Read();
}
