// Tests the responses to transactional requests on which clients rely, as separate calls and in BatchCommands, on a default playground.
'use strict';

const assert = require('node:assert/strict');
const { run, test } = require('./harness.js');
const { close } = require('./cluster.js');
const { timestamp } = require('./transactions.js');
const { eachWay } = require('./caller.js');

const put = (key, value) => ({ op: 'Put', key, value: Buffer.from(value) });
const after = (ts, milliseconds) => String(BigInt(ts) + (BigInt(milliseconds) << 18n));
const max = (a, b) => BigInt(a) > BigInt(b) ? a : b;
// By this timestamp, all locks have expired. It also means "no timestamp", so the store never delays a commit until then.
const never = '18446744073709551615';
const lastOf = bytes => bytes.toString().slice(-1);

test('reads of many keys, with a lock among them', eachWay('many', async ({ k, send, write, prewrite }) => {
  await write(put(k('a'), '1'), put(k('b'), ''), put(k('c'), '3'));
  const start = await timestamp();
  await prewrite(start, [put(k('c'), '4')]);
  const version = await timestamp();
  const tell = pairs => pairs.map(p => `${lastOf(p.key)}${p.error ? ` of ${p.error.locked.lock_version}` : `=${p.value}`}`);
  // The response leaves out missing keys, but not keys with an empty value.
  const got = await send('KvBatchGet', { keys: ['a', 'b', 'c', 'd'].map(k), version });
  assert.deepEqual(tell(got.pairs), ['a=1', 'b=', `c of ${start}`]);
  const scan = async more => tell((await send('KvScan', { start_key: k('a'), end_key: k('z'), limit: 10, version, ...more })).pairs);
  assert.deepEqual(await scan(), ['a=1', 'b=', `c of ${start}`]);
  assert.deepEqual(await scan({ limit: 2, key_only: true }), ['a=', 'b=']);
  assert.deepEqual(await scan({ start_key: k('c'), end_key: k('a'), reverse: true }), ['b=', 'a=1']);
  // A lock doesn't stop a client that already knows the outcome of the lock's transaction, or that reads with isolation level RC.
  assert.deepEqual(await scan({ context: { resolved_locks: [start] } }), ['a=1', 'b=', 'c=3']);
  assert.deepEqual(await scan({ context: { committed_locks: [start] } }), ['a=1', 'b=', 'c=4']);
  assert.deepEqual(await scan({ context: { isolation_level: 'RC' } }), ['a=1', 'b=', 'c=3']);
  const { error } = await send('KvGet', { key: k('c'), version, context: { isolation_level: 'RCCheckTS' } });
  assert.equal(error.conflict.reason, 'RcCheckTs');
  assert.equal((await send('KvBatchRollback', { start_version: start, keys: [k('c')] })).error, null);
}));

test('what became of a transaction, asked at its primary', eachWay('fate', async ({ k, send, write, prewrite, commit, lock }) => {
  const check = async (start, more) => {
    const now = await timestamp();
    const found = await send('KvCheckTxnStatus', { primary_key: k('a'), lock_ts: start, caller_start_ts: now, current_ts: now, ...more });
    assert.equal(found.lock_info?.lock_version, found.lock_ttl === '0' ? undefined : start);
    return found.error ? found.error.txn_not_found.start_ts : [found.action, found.lock_ttl, found.commit_version];
  };
  const unknown = await timestamp();
  assert.equal(await check(unknown), unknown);
  const ifAny = { rollback_if_not_exist: true };
  assert.deepEqual(await check(unknown, { ...ifAny, resolving_pessimistic_lock: true }), ['LockNotExistDoNothing', '0', '0']);
  assert.deepEqual(await check(unknown, ifAny), ['LockNotExistRollback', '0', '0']);
  assert.deepEqual(await check(unknown), ['NoAction', '0', '0']);
  const { start: done, end } = await write(put(k('a'), '1'));
  assert.deepEqual(await check(done), ['NoAction', '0', end]);

  const alive = await timestamp();
  const lowest = after(alive, 1);
  await prewrite(alive, [put(k('a'), '2')], { lock_ttl: '20000', min_commit_ts: lowest });
  assert.deepEqual(await check(alive, { caller_start_ts: '0' }), ['NoAction', '20000', '0']);
  assert.deepEqual(await check(alive), ['MinCommitTSPushed', '20000', '0']);
  const { commit_ts_expired: late } = (await commit(alive, lowest, k('a'))).error;
  assert.deepEqual([late.start_ts, late.attempted_commit_ts, late.key], [alive, lowest, k('a')]);
  assert.ok(BigInt(late.min_commit_ts) > BigInt(lowest));
  const extend = () => send('KvTxnHeartBeat', { primary_lock: k('a'), start_version: alive, advise_lock_ttl: '30000' });
  assert.equal((await extend()).lock_ttl, '30000');
  assert.deepEqual(await check(alive, { current_ts: never }), ['TTLExpireRollback', '0', '0']);
  assert.deepEqual((await extend()).error.txn_not_found, { start_ts: alive, primary_key: k('a') });

  const locking = await timestamp();
  assert.deepEqual((await lock(locking, k('a'), { primary_lock: k('b') })).errors, []);
  const { primary_mismatch: other } = (await send('KvCheckTxnStatus', { primary_key: k('a'), lock_ts: locking, caller_start_ts: locking,
    current_ts: locking, resolving_pessimistic_lock: true, verify_is_primary: true })).error;
  assert.equal(other.lock_info.primary_lock.toString(), k('b').toString());
  assert.deepEqual(await check(locking), ['NoAction', '3000', '0']);
  const pessimistic = { current_ts: never, resolving_pessimistic_lock: true };
  assert.deepEqual(await check(locking, pessimistic), ['TTLExpirePessimisticRollback', '0', '0']);
  // Rolling back a pessimistic lock leaves no rollback record, so the transaction can continue.
  assert.equal(await check(locking), locking);
}));

