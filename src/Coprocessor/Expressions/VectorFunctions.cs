using System.Runtime.InteropServices;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>
/// The functions of TiDB's type <c>VECTOR</c>. The distances add up floats one by one, as TiDB does. Any other order or
/// precision would change their last digits.
/// </summary>
internal static class VectorFunctions
{
    private delegate double Distance(ReadOnlySpan<float> a, ReadOnlySpan<float> b);

    public static void AddTo(FunctionRegistry table)
    {
        table.Add("VecDimsSig", DatumKind.Vector, vector => ElementsOf(vector).Length);
        table.Add("VecAsTextSig", call => call.Map(DatumKind.Vector, vector => Format(vector, call.EvalContext)));
        table.Add("VecL2NormSig", call => call.Map(DatumKind.Vector, vector => Norm(vector, call.EvalContext)));
        table.Add("VecL1DistanceSig", call => Measure(call, L1Distance));
        table.Add("VecL2DistanceSig", call => Measure(call, L2Distance));
        table.Add("VecNegativeInnerProductSig", call => Measure(call, (a, b) => -InnerProduct(a, b)));
        table.Add("VecCosineDistanceSig", call => Measure(call, CosineDistance));
        table.Add("CastVectorFloat32AsVectorFloat32", call =>
            call.Map(DatumKind.Vector, vector => Fit(vector, call.Type))
        );
    }

    /// <summary>Returns a string such as <c>[1,2.5]</c>.</summary>
    public static string Format(Datum vector, EvalContext context)
    {
        // An element of four bytes can have 48 characters, which are copied twice.
        context.Spend(12L * vector.Bytes.Length);
        context.Allocate(64L * vector.Bytes.Length);
        return $"[{string.Join(',', ElementsOf(vector).ToArray().Select(NumberText.FormatPlain))}]";
    }

    private static ReadOnlySpan<float> ElementsOf(Datum vector) => MemoryMarshal.Cast<byte, float>(vector.Bytes);

    private static Datum Fit(Datum vector, SqlType type)
    {
        var count = ElementsOf(vector).Length;
        if (type.Length >= 0 && count != type.Length)
            throw new SqlException(
                SqlErrorCode.Unknown,
                $"vector has {count} dimensions, does not fit VECTOR({type.Length})"
            );
        return vector;
    }

    private static Evaluator Measure(FunctionCall call, Distance distance) =>
        call.Map(DatumKind.Vector, DatumKind.Vector, (left, right) =>
        {
            var a = ElementsOf(left);
            var b = ElementsOf(right);
            if (a.Length != b.Length)
                throw new SqlException(
                    SqlErrorCode.Unknown,
                    $"vectors have different dimensions: {a.Length} and {b.Length}"
                );
            call.EvalContext.Spend(a.Length);
            var result = distance(a, b);
            return double.IsNaN(result) ? Datum.Null : result;
        });

    private static double Norm(Datum vector, EvalContext context)
    {
        var elements = ElementsOf(vector);
        context.Spend(elements.Length);
        var sum = 0.0;
        foreach (double element in elements)
            sum += element * element;
        return Math.Sqrt(sum);
    }

    private static double L1Distance(ReadOnlySpan<float> a, ReadOnlySpan<float> b)
    {
        var sum = 0f;
        for (var i = 0; i < a.Length; i++)
            sum += Math.Abs(a[i] - b[i]);
        return sum;
    }

    private static double L2Distance(ReadOnlySpan<float> a, ReadOnlySpan<float> b)
    {
        var sum = 0f;
        for (var i = 0; i < a.Length; i++)
        {
            var difference = a[i] - b[i];
            sum += difference * difference;
        }

        return Math.Sqrt(sum);
    }

    private static double InnerProduct(ReadOnlySpan<float> a, ReadOnlySpan<float> b)
    {
        var sum = 0f;
        for (var i = 0; i < a.Length; i++)
            sum += a[i] * b[i];
        return sum;
    }

    private static double CosineDistance(ReadOnlySpan<float> a, ReadOnlySpan<float> b)
    {
        var similarity = InnerProduct(a, b) / Math.Sqrt(InnerProduct(a, a) * InnerProduct(b, b));
        return 1 - Math.Clamp(similarity, -1, 1);
    }
}
