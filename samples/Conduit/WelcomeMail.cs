using TiKvActors.Client;

record WelcomeMail(string Email, string Code);

/// <summary>Conduit has no mail server, so it writes the mail to its log.</summary>
partial class WelcomeMailSender(ILogger<WelcomeMailSender> log) : IJobHandler<WelcomeMail>
{
    public Task HandleAsync(TikvJob<WelcomeMail> job, CancellationToken cancellationToken)
    {
        LogMail(job.Value.Email, job.Value.Code);
        return Task.CompletedTask;
    }

    [LoggerMessage(
        LogLevel.Information,
        "To {Email}: Welcome! Confirm this address with POST /api/confirmations/{Code}"
    )]
    private partial void LogMail(string email, string code);
}
