#!/bin/sh
# opentelemetry-exporter-zipkin-proto-http 1.45.1 with opentelemetry-sdk 1.46.2
# (PyPI): when the clock is set back during one span, the others are lost too.
#
# Expected: a span's duration is measured with a clock that never goes back. Or
# only the span in which the clock was set back looks odd, as in the JSON exporter.
#
# Seen: start and end are wall-clock times, so that span's duration is negative.
# The exporter cannot encode it, and gives up the whole batch: up to 512 spans of
# all threads and requests. The log says "Exception while exporting Span", as if
# it were one. A host that sets its clock right loses the traces of these seconds.
#
# Sends 100 spans to a server on the loopback, first with a steady clock, then
# with one that goes back by 50 ms during one span. Takes some seconds. Fails if
# this has changed.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m pip install --quiet --root-user-action=ignore --disable-pip-version-check --target "$dir/lib" \
    opentelemetry-exporter-zipkin-proto-http==1.45.1 opentelemetry-sdk==1.46.2
cat >"$dir/main.py" <<'PYTHON'
import http.server, logging, sys, threading, time

ahead = 0
true_time = time.time_ns
time.time_ns = lambda: true_time() + ahead  # What the clock tells this process.

from opentelemetry.exporter.zipkin.proto.http import ZipkinExporter
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor

class Server(http.server.BaseHTTPRequestHandler):
    arrived = 0

    def do_POST(self):
        Server.arrived += self.rfile.read(int(self.headers["Content-Length"])).count(b"a request")
        self.send_response(202)
        self.end_headers()

    def log_message(self, *_):
        pass

logging.disable()
server = http.server.HTTPServer(("127.0.0.1", 0), Server)
threading.Thread(target=server.serve_forever, daemon=True).start()

def arrived_of_100(step):
    global ahead
    Server.arrived = 0
    provider = TracerProvider()
    exporter = ZipkinExporter(endpoint=f"http://127.0.0.1:{server.server_port}/api/v2/spans")
    provider.add_span_processor(BatchSpanProcessor(exporter, schedule_delay_millis=60_000))
    tracer = provider.get_tracer("service")
    for number in range(100):
        with tracer.start_as_current_span("a request"):
            if number == 50:
                ahead += step
    provider.shutdown()
    return Server.arrived

steady, stepped = arrived_of_100(0), arrived_of_100(-50_000_000)
print(f"spans that arrived, of 100: {steady} with a steady clock, {stepped} with one step back by 50 ms")
sys.exit(0 if (steady, stepped) == (100, 0) else "the behaviour has changed")
PYTHON
PYTHONPATH="$dir/lib" timeout 100 python3 "$dir/main.py"
