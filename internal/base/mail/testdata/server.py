"""An aiosmtpd server on loopback. Prints its port, then a line for each e-mail.

Arguments: a PEM file with key and certificate, the AUTH mechanisms to offer, and
the command at which to drop the connection.
"""
import asyncio, base64, email, email.policy, ssl, sys
from aiosmtpd.smtp import SMTP, AuthResult

pem, offered, drop_at = sys.argv[1:]
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(pem)


def reply(server, command, text):
    if command == drop_at:
        server.transport.abort()
    return text


def authenticate(server, session, envelope, mechanism, data):
    return AuthResult(success=data == (b"keepmq", b"pa55word"), handled=False, auth_data=mechanism)


class Handler:
    async def auth_XOAUTH2(self, server, args):
        user, token = base64.b64decode(args[1]).decode().split("\1")[:2]
        return AuthResult(success=user == "user=keepmq", handled=False, auth_data=token)

    async def handle_DATA(self, server, session, envelope):
        message = email.message_from_bytes(envelope.content, policy=email.policy.default)
        print(session.auth_data, envelope.mail_from, message["From"].addresses[0].display_name, sep="|", flush=True)
        return reply(server, "DATA", "250 OK")

    async def handle_RSET(self, server, session, envelope):
        return reply(server, "RSET", "250 OK")

    async def handle_QUIT(self, server, session, envelope):
        return reply(server, "QUIT", "221 Bye")


async def main():
    server = await asyncio.get_running_loop().create_server(
        lambda: SMTP(Handler(), hostname="test", tls_context=tls, require_starttls=True, auth_required=True, authenticator=authenticate,
                     auth_exclude_mechanism={"PLAIN", "LOGIN", "XOAUTH2"} - set(offered.split())),
        "127.0.0.1", 0)
    print(server.sockets[0].getsockname()[1], flush=True)
    await server.serve_forever()


asyncio.run(main())
