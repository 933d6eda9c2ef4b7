using Akka.Actor.Setup;
using Akka.Coordination;
using Akka.Hosting;
using Akka.Hosting.Coordination;
using TiKvActors.Client;

namespace TiKvActors.Coordination;

/// <summary>
/// The options of <see cref="TikvLease"/>. Give them to <see cref="TikvLeaseExtensions.WithTikvLease"/>, and as the
/// <c>LeaseImplementation</c> of each user of the lease. An option that is null keeps its value from HOCON. Not
/// thread-safe.
/// </summary>
public sealed class TikvLeaseOptions : LeaseOptionBase
{
    /// <summary>
    /// The endpoints of PD, and options of the client. The default is the application's own client or node.
    /// </summary>
    public string? ConnectionString { get; set; }

    /// <summary>The prefix of the leases' keys. The default is <c>leases/</c>.</summary>
    public string? KeyPrefix { get; set; }

    /// <summary>
    /// How long a lease stays taken after its last renewal; 60 s by default. It is renewed six times in that time.
    /// </summary>
    public TimeSpan? LeaseDuration { get; set; }

    /// <inheritdoc/>
    public override string ConfigPath => TikvLease.ConfigPath;

    /// <inheritdoc/>
    public override Type Class => typeof(TikvLease);

    /// <inheritdoc/>
    public override void Apply(AkkaConfigurationBuilder builder, Setup? setup = null)
    {
        var settings = PluginClients.ToHocon(ConnectionString, KeyPrefix);
        if (LeaseDuration is { } duration)
        {
            new Client.Locks.TikvLockOptions { LeaseDuration = duration }.Validate();
            settings += $"heartbeat-timeout = {duration.ToHocon()}\nheartbeat-interval = {(duration / 6).ToHocon()}\n";
        }

        if (settings.Length > 0)
            builder.AddHocon($"{ConfigPath} {{\n{settings}}}", HoconAddMode.Prepend);
        // Creating a lease checks the settings, and calls no cluster.
        builder
            .AddHocon(TikvLease.DefaultConfiguration, HoconAddMode.Append)
            .WithActors((system, _) => LeaseProvider.Get(system).GetLease("settings-check", ConfigPath, system.Name));
    }
}
