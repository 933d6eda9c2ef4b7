using System.Diagnostics;
using System.IO.Compression;
using System.Net;
using System.Runtime.InteropServices;
using System.Text.Json;
using System.Text.RegularExpressions;

namespace TiKvActors.Repository.Tests;

/// <summary>
/// Writes the packages, and uses them as a newcomer would: from a local directory, in projects outside the repository.
/// </summary>
[Trait("Tier", "Full")]
[Collection(nameof(PackageTests))]
public sealed class PackageTests(PackageTests.Feed feed) : IClassFixture<PackageTests.Feed>
{
    [Fact]
    public void Every_package_has_a_licence_a_readme_an_icon_symbols_and_its_commit()
    {
        string[] named = ["Akka", "Backup", "Client", "Hosting", "Tool"];
        var packages = Directory.GetFiles(feed.Packages, "*.nupkg");
        Assert.Equal(
            named.Select(name => $"TiKvActors.{name}.{Feed.Version}.nupkg"),
            packages.Select(Path.GetFileName).Order()
        );
        Assert.All(packages, package =>
        {
            using var zip = ZipFile.OpenRead(package);
            using var manifest = new StreamReader(
                zip.Entries.Single(e => e.Name.EndsWith(".nuspec", StringComparison.Ordinal)).Open()
            );
            Assert.Matches("(?s)Apache-2.0.*<icon>.*<readme>.*commit=\"[0-9a-f]{40}\"", manifest.ReadToEnd());
            Assert.True(File.Exists(Path.ChangeExtension(package, "snupkg")), "the symbols are missing");
        });
    }

    [Fact, NeedsProgram("ss")]
    public async Task README_runs_twice_beside_a_playground_and_its_nodes_open_no_port()
    {
        const string Arguments = "--urls http://127.0.0.1:0";
        const string User = """{"id":1,"email":"ada@example.org"}""";
        await feed.RunAsync(
            "dotnet new web -o readme --no-restore && dotnet add readme package TiKvActors.Hosting --prerelease"
        );
        File.WriteAllText(feed.File("readme/Program.cs"), Examples.Page.Read("README.md").Blocks.Single().Code);
        var startAgain = $"mkdir -p readme-2 && cd readme-2 && exec dotnet ../readme/out/readme.dll {Arguments}";
        await using var first = await feed.StartAsync("readme", Arguments);
        await using var second = feed.Start(startAgain);
        foreach (var web in new[] { first, second })
        {
            using var http = new HttpClient { BaseAddress = await UrlOfAsync(web) };
            (await http.PostAsJsonAsync("/", JsonElement.Parse(User))).EnsureSuccessStatusCode();
            Assert.Equal(User, await http.GetStringAsync("/ada@example.org"));
            await web.PrintsAsync("Welcome, ada@example.org!");
            var listeners = (await feed.RunAsync("ss -ltnp")).Split('\n').Where(l => l.Contains($"pid={web.Id},"));
            Assert.Contains($"{http.BaseAddress.Authority} ", Assert.Single(listeners));
        }

        // A killed process leaves its socket behind.
        await second.KillAsync();
        await using var restarted = feed.Start(startAgain);
        await UrlOfAsync(restarted);
        Assert.Contains(User, await feed.RunAsync("tools/tkv txn scan --tuples --data readme-2/data"));
        Assert.Single(Directory.GetFiles(feed.File("readme-2/data/socket"), "*.sock"));
    }

    [Fact]
    public async Task Getting_started_leads_from_a_new_web_project_to_an_indexed_record_in_fifteen_lines()
    {
        var program = Examples.Page.Read("docs/start/getting-started.md").Blocks.Last().Code;
        Assert.InRange(2 + program.Split('\n', StringSplitOptions.RemoveEmptyEntries).Length, 3, 15);
        await feed.RunAsync(
            "dotnet new web -o hello --no-restore && cd hello && dotnet add package TiKvActors.Client --prerelease"
        );
        File.WriteAllText(feed.File("hello/Program.cs"), program.Replace("127.0.0.1:2379", feed.Endpoint));
        await using var web = await feed.StartAsync("hello", "--urls http://127.0.0.1:0");
        using var http = new HttpClient { BaseAddress = await UrlOfAsync(web) };
        Assert.Equal("[]", await http.GetStringAsync("/tags/figs"));
        const string Note = """{"id":1,"text":"hello","tags":["figs"]}""";
        (await http.PostAsJsonAsync("/", JsonElement.Parse(Note))).EnsureSuccessStatusCode();
        Assert.Equal($"[{Note}]", await http.GetStringAsync("/tags/figs"));
        Assert.Contains(
            Note,
            await feed.RunAsync($"tools/tkv txn scan --tuples --prefix '(\"table:note\")' --endpoint {feed.Endpoint}")
        );
        Assert.DoesNotMatch("(?i)\"(Akka|RocksDB)", File.ReadAllText(feed.File("hello/obj/project.assets.json")));
    }

