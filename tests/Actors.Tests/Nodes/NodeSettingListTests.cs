using Akka.Configuration;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Nodes;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Tests.Nodes;

public sealed class NodeSettingListTests
{
    [Fact]
    public void Origin_is_the_strongest_source_that_has_the_value_in_force()
    {
        var settings = List(
            computed: "tikv.data-directory = here, tikv.pd.initial-stores = 2",
            flags: "tikv.pd.leader-schedule-limit = 5, tikv.internal.pd.id-window = 1",
            file: "tikv.pd { leader-schedule-limit = 4, merge-schedule-limit = 3, store-limit = 2, initial-stores = 1 }"
        );
        Assert.Equal(("5", "command line", false), Of("tikv.pd.leader-schedule-limit"));
        Assert.Equal(("3", "my.conf", false), Of("tikv.pd.merge-schedule-limit"));
        Assert.Equal(("2", "my.conf", false), Of("tikv.pd.store-limit"));
        Assert.Equal(("1", "command line", false), Of("tikv.internal.pd.id-window"));
        Assert.DoesNotContain("tikv.internal.pd.snapshot-interval", settings.Keys);
        Assert.Equal(("auto", "default", false), Of("tikv.region.split-size"));
        Assert.Equal(("here", "application", true), Of("tikv.data-directory"));
        Assert.Equal(("2", "application", true), Of("tikv.pd.initial-stores"));

        (string, string, bool) Of(string name) =>
            (settings[name].Value, settings[name].Origin, settings[name].IsPerNode);
    }

    [Fact]
    public void Setting_of_Akka_is_listed_only_if_it_differs_from_its_default()
    {
        var settings = List(file: "akka { actor.creation-timeout = 7s, loglevel = INFO }");
        Assert.Equal("my.conf", settings["akka.actor.creation-timeout"].Origin);
        Assert.Equal("7s", settings["akka.actor.creation-timeout"].Value);
        Assert.Equal("default", settings["akka.scheduler.tick-duration"].Origin);
        Assert.DoesNotContain("akka.loglevel", settings);
        Assert.DoesNotContain("akka.actor.ask-timeout", settings);
        Assert.DoesNotContain("akka.cluster.sharding.buffer-size", settings);
    }

    [Theory]
    [InlineData("akka.remote.dot-netty.tcp.ssl.certificate.password", "hunter2")]
    [InlineData("akka.persistence.journal.sql.connection-string", "Host=a;Password=hunter2")]
    [InlineData("akka.discovery.cloud.Client-Secret", "hunter2")]
    [InlineData("tikv.monitoring.otlp-endpoint", "https://me:hunter2@collector:4317")]
    [InlineData("tikv.monitoring.otlp-endpoint", "https://collector/v1/traces?key=hunter2")]
    [InlineData("tikv.monitoring.otlp-endpoint", "https://collector/hunter2/v1/traces")]
    [InlineData("akka.persistence.journal.redis.configuration-string", "cache:6379,password=p")]
    [InlineData("akka.remote.dot-netty.tcp.ssl.certificate.password", "1234")]
    [InlineData("akka.shop.pin", "1234")]
    [InlineData("tikv.shop.key", "hunter2")]
    public void Secret_is_replaced(string name, string value)
    {
        var setting = List(file: $"{name} = \"{value}\"")[name];
        Assert.Equal(("(not shown)", "my.conf"), (setting.Value, setting.Origin));
    }

    private static Dictionary<string, NodeSetting> List(string computed = "", string flags = "", string file = "")
    {
        var given = ConfigurationFactory.ParseString(flags);
        var read = ConfigurationFactory.ParseString(file);
        var config = ConfigurationFactory
            .ParseString(computed)
            .WithFallback(given)
            .WithFallback(read)
            .WithFallback(TikvSettings.Reference())
            .WithFallback(ConfigurationFactory.Default());
        var origins = new SettingOrigins(
            [new(SettingOrigins.CommandLine, given), new("my.conf", read)],
            SettingOrigins.Application
        );
        return NodeSettingList.Of(config, origins).ToDictionary(setting => setting.Name);
    }
}
