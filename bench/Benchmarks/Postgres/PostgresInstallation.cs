using System.Globalization;
using TiKvActors.Host.Terminal;
using TiKvActors.Stress;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>The directory with PostgreSQL's server programs.</summary>
internal sealed record PostgresInstallation(string Programs, string Version)
{
    private const string DebianRoot = "/usr/lib/postgresql";
    private static readonly string[] _required = ["initdb", "pg_ctl", "pg_basebackup"];

    private int Major => int.Parse(string.Concat(Version.TakeWhile(char.IsAsciiDigit)), CultureInfo.InvariantCulture);

    /// <param name="directory">Null: the newest on the PATH, or in the places where Debian installs PostgreSQL.</param>
    /// <exception cref="CommandException">The programs are missing.</exception>
    public static PostgresInstallation Find(string? directory)
    {
        var candidates = directory is null ? UsualDirectories() : [directory];
        return candidates
            .Where(path => _required.All(name => File.Exists(Path.Combine(path, name))))
            .Select(path => In(Path.GetFullPath(path)))
            .MaxBy(found => found.Major)
            ?? throw new CommandException(
                ExitCode.BadUsage,
                $"{string.Join(", ", _required)} were not found: "
                    + "install PostgreSQL (Debian: postgresql), or name their directory with --postgres"
            );
    }

    private static PostgresInstallation In(string programs)
    {
        // The output begins with "pg_ctl (PostgreSQL) 15.4".
        var version = ExternalProgram.Run(Path.Combine(programs, "pg_ctl"), "--version").Split()[2];
        return new PostgresInstallation(programs, version);
    }

    private static string[] UsualDirectories()
    {
        var path = Environment.GetEnvironmentVariable("PATH") ?? "";
        var versions = Directory.Exists(DebianRoot) ? Directory.GetDirectories(DebianRoot) : [];
        return
        [
            .. path.Split(Path.PathSeparator, StringSplitOptions.RemoveEmptyEntries),
            .. versions.Select(version => Path.Combine(version, "bin")),
        ];
    }
}
