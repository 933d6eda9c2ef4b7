using TiKvActors.Client.Tables;

namespace TiKvActors.Client.Tests.Tables;

/// <summary>Tests what happens when the entries of an index change, or it is not built.</summary>
public sealed class IndexChangeTests : TableTestBase
{
    private readonly Release _exact = new(user => user.Email);
    private readonly Release _lower = new(Lower);

    [Fact]
    public void Changed_function_is_refused_until_it_is_built() =>
        Time.Run(async () =>
        {
            // No stored record that the check reads shows the difference.
            await PutAsync(
                _exact.Users,
                [new(0, "Ada@x"), .. Enumerable.Range(1, 50).Select(id => new User(id, $"u{id}"))]
            );
            Assert.Contains("BuildAsync", await RefusalOfAsync(() => _lower.ByEmail.GetAsync(Client, "ada@x")));
            await RefusalOfAsync(() => PutAsync(_lower.Users, new User(99, "ada@x")));
            Assert.Contains("made-up record", Assert.Single(await ProblemsAsync()));

            await _lower.ByEmail.BuildAsync(Client);
            Assert.Equal(0, (await _lower.ByEmail.GetAsync(Client, "ada@x"))!.Id);
            var duplicate = await Assert.ThrowsAsync<DuplicateValueException>(() =>
                PutAsync(_lower.Users, new User(99, "ADA@x"))
            );
            Assert.Equal("email", duplicate.Index);
            await RefusalOfAsync(() => PutAsync(_exact.Users, new User(99, "ADA@x")));
            Assert.Equal(1 + 2 * 51, await CountKeysAsync());
        });

    [Fact]
    public void Stored_records_show_a_difference_that_made_up_ones_do_not() =>
        Time.Run(async () =>
        {
            await PutAsync(_exact.Users, new User(1, "root"));
            var special = new Release(Special);
            var client = await ConnectAsync();
            Assert.Contains("of record (1)", await RefusalOfAsync(() => special.ByEmail.GetAsync(client, "admin")));
        });

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Write_that_meets_a_difference_is_refused(bool storesCheck) =>
        Time.Run(async () =>
        {
            Cluster.ChecksConditions = storesCheck;
            await PutAsync(
                _exact.Users,
                [new(0, "root"), new(1, "admin"), .. Enumerable.Range(2, 50).Select(id => new User(id, $"u{id}"))]
            );
            var special = new Release(Special);
            await PutAsync(special.Users, new User(2, "two"));
            // It would delete the entry of the other record.
            Assert.Contains("of record (0)", await RefusalOfAsync(() => PutAsync(special.Users, new User(0, "zero"))));
            await RefusalOfAsync(() => special.ByEmail.GetAsync(Client, "admin"));
            Assert.Equal(1, (await _exact.ByEmail.GetAsync(Client, "admin"))!.Id);
        });

    [Theory]
    [InlineData(0, 1)]
    [InlineData(1, 0)]
    public void Deletion_of_two_records_that_claim_one_entry_is_refused(int first, int second) =>
        Time.Run(async () =>
        {
            await PutAsync(
                _exact.Users,
                [new(0, "root"), new(1, "admin"), .. Enumerable.Range(2, 50).Select(id => new User(id, $"u{id}"))]
            );
            var special = new Release(Special);
            var deletion = () => Client.RunAsync(t => special.Users.BatchDeleteAsync(t, [first, second]));
            Assert.Contains("of record (0)", await RefusalOfAsync(deletion));
        });

    [Fact]
    public void Missing_entry_is_named_among_many_of_its_record() =>
        Time.Run(async () =>
        {
            var users = new TikvTable<User, int>("visitor", user => user.Id);
            users.MultiIndex("visit", user => Enumerable.Range(0, Math.Min(user.Visits, 300)));
            await PutAsync(users, new User(1, "ada", Visits: 300));
            await Client.RunAsync(t => t.DeleteAsync(new TupleKey("table:visitor", "by:visit", 299, new TupleKey(1))));
            Assert.Contains("the value (299)", await RefusalOfAsync(() => PutAsync(users, new User(1, "ada"))));
        });

