using System.Net;
using Microsoft.AspNetCore.Mvc.Testing;
using Microsoft.AspNetCore.TestHost;
using TiKvActors.Hosting;

/// <summary>Each test runs the application with a throw-away node.</summary>
public sealed class NoteTests : IDisposable
{
    private readonly WebApplicationFactory<Program> _app = new WebApplicationFactory<Program>().WithWebHostBuilder(
        web => web.ConfigureTestServices(services => services.UseTikvTestNode())
    );

    public void Dispose() => _app.Dispose();

    [Fact]
    public async Task Note_is_absent_until_it_is_stored()
    {
        var http = _app.CreateClient();
        Assert.Equal(HttpStatusCode.NotFound, (await http.GetAsync("/notes/shopping")).StatusCode);
        await http.PutAsync("/notes/shopping", new StringContent("pears"));
        Assert.Equal("pears", await http.GetStringAsync("/notes/shopping"));
    }

    [Fact]
    public async Task Console_needs_a_login_but_the_probes_do_not()
    {
        var http = _app.CreateClient(new WebApplicationFactoryClientOptions { AllowAutoRedirect = false });
        Assert.Equal(HttpStatusCode.Redirect, (await http.GetAsync("/tikv")).StatusCode);
        Assert.Equal(HttpStatusCode.OK, (await http.GetAsync("/tikv/ready")).StatusCode);
    }
}
