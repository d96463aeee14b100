"""A pytest fixture that runs signet-dev, which must be on PATH. See docs/integrate/signet-dev.md."""
import json
import os
import socket
import subprocess
import time
import urllib.request

import pytest

os.environ["no_proxy"] = "localhost," + os.environ.get("no_proxy", os.environ.get("NO_PROXY", ""))


class SignetDev:
    def __init__(self, issuer):
        self.issuer = issuer

    def token(self, **body):
        """Returns a valid token, changed as POST /dev/jwt describes: claims, header or wrong_key."""
        with urllib.request.urlopen(self.issuer + "/dev/jwt", json.dumps(body).encode(), timeout=30) as response:
            return json.load(response)["jwt"]


@pytest.fixture(scope="session")
def signet():
    with socket.socket() as free:  # the port is part of the issuer URL, so choose it first
        free.bind(("127.0.0.1", 0))
        issuer = f"http://localhost:{free.getsockname()[1]}"
    env = {**os.environ, "SIGNET_DEV_ISSUER": issuer}

    with subprocess.Popen(["signet-dev"], env=env) as server:
        try:
            deadline = time.monotonic() + 60
            while subprocess.run(["signet-dev", "ready"], env=env, capture_output=True).returncode != 0:
                if server.poll() is not None or time.monotonic() > deadline:
                    pytest.fail("signet-dev did not start")
                time.sleep(0.1)
            yield SignetDev(issuer)
        finally:
            server.terminate()
