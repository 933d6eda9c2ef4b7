using TiKvActors.Host.Terminal;
using TiKvActors.Stress;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>The directory with PostgreSQL's server programs.</summary>
internal sealed record PostgresInstallation(string Programs, string Version)
{
    private const string DebianRoot = "/usr/lib/postgresql";
    private static readonly string[] _required = ["initdb", "pg_ctl", "pg_basebackup"];

    /// <param name="directory">Null: searches the PATH, and then the places where Debian installs PostgreSQL.</param>
    /// <exception cref="CommandException">The programs are missing.</exception>
    public static PostgresInstallation Find(string? directory)
    {
        var candidates = directory is null ? UsualDirectories() : [directory];
        var found = candidates.FirstOrDefault(path => _required.All(name => File.Exists(Path.Combine(path, name))))
            ?? throw new CommandException(
                ExitCode.BadUsage,
                $"{string.Join(", ", _required)} were not found: "
                    + "install PostgreSQL (Debian: postgresql), or name their directory with --postgres"
            );
        var programs = Path.GetFullPath(found);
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
            .. versions.OrderDescending(StringComparer.Ordinal).Select(version => Path.Combine(version, "bin")),
        ];
    }
}
