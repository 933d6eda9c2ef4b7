using TiKvActors.Client.Transport;

namespace TiKvActors.Client.Tests;

public class EndpointTests
{
    [Fact]
    public void List_of_endpoints_is_parsed_with_the_default_port()
    {
        var endpoints = Endpoint.ParseList("a:1, b:65535,c");
        Assert.Equal(["a:1", "b:65535", "c:2379"], endpoints.Select(e => e.ToString()));
    }

    [Theory]
    [InlineData("http://a:1")]
    [InlineData("http://a:1/")]
    public void Endpoint_may_be_written_as_an_HTTP_address(string text) =>
        Assert.Equal("a:1", Endpoint.Parse(text).ToString());

    [Theory]
    [InlineData("fd00::1", "[fd00::1]:2379")]
    [InlineData("::1", "[::1]:2379")]
    [InlineData("[fd00::1:5]", "[fd00::1:5]:2379")]
    [InlineData("fd00:0:0:0:0:0:1:5", "[fd00::1:5]:2379")]
    [InlineData("fd00::1:2380", "[fd00::1]:2380")]
    [InlineData("http://[FD00:0::1]:1", "[fd00::1]:1")]
    [InlineData("Node-1", "node-1:2379")]
    public void Endpoint_gets_the_form_in_which_nodes_know_it(string text, string expected) =>
        Assert.Equal(expected, Endpoint.Parse(text).ToString());

    [Theory]
    [InlineData("[::1]:0")]
    [InlineData("[::1:1")]
    [InlineData("a:b:1")]
    [InlineData("https://a:1")]
    [InlineData("")]
    [InlineData(",")]
    [InlineData("a:")]
    [InlineData(":1")]
    [InlineData("a:0")]
    [InlineData("a:65536")]
    [InlineData("a:-1")]
    [InlineData("a:x")]
    public void Invalid_endpoint_list_is_quoted_in_the_error(string list)
    {
        var e = Assert.Throws<InvalidRequestException>(() => Endpoint.ParseList(list));
        Assert.Contains("HOST:PORT", e.Message);
        Assert.Contains($"\"{list}\"", e.Message);
    }
}