    [Theory]
    [InlineData("trimmed", "-p:PublishTrimmed=true -p:PublishSingleFile=true -p:DynamicCodeSupport=false")]
    [InlineData("native", "-p:PublishAot=true")]
    public async Task Client_is_published_without_warnings_and_works_without_dynamic_code(string name, string options)
    {
        await feed.RunAsync(
            $"dotnet new web -o {name} --no-restore && dotnet add {name} package TiKvActors.Client --prerelease"
        );
        File.Copy(
            Path.Combine(Checkout.Root, "tests/Repository.Tests/Examples/PublishedProgram.cs"),
            feed.File($"{name}/PublishedProgram.cs")
        );
        File.WriteAllText(
            feed.File($"{name}/Program.cs"),
            $"await {typeof(Examples.PublishedProgram).FullName}.RunAsync(args[0], args[1]);"
        );
        var log = await feed.RunAsync($"dotnet publish {name} -o {name}/out -p:TrimmerSingleWarn=false {options}");
        Assert.DoesNotMatch(@"warning IL\d+.*", log);
        Assert.Equal(
            """
            dynamic code: False
            options: V1Ttl 00:02:00 7 ca
            unknown setting Tls:key; the settings are CaFile, CertificateFile, KeyFile
            keyspace: Enabled
            raw: Ada Lovelace
            the serializer has no JsonTypeInfo for System.Int64: list the type with [JsonSerializable] on a JsonSerializerContext, and set TikvClientOptions.Serializer = new JsonTikvSerializer(YourContext.Default)
            JSON: {"name":"Pear","cents":40}
            object: Product { Name = Pear, Cents = 40 }
            lock: True
            watch: orders = 1
            cache: 40
            key ring: ada
            health: Healthy
            unreadable: Thursday 2030-01-31
            deleted: 1, left: 0
            table: Offer { Title = Fig, Cents = 90, Day = Friday }
            job: Product { Name = Plum, Cents = 30 }

            """,
            await feed.RunAsync($"{name}/out/{name} {feed.Endpoint} {name}")
        );
    }

    [Fact]
    public async Task Tuple_of_an_unsupported_type_does_not_compile()
    {
        await feed.RunAsync(
            "dotnet new console -o keys && cd keys && dotnet add package TiKvActors.Client --prerelease"
        );
        File.WriteAllText(
            feed.File("keys/Program.cs"),
            "_ = new TiKvActors.Client.TupleKey(1, 'a'); _ = new TiKvActors.Client.TupleKey(1, new Version());"
        );
        var errors = await feed.RunAsync("! dotnet build keys");
        Assert.All(["hold a char", "from 'System.Version'"], text => Assert.Contains(text, errors));
    }

    [Fact]
    public async Task Snapshot_only_entity_saves_after_a_shard_hand_over()
    {
        var akka = typeof(Akka.Cluster.Sharding.ClusterSharding).Assembly.GetName().Version!.ToString(3);
        await feed.RunAsync(
            "dotnet new console -o shards && cd shards && dotnet add package TiKvActors.Akka --prerelease "
                + $"&& dotnet add package Akka.Cluster.Sharding --version {akka}"
        );
        File.Copy(
            Path.Combine(Checkout.Root, "tests/Repository.Tests/Examples/HandOverProgram.cs"),
            feed.File("shards/HandOverProgram.cs")
        );
        File.WriteAllText(
            feed.File("shards/Program.cs"),
            $"Console.WriteLine(await {typeof(Examples.HandOverProgram).FullName}.RunAsync(args[0]));"
        );
        var output = await feed.RunAsync($"dotnet run --project shards {feed.Endpoint}");
        Assert.Contains(Examples.HandOverProgram.Expected, output);
    }

