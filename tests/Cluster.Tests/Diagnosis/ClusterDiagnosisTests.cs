using TiKvActors.Cluster.Diagnosis;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using Severity = TiKvActors.Protocol.Finding.Types.Severity;

namespace TiKvActors.Cluster.Tests.Diagnosis;

/// <summary>Tests the findings for a cluster of four stores. The first three nodes can run PD.</summary>
public class ClusterDiagnosisTests
{
    private readonly ClusterReport _report = new()
    {
        Cluster = new ClusterStateResponse
        {
            Members = { Enumerable.Range(1, 4).Select(n => new ClusterMember { Address = $"n{n}" }) },
        },
        Nodes = { Enumerable.Range(1, 4).Select(Node) },
        Stores =
        {
            Enumerable
                .Range(1, 4)
                .Select(n => new StoreStatus
                {
                    Store = new Store { Id = (ulong)n, Address = $"n{n}" },
                }),
        },
        Replication = new Replication { Replicas = 3, Regions = 30 },
        Regions = new CheckRegionsResponse { Regions = 30, CoversAllKeys = true },
        Meta = new MetaMembersResponse(),
    };

    private ClusterLayout _layout;

    public ClusterDiagnosisTests() =>
        _layout = new(
            [.. _report.Stores.Select(s => s.Store)],
            ["n1", "n2", "n3"],
            [Voters(20, 1, 2, 3), Voters(10, 2, 3, 4)]
        );

    [Fact]
    public void Splits_moves_and_empty_regions_are_no_findings()
    {
        foreach (var problem in new[] { RegionProblem.LearnerPeer, RegionProblem.ExtraPeer, RegionProblem.PendingPeer })
            Has(problem, regions: 2, withoutOperator: 0);
        Has(RegionProblem.EmptyRegion, regions: 30, withoutOperator: 28);
        Assert.Empty(Diagnose());
        Assert.Equal(["settings"], _report.SkippedChecks);
    }

    [Theory]
    [InlineData(true, "Node n2 (store 2) is degraded: disk reads took up to 2.2 s.")]
    [InlineData(false, "Node n2 (store 2) is slow: disk reads took up to 2.2 s.")]
    public void Slow_node_is_named_with_its_cause(bool isDegraded, string expected)
    {
        _report.Nodes[1].Slowdown = new Slowdown
        {
            Cause = HealthCause.DiskReads,
            DelayMillis = 2210,
            IsDegraded = isDegraded,
        };
        Assert.Equal(expected, Single(Severity.Warning, "disks").Problem);
    }

    [Theory]
    [InlineData(true, 600, "PD and 30 regions")]
    [InlineData(false, 600, "")]
    [InlineData(false, 30_000, "PD and 30 regions")]
    public void Nodes_that_are_degraded_or_hang_do_not_count_for_a_majority(bool isDegraded, uint millis, string stops)
    {
        foreach (var node in _report.Nodes.Take(2))
            node.Slowdown = new Slowdown
            {
                Cause = HealthCause.DiskReads,
                DelayMillis = millis,
                IsDegraded = isDegraded,
            };
        Diagnose();
        Assert.Equal(stops, _report.Survival[0].Stops);
    }

    [Fact]
    public void Lagging_replica_does_not_count_for_a_majority()
    {
        LagOnStore3(regions: 1);
        Diagnose();
        Assert.Equal("could stop 1 region, until lagging replicas have caught up", _report.Survival[0].Outcome);
        Assert.Equal("could stop PD and 30 regions", _report.Survival[1].Outcome);
    }

    [Fact]
    public void Lagging_replica_on_a_full_disk_is_not_expected_to_catch_up()
    {
        LagOnStore3(regions: 30);
        _report.Nodes[2].Resources.AvailableBytes = 0;
        Diagnose();
        Assert.Equal("could stop 30 regions", _report.Survival[0].Outcome);
    }

    [Fact]
    public void Region_has_stopped_if_it_has_lost_one_voter_and_another_lags()
    {
        LagOnStore3(regions: 1);
        Kill(1);
        Assert.Equal(
            "Node n1 (store 1) does not respond, so 1 region has no majority until a lagging replica has caught up.",
            Single(Severity.Critical, "nodes").Problem
        );
    }

