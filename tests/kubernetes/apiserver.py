"""A private kube-apiserver with its etcd, on loopback. It validates and stores objects; nothing runs them."""
import contextlib
import json
import pathlib
import secrets
import subprocess
import tempfile

import yaml

from chart import harness, program, run, workers


class Apiserver(contextlib.ExitStack):
    def __init__(self):
        super().__init__()
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="harbinger-apiserver.")))
        self.kubeconfig, self.processes = self.folder / "kubeconfig", []

    def __enter__(self):
        try:
            self._start_apiserver(self._start_etcd())
            harness.wait_until(self._is_ready, 300, self._log)
        except BaseException:
            self.close()
            raise
        return self

    def _spawn(self, name, **flags):
        with open(self.folder / f"{name}.log", "wb") as log:
            process = subprocess.Popen([program(name), *(f"--{flag.replace('_', '-')}={value}" for flag, value in flags.items())],
                                       stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.enter_context(process)
        self.callback(process.kill)
        self.processes.append(process)

    def _start_etcd(self):
        client, peer = (f"http://{workers.free_address()}" for _ in range(2))
        self._spawn("etcd", data_dir=self.folder / "etcd", listen_client_urls=client, advertise_client_urls=client,
                    listen_peer_urls=peer, initial_advertise_peer_urls=peer, initial_cluster=f"default={peer}",
                    unsafe_no_fsync="true")
        return client

    def _start_apiserver(self, etcd):
        address, token, key = workers.free_address(), secrets.token_hex(), self.folder / "accounts.key"
        run("openssl", "genrsa", "-out", key)
        (self.folder / "tokens").write_text(f"{token},test,test,system:masters\n", encoding="ascii")
        self._spawn("kube-apiserver", etcd_servers=etcd, bind_address="127.0.0.1", secure_port=address.split(":")[1],
                    advertise_address="127.0.0.1", endpoint_reconciler_type="none", cert_dir=self.folder,
                    token_auth_file=self.folder / "tokens", authorization_mode="RBAC", service_cluster_ip_range="10.0.0.0/24",
                    service_account_issuer=f"https://{address}", service_account_key_file=key,
                    service_account_signing_key_file=key)
        self.kubeconfig.touch(0o600)
        self.kubeconfig.write_text(yaml.safe_dump({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": f"https://{address}", "certificate-authority": "apiserver.crt"}}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}), encoding="utf-8")

    def _log(self):
        return "\n".join(file.read_text(encoding="utf-8")[-2000:] for file in self.folder.glob("*.log"))

    def _command(self, *words):
        return [program("kubectl"), f"--kubeconfig={self.kubeconfig}", f"--cache-dir={self.folder}/cache", *words]

    def _is_ready(self):
        assert all(process.poll() is None for process in self.processes), self._log()
        return subprocess.run(self._command("get", "--raw=/readyz"), capture_output=True, check=False).returncode == 0

    def kubectl(self, *words, **options):
        return run(*self._command(*words), **options)

    def apply(self, namespace, objects, *words, **options):
        """Unknown fields and warnings are errors."""
        return self.kubectl("apply", f"--namespace={namespace}", "--server-side", "--validate=strict", "--warnings-as-errors",
                            "--filename=-", *words, input=yaml.safe_dump_all(objects), **options)

    def get(self, namespace, *words):
        return json.loads(self.kubectl("get", f"--namespace={namespace}", "--output=json", *words))
