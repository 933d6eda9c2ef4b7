namespace TiKvActors.Conformance.Tidb;

/// <summary>The statements that make TiDB evaluate everything itself, and that undo this.</summary>
internal static class PushDown
{
    public const string On =
        $"DELETE FROM mysql.expr_pushdown_blacklist; DELETE FROM mysql.opt_rule_blacklist; {Reload}";

    private const string Reload = "ADMIN RELOAD expr_pushdown_blacklist; ADMIN RELOAD opt_rule_blacklist;";

    /// <summary>All functions and aggregates that TiDB 8.5 pushes down.</summary>
    private const string Functions = """
        lt le eq ne ge gt nulleq in isnull like strcmp field and or xor not istrue istrue_with_null isfalse case if
        ifnull coalesce cast bitand bitor bitxor bitneg leftshift rightshift unaryminus plus minus mul div intdiv
        mod abs ceil ceiling floor round sqrt sign crc32 conv rand pi ln log log2 log10 exp pow power sin asin cos
        acos atan atan2 cot radians degrees upper lower length bit_length char_length concat concat_ws replace ascii
        hex reverse ltrim rtrim space elt right substring substr mid from_binary to_binary md5 sha1
        uncompressed_length uuid regexp regexp_like regexp_substr regexp_instr regexp_replace json_type json_extract
        json_unquote json_length json_contains json_valid json_memberof json_object json_array json_merge
        json_merge_patch json_set json_insert json_replace json_remove json_array_append year month dayofmonth
        dayofweek dayofyear weekofyear hour minute second microsecond time_to_sec datediff date_format date week
        monthname makedate maketime from_days period_add period_diff sysdate adddate subdate date_add date_sub
        vec_dims vec_l1_distance vec_l2_distance vec_negative_inner_product vec_cosine_distance vec_l2_norm
        vec_as_text count sum avg min max firstrow bit_and bit_or bit_xor
        """;

    public static string Off
    {
        get
        {
            var names = Functions.Split([' ', '\r', '\n'], StringSplitOptions.RemoveEmptyEntries);
            var rows = string.Join(", ", names.Select(name => $"('{name}', 'tikv', '')"));
            return $"INSERT INTO mysql.expr_pushdown_blacklist VALUES {rows}; "
                + $"INSERT INTO mysql.opt_rule_blacklist VALUES ('topn_push_down'); {Reload}";
        }
    }
}
