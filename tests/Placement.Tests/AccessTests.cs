using TiKvActors.Protocol;
using Privilege = TiKvActors.Protocol.Grant.Types.Privilege;

namespace TiKvActors.Placement.Tests;

public sealed class AccessTests
{
    private readonly JournaledPd _pd = new();

    private AccessPolicy Policy => _pd.Ask<GetAccessResponse>(new GetAccessRequest()).Policy;

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Next_incarnation_has_the_policy(bool fromSnapshot)
    {
        Assert.Null(Change(new() { Grant = GrantOf("ada", Privilege.Admin) }));
        Assert.Null(Change(new() { Enable = true, RequestedBy = "ada" }));
        var before = Policy;

        _pd.Restart(fromSnapshot);

        Assert.Equal(before, Policy);
        Assert.Null(_pd.Ask<GetAccessResponse>(new GetAccessRequest { KnownVersion = before.Version }).Policy);
    }

    [Theory]
    [InlineData("", Privilege.Admin, "", "name")]
    [InlineData("a/b", Privilege.Admin, "", "slashes")]
    [InlineData("ada", Privilege.Admin, "DEFAULT", "take no keyspace")]
    [InlineData("ada", Privilege.Write, "", "needs a keyspace")]
    [InlineData("ada", Privilege.Read, ".none", "need the grant admin")]
    [InlineData("ada", Privilege.Read, "absent", "no keyspace named absent")]
    [InlineData("ada", Privilege.Unknown, "", "the grants are")]
    internal void Invalid_grant_is_refused(string user, Privilege privilege, string keyspace, string reason) =>
        Assert.Contains(reason, Change(new() { Grant = GrantOf(user, privilege, keyspace) }));

    [Fact]
    public void Revocation_of_a_grant_that_the_user_lacks_names_those_that_stay()
    {
        Change(new() { Grant = GrantOf("ada", Privilege.Write, "DEFAULT") });
        Assert.Contains("but write on DEFAULT", Change(new() { Revoke = GrantOf("ada", Privilege.Read, "DEFAULT") }));
    }

    [Fact]
    public void Change_of_one_limit_leaves_the_other()
    {
        Change(
            new()
            {
                Limit = new()
                {
                    Keyspace = "DEFAULT",
                    RequestsPerSecond = 5,
                    MaxBytes = 1 << 20,
                },
            }
        );
        Change(
            new()
            {
                Limit = new() { Keyspace = "DEFAULT", RequestsPerSecond = 0 },
            }
        );
        Assert.Equal([new KeyspaceLimit { Keyspace = "DEFAULT", MaxBytes = 1 << 20 }], Policy.Limits);

        Change(
            new()
            {
                Limit = new() { Keyspace = "DEFAULT", MaxBytes = 0 },
            }
        );
        Assert.Empty(Policy.Limits);
    }

    [Fact]
    public void PD_takes_back_only_a_newer_policy_of_its_own_cluster()
    {
        Change(new() { Grant = GrantOf("ada", Privilege.Admin) });
        var known = Policy;
        var newer = new AccessPolicy(known) { Version = known.Version + 1, IsEnabled = true };

        foreach (
            var other in new AccessPolicy[]
            {
                new(newer) { ClusterId = 7 },
                new(newer) { Version = known.Version },
            }
        )
            _pd.Ask<GetAccessResponse>(new RestoreAccessRequest { Policy = other });
        Assert.Equal(known, Policy);

        _pd.Ask<GetAccessResponse>(new RestoreAccessRequest { Policy = newer });
        Assert.Equal(newer, Policy);
    }

    [Fact]
    public void Restore_of_grants_is_atomic_and_repeatable_and_replaces_none()
    {
        var saved = new AccessPolicy { IsEnabled = true, Grants = { GrantOf("ada", Privilege.Admin) } };
        var invalid = new AccessPolicy(saved) { Grants = { GrantOf("eve", Privilege.Read, "absent") } };
        Assert.Contains("no keyspace", Change(new() { Restore = invalid }));
        Assert.Empty(Policy.Grants);

        Assert.Null(Change(new() { Restore = saved, RequestedBy = "bob" }));
        Assert.Null(Change(new() { Restore = saved, RequestedBy = "bob" }));
        Assert.Contains("has other grants", Change(new() { Restore = saved, RequestedBy = "ada" }));

        Assert.Equal([GrantOf("ada", Privilege.Admin), GrantOf("bob", Privilege.Admin)], Policy.Grants);
        Assert.True(Policy.IsEnabled);
    }

    [Theory]
    [InlineData(ImportState.Writing, ImportState.Committed, 1)]
    [InlineData(ImportState.Aborted, ImportState.Aborted, 0)]
    internal void Grants_of_a_restore_come_only_with_the_commit_of_its_import(
        ImportState before,
        ImportState after,
        int grants
    )
    {
        var saved = new AccessPolicy { IsEnabled = true, Grants = { GrantOf("ada", Privilege.Admin) } };
        var import = new Import { Id = 1, Ranges = { new ImportRange { Kind = KeyKind.Raw } } };
        _pd.Ask<ImportResponse>(new BeginImportRequest { Import = import });
        _pd.Ask<ImportResponse>(new AdvanceImportRequest { Id = 1, State = before });
        Assert.Null(Change(new() { Restore = saved, CheckOnly = true }));

        Change(new() { Restore = saved, CommitsImport = 1 });

        var abort = _pd.Ask<ImportResponse>(new AdvanceImportRequest { Id = 1, State = ImportState.Aborted });
        Assert.Equal((after, grants), (abort.Import.State, Policy.Grants.Count));
    }

    [Fact]
    public void Restore_of_grants_never_turns_access_control_off()
    {
        Change(new() { Grant = GrantOf("bob", Privilege.Admin) });
        Change(new() { Enable = true });

        Assert.Null(
            Change(
                new()
                {
                    Restore = new() { Grants = { GrantOf("ada", Privilege.Monitor) } },
                    RequestedBy = "bob",
                }
            )
        );

        Assert.Equal((true, 2), (Policy.IsEnabled, Policy.Grants.Count));
    }

    private static Grant GrantOf(string user, Privilege privilege, string keyspace = "") =>
        new()
        {
            User = user,
            Privilege = privilege,
            Keyspace = keyspace,
        };

    private string? Change(ChangeAccessRequest request) => _pd.Ask<ChangeAccessResponse>(request).Header.Error?.Message;
}
