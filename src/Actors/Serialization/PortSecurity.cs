using System.Net;
using System.Net.Sockets;
using Akka.Actor;
using Akka.Configuration;
using Akka.Remote.Transport.DotNetty;
using TiKvActors.ActorProtocol.Tls;

namespace TiKvActors.Actors.Serialization;

/// <summary>
/// Checks that ports without TLS are reachable only through the loopback interface, unless <c>tikv.allow-plaintext</c>
/// is on.
/// </summary>
internal static class PortSecurity
{
    private const string ActorProtocol = "akka.remote.dot-netty.tcp";
    private const string Transports = "akka.remote.enabled-transports";
    private const string Adapter = "tikv-connection-limit";

    /// <summary>The former name of <see cref="ActorProtocol"/>. Akka prefers the settings under it.</summary>
    private const string Helios = "akka.remote.helios.tcp";

    private const string Remedy =
        "Set tikv.tls, which secures all ports of a node (docs/operating/tls.md), "
        + "or allow this with tikv.allow-plaintext = on";

    /// <summary>Checks a port that has no TLS.</summary>
    /// <param name="what">Names the port in the error.</param>
    /// <exception cref="ConfigurationException">
    /// Other machines can reach the port, or other ports of the node have TLS.
    /// </exception>
    public static void CheckPlaintext(Config system, string host, string what)
    {
        if (system.GetBoolean("tikv.allow-plaintext", false))
            return;
        if (system.GetBoolean($"{ActorProtocol}.enable-ssl", false))
            throw new ConfigurationException($"{what} would have no TLS, but the actor protocol has it. {Remedy}");
        if (!IsLoopback(host))
            throw new ConfigurationException(
                $"{what} would be open without TLS to every machine that can reach {host}. {Remedy}"
            );
    }

    /// <summary>
    /// Checks the port of the actor protocol. With TLS, both ends of a connection must present a certificate.
    /// </summary>
    /// <exception cref="ConfigurationException">
    /// Other machines can reach the port, and it doesn't have such TLS.
    /// </exception>
    internal static void CheckActorProtocol(Settings system)
    {
        var config = system.Config;
        if (config.HasPath(Helios))
            throw new ConfigurationException(
                $"{Helios} would override the node's settings: move its settings to {ActorProtocol}"
            );
        if (ActorTls.Of(system) is { } tls)
            CheckInForce(system, tls);
        if (config.GetBoolean("tikv.allow-plaintext", false))
            return;
        if (HasOtherTransport(config))
            throw new ConfigurationException(
                $"{Transports} may list only {ActorProtocol}, unless tikv.allow-plaintext is on"
            );
        const string what = "the actor protocol's port";
        if (!config.GetBoolean($"{ActorProtocol}.enable-ssl", false))
            CheckPlaintext(config, config.GetString($"{ActorProtocol}.hostname", ""), what);
        else if (!RequiresCertificates(system))
            throw new ConfigurationException($"{what} would accept connections without a valid certificate. {Remedy}");
    }

    /// <summary>
    /// Checks that the actor protocol's port has mutual TLS or is on loopback, whatever tikv.allow-plaintext says.
    /// </summary>
    /// <param name="what">Names the feature that needs this, in the error.</param>
    /// <exception cref="ConfigurationException">Other machines can connect without a valid certificate.</exception>
    public static void CheckPortIsTrusted(Settings system, string what)
    {
        var tcp = system.Config.GetConfig(ActorProtocol);
        var hasMutualTls = tcp.GetBoolean("enable-ssl", false) && RequiresCertificates(system);
        if (HasOtherTransport(system.Config) || !(hasMutualTls || IsLoopback(tcp.GetString("hostname", ""))))
        {
            throw new ConfigurationException(
                $"{what} needs the actor protocol's port ({ActorProtocol}) on loopback or under mutual TLS, even with "
                    + "tikv.allow-plaintext: an attacker could exhaust the memory with a few bytes. "
                    + "Set tikv.tls (docs/operating/tls.md)"
            );
        }
    }

    /// <summary>Checks that no other setting or setup takes the place of <c>tikv.tls</c>.</summary>
    private static void CheckInForce(Settings system, ActorTls tls)
    {
        var tcp = system.Config.GetConfig(ActorProtocol);
        if (!ReferenceEquals(system.Setup.Get<DotNettySslSetup>().Value, tls.ForAkka))
        {
            throw new ConfigurationException(
                $"another {nameof(DotNettySslSetup)} replaces tikv.tls: "
                    + "remove it, or the certificate in the options of WithRemoting"
            );
        }

        if (!tcp.GetBoolean("enable-ssl", false))
            throw new ConfigurationException(
                $"{ActorProtocol}.enable-ssl is off although tikv.tls is set: remove that setting"
            );
        if (!tcp.GetStringList("applied-adapters", []).Contains(Adapter))
            throw new ConfigurationException(
                $"tikv.tls needs {Adapter} as the first of {ActorProtocol}.applied-adapters"
            );
    }

    private static bool HasOtherTransport(Config system) =>
        system.GetStringList(Transports, []).Any(name => name != ActorProtocol);

    private static bool RequiresCertificates(Settings system)
    {
        // With a setup, Akka ignores the settings under ssl.
        if (system.Setup.Get<DotNettySslSetup>().Value is { } setup)
            return setup is { SuppressValidation: false, RequireMutualAuthentication: true };
        var tcp = system.Config.GetConfig(ActorProtocol);
        return !tcp.GetBoolean("ssl.suppress-validation", false)
            && tcp.GetBoolean("ssl.require-mutual-authentication", true);
    }

    /// <returns>Also true if a host name has no address, because then nothing can listen there.</returns>
    private static bool IsLoopback(string host)
    {
        // An empty host means all addresses.
        if (host.Length == 0)
            return false;
        if (IPAddress.TryParse(host, out var address))
            return IPAddress.IsLoopback(address);
        // The host is the path of a Unix socket.
        if (Path.IsPathRooted(host))
            return true;
        try
        {
            return Dns.GetHostAddresses(host).All(IPAddress.IsLoopback);
        }
        catch (SocketException)
        {
            return true;
        }
    }
}
