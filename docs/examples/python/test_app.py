"""Tests of app.py. Run `pytest` in this directory."""
import time
import urllib.request

import pytest

from app import REFRESH_SECONDS, STALE_SECONDS, create_app

READER = {"sub": "user:alice", "scope": "orders:read"}


@pytest.fixture
def api(signet):
    return create_app(signet.issuer, "https://api.example.com").test_client()


def bearer(token):
    return {"Authorization": "Bearer " + token}


def test_reader_lists_orders(api, signet, caplog):
    response = api.get("/orders", headers=bearer(signet.token(claims={**READER, "jti": "first"})))

    assert response.status_code == 200
    assert response.json["caller"] == "user:alice"
    assert "jti=first kid=" in caplog.text


@pytest.mark.parametrize("scope, status", [
    ("profile orders:write", 201),
    ("orders:read", 403),
    ("orders:writer", 403),
    ("orders:read,orders:write", 403),
    (None, 403),
])
def test_write_needs_its_scope(api, signet, scope, status):
    assert api.post("/orders", headers=bearer(signet.token(claims={"scope": scope}))).status_code == status


def test_route_without_a_scope_admits_no_caller(api, signet):
    api.application.get("/reports")(lambda: "secret")

    assert api.get("/reports", headers=bearer(signet.token(claims=READER))).status_code == 500


@pytest.mark.parametrize("headers", [{}, bearer(""), bearer("x.y.z"), {"Authorization": "Basic dGVzdDp0ZXN0"}])
def test_request_without_a_token_gets_401(api, headers):
    response = api.get("/orders", headers=headers)

    assert response.status_code == 401
    assert response.headers["WWW-Authenticate"].startswith("Bearer")


@pytest.mark.parametrize("claims, options", [
    pytest.param({"exp": 1700000000}, {}, id="expired"),
    pytest.param({"exp": None}, {}, id="no expiry"),
    pytest.param({"aud": "https://billing.example.com"}, {}, id="another API"),
    pytest.param({"iss": "https://other.example.com"}, {}, id="another issuer"),
    pytest.param({"cnf": {"jkt": "a-key"}}, {}, id="bound"),
    pytest.param({}, {"header": {"typ": "JWT"}}, id="not an access token"),
    pytest.param({}, {"header": {"kid": "revoked"}}, id="unknown key"),
    pytest.param({}, {"wrong_key": True}, id="forged"),
])
def test_invalid_token_gets_401(api, signet, claims, options):
    response = api.get("/orders", headers=bearer(signet.token(claims={**READER, **claims}, **options)))

    assert response.status_code == 401
    assert response.json["error"] == "invalid_token"


def time_out(*_args, **_kwargs):
    raise TimeoutError()


def test_outage_before_the_first_request_gets_503(api, signet, monkeypatch):
    valid = bearer(signet.token(claims=READER))
    monkeypatch.setattr(urllib.request, "urlopen", time_out)

    assert api.get("/orders", headers=valid).status_code == 503


def test_keys_outlast_a_short_outage(api, signet, monkeypatch):
    valid = bearer(signet.token(claims=READER))
    new_key = bearer(signet.token(claims=READER, header={"kid": "new"}))
    assert api.get("/orders", headers=valid).status_code == 200
    now = time.monotonic()
    monkeypatch.setattr(urllib.request, "urlopen", time_out)

    monkeypatch.setattr(time, "monotonic", lambda: now + REFRESH_SECONDS)
    assert api.get("/orders", headers=valid).status_code == 200
    assert api.get("/orders", headers=new_key).status_code == 503

    monkeypatch.setattr(time, "monotonic", lambda: now + STALE_SECONDS)
    assert api.get("/orders", headers=valid).status_code == 503