    [Fact]
    public async Task Actor_client_needs_neither_RocksDB_nor_a_cluster()
    {
        await feed.RunAsync(
            "dotnet new console -o actors && cd actors && dotnet add package TiKvActors.Akka --prerelease"
        );
        Assert.DoesNotMatch(
            "(?i)\"(Akka.Cluster|RocksDB)",
            File.ReadAllText(feed.File("actors/obj/project.assets.json"))
        );
    }

    [Fact]
    public async Task Web_sample_starts_with_its_own_node()
    {
        await using var web = await feed.StartAsync(
            feed.CopySample("Conduit"),
            $"{NodeArguments()} --Tikv:DataDirectory=../conduit-data"
        );
        using var http = new HttpClient { BaseAddress = await UrlOfAsync(web) };
        var user = JsonElement.Parse("""{"user": {"username": "ada", "email": "ada@x.org", "password": "secret"}}""");
        Assert.Equal(HttpStatusCode.Created, (await http.PostAsJsonAsync("/api/users", user)).StatusCode);
        Assert.Contains("ada", await http.GetStringAsync("/api/profiles/ada"));
    }

    [Theory]
    [InlineData("Notes")]
    [InlineData("Conduit")]
    public async Task Tests_of_a_sample_pass_in_parallel_and_leave_no_data_behind(string sample)
    {
        feed.CopySample(sample);
        var tests = feed.CopySample($"{sample}.Tests");
        using var temporary = new TemporaryDirectory();
        var log = await feed.RunAsync(
            $"dotnet test {tests} -e TMPDIR='{temporary.Path}' -- xUnit.MaxParallelThreads=2"
        );
        Assert.Contains("Passed!", log);
        Assert.Empty(Directory.GetDirectories(temporary.Path, "tikv-*"));
        Assert.False(Directory.Exists(feed.File($"{sample}/data")));
    }

    [Fact]
    public async Task Session_continues_on_an_instance_with_another_home_and_content_root()
    {
        await feed.RunAsync(
            "dotnet new web -o sessions --no-restore && cd sessions && mkdir a b "
                + "&& dotnet add package Microsoft.Extensions.Caching.Hybrid --version 11.0.1 --no-restore "
                + "&& dotnet add package TiKvActors.Client --prerelease"
        );
        var snippet = Examples.Page.Read("docs/coding/cache.md").Blocks.First().Code.Split("\n\n");
        File.WriteAllText(
            feed.File("sessions/Program.cs"),
            $$"""
            {{snippet[0]}}
            var builder = WebApplication.CreateBuilder(args);
            {{snippet[1].Replace("127.0.0.1:2379", feed.Endpoint)}}
            var app = builder.Build();
            app.UseSession();
            app.Run(async http =>
            {
                var visits = (http.Session.GetInt32("visits") ?? 0) + 1;
                http.Session.SetInt32("visits", visits);
                await http.Session.CommitAsync();
                await http.Response.WriteAsync($"{visits}");
            });
            app.Run("http://127.0.0.1:0");
            """
        );
        await feed.RunAsync("dotnet build sessions -o sessions/out --disable-build-servers");
        await using var first = feed.Start("cd sessions/a && HOME=$PWD exec ../out/sessions");
        await using var second = feed.Start("cd sessions/b && HOME=$PWD exec ../out/sessions");
        using var browser = new HttpClient();
        foreach (var (visit, instance) in new[] { first, second, first, second }.Index())
            Assert.Equal($"{visit + 1}", await browser.GetStringAsync(await UrlOfAsync(instance)));
    }

    [Fact]
    public async Task Bank_sample_loses_no_money()
    {
        await using var bank = await feed.StartAsync(feed.CopySample("Bank"), feed.Endpoint);
        await bank.PrintsAsync("total: 400");
    }

    [Fact]
    public async Task Embedded_sample_runs_a_node_and_its_entities()
    {
        var offset = Ports.FreeOffset();
        await using var sample = await feed.StartAsync(
            feed.CopySample("EmbeddedNode"),
            $"--Tikv:Port={2551 + offset} --Tikv:ClientPortOffset={offset}"
        );
        Assert.True(await sample.ExitAsync() == 0, sample.Output);
        Assert.Contains("ada greets grace, greeting number 1", sample.Output);
    }

