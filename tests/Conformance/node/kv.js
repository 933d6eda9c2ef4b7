// Tests a raw client while regions split, leaders move and stores die, and every region error that requests for raw keys can cause.
// Each case continues with the cluster as the previous one left it.
'use strict';

const assert = require('node:assert/strict');
const { outcome, run, test } = require('./harness.js');
const { settings, store, addressOf, call, ask, key, place, raw, close } = require('./cluster.js');
const RawClient = require('./client.js');
const Playground = require('./playground.js');

let playground;

const numberOf = address => settings.stores.indexOf(address) + 1;
const storeOf = async peer => store(await addressOf(peer.store_id));
const pause = ms => new Promise(resolve => setTimeout(resolve, ms));

// Returns the response of the leader of the region of "a", even if the leader changes meanwhile. The request is made from what PD knows about the
// region.
async function led(method, request) {
  for (const end = Date.now() + 60000; ;) {
    const at = await place('a');
    const reply = await call(store(at.address), method, request(at)).catch(error => ({ error }));
    if (!reply.error?.code && !reply.region_error?.not_leader) return { ...at, reply };
    assert.ok(Date.now() < end, JSON.stringify(reply));
    await pause(50);
  }
}

// Returns the region error of a get of the key. The function changes the context of the request.
const errorOf = async (change, of = 'a') => {
  const { reply, ...at } = await led('RawGet', ({ context }) => ({ key: key(of), context: { ...context, ...change(context) } }));
  return { ...at, error: reply.region_error };
};

// Writes and reads until the given events are over, and then once more.
async function through(happening) {
  const client = new RawClient();
  let over = false;
  // Each worker uses only its own key, so that every region has a client that notices changes at once.
  const workers = ['a', 'b', 'h', 'm', 's', 'z'].map(async name => {
    for (let round = 0, last = false; !last; round++) {
      last = over;
      await client.put(name, String(round));
      assert.equal(await client.get(name), String(round));
      await pause(5);
    }
  });
  await Promise.all([...workers, happening().finally(() => { over = true; })]);
  client.close();
  return client;
}

test('a client continues through splits', async () => {
  playground = await Playground.start(settings.playground);
  const { met } = await through(async () => {
    for (const at of ['g', 'n', 't'])
      assert.equal((await raw('SplitRegion', { split_keys: [key(at)], is_raw_kv: true }, at)).errors.length, 0);
  });
  assert.ok(met.epoch_not_match > 0, JSON.stringify(met));
  assert.equal((await ask('ScanRegions', { limit: 0 })).regions.length, 4);
});

test('every region error that a get can provoke', async () => {
  const { error: unknown } = await errorOf(() => ({ region_id: '999999' }));
  assert.deepEqual(unknown.region_not_found, { region_id: '999999' });
  const { error: misled, leader } = await errorOf(c => ({ peer: { ...c.peer, id: '999999' } }));
  assert.deepEqual(misled.mismatch_peer_id, { request_peer_id: '999999', store_peer_id: leader.id });
  const { error: lost, leader: here } = await errorOf(c => ({ peer: { ...c.peer, store_id: '999999' } }));
  assert.deepEqual(lost.store_not_match, { request_store_id: '999999', actual_store_id: here.store_id });

  const behind = c => ({ region_epoch: { ...c.region_epoch, version: String(BigInt(c.region_epoch.version) - 1n) } });
  const { error: old, region } = await errorOf(behind);
  assert.deepEqual(old.epoch_not_match.current_regions, [region]);
  assert.equal((await errorOf(c => ({ region_epoch: { ...c.region_epoch, conf_ver: '0' } }))).error, null);
  // If both the epoch and the key are wrong, the store reports the epoch. An error about the key would look like a mistake of the client.
  assert.ok((await errorOf(behind, 'z')).error.epoch_not_match);
  const { key: asked, region_id: id, start_key: start, end_key: end } = (await errorOf(() => ({}), 'z')).error.key_not_in_region;
  assert.deepEqual([asked, id, start, end], [key('z'), region.id, region.start_key, region.end_key]);
});

test('a follower names the leader', async () => {
  for (const end = Date.now() + 60000; ;) {
    const { region, leader, context } = await place('a');
    const peer = region.peers.find(p => p.id !== leader.id);
    const { region_error: error } = await call(await storeOf(peer), 'RawGet', { key: key('a'), context: { ...context, peer } });
    // If the leader has just changed, try again.
    if (error?.not_leader?.leader?.id === leader.id) {
      assert.deepEqual(error.not_leader, { region_id: region.id, leader });
      break;
    }
    assert.ok(Date.now() < end, JSON.stringify(error));
    await pause(50);
  }
});

