"""Reads the messages between replicas by the rules of release 0.2.0, and fails where that release refuses one.

Like the release, it skips unknown flags, unknown records, and bytes after the known fields of a record. The rules are
frozen: if a build's message does not pass, fix the build.
"""
import json
import struct

import harness

MAX_BYTES = (2 << 20) + 4096
N_SIZE_CLASSES = 64
SENDER_AT = 6  # the sequence number follows


class Reader:
    def __init__(self, data):
        self.left = data

    def take(self, count):
        assert count <= len(self.left), f"{count} bytes are expected, but {len(self.left)} are left"
        taken, self.left = self.left[:count], self.left[count:]
        return taken

    def numbers(self, layout):
        return struct.unpack("<" + layout, self.take(struct.calcsize("<" + layout)))

    def number(self, layout):
        return self.numbers(layout)[0]

    def named(self, layout, *names):
        return dict(zip(names, self.numbers(layout), strict=True))

    def flags(self, *names):
        """One byte. The first name is that of the lowest bit."""
        bits = self.number("B")
        return {name: bool(bits >> index & 1) for index, name in enumerate(names)}

    def counted(self, length_layout):
        return self.take(self.number(length_layout))

    def name(self):
        text = self.counted("B").decode()
        assert "\0" not in text, f"the name {text!r} has a NUL"
        return text


# --- the snapshot in a summary ------------------------------------------------------------------

def _crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def _histogram(reader):
    """The number of samples, and the bins that have any."""
    *_, n_samples, n_bins = reader.numbers("4dQH")
    return {"samples": n_samples, "bins": [reader.numbers("Hd")[0] for _ in range(n_bins)]}


def _skip_sept(reader, n_keys):
    harness.equal(reader.take(4), b"SEPT", "the magic of the policy's part")
    reader.numbers("dQ")
    for _ in range(n_keys):
        reader.take(2 * reader.number("B"))
    reader.numbers("Q" + "ddI" * N_SIZE_CLASSES)
    for _ in "ingress", "early":
        reader.take(16 * reader.numbers("QQddH")[-1])


def _snapshot(data):
    """A snapshot of policy sept. Unlike a record, it cannot grow: the release refuses bytes after its end."""
    reader = Reader(data)
    harness.equal(reader.numbers("8sII"), (b"HBPREDIC", 1, _crc32c(data[16:])), "the snapshot's magic, version and checksum")
    found = {"context": reader.counted("I").decode(), **reader.named("IddI", "n_bins", "min_ms", "max_ms", "levels"), "keys": {}}
    reader.take(8 * reader.numbers("QI")[1])  # the boundaries between the levels
    found["pooled"] = _histogram(reader)
    for _ in range(reader.number("I")):
        key = reader.counted("H").decode()
        reader.numbers("qqB")  # two ages and a level
        found["keys"][key] = _histogram(reader)
    _skip_sept(reader, len(found["keys"]))
    harness.equal(reader.left, b"", "bytes after the snapshot's end")
    return found


# --- records ------------------------------------------------------------------------------------

def _assert_amounts(record, *names):
    assert all(0 <= record[name] <= 1e15 for name in names), f"{names} are out of range in {record}"


def _queue(reader):
    queue = {"name": reader.name(), "work_queue": reader.name(), **reader.flags("asks", "gone", "has_reports", "capped"),
             **reader.named("4Q", "keys_hash", "reports_hash", "n_known", "wants_from"),
             **reader.named("4I2d", "slots", "held", "waiting", "room", "done", "busy_s"), "samples": [], "summary": None}
    assert queue["name"], "a queue has no name"
    _assert_amounts(queue, "done", "busy_s")
    return queue


def _sample(reader):
    sample = {**reader.flags("timed_out", "reported", "predicted"), **reader.named("B2d", "level", "duration_ms", "estimate_ms")}
    key, n_parent = reader.counted("H"), reader.number("H")
    assert key and n_parent <= len(key), f"the key {key!r} has a parent of {n_parent} bytes"
    _assert_amounts(sample, "duration_ms", *["estimate_ms"] * sample["predicted"])
    return {**sample, "key": key.decode(), "parent": key[:n_parent].decode(), "id": reader.counted("B").decode()}


def _summary(reader):
    marks = [reader.named("2Q", "sender", "sequence") for _ in range(reader.number("B"))]
    return {"marks": marks, "snapshot": _snapshot(reader.counted("I"))}


def read(data):
    """The head's fields and the "queues". Each queue has the "samples" and the "summary" that follow its record."""
    assert len(data) <= MAX_BYTES, f"a message has {len(data)} bytes"
    reader, queues = Reader(data), []
    harness.equal(reader.numbers("4sB"), (b"HBRP", 1), "the magic and the version")
    head = {**reader.flags("leaving"), **reader.named("2Q", "sender", "sequence"), "instance": reader.name()}
    assert head["sender"] != 0, "the sender is 0"
    while reader.left:
        kind, record = reader.number("B"), Reader(reader.counted("I"))
        assert queues or kind not in (2, 3), "a sample or a summary comes before the first queue"
        if kind == 1:
            queues.append(_queue(record))
        elif kind == 2:
            queues[-1]["samples"].append(_sample(record))
        elif kind == 3:
            queues[-1]["summary"] = _summary(record)
    return {**head, "queues": queues}


def read_sidecar(data):
    """The two records that release 0.5.0 added, as that release reads them. The message is about one queue."""
    reader, found = Reader(data), {"sidecar": None, "workers": []}
    reader.numbers("4s2B2Q")
    reader.name()
    while reader.left:
        kind, record = reader.number("B"), Reader(reader.counted("I"))
        if kind == 6:
            found["sidecar"] = {"consumers": record.number("I"), **record.flags("restoring", "nacked")}
        elif kind == 7:
            found["workers"].append(json.loads(record.left))
    return found


def readdressed(data, sender, sequence, receiver):
    """A recorded message with the ids and the sequence number of this run. No other byte changes."""
    for queue in read(data)["queues"]:
        if queue["wants_from"]:
            data = data.replace(struct.pack("<Q", queue["wants_from"]), struct.pack("<Q", receiver))
    return data[:SENDER_AT] + struct.pack("<2Q", sender, sequence) + data[SENDER_AT + 16:]