    [Theory]
    [InlineData(100, "")]
    [InlineData(101, "PD")]
    public void Lagging_member_does_not_count_for_the_majority_of_PD(ulong behind, string stops)
    {
        _report.Meta.Members.Add(
            new MetaMembersResponse.Types.Member
            {
                Address = "n1",
                Role = MetaMembersResponse.Types.Role.Voter,
                Responds = true,
                Behind = behind,
            }
        );
        Diagnose();
        Assert.Equal(stops, _report.Survival[0].Stops);
    }

    [Theory]
    [InlineData(1, "20 regions")]
    [InlineData(4, "")]
    public void Full_disk_does_not_count_for_regions_that_still_accept_data(int fullNodes, string stops)
    {
        foreach (var node in _report.Nodes.Take(fullNodes))
            node.Resources.AvailableBytes = 0;
        Diagnose();
        Assert.Equal(stops, _report.Survival[0].Stops);
    }

    [Fact]
    public void Failed_link_is_named_once_although_both_ends_report_it()
    {
        _report.Nodes[0].FailedLinks.Add("n3");
        _report.Nodes[2].FailedLinks.Add("n1");
        Assert.Equal(
            "The network has failed between n1 and n3, although these nodes are running.",
            Single(Severity.Warning, "nodes").Problem
        );
    }

    [Fact]
    public void Node_behind_a_failed_link_is_not_reported_as_stopped()
    {
        _report.Nodes[0].FailedLinks.Add("n3");
        _report.Nodes[2].Error = "no response";
        Assert.StartsWith("The network", Single(Severity.Warning, "nodes").Problem, StringComparison.Ordinal);
    }

    [Fact]
    public void Closed_store_counts_as_lost_before_PD_misses_its_heartbeats()
    {
        _report.Nodes[1].IsClosed = true;
        _report.Nodes[1].MemberId = 0;
        _report.Nodes[1].Problems.Add("the disk may hang");
        var finding = Single(Severity.Warning, "nodes");
        Assert.Equal(
            "Node n2 (store 2) has closed its store, so one more failure could stop PD and 30 regions.",
            finding.Problem
        );
        Assert.StartsWith("The disk may hang.", finding.Remedy, StringComparison.Ordinal);
    }

    [Fact]
    public void Report_says_what_the_loss_of_nodes_and_of_each_site_would_stop()
    {
        foreach (var (node, site) in _report.Nodes.Zip("abcc"))
            node.Site = $"{site}";
        Diagnose();
        Assert.Equal(
            ["any one node: ", "any two nodes: PD and 30 regions", "site a: ", "site b: ", "site c: 10 regions"],
            _report.Survival.Select(s => $"{s.Failure}: {s.Stops}")
        );
    }

    [Fact]
    public void PD_has_no_majority_if_most_of_its_nodes_answer_with_empty_directories()
    {
        LosePd();
        _report.Meta = null;
        _report.Nodes[0].MemberId = 0;
        _report.Nodes[1].MemberId = 0;

        Assert.Contains("recover PD", Single(Severity.Critical, "pd").Remedy);
    }

    [Fact]
    public void Node_with_another_directory_does_not_count_for_the_store_and_member_that_had_its_address()
    {
        _report.Meta.Members.Add(
            new MetaMembersResponse.Types.Member
            {
                Id = 1,
                Address = "n1",
                Role = MetaMembersResponse.Types.Role.Voter,
            }
        );
        _report.Nodes[0].StoreId = 9;
        _report.Nodes[0].MemberId = 0;

        Assert.Contains(Diagnose(), finding => finding.Problem.Contains("does not run member 1"));
        Assert.Equal("PD and 20 regions", _report.Survival[0].Stops);
    }