test('what is too large, and what is too much', async () => {
  const pairs = Array.from({ length: 9 }, (_, i) => ({ key: key(`a${i}`), value: Buffer.alloc(1_000_000) }));
  const { reply: refused, region } = await led('RawBatchPut', ({ context }) => ({ context, pairs }));
  assert.equal(refused.region_error.raft_entry_too_large.region_id, region.id);
  assert.ok(Number(refused.region_error.raft_entry_too_large.entry_size) >= 9_000_000);
  await raw('RawBatchPut', { pairs: pairs.slice(0, 5) }, 'a');
  // The playground's limit is 4 MiB.
  const { reply: scan } = await led('RawScan', ({ context }) => ({ context, start_key: key('a'), limit: 100 }));
  assert.ok(scan.region_error.raft_entry_too_large, JSON.stringify(scan.region_error));
  assert.match(scan.region_error.message, /tikv.grpc.max-response-size/);
  assert.deepEqual(scan.kvs, []);
  await raw('RawDeleteRange', { start_key: key('a0'), end_key: key('a:') });
});

test('the index from which a follower could read', async () => {
  const index = async () => BigInt((await led('ReadIndex', ({ context }) => ({ context }))).reply.read_index);
  const before = await index();
  await raw('RawPut', { key: key('a'), value: key('1') });
  const after = await index();
  assert.ok(after > before, `${after} after ${before}`);
});

test('leaders, as the stores know them, and what they promise', async () => {
  const { region } = await place('a');
  // No response contains the current term, but it is below 100, so ask for all of these. In the current term all stores agree on one leader, once the
  // last store knows it.
  const infos = peer => Array.from({ length: 100 }, (_, term) => ({
    region_id: region.id, peer_id: peer.id, term: String(term), region_epoch: region.region_epoch }));
  const followersOf = async leader => {
    const answers = await Promise.all(region.peers.map(async at => call(await storeOf(at), 'CheckLeader', { regions: infos(leader), ts: '7' })));
    assert.ok(answers.every(a => a.ts === '7'));
    return answers.filter(a => a.regions.length === 1 && a.regions[0] === region.id).length;
  };
  for (const end = Date.now() + 60000; ;) {
    const followers = await Promise.all(region.peers.map(followersOf));
    if (String(followers.sort()) === '0,0,3') break;
    assert.ok(Date.now() < end, String(followers));
    await pause(50);
  }

  for (const end = Date.now() + 60000; ; await pause(50)) {
    const safe = await call(await storeOf(region.peers[0]), 'GetStoreSafeTS', { key_range: { start_key: key(''), end_key: key('') } });
    if (safe.safe_ts !== '0') break;
    assert.ok(Date.now() < end, 'no store answers stale reads');
  }
});

test('the health of stores, asked for and by the way', async () => {
  const { leader, context } = await place('a');
  const at = await storeOf(leader);
  const { health_feedback: first } = await call(at, 'GetHealthFeedback', { context });
  assert.equal(first.store_id, leader.store_id);
  assert.ok(first.slow_score >= 1 && first.slow_score <= 100);
  const stream = at.BatchCommands();
  const seen = outcome(stream);
  const next = () => new Promise(resolve => stream.once('data', resolve));
  const tell = async request => {
    const answer = next();
    stream.write({ requests: [request], request_ids: ['1'] });
    return answer;
  };
  const get = { RawGet: { context, key: key('a') } };
  assert.equal((await tell(get)).health_feedback.store_id, leader.store_id);
  const asked = await tell({ GetHealthFeedback: { context } });
  assert.deepEqual(asked.responses[0].GetHealthFeedback.health_feedback, asked.health_feedback);
  assert.ok(BigInt(asked.health_feedback.feedback_seq_no) >= BigInt(first.feedback_seq_no));
  stream.end();
  assert.equal((await seen).code, 0);
});

test('a client hears of the new leaders from a store that stops', async () => {
  const stopped = numberOf((await place('a')).address);
  const { met, lost } = await through(async () => {
    await playground.stop(stopped);
    await playground.startAgain(stopped);
  });
  assert.ok(met.not_leader > 0);
  assert.equal(lost, 0);
});

test('a command of an old term', async () => {
  assert.ok((await errorOf(() => ({ term: '1' }))).error.stale_command);
});

test('a client continues when a store dies', async () => {
  const dead = numberOf((await place('a')).address);
  await through(async () => {
    await playground.kill(dead);
    // Wait until the region of "a" has another leader.
    const other = new RawClient();
    await other.get('a');
    other.close();
  });
  await playground.startAgain(dead);
});

test('without a majority there is no leader to name', async () => {
  const { region, leader, context } = await place('a');
  const left = region.peers.find(p => p.id !== leader.id);
  const survivor = await addressOf(left.store_id);
  const ask = async () => (await call(store(survivor), 'RawGet', { key: key('a'), context: { ...context, peer: left } })).region_error;
  // The store may have just been started, and opens its port only when the cluster serves clients.
  for (const open = Date.now() + 60000; await ask().then(() => false, () => Date.now() < open);) await pause(50);
  for (const number of [1, 2, 3].filter(n => n !== numberOf(survivor))) await playground.kill(number);
  const end = Date.now() + 30000;
  for (let error; error?.not_leader?.leader !== null;) {
    error = await ask();
    // Without an error, the survivor leads, and still has its lease.
    if (error) assert.equal(error.not_leader.region_id, region.id);
    assert.ok(Date.now() < end, JSON.stringify(error));
  }
});

run(async () => {
  close();
  await playground?.end();
});