    [Fact]
    public void Failed_change_changes_nothing_and_its_program_can_delete_the_offender() =>
        Time.Run(async () =>
        {
            await PutAsync(_exact.Users, new(1, "Ada@x"), new(2, "ada@x"));
            await Assert.ThrowsAsync<IndexBuildException>(() => _lower.ByEmail.BuildAsync(Client));
            Assert.Equal(5, await CountKeysAsync());
            Assert.StartsWith("""{"format":1,""", await Client.GetStringAsync(new TupleKey("table:user")));
            await PutAsync(_exact.Users, new User(3, "Bob@x"));

            await Client.RunAsync(t => _lower.Users.DeleteAsync(t, 1));
            Assert.Equal(0, (await _exact.ByEmail.VerifyAsync(Client)).Differences);
            await _lower.ByEmail.VerifyAsync(Client, repair: true);
            Assert.Equal(3, (await _lower.ByEmail.GetAsync(Client, "bob@x"))!.Id);
        });

    [Fact]
    public void Release_with_both_functions_works_throughout() =>
        Time.Run(async () =>
        {
            await PutAsync(_exact.Users, new User(0, "Ada@x"));
            var both = new Release(user => user.Email);
            var newer = both.Users.UniqueIndex("email", Lower).Version(2);
            var client = await ConnectAsync();
            await client.RunAsync(t => both.Users.PutAsync(t, new(1, "Bob@x")));
            await PutAsync(_exact.Users, new User(2, "Eve@x"));
            Assert.Contains("BuildAsync", Assert.Single(await TableHealth.FindProblemsAsync(client, default)));

            var build = newer.BuildAsync(Client);
            for (var id = 3; !build.IsCompleted; id++)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(200), Time);
                await client.RunAsync(t => both.Users.PutAsync(t, new(id, $"User{id}")));
                await Assert.ThrowsAsync<DuplicateValueException>(() =>
                    client.RunAsync(t => both.Users.PutAsync(t, new(-1, "Ada@x")))
                );
                using var snapshot = await client.SnapshotAsync();
                var login = await newer.IsReadyAsync(snapshot)
                    ? newer.GetAsync(snapshot, "ada@x")
                    : both.ByEmail.GetAsync(snapshot, "Ada@x");
                Assert.Equal(0, (await login)!.Id);
            }

