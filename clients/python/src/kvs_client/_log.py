"""Logs the warnings in the server's replies."""

import logging
from functools import lru_cache


@lru_cache(maxsize=256)
def warn_once(table: str, warning: str) -> None:
    """Logs a warning about a table. The cache suppresses repeats."""
    logging.getLogger("kvs_client").warning("table %s: %s", table, warning)
