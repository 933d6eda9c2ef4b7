using System.Text.RegularExpressions;

namespace TiKvActors.Repository.Tests.Conduit;

/// <summary>A process that serves one release of Conduit.</summary>
internal sealed class Instance(Releases releases, Release release, string cluster)
    : TestProcess(
        ["dotnet", releases.ProgramOf(release), "--urls=http://127.0.0.1:0", $"--ConnectionStrings:Tikv={cluster}"],
        directory: Path.GetDirectoryName(releases.ProgramOf(release))
    )
{
    private readonly HttpClient _http = new();

    public Release Release { get; } = release;

    /// <summary>Waits until the instance listens, and checks its health.</summary>
    public async Task ReadyAsync()
    {
        await Eventually.TrueAsync(() => HasExited || Output.Contains("Application started"), () => Output);
        Assert.False(HasExited, Output);
        _http.BaseAddress = new Uri(Regex.Match(Output, @"Now listening on: (\S+)").Groups[1].Value);
        // One release has a pending index, which its health shows as soon as a request or a job has used the table.
        string[] expected = Release == Release.Summary ? ["Healthy", "Degraded"] : ["Healthy"];
        Assert.Contains(await GetHealthAsync(), expected);
    }

    public Task<string> GetHealthAsync() => _http.GetStringAsync("/health");

    public async Task<HttpResponseMessage> SendAsync(Request request)
    {
        using var message = new HttpRequestMessage(request.Method, $"/api/{request.Path}");
        if (request.Body is not null)
            message.Content = JsonContent.Create(request.Body);
        if (request.Token is not null)
            message.Headers.Authorization = new("Token", request.Token);
        return await _http.SendAsync(message);
    }

    public override ValueTask DisposeAsync()
    {
        _http.Dispose();
        return base.DisposeAsync();
    }
}

/// <param name="Path">The part of the URL after <c>/api/</c>.</param>
internal sealed record Request(HttpMethod Method, string Path, object? Body = null, string? Token = null)
{
    public override string ToString() => $"{Method} {Path}";
}
