using System.Globalization;
using System.Text.RegularExpressions;
using TiKvActors.Actors.Membership;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Server;

/// <summary>Assigns ids to the PD nodes that <c>--seed</c> names: they are the members of the meta group.</summary>
internal static partial class SeedList
{
    private const string Localhost = "localhost";
    private const string Loopback = "127.0.0.1";

    /// <summary>
    /// Returns the members as <c>id@host:port</c>. Seeds with ids keep them. Others are numbered in the order of their
    /// addresses, so that every node assigns the same ids, in whatever order it lists the seeds.
    /// </summary>
    /// <param name="seeds"><c>host:port</c>, <c>id@host:port</c> or <c>akka.tcp://tikv@host:port</c>.</param>
    /// <param name="host">
    /// The node's own host. If it is a name of the loopback address, seeds on loopback get the same name.
    /// </param>
    /// <param name="founders">
    /// The first members of the meta group, if the node's directory belongs to one: they keep their ids.
    /// </param>
    /// <exception cref="CommandException">A seed is malformed, or only some of the seeds have an id.</exception>
    public static IReadOnlyList<string> Number(
        IEnumerable<string> seeds,
        string host,
        IReadOnlyCollection<MetaMember> founders
    ) => [.. Members(seeds, host, founders).Select(Text)];

    /// <inheritdoc cref="Number"/>
    public static IReadOnlyList<MetaMember> Members(
        IEnumerable<string> seeds,
        string host,
        IReadOnlyCollection<MetaMember> founders
    )
    {
        var members = seeds.Select(seed => Parse(seed, host)).ToList();
        if (members.All(m => m.Id != 0))
            return members;
        if (members.Find(m => m.Id != 0) is { } numbered)
            throw new CommandException(
                ExitCode.BadUsage,
                $"--seed {Text(numbered)}: either all seeds have an id, or none has"
            );
        // Earlier versions numbered the seeds in the order in which they were given.
        var founded = founders.OrderBy(f => f.Id).Select(f => SortKey(f.Address)).ToList();
        var areSorted = founded.SequenceEqual(founded.Order(StringComparer.Ordinal));
        foreach (var member in members)
            member.Id = founders.FirstOrDefault(f => SortKey(f.Address) == SortKey(member.Address))?.Id ?? 0;
        var moved = new Queue<ulong>(founders.Select(f => f.Id).Except(members.Select(m => m.Id)).Order());
        var next = founders.Select(f => f.Id).DefaultIfEmpty().Max();
        var unknown = members.Where(m => m.Id == 0);
        foreach (
            var member in (
                areSorted ? unknown.OrderBy(m => SortKey(m.Address), StringComparer.Ordinal) : unknown
            ).ToList()
        )
            member.Id = moved.TryDequeue(out var id) ? id : ++next;
        return [.. members.OrderBy(m => m.Id)];
    }

    private static MetaMember Parse(string seed, string host)
    {
        var at = seed.LastIndexOf('@');
        ulong id = 0;
        if (
            NetworkAddress.Split(seed[(at + 1)..].TrimEnd('/')) is not var (name, port)
            || (
                at >= 0
                && !seed.Contains("://", StringComparison.Ordinal)
                && (
                    !ulong.TryParse(seed.AsSpan(0, at), NumberStyles.None, CultureInfo.InvariantCulture, out id)
                    || id == 0
                )
            )
        )
        {
            throw new CommandException(
                ExitCode.BadUsage,
                $"--seed {seed}: it must be host:port, id@host:port or akka.tcp://{TikvMembership.SystemName}@host:port"
            );
        }

        var isLoopback = name is Localhost or Loopback && host is Localhost or Loopback;
        return new MetaMember { Id = id, Address = NetworkAddress.Join(isLoopback ? host : name, port) };
    }

    /// <summary>
    /// Returns a key that sorts 10.0.0.9 before 10.0.0.10, and is the same for both names of the loopback address.
    /// </summary>
    private static string SortKey(string address)
    {
        var key = address.ToLowerInvariant();
        if (key.StartsWith(Localhost + ":", StringComparison.Ordinal))
            key = Loopback + key[Localhost.Length..];
        return Digits().Replace(key, number => number.Value.PadLeft(20, '0'));
    }

    private static string Text(MetaMember member) =>
        string.Create(CultureInfo.InvariantCulture, $"{member.Id}@{member.Address}");

    [GeneratedRegex("[0-9]+")]
    private static partial Regex Digits();
}
