using Akka.Hosting;

namespace TiKvActors.Coordination;

/// <summary>Adds <see cref="TikvLease"/> to an application that uses Akka.Hosting.</summary>
public static class TikvLeaseExtensions
{
    /// <summary>Adds the lease's settings. If they are invalid, the application doesn't start.</summary>
    /// <returns><paramref name="builder"/>.</returns>
    public static AkkaConfigurationBuilder WithTikvLease(
        this AkkaConfigurationBuilder builder,
        TikvLeaseOptions? options = null
    )
    {
        ArgumentNullException.ThrowIfNull(builder);
        (options ?? new TikvLeaseOptions()).Apply(builder);
        return builder;
    }
}
