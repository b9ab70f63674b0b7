"""Unpacks the image in HARBINGER_IMAGE, and runs its programs from its files alone, as its user. Needs root."""
import contextlib
import functools
import json
import os
import pathlib
import signal
import subprocess
import tarfile
import tempfile

import chart
from chart import container_of, harness, render, run, workers

import main_job

equal, wait_until = harness.equal, harness.wait_until
ARCHIVE = os.environ["HARBINGER_IMAGE"]


class Image(contextlib.ExitStack):
    def __init__(self):
        super().__init__()
        self.root = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="harbinger-image.")))
        self.root.chmod(0o755)
        with tarfile.open(ARCHIVE) as archive:
            def blob(descriptor):
                return archive.extractfile("blobs/" + descriptor["digest"].replace(":", "/"))
            descriptor, = json.load(archive.extractfile("index.json"))["manifests"]
            manifest = json.load(blob(descriptor))
            self.config = json.load(blob(manifest["config"]))["config"]
            for layer in manifest["layers"]:
                subprocess.run(["tar", "-xzp", "--numeric-owner", "-C", self.root], input=blob(layer).read(), check=True)
        # A container runtime provides these.
        (self.root / "proc").mkdir(exist_ok=True)
        (self.root / "etc/hosts").write_text("127.0.0.1 rabbitmq harbinger\n", encoding="ascii")
        self.env = dict(variable.split("=", 1) for variable in self.config["Env"])

    def command(self, *words):
        """Runs `words` as process 1 of a container."""
        user, group = self.config["User"].split(":")
        return ["/usr/bin/unshare", "--pid", "--fork", "--mount-proc", f"--root={self.root}", f"--setuid={user}",
                f"--setgid={group}", *words]

    def run(self, *words, **options):
        return run(*self.command(*words), env=self.env, **options)

    @contextlib.contextmanager
    def daemon(self, settings):
        """Runs the image's own command. It must end cleanly on the image's stop signal."""
        words = [*self.config["Entrypoint"], *self.config["Cmd"], *(f"--set={name}={value}" for name, value in settings.items())]
        with subprocess.Popen(self.command(*words), env=self.env, start_new_session=True) as outer:
            try:
                yield
                child = pathlib.Path(f"/proc/{outer.pid}/task/{outer.pid}/children").read_text(encoding="ascii")
                os.kill(int(child), signal.Signals[self.config["StopSignal"]])
                equal(outer.wait(60), 0, "the daemon's exit code")
            finally:
                if outer.poll() is None:
                    os.killpg(outer.pid, signal.SIGKILL)


@functools.cache
def _parts():
    return render(values={"config": {"mode": "predictive", "amqp": {"uri": f"amqp://guest@rabbitmq:{harness.amqp_port()}/"},
                                     "management": {"uri": ""}, "intake": {"ignore_rules": ["policies"]}}})


def _port(address):
    return int(address.split(":")[1])


def short_jobs_go_first_with_the_charts_configuration():
    proxy, http = workers.free_address(), workers.free_address()
    with Image() as image, harness.connect() as connection:
        chart.mount_volumes(_parts(), image.root)
        channel = connection.channel()
        channel.queue_declare(main_job.QUEUE, durable=True)
        channel.confirm_delivery()
        image.env["HARBINGER_HTTP_LISTEN"] = http  # the commands find the daemon and its token in the configuration
        with image.daemon({"proxy.listen": proxy, "log.level": "warning"}):
            wait_until(lambda: main_job.get(_port(http), "/readyz"), what="/readyz")
            print("#", main_job.serve_until_short_jobs_go_first(channel, _port(proxy)))
            keys = image.run("harbinger", "keys")
            assert all(kind in keys for kind in main_job.SECONDS), keys
            # Without management.uri the check is incomplete, which has an exit code of its own.
            checked = image.run("harbinger", "check", succeeds=False)
            assert "no finding so far" in checked, checked
        equal(harness.message_count(main_job.QUEUE), 0, "jobs that have returned to the queue")
        assert list((image.root / "var/lib/harbinger").rglob("*.snapshot")), "the daemon has not saved what it learned"


def tls_trusts_the_images_authorities():
    http = workers.free_address()
    with Image() as image:
        chart.mount_volumes(_parts(), image.root)
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=harbinger", "-addext",
            "subjectAltName=DNS:harbinger", "-keyout", image.root / "key.pem", "-out", image.root / "cert.pem")
        (image.root / "key.pem").chmod(0o644)
        bundle = image.root / "etc/ssl/certs/ca-certificates.crt"
        equal(bundle.read_text(encoding="ascii").count("BEGIN CERTIFICATE"),
              len(list(pathlib.Path("/usr/share/ca-certificates/mozilla").iterdir())), "authorities")
        with image.daemon({"proxy.listen": workers.free_address(), "http.listen": http, "http.certificate": "/cert.pem",
                           "http.key": "/key.pem", "log.level": "error"}):
            ask = ("harbinger", "keys", "--http", f"https://harbinger:{_port(http)}",
                   "--token-file=/run/secrets/harbinger/token")
            wait_until(lambda: "certificate" in image.run(*ask, succeeds=False), what="a refusal of the certificate")
            bundle.write_bytes(bundle.read_bytes() + (image.root / "cert.pem").read_bytes())
            image.run(*ask)


def the_user_is_not_root_and_can_write_only_the_state():
    with Image() as image:
        equal(image.config["User"], "65534:65534", "the user")
        writable = run("find", image.root, "!", "-type", "l", "(", "!", "-uid", 0, "-o", "-perm", "/6022", ")", "-printf", "/%P ")
        equal(writable.split(), [image.env["STATE_DIRECTORY"]], "files that are not root's alone")


def the_image_is_small_and_has_the_licence_of_each_package():
    print(f"# the archive has {os.path.getsize(ARCHIVE) / 2**20:.1f} MiB")
    assert os.path.getsize(ARCHIVE) < 20 * 2**20
    with Image() as image:
        packages = {file.name for file in (image.root / "var/lib/dpkg/status.d").iterdir()}
        assert packages >= {"harbinger", "libc6", "librabbitmq4", "libmicrohttpd12", "ca-certificates"}, packages
        equal({file.parent.name for file in image.root.glob("usr/share/doc/*/copyright") if file.stat().st_size}, packages)
        assert (image.root / "usr/share/common-licenses/LGPL-2.1").exists(), "the text to which the copyright files refer"


def the_chart_runs_only_the_images_own_command():
    """The image has no shell and no `sleep`."""
    for layout in chart.EXAMPLES:
        container = container_of(render(layout))
        assert not {"command", "args"} & set(container) and '"exec"' not in json.dumps(container), container


harness.main(globals())
