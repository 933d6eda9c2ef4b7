using MySqlConnector;

namespace TiKvActors.Conformance.Tidb;

/// <summary>
/// A playground of one store with the TiDB that <c>TIDB_SERVER</c> names. Clients reach the store through a wiretap.
/// </summary>
public sealed class TidbServer : IAsyncLifetime
{
    private readonly int _offset = Ports.FreeOffset();
    private PlaygroundProcess? _playground;

    public static string? Program => Environment.GetEnvironmentVariable("TIDB_SERVER");

    /// <summary>
    /// The port of a TiDB that is already running, and is used instead. Its requests can't be recorded.
    /// </summary>
    private static int? RunningPort =>
        int.TryParse(Environment.GetEnvironmentVariable("TIDB_PORT"), out var port) ? port : null;

    internal Wiretap Wiretap { get; private set; } = null!;

    public async ValueTask InitializeAsync()
    {
        if (Program is null)
            return;
        Wiretap = new Wiretap(20161 + _offset, 20160 + _offset);
        if (RunningPort is not null)
            return;
        _playground = await PlaygroundProcess.StartAsync(
            $"--ephemeral --stores 1 --tidb \"{Program}\" --set tikv.grpc.advertised-port=20161 "
                + "--set tikv.resources.memory=2GiB",
            _offset
        );
    }

    public async Task<MySqlConnection> ConnectAsync(string settings = "DO 0")
    {
        Assert.SkipWhen(Program is null, "TIDB_SERVER does not name a tidb-server");
        var connection = new MySqlConnection(
            $"Server=127.0.0.1;Port={RunningPort ?? 4000 + _offset};User=root;Database=test;"
                + "Pooling=false;SslMode=None;TreatTinyAsBoolean=false;DefaultCommandTimeout=60"
        );
        await connection.OpenAsync();
        await connection.ExecuteAsync(settings);
        return connection;
    }

    public async ValueTask DisposeAsync()
    {
        if (_playground is null)
            return;
        await using (_playground)
        using (Wiretap)
            Assert.Equal(0, await _playground.TerminateAsync());
    }
}

internal static class ConnectionExtensions
{
    public static async Task ExecuteAsync(this MySqlConnection connection, string sql)
    {
        using var command = new MySqlCommand(sql, connection);
        await command.ExecuteNonQueryAsync();
    }

    /// <summary>Returns the sorted rows of a query that must succeed.</summary>
    public static async Task<List<string>> QueryAsync(this MySqlConnection connection, string sql)
    {
        var response = await Answer.OfAsync(connection, sql);
        return response.Error == 0 ? response.Rows : throw new InvalidOperationException($"{sql}: {response.Rows[0]}");
    }
}
