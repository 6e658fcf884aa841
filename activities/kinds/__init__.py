"""One folder for each kind. In a folder, only `steps` and `teardown` do I/O."""
