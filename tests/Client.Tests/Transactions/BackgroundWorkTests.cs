using TiKvActors.Client.Transactions;

namespace TiKvActors.Client.Tests.Transactions;

public class BackgroundWorkTests
{
    /// <summary>
    /// Background work expects all errors that a cluster can return. Any other exception is a defect of the client, and
    /// is not hidden.
    /// </summary>
    [Fact]
    public async Task Unexpected_exception_of_background_work_is_rethrown_when_the_client_waits_for_its_end()
    {
        var work = new BackgroundWork();
        work.Run(() => throw new InvalidOperationException("a defect"));
        var thrown = await Assert.ThrowsAsync<InvalidOperationException>(work.IdleAsync);
        Assert.Equal("a defect", thrown.Message);
    }
}
