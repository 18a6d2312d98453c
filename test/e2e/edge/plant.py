"""Machines for the tests, served by pymodbus and asyncua.

Prints their addresses as one line of JSON, and ends when standard input does.
Arguments: a PEM certificate and its RSA key, for OPC UA.
"""

import asyncio
import gc
import json
import logging
import os
import struct
import sys
import tty

gc.disable()  # halves the time asyncua takes to start

from asyncua import Server, ua
from asyncua.crypto.permission_rules import User, UserRole
from pymodbus import FramerType
from pymodbus.client import ModbusTcpClient as Client
from pymodbus.datastore import ModbusDeviceContext, ModbusServerContext, ModbusSparseDataBlock
from pymodbus.server import ModbusSerialServer, ModbusTcpServer


def table(values):
    return ModbusSparseDataBlock({address + 1: v for address, v in values.items()})


def encode(value, kind, words="big"):
    return Client.convert_to_registers(value, Client.DATATYPE[kind], word_order=words)


class Counter(ModbusDeviceContext):
    """Every register holds the number of requests so far."""

    requests = 0

    def getValues(self, func_code, address, count=1):
        self.requests += 1
        return [self.requests % 65536] * count


class Drive(ModbusDeviceContext):
    """Takes writes. Input 0 counts them, and input 1 is the last one's function. Holding 50 limits itself to 100."""

    def __init__(self):
        super().__init__(hr=table({0: [0] * 60}), co=table({0: [0] * 8}), ir=table({0: [0, 0]}), di=table({0: 0}))

    def setValues(self, func_code, address, values):
        super().setValues(4, 0, [self.getValues(4, 0)[0] + 1, func_code])
        return super().setValues(func_code, address, [min(values[0], 100)] if address == 50 else values)


def units():
    pump = ModbusDeviceContext(
        hr=table({
            0: 215,
            1: encode(-40, "INT16"),
            2: encode(21.3, "FLOAT32"),
            4: encode(2.5, "FLOAT32", "little"),
            6: list(struct.unpack("<2H", struct.pack(">i", -123456))),  # bytes swapped
            8: list(struct.unpack(">4H", struct.pack("<d", 1234.5678))),  # little-endian
            12: encode(5_000_000_000, "UINT64", "little"),
            16: encode("PUMP-7", "STRING"),
            # 19 does not exist.
            20: [0b100, 0, 0, 0],
        }),
        ir=table({7: 900}),
        co=table({0: [0] * 9 + [1]}),
        di=table({3: 1}),
    )
    counters = {unit: Counter() for unit in range(10, 20)}
    return ModbusServerContext({1: pump} | counters | {unit: Drive() for unit in range(20, 30)}, single=False)


async def modbus_tcp(framer):
    server = ModbusTcpServer(units(), framer=framer, address=("127.0.0.1", 0))
    await server.serve_forever(background=True)
    return "127.0.0.1:%d" % server.transport.sockets[0].getsockname()[1]


async def modbus_serial():
    """Joins two pseudo-terminals like a cable, and serves one end."""
    (a, ours), (b, theirs) = os.openpty(), os.openpty()
    for source, sink in (a, b), (b, a):
        tty.setraw(source)
        asyncio.get_running_loop().add_reader(source, lambda s, d: os.write(d, os.read(s, 512)), source, sink)
    await ModbusSerialServer(units(), port=os.ttyname(ours), ignore_missing_devices=True).serve_forever(background=True)
    return os.ttyname(theirs)


class Users:
    def get_user(self, iserver, username=None, password=None, certificate=None):
        if username is None or (username, password) == ("reader", "open sesame"):
            return User(role=UserRole.User)
        return None


async def opcua():
    server = Server(user_manager=Users())
    await server.init()
    server.set_endpoint("opc.tcp://127.0.0.1:0")
    await server.load_certificate(sys.argv[1])
    await server.load_private_key(sys.argv[2])
    server.set_security_policy([ua.SecurityPolicyType.NoSecurity, ua.SecurityPolicyType.Basic256Sha256_SignAndEncrypt])
    ns = await server.register_namespace("urn:plant")
    press = await server.nodes.objects.add_object(ns, "Press")
    values = {"Oil °C": ua.Variant(61.7, ua.VariantType.Float), "Running": True, "Mode": "auto", "Curve": [1, 2], "Broken": 1.0, "Strokes": 0}
    nodes = {name: await press.add_variable(ua.NodeId(name, ns), f"{ns}:{name}", v) for name, v in values.items()}
    await nodes["Broken"].write_value(ua.DataValue(ua.Variant(1.0), ua.StatusCode(ua.StatusCodes.BadSensorFailure)))
    for name, kind in {"Target": "Float", "Batch": "UInt16", "Enable": "Boolean", "Recipe": "UInt16"}.items():
        node = await press.add_variable(ua.NodeId(name, ns), f"{ns}:{name}", ua.Variant(0, ua.VariantType[kind]))
        await node.set_writable()
    await server.start()
    return "127.0.0.1:%d" % server.bserver.port, nodes["Strokes"]


async def main():
    logging.disable()
    address, strokes = await opcua()
    print(json.dumps({"OPCUA": address, "TCP": await modbus_tcp(FramerType.SOCKET), "RTU": await modbus_tcp(FramerType.RTU),
                      "Serial": await modbus_serial(), "SecondSerial": await modbus_serial()}), flush=True)
    asyncio.get_running_loop().add_reader(sys.stdin, os._exit, 0)
    for n in range(36_000):  # an hour
        await strokes.write_value(n)
        await asyncio.sleep(0.1)


asyncio.run(main())
