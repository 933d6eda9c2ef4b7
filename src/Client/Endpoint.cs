using System.Globalization;
using System.Net;

namespace TiKvActors.Client;

/// <summary>The host and port of a server.</summary>
internal readonly record struct Endpoint(string Host, int Port)
{
    /// <summary>The usual port of PD.</summary>
    public const int DefaultPort = 2379;

    /// <summary>The usual port of the nodes' actor protocol. Clients do not use that protocol.</summary>
    public const int ActorPort = 2551;

    private const string Http = "http://";

    /// <param name="list"><c>HOST:PORT[,…]</c>; a port may be left out.</param>
    /// <exception cref="InvalidRequestException">The text is malformed.</exception>
    public static IReadOnlyList<Endpoint> ParseList(string list)
    {
        var endpoints = list.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
            .Select(text => Parse(text)).ToList();
        return endpoints.Count > 0
            ? endpoints : throw new InvalidRequestException($"no endpoint in \"{list}\": write HOST:PORT[,HOST:PORT…]");
    }

    /// <param name="text">HOST:PORT or http://HOST:PORT, which other tools of TiKV accept, too.</param>
    /// <param name="defaultPort">The port to use if the text has none.</param>
    /// <exception cref="InvalidRequestException">The text is malformed.</exception>
    public static Endpoint Parse(string text, int defaultPort = DefaultPort)
    {
        var address = text.StartsWith(Http, StringComparison.OrdinalIgnoreCase) ? text[Http.Length..].TrimEnd('/') : text;
        var colon = address.LastIndexOf(':');
        if (colon < 0 && address.Length > 0)
            return new Endpoint(address, defaultPort);
        if (colon > 0 && !address.Contains("://", StringComparison.Ordinal)
            && int.TryParse(address.AsSpan(colon + 1), NumberStyles.None, CultureInfo.InvariantCulture, out var port)
            && port is > 0 and <= IPEndPoint.MaxPort)
            return new Endpoint(address[..colon], port);
        throw new InvalidRequestException($"malformed endpoint \"{text}\": write HOST:PORT with a port of 1 to 65535");
    }

    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Host}:{Port}");
}
