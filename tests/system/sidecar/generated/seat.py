"""The place of one worker in a run. It outlasts the worker, which may be killed and replaced."""
import contextlib

from rig import Puppet

from .jobs import INTAKE


class Seat(contextlib.AbstractContextManager):
    """`settings` are the package's, as for a Puppet."""

    def __init__(self, **settings):
        self._settings, self.puppet, self._n_taken = settings, None, 0
        self.latest = None  # the fate of the job that was handled last

    def __exit__(self, *_):
        self.kill()

    @property
    def is_taken(self):
        return self.puppet is not None

    def start(self, command, uri, *declaration):
        self.puppet, self._n_taken = Puppet(command, queues=INTAKE, **self._settings), 0
        self.puppet.connect(uri)
        self.puppet.do("qos", 1)
        self.puppet.do("consume", INTAKE, *declaration)

    def kill(self):
        if self.puppet:
            self.puppet.kill()
        self.puppet = None

    def job_in_hand(self, patience=0):
        return self.puppet and self.puppet.next_job(self._n_taken, patience)

    def take(self):
        """Returns the event of the job in hand, which the caller must end."""
        event = self.job_in_hand()
        self._n_taken += 1
        return event
