using TiKvActors.Protocol;

namespace TiKvActors.Client.Transport;

internal readonly record struct Endpoint(string Host, int Port)
{
    /// <summary>The usual port of PD.</summary>
    public const int DefaultPort = 2379;

    /// <summary>The usual port of the nodes' actor protocol.</summary>
    public const int ActorPort = 2551;

    private const string Http = "http://";

    /// <param name="list"><c>HOST:PORT[,…]</c>; a port may be omitted.</param>
    /// <exception cref="InvalidRequestException">The text is malformed.</exception>
    public static IReadOnlyList<Endpoint> ParseList(string list, int defaultPort = DefaultPort)
    {
        var endpoints = list.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
            .Select(text => Parse(text, defaultPort))
            .ToList();
        return endpoints.Count > 0
            ? endpoints
            : throw new InvalidRequestException(
                $"no endpoint is given (\"{list}\"): name PD's addresses as HOST:PORT[,…]"
            );
    }

    /// <param name="text">
    /// HOST:PORT or http://HOST:PORT, which other tools of TiKV accept, too. If an IPv6 address has no brackets and can
    /// be read with or without a port, its last number is the port.
    /// </param>
    /// <exception cref="InvalidRequestException">The text is malformed.</exception>
    public static Endpoint Parse(string text, int defaultPort = DefaultPort)
    {
        var address = text.StartsWith(Http, StringComparison.OrdinalIgnoreCase)
            ? text[Http.Length..].TrimEnd('/')
            : text;
        var parts = NetworkAddress.Split(address) ?? NetworkAddress.Split(NetworkAddress.Join(address, defaultPort));
        if (parts is { } node && Uri.CheckHostName(node.Host) != UriHostNameType.Unknown)
            return new Endpoint(node.Host, node.Port);
        throw new InvalidRequestException($"malformed endpoint \"{text}\": write HOST:PORT with a port of 1 to 65535");
    }

    public override string ToString() => NetworkAddress.Join(Host, Port);
}
