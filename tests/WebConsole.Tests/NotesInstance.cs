using System.Net;

namespace TiKvActors.WebConsole.Tests;

/// <summary>An instance of samples/Notes in its own process, which can be started again.</summary>
internal sealed class NotesInstance : IAsyncDisposable
{
    /// <summary>In the sample's own output: it has other versions of some packages than the tests.</summary>
    private static readonly string _program = Path.Combine(
        AppContext.BaseDirectory.Replace(Path.Combine("tests", "WebConsole.Tests"), Path.Combine("samples", "Notes")),
        "Notes.dll"
    );

    private readonly TemporaryDirectory _directory = new();
    private readonly int _offset = Ports.FreeOffset();

    public TestProcess Process { get; private set; } = null!;

    public HttpClient Http => field ??= new HttpClient { BaseAddress = new Uri(Url) };

    public string Url => $"http://127.0.0.1:{Ports.Management + _offset}";

    public string Address => $"127.0.0.1:{Ports.Node + _offset}";

    public string Endpoint => $"127.0.0.1:{Ports.Pd + _offset}";

    private string Data => _directory.File("data");

    /// <summary>Starts the process, and waits until it is ready.</summary>
    public async Task StartAsync(params NotesInstance[] join)
    {
        if (Process is not null)
            await Process.DisposeAsync();
        Process = new TestProcess(
            [
                "dotnet",
                _program,
                $"--urls={Url}",
                "--shutdownTimeoutSeconds=120",
                "--Passwords:admin=secret",
                "--Passwords:guest=welcome",
                $"--Tikv:DataDirectory={Data}",
                $"--Tikv:Port={Ports.Node + _offset}",
                $"--Tikv:ClientPortOffset={_offset}",
                "--Tikv:Settings=tikv { pd.store-disconnect-time = 4s, store.pd-heartbeat-interval = 1s }",
                .. join.Select((other, i) => $"--Tikv:Join:{i}={other.Address}"),
            ],
            directory: Checkout.Root
        );
        await Eventually.TrueAsync(IsReadyAsync, () => $"{Address} is ready:\n{Process.Output}");
    }

    public void LoseDisk() => Directory.Delete(Data, recursive: true);

    public async ValueTask DisposeAsync()
    {
        if (Process is not null)
            await Process.DisposeAsync();
        Http.Dispose();
        _directory.Dispose();
    }

    private async Task<bool> IsReadyAsync()
    {
        Assert.False(Process.HasExited, Process.Output);
        try
        {
            using var response = await Http.GetAsync("/tikv/ready");
            return response.StatusCode == HttpStatusCode.OK;
        }
        catch (HttpRequestException)
        {
            return false;
        }
    }
}
