using TiKvActors.Client;

record DailyReport;

/// <summary>Runs once a day, however many instances there are.</summary>
partial class DailyReporter(ITikvClient client, ILogger<DailyReporter> log) : IJobHandler<DailyReport>
{
    public async Task HandleAsync(TikvJob<DailyReport> job, CancellationToken cancellationToken)
    {
        var lastDay = new TupleRange { From = DateTime.UtcNow.AddDays(-1) };
        var articles = await Db.ByTime.CountAsync(client.Transactions, lastDay, cancellationToken: cancellationToken);
        LogReport(articles);
    }

    [LoggerMessage(LogLevel.Information, "To the editors: {Articles} articles are new since yesterday")]
    private partial void LogReport(long articles);
}
