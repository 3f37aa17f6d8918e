import runpy
from pathlib import Path

import pytest

import kvs_client

from .guides import guide_code
from .nodes import PASSWORD, TOKEN_KEY, Node

CLIENT = Path(__file__).parents[1]


def test_the_installed_package_is_under_test() -> None:
    package = Path(kvs_client.__file__).parent
    assert not package.is_relative_to(CLIENT)
    assert (package / "py.typed").exists()


def test_the_guide(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    code = guide_code("python")
    assert "127.0.0.1:8343" in code
    monkeypatch.chdir(tmp_path)
    Path("token.key").write_text(TOKEN_KEY + "\n")
    with Node(tmp_path / "data", "--token-key-file=token.key") as node:
        exec(code.replace("127.0.0.1:8343", node.url), {})


def test_weekly_leagues(
    kvs: kvs_client.Kvs, urls: list[str], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("KVS_PASSWORD", PASSWORD)
    example = runpy.run_path(str(CLIENT / "examples/weekly_leagues.py"))
    example["main"](urls)
    lines = capsys.readouterr().out.splitlines()
    assert lines[:3] == ["ann: tier 3, 300 coins", "bob: tier 3, 150 coins", "cid: tier 2, 125 coins"]
    example["pay_prizes"](kvs)
    assert example["balance"](kvs, "ann") == 300