test('an async commit whose client is gone is decided by its locks', eachWay('async', async ({ k, send, prewrite }) => {
  const begin = async () => {
    const start = await timestamp();
    const first = await prewrite(start, [put(k('a'), '1')], { use_async_commit: true, secondaries: [k('b')] });
    assert.deepEqual(first.errors, []);
    return { start, first };
  };
  let { start, first } = await begin();
  // A new leader refuses async commit (min_commit_ts is 0) until it knows the timestamps of earlier reads.
  for (const end = Date.now() + 60000; first.min_commit_ts === '0'; { start, first } = await begin()) {
    assert.ok(Date.now() < end);
    await send('KvBatchRollback', { start_version: start, keys: [k('a')] });
  }
  const check = () => send('KvCheckTxnStatus', { primary_key: k('a'), lock_ts: start, caller_start_ts: start, current_ts: never });
  const { action, lock_info: primary } = await check();
  assert.deepEqual([action, primary.use_async_commit, primary.secondaries, primary.min_commit_ts],
    ['NoAction', true, [k('b')], first.min_commit_ts]);
  const second = await prewrite(start, [put(k('b'), '1')], { primary_lock: k('a'), use_async_commit: true });
  const secondaries = at => send('KvCheckSecondaryLocks', { start_version: at, keys: [k('b')] });
  const { locks } = await secondaries(start);
  assert.deepEqual(locks.map(l => [l.use_async_commit, l.min_commit_ts]), [[true, second.min_commit_ts]]);
  const decided = max(first.min_commit_ts, second.min_commit_ts);
  assert.equal((await send('KvResolveLock', { start_version: start, commit_version: decided })).error, null);
  assert.equal((await secondaries(start)).commit_ts, decided);
  assert.equal((await send('KvGet', { key: k('b'), version: decided })).value.toString(), '1');
  assert.equal((await check()).commit_version, decided);

  const lost = await timestamp();
  const missing = await secondaries(lost);
  assert.deepEqual([missing.locks, missing.commit_ts], [[], '0']);
  assert.equal((await prewrite(lost, [put(k('b'), '2')])).errors[0].conflict.reason, 'SelfRolledBack');
}));

