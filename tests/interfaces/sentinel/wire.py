"""A client that shows replies with their RESP types, which libraries hide."""

import socket
import ssl
from dataclasses import dataclass


@dataclass
class Status:
    text: str


@dataclass
class Error:
    text: str


@dataclass
class Null:
    kind: str


@dataclass
class Push:
    items: list


OK, PONG = Status("OK"), Status("PONG")
NO_ADDRESS = Null("*")


def as_dict(reply):
    """A map of RESP3, or the flat list that stands for it in RESP2."""
    return reply if isinstance(reply, dict) else dict(zip(reply[::2], reply[1::2], strict=True))


class Connection:
    def __init__(self, port, ca=None, source="127.0.0.1"):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=90, source_address=(source, 0))
        if ca:
            self.socket = ssl.create_default_context(cafile=ca).wrap_socket(self.socket, server_hostname="127.0.0.1")
        self.input = self.socket.makefile("rb")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.input.close()
        self.socket.close()

    def send(self, text):
        self.socket.sendall(text.encode())

    def __call__(self, command):
        """Sends the words of `command` as an array, and returns the next reply."""
        words = command.split()
        self.send(f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words))
        return self.read()

    def read(self):
        line = self.input.readline().decode()
        if not line:
            raise ConnectionError("closed by the server")
        match line[0], line[1:-2]:
            case ("_" as kind, "") | ("$" | "*" as kind, "-1"):
                return Null(kind)
            case "+", text:
                return Status(text)
            case "-", text:
                return Error(text)
            case ":", number:
                return int(number)
            case "$", length:
                return self.input.read(int(length) + 2)[:-2].decode()
            case "*", count:
                return [self.read() for _ in range(int(count))]
            case ">", count:
                return Push([self.read() for _ in range(int(count))])
            case "%", count:
                return {self.read(): self.read() for _ in range(int(count))}
        raise AssertionError(f"not RESP: {line!r}")

    def until_closed(self):
        """The replies that come before the server closes the connection."""
        replies = []
        try:
            while True:
                replies.append(self.read())
        except ConnectionError:
            return replies

    def skip_to(self, channel, text):
        """Reads up to this event, and returns the texts of those before it."""
        texts = []
        while (event := self.read()[-2:]) != [channel, text]:
            texts.append(event[1])
        return texts
