using System.Diagnostics;
using System.Globalization;
using System.Security.Cryptography;
using Npgsql;
using TiKvActors.Benchmarks.Comparison;
using TiKvActors.Host.Terminal;
using TiKvActors.Stress;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>
/// A primary and its standbys in a temporary directory. They listen only on the loopback interface, and require a
/// random password. Disposal stops them and deletes their data, also after a failed start.
/// </summary>
internal sealed class PostgresServers(PostgresInstallation installation) : IDisposable
{
    public const int MaxCallers = 256;
    private const string Address = "127.0.0.1";
    private const string Role = "bench";

    /// <summary>The account of the servers, or null for that of this process. PostgreSQL doesn't run as root.</summary>
    private static readonly string? _account = Environment.IsPrivilegedProcess ? "nobody" : null;

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("tkv-postgres-");
    private readonly string _password = RandomNumberGenerator.GetHexString(32);

    /// <summary>That of the primary, with its password; empty before the start.</summary>
    public string ConnectionString { get; private set; } = "";

    /// <summary>Starts the servers. If there are standbys, a commit waits until one of them has synced it.</summary>
    /// <returns>A pool of connections to the primary, which prepares every statement.</returns>
    /// <exception cref="CommandException">A server did not start.</exception>
    public NpgsqlDataSource Start(int standbys)
    {
        var ports = FreePorts.Find(1 + standbys);
        File.WriteAllText(PathOf("password"), _password);
        if (_account is not null)
            ExternalProgram.Run("chown", "-R", _account, _directory.FullName);
        Run(
            "initdb",
            "--pgdata=primary",
            $"--username={Role}",
            "--pwfile=password",
            "--auth=scram-sha-256",
            "--no-locale"
        );
        // PostgreSQL's manual advises a quarter of the memory. Its default of 128 MB would not hold a table.
        var bufferBytes = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 4 / (1 + standbys);
        File.AppendAllText(
            PathOf("primary/postgresql.conf"),
            $"""
            listen_addresses = '{Address}'
            unix_socket_directories = ''
            max_connections = {2 * MaxCallers}
            shared_buffers = {bufferBytes >> 20}MB
            synchronous_standby_names = '{(standbys > 0 ? "ANY 1 (*)" : "")}'

            """
        );
        StartServer("primary", ports[0]);
        for (var i = 1; i <= standbys; i++)
        {
            var name = $"standby{i}";
            var primary = $"host={Address} port={ports[0]} user={Role}";
            // The slot keeps the log that the standby still needs, so that it can't drop out unnoticed.
            Run(
                "pg_basebackup",
                $"--pgdata={name}",
                $"--dbname={primary}",
                "--checkpoint=fast",
                "--write-recovery-conf",
                "--create-slot",
                $"--slot={name}"
            );
            StartServer(name, ports[i]);
        }

        ConnectionString = new NpgsqlConnectionStringBuilder
        {
            Host = Address,
            Port = ports[0],
            Username = Role,
            Password = _password,
            Database = "postgres",
            MaxPoolSize = MaxCallers,
            MaxAutoPrepare = 20,
            AutoPrepareMinUsages = 1,
            NoResetOnClose = true,
            Enlist = false,
        }.ConnectionString;
        return NpgsqlDataSource.Create(ConnectionString);
    }

    /// <summary>
    /// Returns the CPU time of each server with all its processes; nothing on other systems than Linux.
    /// </summary>
    public TimeSpan[] ReadCpuOfEach()
    {
        if (!OperatingSystem.IsLinux())
            return [];
        var processes = Directory.GetDirectories("/proc").Select(ReadProcess).ToList();
        return _directory
            .GetDirectories()
            .Select(data => File.ReadLines(Path.Combine(data.FullName, "postmaster.pid")).First())
            .Order(StringComparer.Ordinal)
            .Select(id =>
                TimeSpan.FromMilliseconds(processes.Where(p => p.Id == id || p.Parent == id).Sum(p => p.Millis))
            )
            .ToArray();
    }

    /// <summary>Reads a process's CPU time, with that of its children that have ended: see proc_pid_stat(5).</summary>
    private static (string Id, string Parent, long Millis) ReadProcess(string directory)
    {
        const int MillisPerTick = 10;
        try
        {
            var fields = File.ReadAllText(Path.Combine(directory, "stat")).Split(") ")[^1].Split(' ');
            var ticks = fields[11..15].Sum(field => long.Parse(field, CultureInfo.InvariantCulture));
            return (Path.GetFileName(directory), fields[1], ticks * MillisPerTick);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The process has ended, or the directory is not that of a process.
            return ("", "", 0);
        }
    }

    public void Dispose()
    {
        foreach (var data in _directory.GetDirectories().Where(data => data.GetFiles("postmaster.pid").Length > 0))
            Run("pg_ctl", "stop", $"--pgdata={data.Name}", "--mode=immediate");
        _directory.Delete(recursive: true);
    }

    private void StartServer(string name, int port) =>
        Run("pg_ctl", "start", $"--pgdata={name}", "--log=log", $"--options=-p {port}");

    private void Run(string program, params string[] arguments)
    {
        var info = new ProcessStartInfo(Path.Combine(installation.Programs, program), arguments)
        {
            UserName = _account,
            WorkingDirectory = _directory.FullName,
            Environment = { ["PGPASSWORD"] = _password },
        };
        try
        {
            ExternalProgram.Run(info);
        }
        catch (InvalidOperationException e)
        {
            var log = File.Exists(PathOf("log")) ? File.ReadLines(PathOf("log")).TakeLast(5) : [];
            throw new CommandException(ExitCode.Failed, e.Message + string.Join('\n', log));
        }
    }

    private string PathOf(string name) => Path.Combine(_directory.FullName, name);
}
