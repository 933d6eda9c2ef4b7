using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace TiKvActors.Client.Configuration;

/// <summary>The directory against which the relative paths in an application's options are resolved.</summary>
internal sealed class ContentRoot(string directory)
{
    /// <summary>Returns the content root of an application's host; without a host, the working directory.</summary>
    public static ContentRoot Of(IServiceProvider? application) =>
        new(application?.GetService<IHostEnvironment>()?.ContentRootPath ?? "");

    /// <summary>Returns false also for a blank path, which means that its option is not set.</summary>
    public static bool IsRelative([NotNullWhen(true)] string? path) =>
        !string.IsNullOrWhiteSpace(path) && !Path.IsPathRooted(path);

    [return: NotNullIfNotNull(nameof(path))]
    public string? Resolve(string? path) => IsRelative(path) ? Path.GetFullPath(Path.Combine(directory, path)) : path;

    public TikvTlsOptions? Resolve(TikvTlsOptions? tls) =>
        tls is null
            ? null
            : tls with
            {
                CaFile = Resolve(tls.CaFile),
                CertificateFile = Resolve(tls.CertificateFile),
                KeyFile = Resolve(tls.KeyFile),
            };
}
