using System.Text.RegularExpressions;
using TiKvActors.Client;
using TiKvActors.Client.Tables;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Data;

/// <summary>
/// Runs operations given as words: in the transaction that was started, or else each in its own transaction.
/// </summary>
/// <param name="parse">Converts a word to a key or value.</param>
/// <param name="parsePrefix">Converts a word to the range of the keys that begin with it.</param>
/// <param name="format">Converts a key or value to text.</param>
/// <param name="operations">The operations that the message about an unknown one lists.</param>
internal sealed partial class TxnSession(
    ITransactionClient client,
    Output output,
    Func<string, byte[]> parse,
    Func<string, KeyRange> parsePrefix,
    Func<byte[], string> format,
    string operations = TxnSession.Operations
) : IAsyncDisposable
{
    public const string Steps =
        "get KEY, put KEY VALUE, insert KEY VALUE, delete KEY, lock KEY, scan --prefix PREFIX, scan [START [END]]";

    public const string Operations = Steps + ", begin [pessimistic] [serializable|snapshot], commit, rollback";

    private const string NotCommitted =
        "the transaction was not committed: it was rolled back, and none of its writes took effect";

    /// <summary>
    /// The transaction that was started. It is kept until commit or rollback, even if it fails before: the operations
    /// that follow must not run outside it.
    /// </summary>
    private ITransaction? _begun;

    /// <summary>Whether the keys of tables may be written.</summary>
    public bool IsForced { get; init; }

    public bool HasBegun => _begun is not null;

    /// <exception cref="CommandException">The operation doesn't exist.</exception>
    /// <exception cref="TikvException"/>
    public Task ExecuteAsync(IReadOnlyList<string> words, CancellationToken cancellation) =>
        words switch
        {
            [] => Task.CompletedTask,
            ["begin", ..] when words.Skip(1).Except(["pessimistic"]).ToList() is [] or ["serializable" or "snapshot"] =>
                BeginAsync(words.Contains("pessimistic"), serializable: !words.Contains("snapshot"), cancellation),
            ["commit"] => CommitAsync(cancellation),
            ["rollback"] => RollBackAsync(),
            ["get", var key] => InTransactionAsync(
                async t => Print(key, await t.GetAsync(parse(key), cancellation)),
                cancellation
            ),
            ["lock", var key] => InTransactionAsync(
                async t => Print(key, await t.LockAsync(parse(key), null, cancellation)),
                cancellation
            ),
            ["put", var key, var value] => PutAsync(key, parse(value), cancellation),
            ["insert", var key, var value] => InTransactionAsync(
                t => t.InsertAsync(ParseWrittenKey(key), parse(value), cancellation),
                cancellation
            ),
            ["delete", var key] => InTransactionAsync(
                t => t.DeleteAsync(ParseWrittenKey(key), cancellation),
                cancellation
            ),
            ["scan"] => ScanAsync(KeyRange.All, null, cancellation),
            ["scan", "--prefix", var prefix] => ScanAsync(parsePrefix(prefix), null, cancellation),
            ["scan", ..] when words.Any(UnknownOptions.LooksLikeOption) => throw new CommandException(
                ExitCode.BadUsage,
                @"scan takes either START and END, or --prefix PREFIX; write a key's leading hyphen as \x2D"
            ),
            ["scan", var start] => ScanAsync(new KeyRange(parse(start), default), null, cancellation),
            ["scan", var start, var end] => ScanAsync(new KeyRange(parse(start), parse(end)), null, cancellation),
            _ => throw new CommandException(
                ExitCode.BadUsage,
                $"\"{string.Join(' ', words)}\" is not a valid operation; the operations are: {operations}"
            ),
        };

    /// <exception cref="CommandException">A transaction is open.</exception>
    /// <exception cref="TikvException"/>
    public async Task BeginAsync(bool pessimistic, bool serializable, CancellationToken cancellation)
    {
        if (HasBegun)
            throw new CommandException(ExitCode.BadUsage, "a transaction is already open: commit or rollback first");
        var options = new TransactionOptions
        {
            Pessimistic = pessimistic,
            Isolation = serializable ? TransactionIsolation.Serializable : TransactionIsolation.Snapshot,
        };
        _begun = await client.BeginAsync(options, cancellation);
    }

    /// <exception cref="TikvException"/>
    public Task PutAsync(string key, byte[] value, CancellationToken cancellation) =>
        InTransactionAsync(t => t.PutAsync(ParseWrittenKey(key), value, cancellation), cancellation);

    /// <param name="options">Null for all keys of the range, with their values.</param>
    /// <returns>The number of keys that were printed.</returns>
    /// <exception cref="TikvException"/>
    public async Task<long> ScanAsync(KeyRange range, ScanOptions? options, CancellationToken cancellation)
    {
        var count = 0L;
        await InTransactionAsync(
            async transaction =>
            {
                await foreach (var (key, value) in transaction.ScanAsync(range.Start, range.End, options, cancellation))
                {
                    count++;
                    if (options is { KeysOnly: true })
                        PrintKey(format(key));
                    else
                        Print(format(key), value);
                }
            },
            cancellation
        );
        return count;
    }

    /// <summary>
    /// Splits a line at blanks and tabs; other white space is part of a word. A word that begins with a quote ends at
    /// the next quote, and a tuple that begins with a string at its closing parenthesis. Quotes elsewhere are ordinary
    /// characters.
    /// </summary>
    /// <exception cref="CommandException">A quoted word has no end.</exception>
    public static IReadOnlyList<string> Split(string line)
    {
        var words = Words().Match(line);
        return words.Success
            ? [.. words.Groups["word"].Captures.Select(word => word.Value)]
            : throw new CommandException(
                ExitCode.BadUsage,
                $"{line}: a word that begins with a quote must end at the next quote; "
                    + "inside it, write \\x22 for \" and \\x27 for '"
            );
    }

    /// <summary>Rolls back the transaction that is open, if there is one.</summary>
    /// <exception cref="CommandException">The transaction had written something, which is lost.</exception>
    public async Task EndAsync()
    {
        var isLost = HasWritten;
        await RollBackAsync();
        if (isLost)
            throw new CommandException(ExitCode.Failed, NotCommitted);
    }

    /// <summary>
    /// Rolls back the open transaction after a failure. The failure decides the exit status, so lost writes are only
    /// reported.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        if (HasWritten)
            output.Message($"tkv: {NotCommitted}");
        await RollBackAsync();
    }

    private bool HasWritten => _begun is { IsOpen: true, PrimaryKey: not null };

    private byte[] ParseWrittenKey(string word)
    {
        var key = parse(word);
        if (!IsForced && StoredTable.DirectWriteError(key) is { } error)
            throw new CommandException(ExitCode.Failed, error);
        return key;
    }

    private async Task RollBackAsync()
    {
        if (_begun is not null)
            await _begun.DisposeAsync();
        _begun = null;
    }

    private async Task CommitAsync(CancellationToken cancellation)
    {
        var transaction = _begun
            ?? throw new CommandException(ExitCode.BadUsage, "no transaction is open: begin one first");
        _begun = null;
        if (!transaction.IsOpen)
            throw new CommandException(
                ExitCode.Failed,
                "nothing was committed: the transaction had failed and was rolled back"
            );
        await transaction.CommitAsync(cancellation);
    }

    private async Task InTransactionAsync(Func<ITransaction, Task> operation, CancellationToken cancellation)
    {
        if (_begun is null)
        {
            await client.RunAsync(operation, null, cancellation);
            return;
        }

        if (!_begun.IsOpen)
            throw new CommandException(
                ExitCode.Failed,
                "the transaction has failed and was rolled back: enter rollback, then begin a new one"
            );
        try
        {
            await operation(_begun);
        }
        catch (Exception e)
            when (e is (TikvException and not InvalidRequestException) or CommandException { ExitCode: ExitCode.Failed }
            )
        {
            // The remaining operations must not be committed as if they were the whole transaction.
            _begun.RollBack();
            throw;
        }
    }

    private void PrintKey(string key)
    {
        if (output.Json)
            RawCommand.PairAsJson(output, key, null);
        else
            output.Line(key);
    }

    /// <param name="value">Null if the key is absent.</param>
    private void Print(string key, byte[]? value)
    {
        if (output.Json)
            RawCommand.PairAsJson(output, key, value is null ? null : format(value));
        else
            output.Line(value is null ? $"{key} is absent" : $"{key}\t{format(value)}");
    }

    [GeneratedRegex(
        """
            ^[ \t]*(?>(?:
                "(?<word>[^"]*)"
              | '(?<word>[^']*)'
              | (?<word>\((?=")(?>"[^"]*"|[^"()]|(?<open>\()|(?<-open>\)))*(?(open)(?!))\)[^ \t]*)
              | (?<word>[^ \t"'][^ \t]*)
            )(?:[ \t]+|$))*$
            """,
        RegexOptions.IgnorePatternWhitespace
    )]
    private static partial Regex Words();
}
