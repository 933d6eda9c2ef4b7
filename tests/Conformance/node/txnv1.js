// Tests transactions in a cluster of API mode v1, as client-go makes them. Such a cluster can have any transactional keys, but then no raw keys.
// Each case relies on the ones before it.
'use strict';

const assert = require('node:assert/strict');
const { run, test } = require('./harness.js');
const { ask, key, raw, close } = require('./cluster.js');
const { commit, get, kv, memcomparable, prewrite, put, timestamp } = require('./transactions.js');

const starts = async () => (await ask('ScanRegions', { limit: 0 })).regions.map(r => r.region.start_key);

test('regions are split by PD before anybody has written', async () => {
  const split = await ask('SplitRegions', { split_keys: [memcomparable('g')] });
  assert.deepEqual([split.header.error, split.finished_percentage, split.regions_id.length], [null, '100', 1]);
  assert.deepEqual(await starts(), [Buffer.alloc(0), memcomparable('g')]);
});

test('regions are split by their leader', async () => {
  const split = await kv('SplitRegion', 'table', { split_keys: [key('t')] });
  assert.deepEqual([split.errors, split.regions.length], [[], 2]);
  assert.deepEqual(split.regions[1].start_key, memcomparable('t'));
});

test('a transaction writes in all of them, any key', async () => {
  const keys = ['account', 'raw', 'xenon'];
  const start = await timestamp();
  for (const k of keys) {
    const answer = await prewrite(start, [put(k, `of ${k}`)], { primary_lock: key(keys[0]) });
    assert.deepEqual(answer.errors, []);
  }
  const end = await timestamp();
  for (const k of keys) assert.equal((await commit(start, end, k)).error, null);
  for (const k of keys) assert.equal((await get(k)).value.toString(), `of ${k}`);
  const scan = await kv('KvScan', 'xenon', { start_key: key('u'), limit: 256, version: await timestamp() });
  assert.deepEqual(scan.pairs.map(p => p.key.toString()), ['xenon']);
});

test('raw requests are refused from then on', async () => {
  for (const [method, request] of [['RawPut', { key: key('a'), value: key('1') }], ['RawGet', { key: key('a') }]])
    assert.match((await raw(method, request)).error, /only transactional keys.*tikv.pd.api-version = v2/);
});

run(close);