    [Fact]
    public async Task Application_gets_the_engine_and_its_packages_but_cannot_compile_against_it()
    {
        await feed.RunAsync(
            "dotnet new console -o engine && cd engine && dotnet add package TiKvActors.Hosting --prerelease"
        );
        File.WriteAllText(
            feed.File("engine/Program.cs"),
            """
            using System.Reflection;

            var ours = Directory.GetFiles(AppContext.BaseDirectory, "TiKvActors.*.dll");
            foreach (var name in ours.SelectMany(file => Assembly.LoadFrom(file).GetReferencedAssemblies()))
                Console.WriteLine(Assembly.Load(name).GetName().Name);
            """
        );
        Assert.Contains("RocksDbSharp", await feed.RunAsync("dotnet run --project engine"));

        File.WriteAllText(feed.File("engine/Program.cs"), "Console.WriteLine(typeof(TiKvActors.Raft.RaftNode));");
        Assert.Contains("error CS0234", await feed.RunAsync("! dotnet build engine"));
    }

    [Fact]
    public async Task Single_file_application_finds_RocksDB_and_waits_for_its_predecessor()
    {
        var project = await feed.NodeProject;
        await feed.RunAsync(
            $"dotnet publish {project} -r {Feed.Runtime} --no-self-contained -o 'single file' "
                + "-p:PublishSingleFile=true -p:IncludeNativeLibrariesForSelfExtract=true"
        );
        var command =
            $"mkdir -p elsewhere && cd elsewhere && DOTNET_BUNDLE_EXTRACT_BASE_DIR={feed.File("extracted")} "
            + $"exec '../single file/{project}' {NodeArguments()}";
        await using var first = feed.Start(command);
        using var http = new HttpClient();
        (await http.PutAsync(new Uri(await UrlOfAsync(first), "/hello/world"), null)).EnsureSuccessStatusCode();
        Assert.Single(Directory.GetFiles(feed.File("extracted"), "librocksdb*", SearchOption.AllDirectories));

        await using var second = feed.Start(command);
        await second.PrintsAsync($"{feed.File("elsewhere/data")} is in use by process {first.Id}");
        Assert.Equal(0, await first.TerminateAsync());

        Assert.Equal("world", await http.GetStringAsync(new Uri(await UrlOfAsync(second), "/hello")));
        Assert.Single(second.Lines, line => line.Contains("TKA167"));
    }

    [Theory]
    [InlineData("linux-x64", "librocksdb.so")]
    [InlineData("linux-arm64", "librocksdb.so")]
    [InlineData("linux-musl-x64", "librocksdb-musl.so")]
    [InlineData("osx-arm64", "librocksdb.dylib")]
    [InlineData("win-x64", "rocksdb.dll")]
    public async Task Application_gets_only_the_build_of_RocksDB_for_its_runtime(string runtime, string library)
    {
        var items = await feed.RunAsync(
            $"dotnet msbuild {await feed.NodeProject} -restore -p:RuntimeIdentifier={runtime} -p:UseAppHost=false "
                + "-p:DisableTransitiveFrameworkReferenceDownloads=true -t:ResolveReferences -getItem:ReferenceCopyLocalPaths"
        );

        var copied = Regex.Matches(items, @"""Identity"": "".*/rocksdb/.*/native/(.*)""");
        Assert.Equal(library, Assert.Single(copied).Groups[1].Value);
    }

    [Fact]
    public async Task Application_with_a_node_gets_no_preview_of_another_package()
    {
        using var assets = JsonDocument.Parse(
            File.ReadAllText(feed.File($"{await feed.NodeProject}/obj/project.assets.json"))
        );

        var packages = assets.RootElement.GetProperty("libraries").EnumerateObject();
        Assert.All(packages, package => Assert.Matches(@"^TiKvActors\.|/[\d.]+$", package.Name));
    }

    [Fact]
    public async Task Dotnet_watch_ignores_the_files_of_a_node_but_not_the_sources_in_Data()
    {
        var project = await feed.NodeProject;
        await feed.RunAsync($"dotnet build {project}");
        await using var watch = feed.Start(
            $"cd {project} && exec dotnet watch --non-interactive --no-launch-profile -- {NodeArguments()}"
        );
        try
        {
            await watch.PrintsAsync("Build succeeded");
            using var http = new HttpClient { BaseAddress = await UrlOfAsync(watch) };
            (await http.PutAsync("/hello/world", null)).EnsureSuccessStatusCode();

            // Changes are reported in order, so those of the node would appear no later than this one.
            File.AppendAllText(feed.File($"{project}/Data/Order.cs"), "// changed");
            await watch.PrintsAsync("Data/Order.cs");

            Assert.DoesNotContain("./data/", watch.Output);
        }
        finally
        {
            // The application is a child process, which would survive the disposal.
            using var process = Process.GetProcessById(watch.Id);
            process.Kill(entireProcessTree: true);
        }
    }

