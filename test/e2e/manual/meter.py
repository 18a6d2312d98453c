"""The energy meter of docs/guides/modbus-meter.md, served by pymodbus. Argument: a port."""

import sys

from pymodbus.client import ModbusTcpClient as Client
from pymodbus.datastore import ModbusDeviceContext, ModbusServerContext, ModbusSparseDataBlock
from pymodbus.server import StartTcpServer

values = {0: 230.5, 6: 8.25, 52: 1840, 342: 5120.75}
registers = {address + 1: Client.convert_to_registers(v, Client.DATATYPE.FLOAT32) for address, v in values.items()}
meter = ModbusDeviceContext(ir=ModbusSparseDataBlock(registers))
StartTcpServer(ModbusServerContext({1: meter}, single=False), address=("127.0.0.1", int(sys.argv[1])))
