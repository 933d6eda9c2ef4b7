namespace TiKvActors.Client.Transactions;

/// <summary>The transaction of a <c>TransactionScope</c>, in which the client cannot enlist.</summary>
internal static class AmbientTransaction
{
    public const string Refusal =
        "the transaction is inside a TransactionScope, which could not undo it, so nothing was written: run it after "
        + "the scope. If it may commit on its own, nest it in "
        + "new TransactionScope(TransactionScopeOption.Suppress, TransactionScopeAsyncFlowOption.Enabled)";

    /// <summary>Read this before a call's first await: by default, a scope belongs to the caller's thread.</summary>
    public static bool Exists
    {
        get
        {
            try
            {
                return System.Transactions.Transaction.Current is not null;
            }
            catch (InvalidOperationException)
            {
                // The scope is complete, but not disposed of. Its transaction can still fail.
                return true;
            }
        }
    }
}