    [Fact]
    public async Task Server_on_a_directory_in_use_says_that_it_waits_and_can_be_stopped()
    {
        await using var server = feed.Start(
            $"exec tools/tkv server --data playground-data/store-1 --port-offset {Ports.FreeOffset()}"
        );

        await server.PrintsAsync(
            $"waiting: data directory {feed.File("playground-data/store-1")} is in use by process"
        );

        Assert.Equal(0, await server.TerminateAsync());
    }

    [Fact]
    public async Task Installed_tool_is_called_tkv_in_its_help() =>
        Assert.Contains("Example: tkv playground", await feed.RunAsync("tools/tkv --help"));

    [Fact]
    public async Task Installed_tool_runs_where_only_a_newer_dotnet_is_installed()
    {
        // This installation has the current runtime under a higher version.
        var version = await feed.RunAsync(
            $$"""
            current=$(realpath '{{RuntimeEnvironment.GetRuntimeDirectory()}}') root=${current%/shared/*}
            for framework in shared/Microsoft.{NETCore,AspNetCore}.App; do
              mkdir -p newer/$framework && cp -r "$root/$framework/${current##*/}" newer/$framework/99.0.0
            done
            sed -i "s/${current##*/}/99.0.0/" newer/shared/*/*/*.runtimeconfig.json
            cp -r "$root/host" newer
            env -i DOTNET_ROOT="$PWD/newer" tools/tkv --version
            """
        );

        Assert.StartsWith(Feed.Version, version);
    }

    [Fact]
    public async Task Program_in_the_archive_stores_a_key_with_its_own_copy_of_dotnet()
    {
        var name = $"tkv-{Feed.Version}-{Feed.Runtime}";
        var offset = Ports.FreeOffset();
        await feed.RunAsync($"tar -xzf packages/{name}.tar.gz && test -f {name}/LICENSE");
        var tkv = $"env -i DOTNET_ROOT=/nowhere {name}/tkv";
        Assert.StartsWith(Feed.Version, await feed.RunAsync($"{tkv} --version"));
        await using var server = feed.Start($"exec {tkv} server --data archive-data --port-offset {offset}");
        await server.PrintsAsync("ready in");
        var endpoint = $"--endpoint 127.0.0.1:{2379 + offset}";
        Assert.Equal(
            "world\n",
            await feed.RunAsync($"{tkv} raw put hello world {endpoint} && {tkv} raw get hello {endpoint}")
        );
        Assert.Contains("includedFrameworks", File.ReadAllText(feed.File($"{name}/tkv.runtimeconfig.json")));
    }

    private static string NodeArguments()
    {
        var offset = Ports.FreeOffset();
        return $"--urls http://127.0.0.1:0 --Tikv:DataDirectory=data --Tikv:Port={2551 + offset} "
            + $"--Tikv:ClientPortOffset={offset}";
    }

    private static async Task<Uri> UrlOfAsync(TestProcess web)
    {
        await web.PrintsAsync("Now listening on");
        return new Uri(Regex.Match(web.Output, @"Now listening on: (\S+)").Groups[1].Value);
    }

    /// <summary>A directory with the packages, the installed tool, and a playground that the tool runs.</summary>
    public sealed class Feed : IAsyncLifetime
    {
        public const string Version = "0.0.0-test";

        private readonly TemporaryDirectory _directory = new();
        private readonly int _portOffset = Ports.FreeOffset();
        private TestProcess? _playground;

        public static string Runtime => RuntimeInformation.RuntimeIdentifier;

        public string Packages => File("packages");

        public string Endpoint => $"127.0.0.1:{2379 + _portOffset}";

        /// <summary>The name of a web project that embeds a node. The first use creates it.</summary>
        public Task<string> NodeProject => field ??= CreateNodeProjectAsync("shop");

        public string File(string name) => _directory.File(name);

