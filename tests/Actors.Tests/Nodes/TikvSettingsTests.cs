using Akka.Configuration;
using TiKvActors.Actors.Configuration;

namespace TiKvActors.Actors.Tests.Nodes;

public sealed class TikvSettingsTests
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
    [InlineData("tikv.internal.store.tick-interval = 0s", "tick-interval")]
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

    /// <summary>A setting that no code reads would accept any value, and have no effect.</summary>
    [Fact]
    public void Every_numeric_setting_is_read()
    {
        string[] readElsewhere = ["tikv.internal.dispatchers.", "tikv.internal.cluster.", "tikv.sharding."];
        var names = ConfigValues
            .Of(TikvSettings.Reference())
            .Where(setting => setting.Value is "auto" or [>= '0' and <= '9', ..])
            .Select(setting => setting.Key)
            .Where(name => name.StartsWith("tikv.") && !readElsewhere.Any(name.StartsWith))
            .ToList();
        Assert.NotEmpty(names);
        Assert.All(names, name =>
            Assert.Contains(name, Assert.Throws<ConfigurationException>(() => Parse($"{name} = wrong")).Message)
        );
    }
}
