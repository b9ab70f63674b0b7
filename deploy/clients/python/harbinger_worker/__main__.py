"""`python -m harbinger_worker` is the same as `harbinger-worker`."""
import sys

from ._command import main

sys.exit(main())
