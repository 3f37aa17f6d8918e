"""Reads the code of the manual."""

import re
from pathlib import Path


def guide_code(page: str) -> str:
    guide = (Path(__file__).parents[3] / f"docs/guide/{page}.md").read_text()
    return "".join(re.findall(r"```python\n(.*?)```", guide, re.DOTALL))
