namespace TiKvActors.Hosting.Tests.Pages;

[Collection<SharedPlayground>]
public sealed class SettingRedactionTests(SharedPlayground cluster)
{
    [Theory]
    [InlineData(20180, "/config")]
    [InlineData(8558, "/config")]
    [InlineData(8558, "/settings")]
    public async Task Setting_of_a_plugin_is_listed_without_its_value(int port, string path)
    {
        using var http = new HttpClient();
        var page = await http.GetStringAsync($"http://127.0.0.1:{port + cluster.PortOffset}{path}");
        Assert.Contains("redis.configuration-string", page);
        Assert.DoesNotContain("hunter2", page);
        Assert.Single(page.Split("(not shown)").Skip(1));
    }
}