    [Fact]
    public void Backup_schedule_has_one_finding_for_its_worst_problem()
    {
        var status = new BackupScheduleStatus
        {
            Record = new BackupScheduleRecord { Spec = new BackupScheduleSpec { Name = "daily" } },
        };
        _report.BackupSchedules = new ListBackupSchedulesResponse { Schedules = { status } };
        Assert.Empty(Diagnose());
        status.IsOverdue = true;
        Assert.Equal(
            "Backup schedule daily is overdue: it has no good backup.",
            Single(Severity.Warning, "backups").Problem
        );
        status.Record.Failures = 2;
        status.Record.LastError = "disk full";
        Assert.StartsWith("Disk full. PD keeps trying.", Single(Severity.Warning, "backups").Remedy);
        status.Record.IsPaused = true;
        Single(Severity.Note, "backups");
    }

    [Fact]
    public void Backup_schedule_whose_days_have_two_meanings_is_a_warning()
    {
        var spec = new BackupScheduleSpec { Name = "monthly", Cron = "0 3 * * 1#1" };
        var status = new BackupScheduleStatus { Record = new BackupScheduleRecord { Spec = spec } };
        _report.BackupSchedules = new ListBackupSchedulesResponse { Schedules = { status } };
        Assert.Empty(Diagnose());
        spec.Cron = "0 3 1 * 1";
        Assert.Contains("1#1", Single(Severity.Warning, "backups").Remedy);
    }

    [Fact]
    public void Running_log_is_a_warning_if_its_location_is_not_shared_or_its_end_cannot_be_restored()
    {
        var location = new BackupLocationStatus { Location = "/backups" };
        var record = new LogBackupRecord
        {
            Spec = new LogBackupSpec { Name = "log", Location = location.Location },
            Progress = new LogBackupProgress { RestorableFrom = 1, Checkpoint = 2 },
        };
        var task = new LogBackupStatus { Record = record, State = LogBackupStatus.Types.State.Running };
        _report.BackupSchedules = new ListBackupSchedulesResponse { Locations = { location } };
        _report.LogBackups = new ListLogBackupsResponse { LogBackups = { task } };
        Assert.Empty(Diagnose());
        location.Unshared = "n2 lacks it";
        Assert.Contains("n2 lacks it", Single(Severity.Warning, "backups").Remedy);
        location.Unshared = "";
        location.Unrestorable["log"] = "a file is missing";
        Assert.Contains("can't be restored", Single(Severity.Warning, "backups").Problem);
    }

    [Fact]
    public void Import_without_progress_for_five_minutes_is_a_warning()
    {
        _report.Imports = new ListImportsResponse { NowMillis = 299_000, Imports = { new Import { Id = 7 } } };
        Assert.Contains("closed to clients", Single(Severity.Note, "backups").Problem);
        _report.Imports.NowMillis = 300_000;
        Assert.Contains("tkv ctl import abort 7", Single(Severity.Warning, "backups").Remedy);
    }

    [Fact]
    public void Lost_node_is_one_warning_that_says_what_one_more_failure_would_break()
    {
        Kill(1);
        _report.Stores[0].Condition = StoreCondition.Disconnected;
        Has(RegionProblem.DownPeer, 20, 20);
        Has(RegionProblem.PendingPeer, 20, 20);
        var finding = Single(Severity.Warning, "nodes");
        Assert.Equal(
            "Node n1 (store 1) does not respond, so one more failure could stop PD and 20 regions.",
            finding.Problem
        );
        Assert.Equal(["regions", "redundancy"], finding.RelatedChecks);
    }

    [Fact]
    public void Lost_store_whose_replicas_were_restored_endangers_nothing()
    {
        Kill(4);
        _layout = _layout with { VoterSets = [Voters(30, 1, 2, 3)] };
        var finding = Single(Severity.Warning, "nodes");
        Assert.Equal("Node n4 (store 4) does not respond.", finding.Problem);
        Assert.Empty(finding.RelatedChecks);
    }

    [Fact]
    public void Only_regions_with_two_voters_on_lost_stores_have_no_majority()
    {
        Kill(3, 4);
        Has(RegionProblem.NoLeader, 10, 10);
        var finding = Single(Severity.Critical, "nodes");
        Assert.Equal(
            "Nodes n3 (store 3) and n4 (store 4) do not respond, so 10 regions have no majority.",
            finding.Problem
        );
        Assert.Contains("#recover-regions-that-lost-their-majority", finding.Remedy, StringComparison.Ordinal);
    }

