using System.Text.RegularExpressions;

namespace TiKvActors.Repository.Tests.Conduit;

/// <summary>The releases of Conduit, in their order. The first one is the sample.</summary>
internal enum Release
{
    Original,

    /// <summary>
    /// An article's <c>Description</c> is renamed to <c>Summary</c>. The HTTP API stays the same. The index of addresses
    /// also has a version 2, which ignores a tag like that in <c>ada+news@x.org</c>.
    /// </summary>
    Summary,

    /// <summary>
    /// Articles have a required <c>Language</c>: "en" for new ones, and "unknown" for older ones. The index of addresses
    /// has only version 2.
    /// </summary>
    Language,

    /// <summary>The endpoints for comments are gone, and so are the steps of the migrations.</summary>
    CommentsUnused,

    /// <summary>The table of comments is no longer declared.</summary>
    CommentsUndeclared,
}

/// <summary>Derives each release from the sources of the previous one, and compiles all of them.</summary>
internal sealed class Releases : IDisposable
{
    private readonly TemporaryDirectory _directory = new();

    /// <summary>The text of each file in the newest release so far.</summary>
    private readonly Dictionary<string, string> _sources = Checkout
        .Files("samples/Conduit", "*.cs*")
        .ToDictionary(file => Path.GetFileName(file), file => File.ReadAllText(Path.Combine(Checkout.Root, file)));

    public string ProgramOf(Release release) => _directory.File($"{release}/bin/{release}.dll");

    public async Task BuildAsync()
    {
        ReferenceCompiledLibraries();
        UseCheapPasswordHashes();
        Save(Release.Original);
        RenameDescription();
        AddEmailIndexVersion();
        Save(Release.Summary);
        AddLanguage();
        RemoveOldEmailIndexVersion();
        Save(Release.Language);
        RemoveMigrationSteps();
        RemoveCommentEndpoints();
        Save(Release.CommentsUnused);
        RemoveCommentTable();
        Save(Release.CommentsUndeclared);

        SaveSolution();
        await Programs.RunAsync(["dotnet", "build", "--disable-build-servers"], _directory.Path);
    }

    public void Dispose() => _directory.Dispose();

    private void ReferenceCompiledLibraries() =>
        Replace(
            "Conduit.csproj",
            """<ProjectReference Include="../../src/Hosting/Hosting.csproj" />""",
            string.Concat(
                from library in (string[])["Hosting", "Client", "Protocol"]
                select $"""<Reference Include="{AppContext.BaseDirectory}TiKvActors.{library}.dll" />"""
            )
        );

    /// <summary>Lets logins spend their time in the database.</summary>
    private void UseCheapPasswordHashes() =>
        Replace(
            "UserEndpoints.cs",
            "_hasher = new();",
            "_hasher = new(Microsoft.Extensions.Options.Options.Create(new PasswordHasherOptions { IterationCount = 1 }));"
        );

    private void RenameDescription()
    {
        Replace("Db.cs", "string Description,", "string Summary,");
        Replace("ArticleEndpoints.cs", "Description = Required(", "Summary = Required(");
        Replace("ArticleEndpoints.cs", "old.Description", "old.Summary");
        Replace("Viewer.cs", "article.Description", "article.Summary");
        Replace(
            "Db.cs",
            "static class Db\n{",
            """static class Db { static Db() { Articles.Migration(1).Rename("description", "summary"); }"""
        );
    }

    private void AddEmailIndexVersion()
    {
        Replace(
            "Db.cs",
            "public static readonly TikvQueue<WelcomeMail>",
            """
            public static readonly TikvUniqueIndex<User, string> UserByMailbox =
                Users.UniqueIndex("email", u => Mailbox(u.Email)).Version(2);

            public static string Mailbox(string email) =>
                System.Text.RegularExpressions.Regex.Replace(email.ToLowerInvariant(), @"\+[^@]*", "");

            public static readonly TikvQueue<WelcomeMail>
            """
        );
        Replace(
            "UserEndpoints.cs",
            "var user = await Db.UserByEmail.GetAsync(transactions, email.ToLowerInvariant());",
            """
            using var snapshot = await transactions.SnapshotAsync();
            var user = await Db.UserByMailbox.IsReadyAsync(snapshot)
                ? await Db.UserByMailbox.GetAsync(snapshot, Db.Mailbox(email))
                : await Db.UserByEmail.GetAsync(snapshot, email.ToLowerInvariant());
            """
        );
        Replace(
            "Program.cs",
            "var builder =",
            """
            if (args is ["build", var endpoints])
            {
                await using var client = new TikvClient(endpoints);
                await Db.UserByMailbox.BuildAsync(client.Transactions);
                return;
            }

            var builder =
            """
        );
    }

