"""A headless Chromium, driven over its debugging protocol, to read pages and take screenshots."""

import asyncio
import base64
import itertools
import shutil
import tempfile
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any
from urllib.parse import quote

import aiohttp
import pytest

from tests.support.stack import apt

WIDTH, HEIGHT = 1360, 1000
NAMES = ("chromium", "chromium-browser", "google-chrome")


def quoted(text: str) -> str:
    """A workflow id, quoted for a UI URL."""
    return quote(text, safe="")


async def program() -> str:
    """Chromium, from the machine, or from its Debian package where we may install one."""
    if found := next(filter(None, map(shutil.which, NAMES)), None):
        return found
    await apt.install_if_root("chromium")
    found = shutil.which("chromium")
    if found is None:
        pytest.fail("this test needs a browser: install the Debian package chromium")
    return found


class Window:
    """One tab."""

    def __init__(self, socket: aiohttp.ClientWebSocketResponse) -> None:
        self._socket = socket
        self._numbers = itertools.count(1)

    async def call(self, method: str, **params: Any) -> dict[str, Any]:
        number = next(self._numbers)
        await self._socket.send_json({"id": number, "method": method, "params": params})
        while True:
            answer = await self._socket.receive_json(timeout=30)
            if answer.get("id") == number:
                assert "error" not in answer, answer
                return dict(answer["result"])

    async def evaluate(self, expression: str) -> Any:
        """Returns the value of a JavaScript expression."""
        answer = await self.call("Runtime.evaluate", expression=expression, returnByValue=True)
        assert "exceptionDetails" not in answer, answer
        return answer["result"].get("value")

    async def text(self) -> str:
        """The page's visible text. Includes frames, because the UI renders Markdown in them."""
        found = await self.call("DOM.getDocument", depth=-1, pierce=True)
        return " ".join(_texts(found["root"]))

    async def shows(self, address: str, *words: str, seconds: float = 150) -> str:
        """Opens a page and waits until all the words can be read on it."""
        await self.call("Page.navigate", url=address)
        deadline = time.monotonic() + seconds
        while True:
            text = await self.text()
            missing = [word for word in words if word not in text]
            if not missing:
                return text
            assert time.monotonic() < deadline, f"{address} does not show {missing}, but:\n{text[:3000]}"
            await asyncio.sleep(1)

    async def picture(self, file: Path, **area: int) -> None:
        """Saves a screenshot, by default of the whole window. `area` has `x`, `y`, `width` and `height`."""
        await asyncio.sleep(1)  # fonts and transitions
        clip = {"x": 0, "y": 0, "width": WIDTH, "height": HEIGHT, "scale": 1, **area}
        shot = await self.call("Page.captureScreenshot", format="png", clip=clip)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(base64.b64decode(shot["data"]))


def _texts(node: dict[str, Any]) -> list[str]:
    if node["nodeName"] in ("SCRIPT", "STYLE"):
        return []
    below = [*node.get("children", ()), *node.get("shadowRoots", ())]
    if "contentDocument" in node:
        below.append(node["contentDocument"])
    words = node.get("nodeValue", "").split() if node["nodeType"] == 3 else []
    return [*words, *(word for child in below for word in _texts(child))]


@asynccontextmanager
async def opened() -> AsyncIterator[Window]:
    """A browser with a fresh profile."""
    with tempfile.TemporaryDirectory(prefix="browser-", ignore_cleanup_errors=True) as folder:
        process = await asyncio.create_subprocess_exec(
            await program(), "--headless=new", "--no-sandbox", "--disable-gpu", "--hide-scrollbars", "--no-first-run",
            "--disable-dev-shm-usage", "--disable-background-networking", "--disable-component-update",
            "--disable-sync", "--disable-features=IsolateSandboxedIframes", "--disable-site-isolation-trials",
            "--no-proxy-server", f"--window-size={WIDTH},{HEIGHT}",
            f"--user-data-dir={folder}",
            "--remote-debugging-port=0", "about:blank",
            stdout=asyncio.subprocess.DEVNULL, stderr=asyncio.subprocess.DEVNULL,
        )  # fmt: skip
        try:
            port = await _port(Path(folder) / "DevToolsActivePort", process)
            async with aiohttp.ClientSession() as session:
                async with session.get(f"http://127.0.0.1:{port}/json/list") as answer:
                    targets = await answer.json(content_type=None)
                where = next(target["webSocketDebuggerUrl"] for target in targets if target["type"] == "page")
                async with session.ws_connect(where, max_msg_size=0) as socket:
                    window = Window(socket)
                    await window.call("Page.enable")
                    metrics = {"width": WIDTH, "height": HEIGHT, "deviceScaleFactor": 1, "mobile": False}
                    await window.call("Emulation.setDeviceMetricsOverride", **metrics)
                    yield window
        finally:
            process.kill()
            await process.wait()


async def _port(file: Path, process: asyncio.subprocess.Process) -> int:
    deadline = time.monotonic() + 30
    while not (file.exists() and file.read_text().strip()):
        assert process.returncode is None, "the browser ended at its start"
        assert time.monotonic() < deadline, "the browser does not come up"
        await asyncio.sleep(0.1)
    return int(file.read_text().split()[0])