    [Fact]
    public void Checks_of_all_nodes_are_incomplete_while_a_node_does_not_respond()
    {
        Kill(4);
        Diagnose();
        Assert.Equal(
            ["clocks", "descriptors", "disks", "memory", "settings", "versions"],
            _report.SkippedChecks.Order()
        );
    }

    [Fact]
    public void Lost_majority_of_PD_is_one_finding_with_the_regions_that_were_last_known()
    {
        Kill(1, 2);
        LosePd();
        _report.Meta = null;
        _report.Nodes[2].Problems.Add("the node is not a member of the cluster: no majority");
        var finding = Single(Severity.Critical, "nodes");
        Assert.EndsWith(
            "so PD has no majority and 20 regions have no majority.",
            finding.Problem,
            StringComparison.Ordinal
        );
        Assert.Contains("regions", _report.SkippedChecks);
    }

    [Fact]
    public void PD_that_is_unavailable_although_its_nodes_answer_is_critical()
    {
        LosePd();
        Assert.Contains("(it did not respond)", Single(Severity.Critical, "pd").Problem, StringComparison.Ordinal);
    }

    [Fact]
    public void Store_without_heartbeats_is_reported_with_the_problem_of_its_node()
    {
        _report.Stores[3].Condition = StoreCondition.Disconnected;
        _report.Nodes[3].Problems.Add("the disk has failed");
        var finding = Single(Severity.Warning, "nodes");
        Assert.Equal(
            "PD gets no heartbeats from node n4 (store 4), so one more failure could stop 10 regions.",
            finding.Problem
        );
        Assert.StartsWith("The disk has failed. Read", finding.Remedy, StringComparison.Ordinal);
        Assert.True(finding.HasQuote);
    }

    [Fact]
    public void Destroyed_store_counts_as_lost_although_a_new_one_answers_at_its_address()
    {
        _layout = _layout with
        {
            Stores =
            [
                .. _layout.Stores,
                new Store
                {
                    Id = 9,
                    Address = "n4",
                    PhysicallyDestroyed = true,
                },
            ],
        };
        _layout = _layout with { VoterSets = [Voters(7, 1, 2, 9)] };
        Assert.Contains(
            "could stop 7 regions",
            Single(Severity.Warning, "redundancy").Problem,
            StringComparison.Ordinal
        );
    }

