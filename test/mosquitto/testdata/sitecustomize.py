"""Points Mosquitto's tests at Holdfast. Python imports this module before a test, and before the test's helpers.

The Go test owns the node. It reads requests from file descriptor 3, and confirms each with a line on descriptor 4.
"""

import importlib
import os
import re
import socket
from pathlib import Path
from typing import Any

mosq_test: Any = importlib.import_module("mosq_test")
props: Any = importlib.import_module("mqtt5_props")

HOST, PORT = os.environ["HOLDFAST_MQTT"].split(":")
NO_MATCHING_SUBSCRIBERS = 0x10
NO_REASON = -1
# A test removes this file to start with an empty store.
SAVED_STATE = Path(f"mosquitto-{PORT}.db")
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

    def wait(self) -> None:
        pass

    def communicate(self) -> tuple[bytes, bytes]:
        return b"", b""


def start_broker(filename: str, port: int, use_conf: bool = False) -> Node:
    persists = use_conf and "persistence true" in Path(filename).with_suffix(".conf").read_text()
    request("resume" if persists and SAVED_STATE.exists() else "start")
    return Node(persists)


class Socket(socket.socket):
    """Reaches only the node of this test, which has a loopback address of its own."""

    def connect(self, address: object) -> None:
        super().connect((HOST, int(PORT)))

    def recv(self, size: int, flags: int = 0) -> bytes:
        """Skips a reason code before the end of the connection, where the test reads too little to expect one."""
        waiting = super().recv(5, socket.MSG_PEEK) if size < 3 else b""
        if FAREWELL.fullmatch(waiting):
            super().recv(len(waiting))
        return super().recv(size, flags)


def packet_matches(name: str, received: bytes, expected: bytes) -> bool:
    """Lets the brokers name a violation differently; see differences.md."""
    return {received, expected} <= VIOLATIONS or bool(mosquitto_matches(name, received, expected))


def gen_connack(flags: int = 0, rc: int = 0, proto_ver: int = 4, properties: bytes | None = b"") -> bytes:
    """Expects the limits of Holdfast. A refusal has none."""
    if rc == 0:
        properties = (properties or b"") + props.gen_uint16_prop(props.PROP_TOPIC_ALIAS_MAXIMUM, 64)
        properties += props.gen_uint32_prop(props.PROP_MAXIMUM_PACKET_SIZE, 1 << 20)
    return bytes(mosquitto_connack(flags, rc, proto_ver, properties or b"", property_helper=False))


def gen_puback(mid: int, proto_ver: int = 4, reason_code: int = NO_REASON, properties: bytes | None = None) -> bytes:
    """Expects a success where Mosquitto reports that nobody subscribes; see differences.md."""
    if reason_code == NO_MATCHING_SUBSCRIBERS:
        reason_code = NO_REASON
    return bytes(mosquitto_puback(mid, proto_ver, reason_code, properties))


mosquitto_connack = mosq_test.gen_connack
mosquitto_puback = mosq_test.gen_puback
mosquitto_matches = mosq_test.packet_matches
mosq_test.packet_matches = packet_matches
mosq_test.gen_connack = gen_connack
mosq_test.gen_puback = gen_puback
mosq_test.start_broker = start_broker
vars(socket)["socket"] = Socket
