"""A token and a certificate for the HTTP port, and a client that uses them."""
import pathlib
import re
import ssl
import subprocess
import sys
import urllib.error
import urllib.request

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parents[1] / "lib"), *(str(HERE.parent / name) for name in ("integration", "queues", "replicas"))]
import harness  # noqa: E402

TOKEN = "sesame-1"


def make_certificate(folder, name="server"):
    certificate, key = folder / f"{name}.pem", folder / f"{name}.key"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2",
                    "-subj", f"/CN={name}", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate],
                   check=True, stderr=subprocess.DEVNULL)
    return certificate, key


def secure_settings(folder):
    (folder / "token").write_text(TOKEN + "\n", encoding="ascii")
    certificate, key = make_certificate(folder)
    return {"http.token_file": folder / "token", "http.certificate": certificate, "http.key": key}


def address_of(daemon):
    return harness.wait_until(lambda: re.findall(r"event=http.up address=(\S+)", daemon.log()), what="the HTTP port")[-1] \
        .replace("0.0.0.0", "127.0.0.1")


def url_of(daemon):
    return f"{'https' if 'http.certificate' in daemon.settings else 'http'}://{address_of(daemon)}"


def get(daemon, path, token=None, trust=None, **headers):
    """Returns (status, headers, text). It trusts the daemon's certificate file, unless `trust` names another."""
    context = ssl.create_default_context(cafile=trust or daemon.settings.get("http.certificate"))
    if token is not None:
        headers["Authorization"] = f"Bearer {token}"
    try:
        answer = urllib.request.urlopen(urllib.request.Request(url_of(daemon) + path, headers=headers), timeout=30,
                                        context=context)
    except urllib.error.HTTPError as refusal:
        answer = refusal
    with answer:
        return answer.status, answer.headers, answer.read().decode()
