using TiKvActors.Coprocessor.Tipb;
using static TiKvActors.Coprocessor.Tipb.ScalarFuncSig;

namespace TiKvActors.Coprocessor.Tests;

public sealed class VectorFunctionTests
{
    [Theory]
    [InlineData(VecDimsSig, "3", "1,2,3")]
    [InlineData(VecDimsSig, "0", "")]
    [InlineData(VecL2NormSig, "13", "5,-12")]
    [InlineData(VecL2NormSig, "1.0000000200408773E+20", "1e20")]
    [InlineData(VecL1DistanceSig, "7.5", "1,-2", "4,2.5")]
    [InlineData(VecL1DistanceSig, "16777216", "16777216,1,1", "0,0,0")]
    [InlineData(VecL2DistanceSig, "5", "1,-2", "4,2")]
    [InlineData(VecL2DistanceSig, "Infinity", "1e20", "0")]
    [InlineData(VecL2DistanceSig, "error 1105", "1,2", "1")]
    [InlineData(VecNegativeInnerProductSig, "-11", "1,2", "3,4")]
    [InlineData(VecNegativeInnerProductSig, "NULL", "1e30,1e30", "1e30,-1e30")]
    [InlineData(VecCosineDistanceSig, "1", "2,0", "0,3")]
    [InlineData(VecCosineDistanceSig, "2", "1,2", "-2,-4")]
    [InlineData(VecCosineDistanceSig, "NULL", "0,0", "1,2")]
    internal void Vectors_are_measured(ScalarFuncSig function, string expected, params string[] vectors) =>
        Assert.Equal(
            expected,
            new SqlCall(function, "double", Array.ConvertAll(vectors, v => $"vector:{v}")).Outcome()
        );

    /// <param name="expected">The results for a smaller, a shorter, an equal, a greater and an unknown vector.</param>
    [Theory]
    [InlineData(LtvectorFloat32, "1 1 0 0 NULL")]
    [InlineData(LevectorFloat32, "1 1 1 0 NULL")]
    [InlineData(EqvectorFloat32, "0 0 1 0 NULL")]
    [InlineData(NevectorFloat32, "1 1 0 1 NULL")]
    [InlineData(GevectorFloat32, "0 0 1 1 NULL")]
    [InlineData(GtvectorFloat32, "0 0 0 1 NULL")]
    [InlineData(NullEqvectorFloat32, "0 0 1 0 0")]
    [InlineData(VectorFloat32IsNull, "0 0 0 0 1")]
    internal void Vectors_are_compared_by_their_elements(ScalarFuncSig function, string expected)
    {
        string[] vectors = ["vector:-1,9,9", "vector:0", "vector:-0,2", "vector:1", "vector"];
        var results = vectors.Select(vector => new SqlCall(function, "bigint", vector, "vector:0,2").Outcome());
        Assert.Equal(expected, string.Join(' ', results));
    }

    [Theory]
    [InlineData(VecAsTextSig, "varchar", "0.1,-2,1e10,1e-7", "[0.1,-2,10000000000,0.0000001]")]
    [InlineData(VecAsTextSig, "varchar", "", "[]")]
    [InlineData(CastVectorFloat32AsString, "varchar", "1,2.5", "[1,2.5]")]
    [InlineData(CastVectorFloat32AsString, "varchar(4)", "1,2.5", "[1,2, warning 1406")]
    [InlineData(CastVectorFloat32AsString, "char(5) binary", "1", "5B315D")]
    [InlineData(CastVectorFloat32AsVectorFloat32, "vector", "1,2.5", "[1,2.5]")]
    [InlineData(CastVectorFloat32AsVectorFloat32, "vector(2)", "1,2.5", "[1,2.5]")]
    [InlineData(CastVectorFloat32AsVectorFloat32, "vector(3)", "1,2.5", "error 1105")]
    internal void Vector_is_converted(ScalarFuncSig function, string type, string vector, string expected) =>
        Assert.Equal(expected, new SqlCall(function, type, $"vector:{vector}").Outcome());
}