        public async ValueTask InitializeAsync()
        {
            // The archives for other systems can't be run here, and each takes a minute.
            var command = $"./tkv pack --output {Packages} --version {Version} --runtimes {Runtime}";
            var cache = Environment.GetEnvironmentVariable("NUGET_PACKAGES")
                ?? Path.Combine(Environment.GetFolderPath(Environment.SpecialFolder.UserProfile), ".nuget", "packages");
            // The build must also find the packages that are in a fallback folder.
            var folders = $"NUGET_PACKAGES=$PWD/artifacts/nuget NUGET_FALLBACK_PACKAGES='{cache}'";
            await Programs.RunAsync(Bash($"{folders} {command}"));
            // This adds to the machine's sources. The packages are unpacked here, so that no later run finds them in
            // the machine's cache.
            System.IO.File.WriteAllText(
                File("nuget.config"),
                $"""
                <configuration>
                  <packageSources><add key="local" value="packages" /></packageSources>
                  <config><add key="globalPackagesFolder" value="cache" /></config>
                  <fallbackPackageFolders><add key="machine" value="{cache}" /></fallbackPackageFolders>
                </configuration>
                """
            );
            await RunAsync($"dotnet tool install TiKvActors.Tool --version {Version} --tool-path tools");
            _playground = Start($"exec tools/tkv playground --data playground-data --port-offset {_portOffset}");
            await _playground.PrintsAsync("ready in");
        }

        public async ValueTask DisposeAsync()
        {
            if (_playground is not null)
                await _playground.DisposeAsync();
            _directory.Dispose();
        }

        /// <returns>The output of the command.</returns>
        public Task<string> RunAsync(string command) => Programs.RunAsync(Bash(command), _directory.Path);

        /// <summary>Builds a project, and starts it.</summary>
        public async Task<TestProcess> StartAsync(string project, string arguments)
        {
            await RunAsync($"dotnet build {project} -o {project}/out --disable-build-servers");
            return Start($"cd {project} && exec out/{project} {arguments}");
        }

        /// <summary>Copies a sample into a project that references packages in place of projects.</summary>
        public string CopySample(string name)
        {
            var from = Path.Combine(Checkout.Root, "samples", name);
            var to = Directory.CreateDirectory(File(name)).FullName;
            foreach (var source in Directory.GetFiles(from, "*.cs"))
                System.IO.File.Copy(source, Path.Combine(to, Path.GetFileName(source)), overwrite: true);
            var project = Regex.Replace(
                System.IO.File.ReadAllText(Path.Combine(from, $"{name}.csproj")),
                @"<ProjectReference Include=""[^""]*/src/[^""]*?([^/]+)\.csproj""",
                $"<PackageReference Include=\"TiKvActors.$1\" VersionOverride=\"{Version}\""
            );
            System.IO.File.WriteAllText(
                Path.Combine(to, $"{name}.csproj"),
                project.Replace(
                    "</Project>",
                    """
                    <PropertyGroup>
                      <TargetFramework>net11.0</TargetFramework><ImplicitUsings>enable</ImplicitUsings><Nullable>enable</Nullable>
                      <RollForward>Major</RollForward>
                    </PropertyGroup></Project>
                    """
                )
            );
            System.IO.File.Copy(
                Path.Combine(Checkout.Root, "Directory.Packages.props"),
                Path.Combine(to, "Directory.Packages.props"),
                overwrite: true
            );
            return name;
        }

        public TestProcess Start(string command) => new(Bash(command), directory: _directory.Path);

        private async Task<string> CreateNodeProjectAsync(string name)
        {
            await RunAsync(
                $"dotnet new web -o {name} --no-restore && cd {name} && mkdir Data "
                    + "&& dotnet add package TiKvActors.Hosting --prerelease"
            );
            System.IO.File.WriteAllText(File($"{name}/Data/Order.cs"), "record Order;");
            System.IO.File.WriteAllText(
                File($"{name}/Program.cs"),
                """
                using TiKvActors.Client;
                using TiKvActors.Hosting;

                var builder = WebApplication.CreateBuilder(args);
                builder.Services.AddTikvNode(builder.Configuration.GetSection("Tikv"));
                var app = builder.Build();
                app.MapPut("/{k}/{v}", (string k, string v, ITikvClient tikv) => tikv.Raw.PutAsync(k, v));
                app.MapGet("/{k}", (string k, ITikvClient tikv) => tikv.Raw.GetStringAsync(k));
                app.Run();
                """
            );
            return name;
        }

        // A build server that outlives the command would keep its output open.
        private static string[] Bash(string command) =>
            ["env", "MSBUILDDISABLENODEREUSE=1", "UseSharedCompilation=false", "bash", "-c", $"exec 2>&1; {command}"];
    }
}

/// <summary>Builds take all cores, so no test with deadlines runs beside them.</summary>
[CollectionDefinition(nameof(PackageTests), DisableParallelization = true)]
public sealed class PackageCollection;
