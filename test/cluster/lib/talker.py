"""A client that shows replies and pushes as they come."""
import socket

from processes import WAIT_S


class Talker:
    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), WAIT_S)
        self.file = self.socket.makefile("rb")
        self.ask(["HELLO", "3"])

    def read(self):
        """Returns the kind of the next reply, and its value."""
        line = self.file.readline()
        kind, text = line[:1].decode(), line[1:-2].decode()
        if kind in "$=":
            return kind, self.file.read(int(text) + 2)[:-2]
        if kind in "*~>%":
            return kind, [self.read()[1] for _ in range(int(text) * (2 if kind == "%" else 1))]
        return kind, text

    def send(self, *commands):
        self.socket.sendall("".join(f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
                                    for words in commands).encode())

    def ask(self, *commands):
        """Sends commands in one piece. Returns the pushes up to the last answer, and a dot for each answer."""
        self.send(*commands)
        heard = []
        while heard.count(".") < len(commands):
            kind, value = self.read()
            heard.append(value[1] if kind == ">" else ".")
        return heard
