using TiKvActors.Client;

record CommentMail(Guid Recipient, string Slug, string Comment)
{
    /// <summary>An author gets the comments in their order, and at most one a second.</summary>
    public Task EnqueueAsync(ITransaction transaction) =>
        Db.CommentMails.EnqueueAsync(
            transaction,
            this,
            new() { Sequence = $"{Recipient}", Interval = TimeSpan.FromSeconds(1) }
        );
}

partial class CommentMailSender(ITikvClient client, ILogger<CommentMailSender> log) : IJobHandler<CommentMail>
{
    public async Task HandleAsync(TikvJob<CommentMail> job, CancellationToken cancellationToken)
    {
        var user = await Db.Users.GetAsync(client.Transactions, job.Value.Recipient, cancellationToken);
        if (user?.ConfirmedEmail is { } email)
            LogMail(email, job.Value.Slug, job.Value.Comment);
    }

    [LoggerMessage(LogLevel.Information, "To {Email}: Your article {Slug} has a new comment: {Comment}")]
    private partial void LogMail(string email, string slug, string comment);
}
