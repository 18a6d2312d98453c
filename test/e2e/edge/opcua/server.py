"""An OPC UA server for the tests, served by asyncua. It is used as server.cjs is.

Its structures have optional fields and unions, and one is described only in a type
dictionary, as servers before OPC UA 1.04 do.
"""

import asyncio
import gc
import json
import logging
import struct
import sys

gc.disable()  # halves the time asyncua takes to start

from asyncua import Server, ua
from asyncua.common.structures104 import new_struct, new_struct_field
from asyncua.common.type_dictionary_builder import DataTypeDictionaryBuilder

Type = ua.VariantType


async def add(parent, name, value, data_type=None):
    index = parent.nodeid.NamespaceIndex
    return await parent.add_variable(ua.NodeId(name, index), f"{index}:{name}", value, datatype=data_type)


async def add_defined(server, press, index):
    reading, _ = await new_struct(server, index, "Reading", [
        new_struct_field("Number", Type.Int32),
        new_struct_field("Text", Type.String),
    ], is_union=True)
    order, _ = await new_struct(server, index, "Order", [
        new_struct_field("Note", Type.String, optional=True),
        new_struct_field("Pieces", Type.Int64),
        new_struct_field("Weight", Type.Double, optional=True),
        new_struct_field("Result", reading),
    ])
    await server.load_data_type_definitions()
    result = ua.Reading()
    result.Text = "fine"
    value = ua.Order(Note=None, Pieces=-(2**53) - 1, Weight=2.5, Result=result)
    await add(press, "Order", ua.Variant(value, Type.ExtensionObject), order.nodeid)


async def add_dictionary(server, press, index):
    builder = DataTypeDictionaryBuilder(server, index, "urn:plant;1", "Types")
    await builder.init()
    zone = await builder.create_data_type("Zone")
    zone.add_field("Celsius", Type.Int16)
    oven = await builder.create_data_type("Oven")
    oven.add_field("On", Type.Boolean)
    oven.add_field("Zones", zone, is_array=True)
    await builder.set_dict_byte_string()
    encoding = oven.node_ids[2]
    body = struct.pack("<?i2h", True, 2, 180, 220)
    await add(press, "Oven", ua.Variant(ua.ExtensionObject(encoding, body)), oven.data_type)
    await add(press, "Changed", ua.Variant(ua.ExtensionObject(encoding, body + b"\0")), oven.data_type)
    opaque = await add(press, "Opaque", ua.Variant(ua.ExtensionObject(ua.NodeId(9999, index), body)), ua.NodeId(ua.ObjectIds.Structure))
    await add(opaque, "Inside", 7.0)


async def main():
    logging.disable()
    server = Server()
    await server.init()
    await server.set_application_uri("urn:plc")
    server.set_endpoint("opc.tcp://127.0.0.1:0")
    await server.load_certificate("cert.pem")
    await server.load_private_key("key.pem")
    index = await server.register_namespace("urn:plant;1")
    press = await server.nodes.objects.add_object(index, "Press")
    await add_defined(server, press, index)
    await add_dictionary(server, press, index)
    await add(press, "Step", 0.0)
    await add(press, "Curve", [1.0, 2.0])
    await server.start()

    async def set_values(name, values):
        for value in values:
            await server.get_node(ua.NodeId(name, index)).write_value(value, Type.Double)

    async def items(_):
        subscriptions = server.iserver.subscription_service.subscriptions.values()
        return sum(len(s.monitored_item_srv._monitored_items) for s in subscriptions)

    async def delete_subscriptions(_):
        service = server.iserver.subscription_service
        await service.delete_subscriptions(list(service.subscriptions))

    commands = {"set": set_values, "items": items, "deleteSubscriptions": delete_subscriptions}
    print(server.bserver.port, flush=True)
    while line := await asyncio.to_thread(sys.stdin.readline):
        command, *arguments = json.loads(line)
        print(json.dumps(await commands[command](*arguments)), flush=True)


asyncio.run(main())
