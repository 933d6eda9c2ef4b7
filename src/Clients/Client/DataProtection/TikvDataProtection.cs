using Microsoft.AspNetCore.DataProtection;
using Microsoft.AspNetCore.DataProtection.Infrastructure;
using Microsoft.AspNetCore.DataProtection.KeyManagement;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using TiKvActors.Client.DataProtection;

namespace TiKvActors.Client;

/// <summary>Stores the key ring of ASP.NET Core's Data Protection in the cluster.</summary>
public static class TikvDataProtection
{
    /// <summary>
    /// Lets the instances of an application read each other's cookies, session ids and antiforgery tokens. Unless it
    /// calls <c>SetApplicationName</c>, the application is identified by <see cref="IHostEnvironment.ApplicationName"/>
    /// instead of its content root, which may differ between instances.
    /// </summary>
    /// <remarks>
    /// The keys are not encrypted unless you also call a method such as <c>ProtectKeysWithCertificate</c>. If the
    /// cluster is unavailable, the application starts after the client's timeout, and loads the keys on first use.
    /// </remarks>
    /// <param name="builder">The result of <c>AddDataProtection</c>.</param>
    /// <param name="key">The name of the transactional key and the raw key that hold the ring, in XML.</param>
    /// <param name="clientName">
    /// The name of a keyed client. Null: the client of <c>AddTikvClient</c> or <c>AddTikvNode</c>.
    /// </param>
    /// <returns><paramref name="builder"/>.</returns>
    public static IDataProtectionBuilder PersistKeysToTikv(
        this IDataProtectionBuilder builder,
        string key = "data-protection/keys",
        string? clientName = null
    )
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentException.ThrowIfNullOrEmpty(key);
        builder
            .Services.AddSingleton<IApplicationDiscriminator, NameDiscriminator>()
            .AddOptions<KeyManagementOptions>()
            .Configure<IServiceProvider>(
                (options, provider) =>
                    options.XmlRepository = new KeyRingRepository(provider.GetTikvClient(clientName), key)
            );
        return builder;
    }

    private sealed class NameDiscriminator(IHostEnvironment? host = null) : IApplicationDiscriminator
    {
        public string? Discriminator => host?.ApplicationName;
    }
}
