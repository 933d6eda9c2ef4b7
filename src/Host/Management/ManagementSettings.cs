using System.Globalization;
using Akka.Configuration;
using TiKvActors.Actors.Journal;
using TiKvActors.Actors.Serialization;
using TiKvActors.Node.Web;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Management;

/// <summary>The settings under <c>tikv.management</c>; reference.conf explains each.</summary>
internal sealed record ManagementSettings(bool Enabled, string Host, int Port, bool AllowsChanges)
{
    /// <summary>The certificates of the port; null for plaintext.</summary>
    public TlsSettings? Tls { get; init; }

    public bool ReadsData { get; init; } = true;

    public bool WritesData { get; init; }

    public string Url => $"{(Tls is null ? "http" : "https")}://{NetworkAddress.Join(Host, Port)}";

    public static Config Reference() =>
        ConfigurationFactory.FromResource("TiKvActors.Host.reference.conf", typeof(ManagementSettings).Assembly);

    /// <summary>
    /// Returns a node's configuration with the port that is really used, so that the node shows the settings in effect.
    /// </summary>
    public Config AddTo(Config node) =>
        ConfigurationFactory
            .ParseString(string.Create(CultureInfo.InvariantCulture, $"tikv.management.port = {Port}"))
            .WithFallback(node)
            .WithFallback(Reference());

    /// <exception cref="ConfigurationException">
    /// The port has no TLS although its host requires it, or a value is unknown.
    /// </exception>
    public static ManagementSettings From(Config system)
    {
        var config = new SettingsSection(system.WithFallback(Reference()), "tikv.management");
        var data = config.Text("data");
        if (data is not ("off" or "read" or "write"))
            throw config.Invalid("data", "off, read or write");
        var settings = new ManagementSettings(
            config.Switch("enabled"),
            config.Text("host"),
            config.WholeNumber("port"),
            config.Switch("allow-changes")
        )
        {
            Tls = TlsSettings.From(system),
            ReadsData = data != "off",
            WritesData = data == "write",
        };
        if (settings is { Enabled: true, Tls: null })
            PortSecurity.CheckPlaintext(system, settings.Host, "the management port (tikv.management)");
        return settings;
    }
}
