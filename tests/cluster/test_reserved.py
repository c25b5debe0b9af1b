"""Tests that the methods without named logs reject field 15, and Log the fields of new features."""

import queue

from harness import SLOW, check, equal, paused
from stock_grpc import RESERVED, Stub, check_rejected, fails, keys, trailers_of

T = 10 * SLOW
# The fields of version 0.5 below 15.
FROZEN = {"AppendRequest": [*range(1, 9), 14], "WriteRecord": [1, 2, 3], "Condition": [1, 2],
          "GetRequest": [1, 2], "ReadRequest": [*range(1, 10), 13, 14], "ScanRequest": range(1, 7),
          "CommitPositionRequest": range(1, 8), "CreateConsumerRequest": [1],
          "Consumer": range(1, 13), "JobCounts": range(1, 5), "DeleteConsumerRequest": [1, 6, 7],
          "OpenSessionRequest": [1], "CloseSessionRequest": [1, 2], "TruncateRequest": [1]}


def valid_requests(s):
    """Returns requests that would write, by the name of their type."""
    pb = s.pb
    requests = (s.batch([(b"k", b"v")]), pb.TruncateRequest(upto=1), pb.GetRequest(key=b"k"),
                pb.CreateConsumerRequest(consumer=pb.Consumer(name="c")))
    return {request.DESCRIPTOR.name: request.SerializeToString() for request in requests}


def test_every_method_rejects_it(t):
    c = t.cluster(3, calm=True)
    leader, before = c.leader(), c.wait_equal()["last_seq"]
    for node in (leader, c.others(leader)[0]):
        s = Stub(t, node)
        methods = [m for service in s.pb.DESCRIPTOR.services_by_name.values()
                   for m in service.methods if service.name != "Logs"]
        check(len(methods) >= 20, f"methods of replog.proto: {len(methods)}")
        for method in methods:
            call = s.channel.unary_stream(f"/{method.containing_service.full_name}/{method.name}")
            request = valid_requests(s).get(method.input_type.name, b"")
            for field in RESERVED:
                for message in (field + request, request + field):
                    check_rejected(lambda: call(message, timeout=T), method.name)
    equal(c.wait_equal()["last_seq"], before, "the end of the log")


def test_the_service_for_logs_rejects_it_unless_it_is_a_name(t):
    c = t.cluster(3, calm=True)
    leader, before = c.leader(), c.wait_equal()["last_seq"]
    for node in (leader, c.others(leader)[0]):
        s = Stub(t, node)
        for method in s.pb.DESCRIPTOR.services_by_name["Logs"].methods:
            call = s.channel.unary_stream(f"/replog.v1.Logs/{method.name}")
            request = valid_requests(s).get(method.input_type.name, b"")
            for number in RESERVED[:2]:
                for message in (number + request, request + number):
                    error = fails(lambda: list(call(message, timeout=T)), "INVALID_ARGUMENT")
                    equal(trailers_of(error)["replog-outcome"], "not-applied", method.name)
    equal(c.wait_equal()["last_seq"], before, "the end of the log")


def test_a_stream_ends_after_the_replies_to_earlier_requests(t):
    c = t.cluster(3, calm=True)
    leader = c.leader()
    follower, third = c.others(leader)
    for node in (leader, follower):
        s, requests = Stub(t, node), queue.Queue()
        names = [b"%d/%d" % (node.id, i) for i in range(22)]
        messages = [s.batch([(name, b"v")], ack=s.pb.ALL).SerializeToString() for name in names]
        messages[20] += RESERVED[0]
        replies = s.channel.stream_stream("/replog.v1.Log/AppendStream")(
            iter(requests.get, None), timeout=6 * T)
        requests.put(messages[0])
        next(replies)
        with paused([third]):  # delays the replies
            for message in (*messages[1:], None):
                requests.put(message)
        for _ in range(19):
            next(replies)
        check_rejected(lambda: next(replies), "the stream")
        equal(keys(s, b"%d/" % node.id), names[:20], "the log")


def encoded(number, content):
    key = number << 3 | 2
    return bytes([key] if key < 128 else [key & 127 | 128, key >> 7]) + bytes([len(content)]) \
        + content


def later_fields(message):
    """Yields the name of a message, and the number and bytes of each field that it may gain."""
    for number in {*range(1, 15), *message.fields_by_number} - {15}:
        field = message.fields_by_number.get(number)
        if number not in FROZEN.get(message.name, ()):
            yield message.name, number, encoded(number, b"")
        elif field.message_type and field.name != "job":
            for name, inner, content in later_fields(field.message_type):
                yield name, inner, encoded(number, content)


def test_the_service_log_refuses_the_fields_of_later_features(t):
    c = t.cluster(3, calm=True)
    leader, before = c.leader(), c.wait_equal()["last_seq"]
    for node in (leader, c.others(leader)[0]):
        s = Stub(t, node)
        for method in s.pb.DESCRIPTOR.services_by_name["Log"].methods:
            call = s.channel.unary_stream(f"/replog.v1.Log/{method.name}")
            request = valid_requests(s).get(method.input_type.name, b"")
            for name, number, field in later_fields(method.input_type):
                error = fails(lambda: call(request + field, timeout=T), "INVALID_ARGUMENT",
                              f"{name} has the unknown field {number}:", "replog.v1.Logs")
                equal([trailers_of(error).get(f"replog-{k}") for k in ("outcome", "cause")],
                      ["not-applied", "unknown-field"], f"the refusal of {method.name}")
    equal(c.wait_equal()["last_seq"], before, "the end of the log")


def test_other_unknown_fields_are_skipped(t):
    c = t.cluster(3, calm=True)
    for node in c.nodes:
        s = Stub(t, node)
        request = s.batch([(b"k", RESERVED[0])])
        request.records[0].MergeFromString(RESERVED[0])  # a record is no request
        request.MergeFromString(b"\x80\x01\x07")  # field 16
        s.Append(request, timeout=T)
    equal(keys(s, b"k"), [b"k"] * 3, "the log")
