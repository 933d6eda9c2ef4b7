namespace TiKvActors.Client.Tests;

public class TikvClientOptionsTests
{
    /// <summary>Options with which calls would end immediately or never.</summary>
    public static TheoryData<string, TikvClientOptions> Impossible =>
        new()
        {
            {
                "CallTimeout",
                new TikvClientOptions { CallTimeout = Timeout.InfiniteTimeSpan }
            },
            {
                "ConnectTimeout",
                new TikvClientOptions { ConnectTimeout = TimeSpan.Zero }
            },
            {
                "MaxParallelShares",
                new TikvClientOptions { MaxParallelShares = 0 }
            },
            {
                "MaxTransactionBytes",
                new TikvClientOptions { MaxTransactionBytes = -1 }
            },
        };

    [Theory, MemberData(nameof(Impossible))]
    public async Task Invalid_option_is_refused_by_name(string name, TikvClientOptions options)
    {
        var refusal = await Assert.ThrowsAsync<InvalidRequestException>(() =>
            TikvClient.ConnectAsync("127.0.0.1:1", options)
        );
        Assert.StartsWith($"{name} = ", refusal.Message, StringComparison.Ordinal);
    }

    /// <summary>The test finds the options by reflection, so it also covers those that are added later.</summary>
    [Fact]
    public void Every_number_and_time_must_be_positive()
    {
        foreach (
            var property in typeof(TikvClientOptions)
                .GetProperties()
                .Where(p =>
                    p.PropertyType is { IsValueType: true, IsEnum: false }
                    && p.PropertyType != typeof(Protocol.Keys.KeyspaceId)
                )
        )
        {
            if (Nullable.GetUnderlyingType(property.PropertyType) is not null)
                continue;
            var options = new TikvClientOptions();
            property.SetValue(options, Activator.CreateInstance(property.PropertyType));
            Assert.Contains(
                property.Name,
                Assert.Throws<InvalidRequestException>(options.Validated).Message,
                StringComparison.Ordinal
            );
        }
    }
}
