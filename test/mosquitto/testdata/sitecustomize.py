"""Points Mosquitto's tests at Holdfast. Python imports this module before a test, and before the test's helpers.

The Go test owns the node. It reads requests from file descriptor 3, and confirms each with a line on descriptor 4.
"""

import contextlib
import importlib
import os
import re
import socket
from pathlib import Path
from typing import Any

mosq_test: Any = importlib.import_module("mosq_test")
props: Any = importlib.import_module("mqtt5_props")

ADDRESSES = [address.split(":") for address in os.environ["HOLDFAST_MQTT"].split()]
PORT = int(ADDRESSES[0][1])
# The ports that a test knows, and the addresses for which they stand.
PLACES = {PORT + i: (host, int(port)) for i, (host, port) in enumerate(ADDRESSES)}
NO_MATCHING_SUBSCRIBERS = 0x10
PACKET_TOO_LARGE = 0x95
QUOTA_EXCEEDED = 0x97
NO_REASON = -1
# A test removes this file to start with an empty store.
SAVED_STATE = Path(f"mosquitto-{PORT}.db")
# The mosquitto.conf of the node. It is empty if the node has none.
INCLUDED = Path("included.conf")
PLAIN_LIMIT = props.gen_uint32_prop(props.PROP_MAXIMUM_PACKET_SIZE, 1 << 20)
RAISED_LIMIT = props.gen_uint32_prop(props.PROP_MAXIMUM_PACKET_SIZE, 8 << 20)
# A DISCONNECT or a CONNACK of MQTT 5 with the reason code of a failure.
FAREWELL = re.compile(rb"\xe0\x01[\x80-\xff]|\x20\x03\x00[\x80-\xff]\x00")
# The DISCONNECTs for a malformed packet, a protocol error and an invalid topic.
VIOLATIONS = {b"\xe0\x01\x81", b"\xe0\x01\x82", b"\xe0\x01\x90"}


def request(action: str) -> None:
    os.write(3, f"{action}\n".encode())
    if not os.read(4, 1):
        raise RuntimeError(f"the Go test has not done '{action}'")


class Node:
    """Stands for the process of Mosquitto."""

    def __init__(self, persists: bool) -> None:
        self.persists = persists

    def terminate(self) -> None:
        request("stop")
        if self.persists:
            SAVED_STATE.touch()

    def send_signal(self, _hangup: int) -> None:
        request("reload")

    def wait(self) -> None:
        pass

    def communicate(self) -> tuple[bytes, bytes]:
        return b"", b""


def get_port(count: int = 1) -> int | tuple[int, ...]:
    return PORT if count == 1 else tuple(PLACES)[:count]


def place_listener(line: re.Match[str]) -> str:
    host, port = PLACES[int(line[2])]
    return f"port {port}\nbind_address {host}" if line[1] == "port" else f"listener {port} {host}"


def start_broker(filename: str, port: int, use_conf: bool = False) -> Node:
    settings = Path(filename).with_suffix(".conf").read_text() if use_conf else ""
    INCLUDED.write_text(re.sub(r"(?m)^(port|listener) (\d+).*", place_listener, settings))
    persists = "persistence true" in settings
    if persists and SAVED_STATE.exists():
        request("resume")
    else:
        request("include" if use_conf else "start")
    return Node(persists)


class Socket(socket.socket):
    """Reaches only the node of this test, which has a loopback address of its own."""

    def connect(self, address: object) -> None:
        port = address[1] if isinstance(address, tuple) else PORT
        super().connect(PLACES.get(port, PLACES[PORT]))

    def recv(self, size: int, flags: int = 0) -> bytes:
        """Skips a reason code before the end of the connection, where the test reads too little to expect one."""
        waiting = super().recv(5, socket.MSG_PEEK) if size < 3 else b""
        if FAREWELL.fullmatch(waiting):
            super().recv(len(waiting))
        return super().recv(size, flags)

    def close(self) -> None:
        """Waits until the node has seen the end. The tests assume that, because Mosquitto reads all sockets in turn."""
        with contextlib.suppress(OSError):  # the connection has ended already, or has never begun
            self.shutdown(socket.SHUT_WR)
            while super().recv(4096):
                pass
        super().close()


def connack_properties(packet: bytes) -> list[bytes]:
    """Splits off the properties of a fixed size that Holdfast sends."""
    return sorted(re.findall(rb"(?s)[\x24\x25].|[\x13\x22]..|[\x11\x27]....|.+", packet[5:]))


def packet_matches(name: str, received: bytes, expected: bytes) -> bool:
    """Allows another name for a violation, and another order in a CONNACK; see differences.md."""
    if received[:1] == expected[:1] == b"\x20" and received[:5] == expected[:5]:
        if INCLUDED.read_text():  # a test makes its packets before it starts the broker
            expected = expected.replace(PLAIN_LIMIT, RAISED_LIMIT)
        return connack_properties(received) == connack_properties(expected)
    return {received, expected} <= VIOLATIONS or bool(mosquitto_matches(name, received, expected))


def gen_connack(
    flags: int = 0, rc: int = 0, proto_ver: int = 4, properties: bytes | None = b"", property_helper: bool = True
) -> bytes:
    """Expects the limits of Holdfast. A refusal has none."""
    properties = properties or b""
    if rc == 0 and property_helper:
        if properties[:1] != bytes([props.PROP_MAXIMUM_PACKET_SIZE]):
            properties += PLAIN_LIMIT
        properties += props.gen_uint16_prop(props.PROP_TOPIC_ALIAS_MAXIMUM, 64)
    return bytes(mosquitto_connack(flags, rc, proto_ver, properties, property_helper=False))


def gen_puback(mid: int, proto_ver: int = 4, reason_code: int = NO_REASON, properties: bytes | None = None) -> bytes:
    """Expects the reason codes of Holdfast; see differences.md."""
    reason_code = {NO_MATCHING_SUBSCRIBERS: NO_REASON, PACKET_TOO_LARGE: QUOTA_EXCEEDED}.get(reason_code, reason_code)
    return bytes(mosquitto_puback(mid, proto_ver, reason_code, properties))


mosquitto_connack = mosq_test.gen_connack
mosquitto_puback = mosq_test.gen_puback
mosquitto_matches = mosq_test.packet_matches
mosq_test.packet_matches = packet_matches
mosq_test.gen_connack = gen_connack
mosq_test.gen_puback = gen_puback
mosq_test.get_port = get_port
mosq_test.start_broker = start_broker
vars(socket)["socket"] = Socket
