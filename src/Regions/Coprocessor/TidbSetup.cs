using System.Text.RegularExpressions;
using TiKvActors.Regions.Coprocessor.Expressions;
using TiKvActors.Regions.Coprocessor.Tipb;

namespace TiKvActors.Regions.Coprocessor;

/// <summary>The SQL statements that make TiDB 8.5 send the stores only what they implement.</summary>
public static class TidbSetup
{
    private const string AnyKind = "(Int|Real|Decimal|String|Time|Duration|Json|VectorFloat32)";

    /// <summary>Marks the rows of TiDB's blacklist that a later run replaces.</summary>
    private const string Reason = "TiKvActors";

    private const string Aggregates = "count sum avg min max firstrow bit_and bit_or bit_xor";

    /// <summary>
    /// All functions that TiDB pushes down. After a colon follows a pattern for the function's signatures. Without one,
    /// they begin with its name.
    /// </summary>
    private const string Pushed = $"""
        lt:LT{AnyKind} le:LE{AnyKind} eq ne ge:GE{AnyKind} gt nulleq in:In{AnyKind} isnull:.*IsNull like strcmp field
        and:LogicalAnd or:LogicalOr xor:LogicalXor not:UnaryNot.* istrue:.*IsTrue istrue_with_null:.*IsTrueWithNull isfalse:.*IsFalse
        case if:If{AnyKind} ifnull coalesce cast bitand bitor bitxor bitneg leftshift rightshift unaryminus
        plus:Plus{AnyKind} minus:Minus{AnyKind}|PlusVector.* mul:Multiply.*|PlusVector.* div intdiv:IntDivide{AnyKind} mod
        abs ceil ceiling:Ceil.* floor round:Round(Int|Real|Dec) sqrt sign crc32 conv:Conv rand pi
        ln:Log1Arg log:Log.Args? log2 log10 exp:Exp pow power:Pow sin asin cos acos atan atan2 cot radians degrees
        upper lower length bit_length char_length concat concat_ws replace ascii hex reverse ltrim rtrim space elt right:Right(UTF8)?
        substring:Substring.Args.* substr:Substring.Args.* mid:Substring.Args.* from_binary to_binary md5 sha1 uncompressed_length uuid
        regexp regexp_like regexp_substr regexp_instr regexp_replace
        json_type json_extract json_unquote json_length json_contains:JsonContainsSig json_valid json_memberof json_object json_array
        json_merge json_merge_patch json_set json_insert json_replace json_remove json_array_append
        year:Year month:Month dayofmonth dayofweek dayofyear weekofyear hour minute second microsecond time_to_sec datediff date_format
        date:Date week:WeekWith.* monthname makedate maketime from_days period_add period_diff sysdate
        adddate subdate date_add:AddDate.* date_sub:SubDate.*
        vec_dims vec_l1_distance vec_l2_distance vec_negative_inner_product vec_cosine_distance vec_l2_norm vec_as_text
        """;

    /// <summary>
    /// Returns a script that can be run any number of times. Each run replaces the effect of the last one. Thread-safe.
    /// </summary>
    /// <param name="scansOnly">
    /// If true, the stores only scan, and TiDB evaluates everything.
    /// </param>
    public static string Script(bool scansOnly = false)
    {
        var names = Pushed
            .Split([' ', '\r', '\n'], StringSplitOptions.RemoveEmptyEntries)
            .Select(entry => entry.Split(':'))
            .SelectMany(entry => scansOnly ? entry[..1] : BlacklistOf(entry[0], entry.ElementAtOrDefault(1)))
            .Concat(scansOnly ? Aggregates.Split(' ') : []);
        var topN = scansOnly ? "\nINSERT INTO mysql.opt_rule_blacklist VALUES ('topn_push_down');" : "";
        return $"""
            -- Prepares TiDB 8.5 for TiKvActors. Run it on every TiDB server, and again after an upgrade of the stores.

            -- Indexes are built by transactions, because the stores don't import files from TiDB.
            SET GLOBAL tidb_enable_dist_task = OFF;
            SET GLOBAL tidb_ddl_enable_fast_reorg = OFF;
            -- The stores have no resource control, and take one region in each request.
            SET GLOBAL tidb_enable_resource_control = OFF;
            SET GLOBAL tidb_store_batch_size = 0;

            -- TiDB evaluates these functions itself.
            BEGIN;
            DELETE FROM mysql.expr_pushdown_blacklist WHERE reason = '{Reason}';
            INSERT INTO mysql.expr_pushdown_blacklist (name, store_type, reason) VALUES
            {string.Join(
                ",\n",
                names.Order(StringComparer.Ordinal).Select(name => $"  ('{name}', 'tikv', '{Reason}')")
            )};
            DELETE FROM mysql.opt_rule_blacklist WHERE name = 'topn_push_down';{topN}
            COMMIT;
            ADMIN RELOAD expr_pushdown_blacklist;
            ADMIN RELOAD opt_rule_blacklist;

            """;
    }

    /// <summary>Returns the signatures of a function that are not implemented, or just its name if none is.</summary>
    private static IEnumerable<string> BlacklistOf(string name, string? pattern)
    {
        var matcher = new Regex(
            $"^({pattern ?? name.Replace("_", "") + ".*"})$",
            RegexOptions.IgnoreCase | RegexOptions.CultureInvariant
        );
        var signatures = Enum.GetValues<ScalarFuncSig>()
            .Where(s => matcher.IsMatch(s.ToString()))
            .ToLookup(Functions.Implemented.Contains);
        return signatures[true].Any()
            ? signatures[false].Select(signature => $"{name}.{signature}".ToLowerInvariant())
            : [name];
    }
}
