"""Serves fakesnow through Snowflake's SQL API, on loopback.

fakesnow's own server speaks only the drivers' protocol. Here fakesnow runs the statements
and describes their columns, and this file encodes the results as the API reference specifies.
"""

import datetime
import decimal
import gzip
import json
import sys
import uuid
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qs, urlparse

from fakesnow.instance import FakeSnow
from fakesnow.rowtype import describe_as_rowtype
from snowflake.connector.errors import ProgrammingError

PARTITION_ROWS = 10_000
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.timezone.utc)

snow = FakeSnow()
results = {}


def encode(kind, value):
    if value is None:
        return None
    if kind == "boolean":
        return "true" if value else "false"
    if kind == "binary":
        return value.hex().upper()
    if kind == "date":
        return str((value - EPOCH.date()).days)
    if kind == "time":
        value = datetime.datetime.combine(EPOCH.date(), value)
    if kind.startswith("time"):
        since = value.replace(tzinfo=value.tzinfo or EPOCH.tzinfo) - EPOCH
        seconds = decimal.Decimal(since // datetime.timedelta(microseconds=1)).scaleb(-6)
        return f"{seconds:.9f}" + (" 1440" if kind == "timestamp_tz" else "")
    return str(value)


def run(request):
    """Returns the status and the partitions of a statement's result."""
    cursor = snow.connect(request["database"], request["schema"]).cursor()
    try:
        values = cursor.execute(request["statement"]).fetchall()
    except ProgrammingError as e:
        return 422, [{"code": f"{e.errno:06}", "message": e.msg}]
    columns = describe_as_rowtype(cursor._describe_last_sql())
    rows = [[encode(c["type"], v) for c, v in zip(columns, row)] for row in values]
    parts = [{"data": rows[i : i + PARTITION_ROWS]} for i in range(0, len(rows) or 1, PARTITION_ROWS)]
    sizes = [{"rowCount": len(part["data"])} for part in parts]
    parts[0]["resultSetMetaData"] = {"numRows": len(rows), "rowType": columns, "partitionInfo": sizes}
    return 200, parts


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path.endswith("/cancel"):
            return self.reply(200, {})
        handle = str(uuid.uuid4())
        status, parts = results[handle] = run(request)
        if "async=true" in self.path:
            return self.reply(202, {"statementHandle": handle})
        return self.reply(status, parts[0])

    def do_GET(self):
        url = urlparse(self.path)
        status, parts = results[url.path.removeprefix("/api/v2/statements/")]
        self.reply(status, parts[int(parse_qs(url.query).get("partition", [0])[0])])

    def reply(self, status, body):
        self.send_response(status)
        self.send_header("Content-Encoding", "gzip")
        self.end_headers()
        self.wfile.write(gzip.compress(json.dumps(body).encode()))

    def log_message(self, *_):
        pass


server = HTTPServer(("127.0.0.1", 0), Handler)
print(f"running on http://127.0.0.1:{server.server_port}", file=sys.stderr, flush=True)
server.serve_forever()
