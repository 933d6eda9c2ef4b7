"""Transactions through gRPC's C core, where a client's deadline decides."""
import base64
import json
import sys
import time
import traceback

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

settings = json.loads(sys.argv[1])
cases = []
pool = descriptor_pool.DescriptorPool()
for file in settings['files']:
    pool.Add(descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(file)))


def new(name, **fields):
    descriptor = pool.FindMessageTypeByName(name)
    made = (message_factory.GetMessageClass(descriptor) if hasattr(message_factory, 'GetMessageClass')
            else message_factory.MessageFactory(pool).GetPrototype(descriptor))
    return made(**fields)


def method(address, service, name, streams=False):
    described = pool.FindServiceByName(service).FindMethodByName(name)
    channel = grpc.insecure_channel(address)
    return (channel.stream_stream if streams else channel.unary_unary)(
        f'/{service}/{name}', request_serializer=lambda m: m.SerializeToString(),
        response_deserializer=lambda b: type(new(described.output_type.full_name)).FromString(b))


def pd(name, **fields):
    """Of the first node: it passes calls on."""
    members = method(settings['pds'][0], 'pdpb.PD', 'GetMembers')(new('pdpb.GetMembersRequest'), timeout=20)
    described = pool.FindServiceByName('pdpb.PD').FindMethodByName(name)
    request = new(described.input_type.full_name, header=new('pdpb.RequestHeader', cluster_id=members.header.cluster_id), **fields)
    address = members.leader.client_urls[0].split('//')[1]
    if name == 'Tso':
        return next(method(address, 'pdpb.PD', name, streams=True)(iter([request]), timeout=20))
    return method(address, 'pdpb.PD', name)(request, timeout=20)


def timestamp():
    issued = pd('Tso', count=1).timestamp
    return (issued.physical << 18) + issued.logical


def memcomparable(key):
    """Eight bytes at a time, each followed by 0xFF less the number of zeros that fill it up."""
    groups = [key[at:at + 8] for at in range(0, len(key) + 1, 8)]
    return b''.join(group.ljust(8, b'\0') + bytes([0xff - 8 + len(group)]) for group in groups)


def kv(name, at, timeout=20, **fields):
    """Follows region errors until the leader has answered."""
    described = pool.FindServiceByName('tikvpb.Tikv').FindMethodByName(name)
    give_up = time.monotonic() + 60
    while True:
        found = pd('GetRegion', region_key=memcomparable(at))
        if found.leader.id:
            context = new('kvrpcpb.Context', region_id=found.region.id, region_epoch=found.region.region_epoch, peer=found.leader)
            store = pd('GetStore', store_id=found.leader.store_id).store.address
            request = new(described.input_type.full_name, context=context, **fields)
            answer = method(store, 'tikvpb.Tikv', name)(request, timeout=timeout)
            if not answer.HasField('region_error'):
                return answer
            assert time.monotonic() < give_up, answer
        time.sleep(0.05)


def lock(key, start, **more):
    return kv('KvPessimisticLock', key, primary_lock=key, start_version=start, for_update_ts=start, lock_ttl=20_000,
              mutations=[new('kvrpcpb.Mutation', op='PessimisticLock', key=key)], **more)


def roll_back(key, start):
    return kv('KVPessimisticRollback', key, start_version=start, for_update_ts=start, keys=[key])


def test(name):
    return lambda body: cases.append((name, body))


def expect(actual, expected):
    assert actual == expected, f'{actual} instead of {expected}'


@test('what is committed is read')
def committed():
    start = timestamp()
    put = new('kvrpcpb.Mutation', op='Put', key=b'python', value=b'wrote this')
    expect(len(kv('KvPrewrite', b'python', start_version=start, primary_lock=b'python', lock_ttl=3000, mutations=[put]).errors), 0)
    assert not kv('KvCommit', b'python', start_version=start, commit_version=timestamp(), keys=[b'python']).HasField('error')
    expect(kv('KvGet', b'python', key=b'python', version=timestamp()).value, b'wrote this')
    assert kv('KvGet', b'python', key=b'python', version=start).not_found


@test('a client whose deadline ends its wait for a lock does not get the lock afterwards')
def deadline():
    owner, waiter = timestamp(), timestamp()
    expect(len(lock(b'wanted', owner).errors), 0)
    try:
        lock(b'wanted', waiter, wait_timeout=60_000, timeout=1)
        raise AssertionError('two have the lock')
    except grpc.RpcError as error:
        expect(error.code(), grpc.StatusCode.DEADLINE_EXCEEDED)
    expect(len(roll_back(b'wanted', owner).errors), 0)
    third = timestamp()
    expect([e.locked.lock_version for e in lock(b'wanted', third, wait_timeout=-1).errors], [])
    expect(len(roll_back(b'wanted', third).errors), 0)


failed = 0
for name, body in cases:
    try:
        body()
        print(f'ok: {name}', flush=True)
    except BaseException:  # Whatever it is, it is this case's outcome.
        failed += 1
        print(f'FAILED: {name}\n{traceback.format_exc()}', flush=True)
print(f'{failed} failed', flush=True)
