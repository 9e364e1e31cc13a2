"""A guestbook that keeps its entries in PostgreSQL."""

import html
import os
import signal
import threading
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs

import pg8000

TITLE = "Guestbook"
PAGE = """<!doctype html>
<html lang="en">
<title>{title}</title>
<h1>{title}</h1>
<form method="post"><label>Your message <input name="text" maxlength="200" required></label> <button>Sign</button></form>
<ul>{entries}</ul>
"""


def query(sql, *values):
    with closing(pg8000.connect(user="postgres", host=os.environ["DB_HOST"], password=os.environ["DB_PASSWORD"])) as db:
        cursor = db.cursor()
        cursor.execute(sql, values)
        rows = cursor.fetchall() if cursor.description else []
        db.commit()
        return rows


class Handler(BaseHTTPRequestHandler):
    timeout = 5

    def do_GET(self):
        rows = query("SELECT text FROM entries ORDER BY id DESC LIMIT 50")
        entries = "".join(f"<li>{html.escape(text)}</li>" for (text,) in rows)
        self.send_response(200)
        self.send_header("Content-Type", "text/html; charset=utf-8")
        self.end_headers()
        self.wfile.write(PAGE.format(title=TITLE, entries=entries).encode())

    def do_POST(self):
        length = int(self.headers.get("Content-Length", 0))
        if not 0 < length <= 4096:
            return self.send_error(400, "A message has 1 to 200 characters")
        for text in parse_qs(self.rfile.read(length).decode(errors="replace")).get("text", [])[:1]:
            query("INSERT INTO entries (text) VALUES (%s)", text[:200].replace("\0", ""))
        self.send_response(303)
        self.send_header("Location", "/")
        self.end_headers()


class Server(ThreadingHTTPServer):
    daemon_threads = False  # finish the requests in flight before exiting
    request_queue_size = 128


query("CREATE TABLE IF NOT EXISTS entries (id serial PRIMARY KEY, text text NOT NULL)")
with Server(("", 8000), Handler) as server:
    signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
    server.serve_forever()
