using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Tests.Terminal;

/// <summary>
/// Checks that bytes pass between a shell and a cluster unchanged, or are refused, whatever the locale is. <c>tkv</c>
/// runs as a separate process, because .NET decodes arguments, standard input and output before the program sees them.
/// </summary>
[Collection<SharedPlayground>]
public class ExactBytesTests(SharedPlayground cluster)
{
    private const string Latin1 = "LC_ALL=en_US.ISO-8859-1";

    [Theory]
    [InlineData("tkv raw put $'m\\xe8' one")]
    [InlineData("tkv raw put m $'\\xe8'")]
    [InlineData("tkv raw cas m --absent --value=$'\\xe8'")]
    [InlineData("tkv raw delete-range a $'\\xe8'")]
    [InlineData("tkv txn put m $'\\xe8'")]
    [InlineData("tkv ctl region split $'\\xe8'")]
    [InlineData("tkv ctl keyspace create $'\\xe8'")]
    [InlineData("tkv server --data $'\\xe8' --seed 127.0.0.1:1")]
    public async Task Arguments_that_are_not_utf8_are_refused(string command)
    {
        var (exitCode, output, error) = await ShellAsync(command);
        Assert.Equal((2, ""), (exitCode, output));
        Assert.Contains("is not UTF-8", error, StringComparison.Ordinal);
        Assert.Contains("\\xE8", error, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("TKV_ENDPOINT=$'\\xe8:1' tkv raw get k", "TKV_ENDPOINT")]
    [InlineData("TKV_DATA=$'\\xe8' tkv server", "TKV_DATA")]
    public async Task Environment_variables_that_are_not_utf8_are_refused(string command, string variable)
    {
        var (exitCode, _, error) = await ShellAsync(command);
        Assert.Equal(2, exitCode);
        Assert.Contains($"{variable} ", error, StringComparison.Ordinal);
        Assert.Contains("is not UTF-8", error, StringComparison.Ordinal);
    }

    [Fact]
    public void Replacement_character_is_refused_if_the_original_bytes_are_unknown()
    {
        Assert.Contains(
            "\\xEF\\xBF\\xBD",
            Utf8InputValidator.FindEncodingError("argument", "m\uFFFD", null),
            StringComparison.Ordinal
        );
        Assert.Null(Utf8InputValidator.FindEncodingError("argument", "é", null));
    }

    [Fact]
    public async Task Replacement_character_that_was_typed_is_an_ordinary_character()
    {
        Assert.Equal((0, "", ""), await ShellAsync("tkv raw put 'typed \uFFFD' yes"));
        Assert.Equal((0, "yes\n", ""), await ShellAsync("tkv raw get 'typed \\xEF\\xBF\\xBD'"));
        Assert.Equal((0, "typed \\xEF\\xBF\\xBD\n", ""), await ShellAsync("tkv raw scan typed typee --keys-only"));
    }

    [Theory]
    [Trait("Tier", "Full")]
    [InlineData("tkv raw get locale")]
    [InlineData("tkv raw get locale --json")]
    [InlineData("tkv raw scan locale localf")]
    [InlineData("tkv raw export locale localf")]
    [InlineData("tkv txn get locale")]
    public async Task Output_is_utf8_in_every_locale(string command)
    {
        await cluster.RunAsync(0, command.Split(' ')[1], "put", "locale", "ü € 日本");
        var (exitCode, output, _) = await ShellAsync($"{Latin1} {command}");
        Assert.Equal(0, exitCode);
        Assert.Contains("ü € 日本", output, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("raw import -", "input\t€")]
    [InlineData("txn run -", "put input €")]
    [InlineData("txn shell", "put input €")]
    public async Task Standard_input_is_utf8_in_every_locale(string command, string line)
    {
        Assert.Equal(0, (await ShellAsync($"printf '{line}\\n' | {Latin1} tkv {command}")).ExitCode);
        Assert.Equal((0, "€\n", ""), await ShellAsync($"tkv {command[..3]} get input"));
    }

    [Theory]
    [Trait("Tier", "Full")]
    [InlineData("raw import -", "refused:a\\t1\\nrefused:\\xe8\\t2\\n")]
    [InlineData("raw import -", "\\xef\\xbb\\xbfrefused:a\\t1\\nrefused:\\xe8\\t2\\n")]
    [InlineData("txn run -", "put refused:\\xe8 2\\n")]
    [InlineData("txn run /dev/stdin", "put refused:\\xe8 2\\n")]
    [InlineData("txn run /dev/stdin", "\\xef\\xbb\\xbfput refused:\\xe8 2\\n")]
    [InlineData("txn shell", "put refused:\\xe8 2\\n")]
    public async Task Lines_that_are_not_utf8_are_refused(string command, string lines)
    {
        var (exitCode, _, error) = await ShellAsync($"printf '{lines}' | tkv {command}");
        Assert.InRange(exitCode, 1, 2);
        Assert.Contains("not UTF-8", error, StringComparison.Ordinal);
        Assert.Contains("\\x", error, StringComparison.Ordinal);
        if (command[..3] == "raw")
            Assert.Contains("line 2", error, StringComparison.Ordinal);
        var (stored, _) = await cluster.RunAsync(0, command[..3], "scan", "--prefix", "refused:");
        Assert.Equal(command[..3] == "raw" ? "refused:a\t1\n" : "", stored);
    }

    [Fact]
    public async Task Import_can_continue_after_a_line_that_is_not_utf8()
    {
        const string Lines = "behind:a\\t1\\n\\xe8\\t2\\nbehind:c\\t3\\n";
        var (exitCode, _, error) = await ShellAsync($"printf '{Lines}' | tkv raw import -");
        Assert.Equal(1, exitCode);
        Assert.Contains("resume with --from-line 2", error, StringComparison.Ordinal);
        Assert.Equal(0, (await ShellAsync($"printf '{Lines}' | tkv raw import - --from-line 3")).ExitCode);
        Assert.Equal("behind:a\t1\nbehind:c\t3\n", (await ShellAsync("tkv raw scan behind: 'behind;'")).Output);
    }

    [Fact]
    public async Task Only_spaces_and_tabs_separate_words()
    {
        Assert.Equal(0, (await ShellAsync("printf 'put blank a\\xc2\\xa0\\n' | tkv txn run -")).ExitCode);
        Assert.Equal((0, "a\\xC2\\xA0\n", ""), await ShellAsync("tkv txn get blank"));
    }

    [Fact]
    public async Task Settings_that_are_not_utf8_are_refused()
    {
        var (exitCode, _, error) = await ShellAsync(
            "tkv playground --ephemeral --config <(printf 'tikv.pd.api-version = \\xe8')"
        );
        Assert.Equal(2, exitCode);
        Assert.Contains("not UTF-8", error, StringComparison.Ordinal);
    }

    private Task<(int ExitCode, string Output, string Error)> ShellAsync(string script)
    {
        Needs.Linux("/proc and bash");
        return Programs.TryAsync(
            "env",
            $"TKV_ENDPOINT={cluster.Endpoint}",
            "LC_ALL=C.UTF-8",
            "bash",
            "-c",
            $"tkv() {{ dotnet '{TkvProcess.Program}' \"$@\"; }}\n{script}"
        );
    }
}