            await build;
            await both.ByEmail.BuildAsync(Client);
            Assert.Empty(await TableHealth.FindProblemsAsync(client, default));
            Assert.Contains("too old", await RefusalOfAsync(() => _exact.ByEmail.BuildAsync(Client)));
            _lower.ByEmail.Version(2);
            await Assert.ThrowsAsync<DuplicateValueException>(() => PutAsync(_lower.Users, new User(-1, "BOB@x")));
        });

    [Fact]
    public void Older_release_undoes_a_change_whose_process_has_died() =>
        Time.Run(async () =>
        {
            await PutAsync(_exact.Users, new User(1, "Ada@x"));
            var converted = Converted(back: null);
            using var crash = new CancellationTokenSource(TimeSpan.FromSeconds(5), Time);
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() =>
                converted.Users.MigrateAsync(Client, null, crash.Token)
            );
            Assert.Equal(1, (await _exact.ByEmail.GetAsync(Client, "Ada@x"))!.Id);
            Assert.Contains(
                "undone after 30 s",
                await RefusalOfAsync(() => PutAsync(_exact.Users, new User(2, "Bob@x")))
            );

            await Task.Delay(TableJob.ChangeTimeout, Time);
            await PutAsync(_exact.Users, new User(2, "Bob@x"));
            await converted.Users.MigrateAsync(Client);
            Assert.Equal(2, (await converted.ByEmail.GetAsync(Client, "bob@x"))!.Id);
            Assert.Equal(5, await CountKeysAsync());
        });

    [Fact]
    public void Change_is_undone_even_if_the_end_of_another_has_deleted_its_heartbeat() =>
        Time.Run(async () =>
        {
            await PutAsync(_exact.Users, new User(1, "Ada@x"));
            using var crash = new CancellationTokenSource(TimeSpan.FromSeconds(2), Time);
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() =>
                _lower.ByEmail.BuildAsync(Client, null, crash.Token)
            );
            await Client.RunAsync(t => t.DeleteAsync(_exact.ByEmail.Schema.Table.Keys.Heartbeat));
            await RefusalOfAsync(() => PutAsync(_exact.Users, new User(2, "Bob@x")));

            await Task.Delay(TableJob.ChangeTimeout + DefinitionLease.Term, Time);
            await PutAsync(_exact.Users, new User(2, "Bob@x"));
        });

    [Fact]
    public void Build_that_has_stalled_does_not_replace_a_newer_version() =>
        Time.Run(async () =>
        {
            await PutAsync(new TikvTable<User, int>("user", user => user.Id), new User(1, "Ada@x"));
            var job = new TableJob(Client, "user", progress: null, default);
            var seen = (await job.ReadDefinitionAsync())!.Definition;
            await _lower.ByEmail.Version(2).BuildAsync(Client);

            var older = _exact.ByEmail.Schema;
            await Assert.ThrowsAsync<IndexNotReadyException>(() =>
                new IndexChange(job, older.Table).ReplaceAsync([older], seen, activate: null)
            );
            Assert.Equal(1, (await _lower.ByEmail.GetAsync(Client, "ada@x"))!.Id);
        });

    [Fact]
    public void Deletion_follows_a_reference_that_has_the_stored_name_of_a_dropped_one() =>
        Time.Run(async () =>
        {
            var blog = new Blog();
            await blog.ByAuthor.Pending().BuildAsync(Client);
            await PutAsync(blog.Authors, new Author(1));
            await PutAsync(blog.Posts, new Post(1, Author: 1));
            using var crash = new CancellationTokenSource();
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() =>
                blog.Posts.DropIndexAsync(Client, "author", new Reporter(crash.Cancel), crash.Token)
            );

            // The client sees the last step of the drop in the child, and the new reference in the parent.
            var client = await ConnectAsync();
            var build = blog.ByAuthor.BuildAsync(Client);
            await Task.Delay(DefinitionLease.Term * 0.9, Time);
            await TableCatalog.Of(client).ReadLatestAsync("post", default);
            await Task.Delay(DefinitionLease.Term * 0.2, Time);
            await client.RunAsync(async t =>
            {
                await blog.Authors.DeleteAsync(t, 1);
                await build;
            });
            Assert.Equal(0, await blog.Posts.CountAsync(Client));
        });

    [Fact]
    public void Migration_that_makes_duplicates_is_not_activated() =>
        Time.Run(async () =>
        {
            await PutAsync(_exact.Users, new(1, "Ada@x"), new(2, "ada@x"));
            var converted = Converted(back: email => email);
            await RefusalOfAsync(() => converted.ByEmail.GetAsync(Client, "ada@x"));
            await Assert.ThrowsAsync<IndexBuildException>(() => converted.Users.MigrateAsync(Client));
            await PutAsync(_exact.Users, new User(2, "Ada2@x"));
            Assert.Equal(1, (await _exact.ByEmail.GetAsync(Client, "Ada@x"))!.Id);

            await converted.Users.MigrateAsync(Client);
            Assert.Equal(2, (await converted.ByEmail.GetAsync(Client, "ada2@x"))!.Id);
        });

    [Fact]
    public void Conversion_after_a_rename_is_noticed() =>
        Time.Run(async () =>
        {
            await PutAsync(_exact.Users, new User(1, "plain"));
            var users = new TikvTable<Renamed, int>("user", user => user.Id);
            var byMail = users.UniqueIndex("email", user => user.Mail);
            users
                .Migration(1)
                .Rename("email", "mail")
                .Convert<string, string>("mail", mail => mail.ToLowerInvariant(), mail => mail);
            Assert.Contains("MigrateAsync", await RefusalOfAsync(() => byMail.GetAsync(Client, "plain")));
        });

    [Fact]
    public void Unbuilt_unique_index_refuses_the_writes_that_it_would_govern() =>
        Time.Run(async () =>
        {
            var plain = new TikvTable<User, int>("user", user => user.Id);
            await PutAsync(plain, new(1, "ada"), new(2, "ada"), new(3, "bob"));
            var error = await RefusalOfAsync(() => PutAsync(_exact.Users, new User(4, "eve")));
            Assert.Matches("BuildAsync.*Pending", error);
            await RefusalOfAsync(() => PutAsync(_exact.Users, new User(3, "ada")));
            await PutAsync(_exact.Users, new User(3, "bob", Visits: 1));
            var pending = new Release(user => user.Email);
            pending.ByEmail.Pending();
            await PutAsync(pending.Users, new User(4, "eve"));

            await Assert.ThrowsAsync<IndexBuildException>(() => _exact.ByEmail.BuildAsync(Client));
            await RefusalOfAsync(() => PutAsync(_exact.Users, new User(5, "kim")));
            await PutAsync(_exact.Users, new User(1, "ada2"));
            await _exact.ByEmail.BuildAsync(Client);
            Assert.Equal(2, (await _exact.ByEmail.GetAsync(Client, "ada"))!.Id);
        });

    [Fact]
    public void Unbuilt_reference_refuses_new_children_and_deletions_of_parents() =>
        Time.Run(async () =>
        {
            var old = new OldBlog();
            await PutAsync(old.Authors, new Author(1));
            await PutAsync(old.Posts, new Post(1, Author: 1));
            var blog = new Blog();
            await RefusalOfAsync(() => PutAsync(blog.Posts, new Post(2, Author: 7)));
            await RefusalOfAsync(() => Client.RunAsync(t => blog.Authors.DeleteAsync(t, 1)));
            await blog.ByAuthor.BuildAsync(Client);
            await Client.RunAsync(t => blog.Authors.DeleteAsync(t, 1));
            Assert.Equal(0, await blog.Posts.CountAsync(Client));
        });

    [Fact]
    public void Dropped_index_may_be_declared_until_a_release_without_it_writes() =>
        Time.Run(async () =>
        {
            await PutAsync(_exact.Users, new User(1, "ada"));
            await _exact.Users.DropIndexAsync(Client, "email");
            await PutAsync(new Release(user => user.Email).Users, new User(2, "ada"));
            await PutAsync(new TikvTable<User, int>("user", user => user.Id), new User(3, "bob"));
            await Task.Delay(DefinitionLease.Term, Time);
            await RefusalOfAsync(() => PutAsync(new Release(user => user.Email).Users, new User(4, "ada")));
            Assert.Equal(4, await Client.CountAsync(KeyRange.All));
        });

    [Fact]
    public void Build_resumes_after_a_crash_but_not_with_a_corrected_function() =>
        Time.Run(async () =>
        {
            var plain = new TikvTable<User, int>("user", user => user.Id);
            await PutAsync(plain, [.. Enumerable.Range(0, 600).Select(id => new User(id, $"u{id % 599}"))]);
            using var crash = new CancellationTokenSource();
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() =>
                _exact.ByEmail.BuildAsync(Client, new Reporter(crash.Cancel), crash.Token)
            );
            var failure = await Assert.ThrowsAsync<IndexBuildException>(() => _exact.ByEmail.BuildAsync(Client));
            Assert.Equal(600 - 512, failure.Report.Records);

            var corrected = new Release(user => user.Id == 0 ? "first" : user.Email);
            await corrected.ByEmail.BuildAsync(Client);
            Assert.Equal(0, (await corrected.ByEmail.VerifyAsync(Client)).Differences);
        });

    [Fact]
    public void Build_refuses_a_function_with_two_results() =>
        Time.Run(async () =>
        {
            await PutAsync(_exact.Users, new User(1, "ada"));
            var random = new Release(_ => $"{Guid.NewGuid()}");
            await Assert.ThrowsAsync<InvalidOperationException>(() => random.ByEmail.BuildAsync(Client));
            await PutAsync(_exact.Users, new User(2, "bob"));
        });

    [Fact]
    public void Repair_restores_an_entry_that_was_deleted_directly() =>
        Time.Run(async () =>
        {
            await PutAsync(_exact.Users, new User(1, "ada"));
            await Client.RunAsync(t => t.DeleteAsync(new TupleKey("table:user", "by:email", "ada")));
            Assert.Contains(
                "VerifyAsync with repair",
                await RefusalOfAsync(() => PutAsync(_exact.Users, new User(1, "eve")))
            );
            Assert.Equal(1, (await _exact.ByEmail.VerifyAsync(Client, repair: true)).MissingEntries);
            await PutAsync(_exact.Users, new User(1, "eve"));
        });

    [Fact]
    public void Table_that_a_new_release_creates_works_for_the_old_one() =>
        Time.Run(async () =>
        {
            var users = new TikvTable<Renamed, int>("user", user => user.Id);
            var byMail = users.UniqueIndex("email", user => user.Mail);
            users.Index("length", user => user.Mail.Length).Pending();
            users.Migration(1).Rename("email", "mail").Remove("visits");
            await PutAsync(users, new Renamed(1, "ada"));
            await PutAsync(_exact.Users, new User(2, "bob", Visits: 3));
            Assert.Equal(new(1, "ada"), await _exact.ByEmail.GetAsync(Client, "ada"));
            await users.MigrateAsync(Client);
            Assert.Equal(new(2, "bob"), await byMail.GetAsync(Client, "bob"));
        });

    [Fact]
    public void Failed_build_of_a_new_index_gives_way_to_the_older_release() =>
        Time.Run(async () =>
        {
            var plain = new TikvTable<User, int>("user", user => user.Id);
            await PutAsync(plain, new(1, "ada"), new(2, "ada"));
            await Assert.ThrowsAsync<IndexBuildException>(() => _exact.ByEmail.BuildAsync(Client));
            await PutAsync(plain, new User(2, "bob"));
            await RefusalOfAsync(() => PutAsync(_exact.Users, new User(3, "ada")));
            await _exact.ByEmail.BuildAsync(Client);
            Assert.Equal(0, (await _exact.ByEmail.VerifyAsync(Client)).Differences);
        });

    [Fact]
    public void Record_that_stops_a_migration_can_be_deleted_by_its_program() =>
        Time.Run(async () =>
        {
            await PutAsync(_exact.Users, new(1, "ada@x"), new(2, "bob"));
            var checking = new Release(user => user.Email);
            checking
                .Users.Migration(1)
                .Convert<string, string>("email", email => email[..email.IndexOf('@')] + email[email.IndexOf('@')..]);
            await Assert.ThrowsAsync<UnreadableValueException>(() => checking.Users.MigrateAsync(Client));
            await Client.RunAsync(t => checking.Users.DeleteAsync(t, 2));
            Assert.Equal(3, await CountKeysAsync());
            await checking.Users.MigrateAsync(Client);
        });

    /// <summary>The second function reads local times as a machine does that is one hour further east.</summary>
    [Theory]
    [InlineData(DateTimeKind.Local)]
    [InlineData(DateTimeKind.Utc)]
    public void Another_time_zone_is_refused_only_if_the_table_has_local_times(DateTimeKind kind) =>
        Time.Run(async () =>
        {
            var here = new TikvTable<Visit, int>("visit", visit => visit.Id);
            here.Index("day", visit => DateOnly.FromDateTime(visit.At));
            await PutAsync(here, new Visit(1, new DateTime(2020, 1, 1, 12, 0, 0, kind), DateTimeOffset.UnixEpoch));
            var east = new TikvTable<Visit, int>("visit", visit => visit.Id).Index("day", visit =>
                DateOnly.FromDateTime(visit.At.AddHours(visit.At.Kind == DateTimeKind.Local ? 1 : 0))
            );
            var client = await ConnectAsync();
            if (kind == DateTimeKind.Local)
                Assert.Contains("time zone", await RefusalOfAsync(() => east.CountAsync(client)));
            else
                Assert.Equal(1, await east.CountAsync(client));
        });

    private static string Lower(User user) => user.Email.ToLowerInvariant();

    private static string Special(User user) => user.Email == "root" ? "admin" : user.Email;

    private static Release Converted(Func<string, string>? back)
    {
        var release = new Release(user => user.Email);
        release.Users.Migration(1).Convert<string, string>("email", email => email.ToLowerInvariant(), back);
        return release;
    }

    private Task<List<string>> ProblemsAsync() => TableHealth.FindProblemsAsync(Client, default);

    private sealed record User(int Id, string Email, int Visits = 0);

    private sealed record Visit(int Id, DateTime At, DateTimeOffset Logged);

    private sealed record Renamed(int Id, string Mail);

    private sealed class Release
    {
        public Release(Func<User, string> email) => ByEmail = Users.UniqueIndex("email", email);

        public TikvTable<User, int> Users { get; } = new("user", user => user.Id);

        public TikvUniqueIndex<User, string> ByEmail { get; }
    }
}