test('locks of others are found and ended', eachWay('locks', async ({ k, send, get, prewrite }) => {
  const starts = [];
  for (const x of ['a', 'b', 'c', 'd']) {
    starts.push(await timestamp());
    assert.deepEqual((await prewrite(starts.at(-1), [put(k(x), x)])).errors, []);
  }
  const scan = async more => (await send('KvScanLock', { start_key: k(''), end_key: k('z'), max_version: starts[3], ...more })).locks
    .map(l => lastOf(l.key)).join('');
  assert.deepEqual([await scan(), await scan({ max_version: starts[1] }), await scan({ limit: 3 })], ['abcd', 'ab', 'abc']);
  const end = await timestamp();
  const many = [{ txn: starts[0], status: end }, { txn: starts[1], status: '0' }];
  assert.equal((await send('KvResolveLock', { txn_infos: many })).error, null);
  assert.equal((await send('KvResolveLock', { start_version: starts[2], commit_version: end, keys: [k('c')] })).error, null);
  assert.deepEqual([(await get(k('a'))).value.toString(), (await get(k('b'))).not_found, (await get(k('c'))).value.toString()], ['a', true, 'c']);
  const cleanUp = (start, x, now) => send('KvCleanup', { start_version: start, key: k(x), current_ts: now });
  assert.equal((await cleanUp(starts[3], 'd', starts[3])).error.locked.lock_version, starts[3]);
  assert.equal((await cleanUp(starts[3], 'd')).error, null);
  assert.equal((await cleanUp(starts[0], 'a')).commit_version, end);
  assert.match((await send('KvBatchRollback', { start_version: starts[0], keys: [k('a')] })).error.abort, /already committed/);
  assert.equal(await scan(), '');
}));

test('pessimistic locks tell what they found', eachWay('found', async ({ k, lock, send, write, prewrite, commit }) => {
  await write(put(k('a'), '1'));
  const [start, other] = [await timestamp(), await timestamp()];
  const found = await lock(start, k('a'), { return_values: true });
  assert.deepEqual([found.errors, found.values.map(String), found.not_founds], [[], ['1'], [false]]);
  assert.deepEqual((await lock(start, k('b'), { check_existence: true })).not_founds, [true]);
  const { locked } = (await lock(other, k('a'))).errors[0];
  assert.deepEqual([locked.lock_version, locked.lock_type, locked.lock_for_update_ts], [start, 'PessimisticLock', start]);
  const written = await prewrite(start, [put(k('a'), '2')], { for_update_ts: start, pessimistic_actions: ['DO_PESSIMISTIC_CHECK'] });
  assert.deepEqual(written.errors, []);
  const end = await timestamp();
  assert.equal((await commit(start, end, k('a'), k('b'))).error, null);

  const { conflict } = (await lock(other, k('a'))).errors[0];
  assert.deepEqual([conflict.reason, conflict.start_ts, conflict.conflict_ts, conflict.conflict_commit_ts], ['PessimisticRetry', other, start, end]);
  const { results } = await lock(other, k('a'), { wake_up_mode: 'WakeUpModeForceLock' });
  assert.deepEqual(results.map(r => [r.type, r.value.toString(), r.existence, r.locked_with_conflict_ts]),
    [['LockResultLockedWithConflict', '2', true, end]]);
  // The lock has the commit timestamp of the version that it found. A rollback with an earlier timestamp doesn't remove the lock.
  for (const [until, isLeft] of [[other, true], [end, false]]) {
    await send('KVPessimisticRollback', { start_version: other, for_update_ts: until, keys: [k('a')] });
    const { locks } = await send('KvScanLock', { start_key: k('a'), end_key: k('b'), max_version: end });
    assert.equal(locks.length > 0, isLeft);
  }
}));

test('what cannot be is refused, and nothing is written', eachWay('bad', async ({ k, ask, send, prewrite, commit, lock }) => {
  const start = await timestamp();
  const why = ({ errors, error }) => (errors?.[0] ?? error).abort;
  const write = (more, value = '1') => prewrite(start, [put(k('a'), value)], more);
  assert.match(why(await write({ lock_ttl: String(7 * 24 * 3600 * 1000) })), /^lock TTL of 604800000 ms/);
  assert.match(why(await write({ mutations: [] })), /^no mutations/);
  assert.match(why(await write({ primary_lock: k('b'), try_one_pc: true })), /^the primary .* is not among the mutations/);
  assert.match(why(await write({ start_version: after(start, 48 * 3600 * 1000) })), /^invalid max_ts update/);
  assert.match(why(await write({}, Buffer.alloc(9 << 20))), /^entry too large/);
  assert.match(why(await commit(start, start, k('a'))), /^invalid transaction tso/);
  assert.match(why(await lock(start, k('a'), { for_update_ts: '0' })), /^for_update_ts 0/);
  const outside = Buffer.from('zebra');
  const { region_error: elsewhere } = await ask('KvPrewrite',
    { start_version: start, primary_lock: outside, lock_ttl: '3000', mutations: [put(outside, '1')] });
  assert.ok(elsewhere.key_not_in_region.key.toString().startsWith('zebra'));
  assert.deepEqual((await send('KvScanLock', { start_key: k(''), end_key: k('z'), max_version: await timestamp() })).locks, []);
}));

run(close);