    [Theory]
    [InlineData(1, 2, Severity.Note)]
    [InlineData(1, 4, Severity.Warning)]
    [InlineData(2, 3, Severity.Warning)]
    internal void PD_with_too_few_nodes_is_a_warning_if_the_cluster_has_enough(
        int pdNodes,
        int stores,
        Severity severity
    )
    {
        _layout = _layout with { PdNodes = [.. _layout.PdNodes.Take(pdNodes)] };
        _report.Replication.Warnings.Add(
            "PD's state is stored on a single node, n1: if that node is lost, the cluster is lost"
        );
        while (_report.Stores.Count > stores)
            _report.Stores.RemoveAt(stores);
        Assert.StartsWith(
            $"PD has only {pdNodes} node",
            Single(severity, "redundancy").Problem,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void Regions_with_fewer_voters_than_max_replicas_are_a_warning()
    {
        _layout = _layout with { VoterSets = [Voters(20, 1, 2, 3), Voters(10, 4)] };
        Assert.StartsWith("10 regions have fewer than 3 voters", Single(Severity.Warning, "redundancy").Problem);
    }

    [Fact]
    public void Site_that_only_PD_depends_on_is_a_warning()
    {
        foreach (var (node, site) in _report.Nodes.Zip("aabc"))
            node.Site = $"{site}";
        Assert.Empty(Diagnose());
        _layout = _layout with { VoterSets = [Voters(30, 2, 3, 4)] };
        Assert.StartsWith("The loss of site a would stop PD", Single(Severity.Warning, "redundancy").Problem);
    }

    [Theory]
    [InlineData(1, Severity.Note)]
    [InlineData(4, Severity.Warning)]
    internal void Single_replica_is_a_warning_only_if_there_are_stores_for_more(int stores, Severity severity)
    {
        _report.Replication.Replicas = 1;
        while (_report.Stores.Count > stores)
            _report.Stores.RemoveAt(stores);
        Single(severity, "redundancy");
    }

    [Fact]
    public void Missing_replicas_are_one_warning_with_what_PD_waits_for()
    {
        _report.Replication.Incomplete = 3;
        _report.Replication.WaitsFor = "no store has room";
        _report.Replication.Warnings.Add("3 of 30 regions have fewer replicas than they should: no store has room");
        Has(RegionProblem.MissingPeer, 3, 3);
        Assert.StartsWith(
            "No store has room.",
            Single(Severity.Warning, "redundancy").Remedy,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void Empty_store_that_is_being_removed_is_reported_with_what_it_waits_for()
    {
        _report.Stores[0].Condition = StoreCondition.Removing;
        _report.Stores[0].WaitsFor = "its node is member 1 of the meta group";
        var finding = Single(Severity.Note, "regions");
        Assert.Contains("has no regions left", finding.Problem, StringComparison.Ordinal);
        Assert.StartsWith("Its node is member 1", finding.Remedy, StringComparison.Ordinal);
    }

    [Fact]
    public void Nodes_without_serverAuth_are_named()
    {
        _report.Limits = new() { Policy = new(), AwaitedNodes = { "a:1", "b:1" } };
        Assert.Contains(
            "serverAuth on a:1 and b:1",
            Single(Severity.Warning, "nodes").Problem,
            StringComparison.Ordinal
        );
    }

    [Theory]
    [InlineData("1.0.0-rc.1", true, true)]
    [InlineData("1.0.0-rc.1+a0eda00e", true, true)]
    [InlineData("1.0.0-rc.1", false, false)]
    [InlineData("1.0.0-rc.10", true, false)]
    public void Release_that_undoes_access_control_is_named(string release, bool isEnabled, bool isNamed)
    {
        _report.Limits = new() { Policy = new() { IsEnabled = isEnabled } };
        _report.Nodes[1].Version = release;

        var finding = Diagnose().SingleOrDefault(f => f.Problem.Contains("administrator on node n2"));

        Assert.Equal(isNamed ? Severity.Warning : null, finding?.Severity);
    }

    [Fact]
    public void Other_warning_of_PD_is_passed_on()
    {
        _report.Replication.Warnings.Add("something new");
        Assert.Equal("Something new.", Single(Severity.Warning, "pd").Remedy);
    }

    [Theory]
    [InlineData(RegionProblem.NoLeader, Severity.Critical)]
    [InlineData(RegionProblem.InconsistentPeer, Severity.Critical)]
    [InlineData(RegionProblem.DamagedPeer, Severity.Warning)]
    [InlineData(RegionProblem.MisplacedPeer, Severity.Warning)]
    [InlineData(RegionProblem.PendingPeer, Severity.Note)]
    [InlineData(RegionProblem.LearnerPeer, Severity.Note)]
    internal void Problem_of_a_region_is_found(RegionProblem problem, Severity severity)
    {
        Has(problem, 1, 1);
        Assert.StartsWith("1 region has ", Single(severity, "regions").Problem, StringComparison.Ordinal);
    }

    [Fact]
    public void Leaders_get_time_to_report_to_a_new_PD()
    {
        Has(RegionProblem.NoLeader, 30, 30);
        _report.Regions.AwaitsLeaders = true;
        Assert.Empty(Diagnose());
    }

    [Fact]
    public void Nodes_that_are_short_of_space_share_a_finding_and_a_large_disk_is_not_short()
    {
        _report.Nodes[0].Resources.AvailableBytes = 2UL << 30;
        _report.Nodes[1].Resources.AvailableBytes = 1UL << 30;
        _report.Nodes[2].Resources.AvailableBytes = 8UL << 30;
        Assert.Equal(
            "Nodes n1 (store 1) and n2 (store 2) are short of disk space: 1 GiB of 100 GiB are free on n2.",
            Single(Severity.Warning, "disks").Problem
        );
    }

    [Fact]
    public void Full_disk_is_one_critical_finding()
    {
        _report.Nodes[0].Resources.AvailableBytes = 0;
        _report.Nodes[0].Problems.Add("the store refuses new data. Free some space");
        Assert.Equal(["disks"], Single(Severity.Critical, "nodes").RelatedChecks);
    }

    [Fact]
    public void Descriptors_memory_and_versions_are_checked_and_the_worst_finding_comes_first()
    {
        _report.Nodes[0].Resources.OpenFiles = 600;
        _report.Nodes[0].Resources.OpenFilesLimit = 1024;
        _report.Nodes[1].Resources.MemoryBytes = 950 << 20;
        _report.Nodes[1].Resources.MemoryLimitBytes = 1000 << 20;
        _report.Nodes[2].Version = "0.2.0";
        Has(RegionProblem.PendingPeer, 1, 1);
        Assert.Equal(["descriptors", "memory", "versions", "regions"], Diagnose().Select(f => f.Check));
    }

    [Fact]
    public void Store_with_more_SST_files_than_stay_open_is_named()
    {
        foreach (var node in _report.Nodes)
        {
            node.Resources.OpenSstFilesLimit = 200;
            node.Resources.SstFiles = 200;
        }

        _report.Nodes[1].Resources.SstFiles = 201;
        Assert.EndsWith(
            "reads are slow: only 200 of 201 stay open.",
            Single(Severity.Warning, "descriptors").Problem,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void Keyspace_near_its_size_limit_is_named()
    {
        KeyspaceLimit[] limits =
        [
            new()
            {
                Keyspace = "blog",
                KeyspaceId = 1,
                MaxBytes = 1000,
            },
            new() { KeyspaceId = 2 },
        ];
        _report.Limits = new GetAccessResponse
        {
            Policy = new AccessPolicy { Limits = { limits } },
            Sizes = { [1] = 899, [2] = 5000 },
        };
        Assert.Empty(Diagnose());
        _report.Limits.Sizes[1] = 900;
        Assert.Contains("blog has used 90%", Single(Severity.Warning, "disks").Problem, StringComparison.Ordinal);
        _report.Limits.Sizes[1] = 1000;
        Assert.Contains("refuses writes", Single(Severity.Warning, "disks").Problem, StringComparison.Ordinal);
    }

    [Fact]
    public void Failing_garbage_collection_is_a_warning()
    {
        _report.GcProblem = "the locks of region 7 cannot be resolved";
        Assert.Contains(_report.GcProblem, Single(Severity.Warning, "pd").Problem, StringComparison.Ordinal);
    }

    [Fact]
    public void Nodes_that_hold_an_upgrade_back_are_named()
    {
        _report.Cluster.Versions = new ClusterVersionStatus
        {
            Version = 1,
            Next = 2,
            Nodes =
            {
                new NodeVersion { Address = "n1", Release = "1.1.0" },
                new NodeVersion
                {
                    Address = "n2",
                    Release = "1.0.0",
                    HoldsBack = true,
                },
                new NodeVersion
                {
                    Address = "n3",
                    Release = "1.1.0",
                    HoldsBack = true,
                    IsSilent = true,
                },
            },
        };
        Assert.Equal(
            "Cluster version 2 waits for n2 (runs 1.0.0) and n3 (down, or just starting).",
            Single(Severity.Warning, "versions").Problem
        );
    }

    [Fact]
    public void New_cluster_whose_nodes_have_not_all_reported_is_not_told_to_finish_an_upgrade()
    {
        var starting = new NodeVersion
        {
            Address = "n3",
            HoldsBack = true,
            IsSilent = true,
        };
        _report.Cluster.Versions = new ClusterVersionStatus
        {
            Version = 1,
            Next = 2,
            Nodes = { starting },
        };
        Assert.Equal(
            "Cluster version 2 waits for n3 (down, or just starting).",
            Single(Severity.Note, "versions").Problem
        );
    }

    [Fact]
    public void Hold_that_keeps_features_off_is_a_note()
    {
        _report.Cluster.Versions = new ClusterVersionStatus
        {
            Version = 1,
            Next = 2,
            IsHeld = true,
        };
        Assert.StartsWith(
            "The cluster version is held at 1",
            Single(Severity.Note, "versions").Problem,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void Wrong_clock_is_named_even_if_it_is_that_of_the_node_that_reports()
    {
        foreach (var node in _report.Nodes.Skip(1))
            node.ClockOffsetMillis = -3000;
        Assert.StartsWith(
            "The clock of node n1 (store 1) is 3.0 s ahead",
            Single(Severity.Warning, "clocks").Problem,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void Slow_response_is_not_taken_for_a_wrong_clock()
    {
        _report.Nodes[1].ClockOffsetMillis = 1200;
        _report.Nodes[1].RoundTripMillis = 1400;
        Assert.Empty(Diagnose());
    }

    [Theory]
    [InlineData("tikv.gc.life-time", Severity.Note)]
    [InlineData("tikv.raft.election-timeout-ticks", Severity.Warning)]
    internal void Settings_that_differ_are_named_unless_they_belong_to_the_node(string name, Severity severity)
    {
        foreach (var node in _report.Nodes)
        {
            node.Settings.Add(
                new NodeSetting
                {
                    Name = "tikv.data-directory",
                    Value = node.Address,
                    IsPerNode = true,
                }
            );
            node.Settings.Add(new NodeSetting { Name = "tikv.gc.enabled", Value = "on" });
            if (node.StoreId != 4)
                node.Settings.Add(new NodeSetting { Name = name, Value = node.StoreId == 3 ? "20" : "10" });
        }

        Assert.EndsWith(
            $" {name} (10 on n1 and n2; 20 on n3; not set on n4).",
            Single(severity, "settings").Problem,
            StringComparison.Ordinal
        );
        Assert.Empty(_report.SkippedChecks);
    }

    [Fact]
    public void Node_that_is_no_longer_a_member_stays_in_the_list_with_its_store()
    {
        var nodes = _layout.Complete(
            [Node(3), new NodeReport { Address = "n2", Error = "it is unreachable" }],
            new ClusterStateResponse()
        );
        Assert.Equal(
            [("n1", 1ul, true), ("n2", 2ul, true), ("n3", 3ul, false), ("n4", 4ul, true)],
            nodes.Select(n => (n.Address, n.StoreId, n.Error.Length > 0))
        );
    }

    private static NodeReport Node(int number) =>
        new()
        {
            Address = $"n{number}",
            StoreId = (ulong)number,
            Version = "0.1.0",
            Resources = new NodeResources
            {
                DiskBytes = 100UL << 30,
                AvailableBytes = 50UL << 30,
                UsedBytes = 1UL << 30,
            },
        };

    private static VoterSet Voters(ulong regions, params ulong[] stores) =>
        new() { Regions = regions, StoreIds = { stores } };

    private void LagOnStore3(ulong regions)
    {
        var lagging = new VoterSet(Voters(regions, 1, 2, 3)) { LaggingStoreIds = { 3 } };
        _layout = _layout with { VoterSets = [lagging, Voters(30 - regions, 1, 2, 3)] };
    }

    private void Kill(params int[] numbers)
    {
        foreach (var n in numbers)
            _report.Nodes[n - 1] = new NodeReport
            {
                Address = $"n{n}",
                StoreId = (ulong)n,
                Error = "it is unreachable",
            };
    }

    private void LosePd()
    {
        _report.PdError = "it did not respond";
        _report.Replication = null;
        _report.Regions = null;
        _report.Stores.Clear();
    }

    private void Has(RegionProblem problem, ulong regions, ulong withoutOperator) =>
        _report.Regions.Problems.Add(
            new RegionProblemCount
            {
                Problem = problem,
                Regions = regions,
                WithoutOperator = withoutOperator,
            }
        );

    private List<Finding> Diagnose()
    {
        _report.Findings.Clear();
        ClusterDiagnosis.AddFindings(_report, _layout);
        Assert.All(_report.Findings, f => Assert.NotEmpty(f.Remedy));
        return [.. _report.Findings];
    }

    private Finding Single(Severity severity, string check)
    {
        var finding = Assert.Single(Diagnose());
        Assert.Equal((severity, check), (finding.Severity, finding.Check));
        return finding;
    }
}
