"""What gRPC's C core sees of the layer with the echo service, where it differs from grpc-js."""
import base64
import itertools
import json
import os
import random
import sys
import threading
import time
import traceback

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

settings = json.loads(sys.argv[1])
cases = []
UNLIMITED = [('grpc.max_receive_message_length', -1), ('grpc.max_send_message_length', -1)]


def message_class(name):
    descriptor = pool.FindMessageTypeByName(name)
    if hasattr(message_factory, 'GetMessageClass'):
        return message_factory.GetMessageClass(descriptor)
    return message_factory.MessageFactory(pool).GetPrototype(descriptor)


pool = descriptor_pool.DescriptorPool()
pool.Add(descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(settings['echo'])))
Request, Response = message_class('conformance.EchoRequest'), message_class('conformance.EchoResponse')


def test(name):
    return lambda body: cases.append((name, body))


class Echo:
    """A connection of its own."""

    def __init__(self, *options):
        self.channel = grpc.insecure_channel(f"127.0.0.1:{settings['port']}", [*UNLIMITED, ('grpc.use_local_subchannel_pool', 1), *options])
        coding = {'request_serializer': Request.SerializeToString, 'response_deserializer': Response.FromString}
        self.unary = self.channel.unary_unary('/conformance.Echo/Unary', **coding)
        self.server_stream = self.channel.unary_stream('/conformance.Echo/ServerStream', **coding)
        self.client_stream = self.channel.stream_unary('/conformance.Echo/ClientStream', **coding)
        self.bidirectional = self.channel.stream_stream('/conformance.Echo/Bidirectional', **coding)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        # After a call was cancelled while it was sending, grpcio's close can wait for ever for an operation of its own.
        threading.Thread(target=self.channel.close, daemon=True).start()


def code_of(call):
    """Of a call that may fail: its status."""
    try:
        call()
        return grpc.StatusCode.OK
    except grpc.RpcError as error:
        return error.code()


def expect(actual, expected):
    assert actual == expected, f'{actual} instead of {expected}'


@test('a stream that is read late is whole, and holds up no other call')
def slow_reader():
    with Echo() as echo:
        answers = echo.server_stream(Request(payload=bytes(100_000), answers=1000))
        expect(next(answers).number, 0)
        for i in range(50):
            expect(echo.unary(Request(payload=str(i).encode()), timeout=20).payload, str(i).encode())
        expect([a.number for a in answers], list(range(1, 1000)))


@test('a client that sends to a server that does not read is held up')
def slow_server():
    taken = itertools.count()
    last = 0

    def requests():
        nonlocal last
        while True:
            last = next(taken)
            yield Request(payload=bytes(100_000), waits=True)

    with Echo() as echo:
        call = echo.client_stream.future(requests(), timeout=3)
        expect(code_of(call.result), grpc.StatusCode.DEADLINE_EXCEEDED)
        # The windows of the stream, and what is buffered on the way.
        assert last < 200, f'{last} messages of 100 kB were taken'


@test('messages of 30 MB in both directions')
def large():
    payload = random.Random(1).randbytes(30_000_000)
    with Echo() as echo:
        expect(echo.unary(Request(payload=payload), timeout=60).payload, payload)


@test('a deadline reaches the server, and ends the call where it is')
def deadlines():
    with Echo() as echo:
        left = echo.unary(Request(), timeout=30).time_left
        assert 0 < left <= 30_000, left
        expect(echo.unary(Request()).time_left, 0)
        expect(code_of(lambda: echo.unary(Request(waits=True), timeout=0.2)), grpc.StatusCode.DEADLINE_EXCEEDED)
        expect(code_of(lambda: list(echo.server_stream(Request(answers=-1), timeout=0.2))), grpc.StatusCode.DEADLINE_EXCEEDED)


@test('deadlines of a millisecond, and calls beside them')
def tiny_deadlines():
    with Echo() as echo:
        tiny = [echo.unary.future(Request(waits=i % 2 == 0), timeout=0.001) for i in range(2000)]
        calls = [echo.unary.future(Request(payload=b'x'), timeout=60) for _ in range(200)]
        codes = {code_of(c.result) for c in tiny}
        assert codes <= {grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.OK}, codes
        expect({c.result().payload for c in calls}, {b'x'})


@test('a client that has said everything gets all answers')
def half_closed():
    with Echo() as echo:
        answers = echo.bidirectional(iter([Request(payload=bytes([i])) for i in range(200)]))
        time.sleep(0.2)
        expect([a.payload[0] for a in answers], list(range(200)))
        expect(answers.code(), grpc.StatusCode.OK)
        expect(list(echo.bidirectional(iter([]))), [])
        expect(echo.client_stream(iter([])).number, 0)


@test('cancellation at any point')
def cancelled():
    rng = random.Random(2)
    with Echo() as echo:
        for i in range(300):
            request = Request(payload=bytes(rng.randrange(200_000)), answers=-1, waits=rng.random() < 0.5)
            call = (lambda: echo.unary.future(request), lambda: echo.server_stream(request),
                    lambda: echo.client_stream.future(iter([request] * 3)), lambda: echo.bidirectional(iter([request] * 3)))[i % 4]()
            time.sleep(rng.choice([0, 0, 0.001, 0.005]))
            call.cancel()
            assert call.code() in (grpc.StatusCode.CANCELLED, grpc.StatusCode.OK), call.code()
        expect(echo.unary(Request(payload=b'after'), timeout=20).payload, b'after')


@test('pings ten times a second cost no connection')
def pings():
    options = [('grpc.keepalive_time_ms', 100), ('grpc.keepalive_timeout_ms', 10_000), ('grpc.keepalive_permit_without_calls', 1),
               ('grpc.http2.max_pings_without_data', 0), ('grpc.http2.min_time_between_pings_ms', 100),
               ('grpc.http2.min_ping_interval_without_data_ms', 100)]
    with Echo(*options) as echo:
        echo.unary(Request())
        states, lost = [], threading.Event()

        def seen(state):
            states.append(state)
            if state is not grpc.ChannelConnectivity.READY:
                lost.set()

        echo.channel.subscribe(seen)
        waiting = echo.unary.future(Request(waits=True), timeout=5)
        expect(code_of(waiting.result), grpc.StatusCode.DEADLINE_EXCEEDED)
        assert not lost.wait(5), states
        expect(echo.unary(Request(payload=b'still')).payload, b'still')


failed = 0
for name, body in cases:
    try:
        body()
        print(f'ok: {name}', flush=True)
    except BaseException:  # Whatever it is, it is this case's outcome.
        failed += 1
        print(f'FAILED: {name}\n{traceback.format_exc()}', flush=True)
print(f'{failed} failed', flush=True)
# A channel that is still closing must not hold up the end.
os._exit(0)
