"""Kea's lease commands over the control sockets, and DHCP exchanges as a relay sends them."""

import json
import os
import socket
import struct
import time
from typing import Any

from steps import finish, same, step

SUCCESS, ERROR, EMPTY = 0, 1, 3
DISCOVER, OFFER, REQUEST, ACK = 1, 2, 3, 5


def command(version: int, name: str, arguments: dict[str, Any], result: int = SUCCESS) -> Any:
    with socket.socket(socket.AF_UNIX) as control:
        control.settimeout(60)
        control.connect(f"kea{version}.socket")
        control.sendall(json.dumps({"command": name, "arguments": arguments}).encode())
        answer = json.load(control.makefile())
    assert answer["result"] == result, f"{name}: {answer}"
    return answer.get("arguments")


def lease4(n: int) -> dict[str, Any]:
    return {"ip-address": f"192.0.2.{n}", "hw-address": f"02:00:00:00:00:{n:02x}", "hostname": f"host{n}"}


def lease6(n: int) -> dict[str, Any]:
    return {"ip-address": f"2001:db8::{n}", "duid": f"00:03:00:01:02:00:00:00:00:{n:02x}", "iaid": n}


def assigned(version: int, column: str) -> int:
    """The number of leases in subnet 1, which the schema's triggers keep."""
    table = command(version, f"stat-lease{version}-get", {"subnet-id": 1})["result-set"]
    return int(table["rows"][0][table["columns"].index(column)])


def exchange(client: int, kind: int, options: bytes = b"") -> tuple[int, bytes]:
    """Relays one DHCPv4 message. Returns the type of the reply and the address in it."""
    header = struct.pack("!4BI16x4s16s192x", 1, 1, 6, 1, client, socket.inet_aton("127.0.0.1"), bytes([6, 0, 0, 0, 0, client]))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as relay:
        relay.settimeout(30)
        relay.bind(("127.0.0.1", int(os.environ["PORT_B"])))
        relay.sendto(header + bytes([99, 130, 83, 99, 53, 1, kind]) + options + b"\xff", ("127.0.0.1", int(os.environ["PORT_A"])))
        reply = relay.recv(1500)
    return reply[reply.index(bytes([53, 1]), 240) + 2], reply[16:20]


@step("add and find IPv4 leases")
def _() -> None:
    for n in range(1, 21):
        command(4, "lease4-add", lease4(n))
    command(4, "lease4-add", lease4(1), ERROR)
    same(command(4, "lease4-get", {"ip-address": "192.0.2.5"})["hostname"], "host5")
    same(command(4, "lease4-get-by-hostname", {"hostname": "HOST6"})["leases"][0]["ip-address"], "192.0.2.6")
    page = command(4, "lease4-get-page", {"from": "192.0.2.8", "limit": 2})["leases"]
    same([lease["hostname"] for lease in page], ["host9", "host10"])
    same(assigned(4, "assigned-addresses"), 20)


@step("change, delete and reclaim IPv4 leases")
def _() -> None:
    command(4, "lease4-update", lease4(2) | {"hostname": "renamed", "user-context": {"floor": 3}})
    same(command(4, "lease4-get", {"ip-address": "192.0.2.2"})["user-context"], {"floor": 3})
    command(4, "lease4-del", {"ip-address": "192.0.2.3"})
    command(4, "lease4-update", lease4(4) | {"valid-lft": 60, "expire": int(time.time()) - 60})
    command(4, "leases-reclaim", {"remove": True})
    command(4, "lease4-get", {"ip-address": "192.0.2.3"}, EMPTY)
    same(assigned(4, "assigned-addresses"), 18)


@step("IPv6 leases")
def _() -> None:
    command(6, "lease6-bulk-apply", {"leases": [lease6(n) for n in range(1, 10)]})
    command(6, "lease6-update", lease6(2) | {"hostname": "renamed"})
    command(6, "lease6-del", {"ip-address": "2001:db8::3"})
    same(command(6, "lease6-get-by-duid", {"duid": lease6(2)["duid"]})["leases"][0]["hostname"], "renamed")
    same(assigned(6, "assigned-nas"), 8)


@step("clients obtain addresses")
def _() -> None:
    for client in range(1, 11):
        kind, address = exchange(client, DISCOVER)
        same(kind, OFFER)
        options = bytes([50, 4]) + address + bytes([54, 4, 127, 0, 0, 1])
        same(exchange(client, REQUEST, options), (ACK, address))
    same(len(command(4, "lease4-get-all", {"subnets": [2]})["leases"]), 10)


finish()
