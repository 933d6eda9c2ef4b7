public sealed class OrderTests(ClusterFixture fixture) : ShopTest(fixture)
{
    [Fact]
    public async Task Repeated_request_gets_the_same_order()
    {
        Assert.Equal(1, await PlaceAsync("cart"));
        Assert.Equal(1, await PlaceAsync("cart"));
    }

    [Fact]
    public async Task Concurrent_requests_do_not_overbook_a_day()
    {
        var numbers = await Task.WhenAll(Enumerable.Range(0, 5).Select(i => PlaceAsync($"cart {i}")));
        var bookings = await Task.WhenAll(numbers.Select(n => Http.PutAsync($"/deliveries/2030-01-31/{n}", null)));
        Assert.Equal(2, bookings.Count(response => response.IsSuccessStatusCode));
    }
}