    private void RemoveOldEmailIndexVersion()
    {
        Remove("Db.cs", @"public static readonly \S+ string> UserByEmail[^;]*;");
        Remove("UserEndpoints.cs", @"await Db\.UserByMailbox\.IsReadyAsync\(snapshot\)\s*\?");
        Remove("UserEndpoints.cs", @": await Db\.UserByEmail[^;]*");
    }

    private void AddLanguage()
    {
        Replace(
            "Db.cs",
            "DateTime Updated\n);",
            "DateTime Updated) { public required string Language { get; init; } }"
        );
        Replace("ArticleEndpoints.cs", "now, now);", """now, now) { Language = "en" };""");
        Replace("Db.cs", """ "summary");""", """ "summary"); Articles.Migration(2).Add("language", _ => "unknown");""");
        Replace(
            "Db.cs",
            "await Articles.MigrateAsync(transactions);",
            "await Articles.MigrateAsync(transactions); await Articles.RewriteAsync(transactions);"
        );
    }

    private void RemoveMigrationSteps()
    {
        Remove("Db.cs", @"Articles\.Migration\(1\)[^;]*;");
        Remove("Db.cs", @"\.Add\(""language""[^;]*");
    }

    private void RemoveCommentEndpoints()
    {
        Remove("ArticleEndpoints.cs", @".*Map\w+\(""/comments.*");
        // They are the last methods of their class.
        Remove("ArticleEndpoints.cs", @"(?s)private async Task<object> ListCommentsAsync.*(?=})");
        Remove("Db.cs", @"await Comments\.MigrateAsync.*");
    }

    private void RemoveCommentTable() => Remove("Db.cs", @"public static readonly Tikv\w+<Comment\b[^;]*;");

    private void Replace(string file, string text, string replacement)
    {
        Assert.True(_sources[file].Split(text).Length == 2, $"{file} must contain this exactly once: {text}");
        _sources[file] = _sources[file].Replace(text, replacement);
    }

    private void Remove(string file, string pattern)
    {
        Assert.Matches(pattern, _sources[file]);
        _sources[file] = Regex.Replace(_sources[file], pattern, "");
    }

    private void Save(Release release)
    {
        Directory.CreateDirectory(_directory.File($"{release}"));
        // The projects of a solution need different names.
        foreach (var (file, text) in _sources)
            File.WriteAllText(_directory.File($"{release}/{file.Replace("Conduit", $"{release}")}"), text);
    }

    private void SaveSolution()
    {
        var projects = Enum.GetNames<Release>().Select(name => $"""<Project Path="{name}/{name}.csproj" />""");
        File.WriteAllText(_directory.File("Releases.slnx"), $"<Solution>{string.Concat(projects)}</Solution>");
        File.Copy(Path.Combine(Checkout.Root, "Directory.Packages.props"), _directory.File("Directory.Packages.props"));
        File.WriteAllText(
            _directory.File("Directory.Build.props"),
            """
            <Project>
              <PropertyGroup>
                <TargetFramework>net11.0</TargetFramework>
                <RollForward>Major</RollForward>
                <ImplicitUsings>enable</ImplicitUsings>
                <Nullable>enable</Nullable>
                <InvariantGlobalization>true</InvariantGlobalization>
                <OutDir>bin/</OutDir>
                <NuGetAudit>false</NuGetAudit>
                <RunAnalyzers>false</RunAnalyzers>
                <StaticWebAssetsEnabled>false</StaticWebAssetsEnabled>
                <UseAppHost>false</UseAppHost>
              </PropertyGroup>
            </Project>
            """
        );
    }
}
