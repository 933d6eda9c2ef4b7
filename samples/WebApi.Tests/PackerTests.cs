public sealed class PackerTests(ClusterFixture fixture) : ShopTest(fixture)
{
    [Fact]
    public async Task Order_that_cannot_be_packed_is_set_aside_and_blocks_no_other()
    {
        await PlaceAsync("cart 1", "piano");
        await PlaceAsync("cart 2", "pears");
        await WaitForAsync("/set-aside", """{"1":"a piano fits in no parcel"}""");
        // The piano's attempts have been rolled back, so only the pears count.
        await WaitForAsync("/packed", "1");
    }

    private async Task WaitForAsync(string path, string expected)
    {
        using var timeout = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        while (await Http.GetStringAsync(path) != expected)
            await Task.Delay(100, timeout.Token);
    }
}
