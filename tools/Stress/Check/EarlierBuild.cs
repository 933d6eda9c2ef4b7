using System.ComponentModel;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Stress.Check;

/// <summary>The programs of an earlier commit of this repository.</summary>
internal sealed record EarlierBuild(string Commit, string Folder)
{
    /// <summary>The assembly of the nodes and of the command line.</summary>
    public string Tkv => Path.Combine(Folder, "tkv.dll");

    /// <summary>The assembly of the client processes.</summary>
    public string Stress => Path.Combine(Folder, "TiKvActors.Stress.dll");

    /// <summary>Returns the build in <c>artifacts/upgrade</c>. Builds it first if it is not there.</summary>
    /// <param name="root">The root of the repository.</param>
    /// <param name="revision">A commit, tag or branch.</param>
    public static EarlierBuild GetOrBuild(string root, string revision, Action<string> messages)
    {
        // Without this check, git would use a repository that contains the root.
        if (!Path.Exists(Path.Combine(root, ".git")))
            throw new CommandException(
                ExitCode.Failed,
                $"{root} has no .git, so {revision} can't be built: run the check in a clone of the repository"
            );
        var commit = Run(
                $"git can't find the commit {revision}; a shallow clone needs 'git fetch --unshallow --tags'",
                ["git", "-C", root, "rev-parse", "--verify", "--short=12", $"{revision}^{{commit}}"]
            )
            .Trim();
        var build = new EarlierBuild(commit, Path.Combine(root, "artifacts", "upgrade", commit));
        if (Directory.Exists(build.Folder))
            return build;
        messages($"building {commit} into {build.Folder}; this takes a few minutes, once");
        build.Build(root);
        return build;
    }

    /// <summary>Runs a command of <c>tkv</c> that must succeed.</summary>
    public void RunTkv(string[] arguments) => Run($"a command of {Commit} has failed", ["dotnet", Tkv, .. arguments]);

    private void Build(string root)
    {
        // Below the root, the build files of the working tree would apply to the earlier sources.
        var sources = Directory.CreateTempSubdirectory("tkv-build-").FullName;
        var problem = $"building {Commit} has failed";
        try
        {
            Run(problem, ["git", "clone", "--shared", "--no-checkout", root, sources]);
            Run(problem, ["git", "-C", sources, "checkout", "--detach", Commit]);
            // The commit's own script knows how to build it.
            Run(problem, ["bash", Path.Combine(sources, "tkv"), "stress", "--help"]);
            var output = Directory.GetDirectories(Path.Combine(sources, "tools/Stress/bin/Release")).Single();
            var incomplete = Directory.CreateDirectory($"{Folder}.incomplete");
            Run(problem, ["cp", "-R", $"{output}/.", incomplete.FullName]);
            incomplete.MoveTo(Folder);
        }
        finally
        {
            Directory.Delete(sources, recursive: true);
        }
    }

    private static string Run(string problem, string[] command)
    {
        try
        {
            return ExternalProgram.Run(command[0], command[1..]);
        }
        catch (Exception e) when (e is InvalidOperationException or Win32Exception)
        {
            throw new CommandException(ExitCode.Failed, $"{problem}\n{e.Message.TrimEnd()}");
        }
    }
}
