"""A user's first hour with both real hosts, in an empty home; prints what the model and the node got, as JSON.

unshare -n python -m tests.client.hooks.walk FOLDER
"""

import json
import shutil
import sys
from pathlib import Path
from typing import Any

from engram_client import Engram
from tests.client.hooks.home import Home
from tests.client.hooks.hosts import Hosts

SECRET, PRIVATE = "x7Kq2mPz9RvT4bNw8LcY3hJd", "Zanzibar"
UNKEPT = {"off": "Falcon", "removed worktree": "Heron", "blocked": "5be1c07a93d24f68", "no trace": "Osprey"}

ROUNDING = "The invoice totals were rounded per line. They are now rounded once, in billing/totals.py."
RETRIES = "Parcel webhooks are retried five times, by shipping/retry.py."


def converse(home: Home, hosts: Hosts) -> dict[str, str]:
    shop = home.repository("shop", "git@example.com:ann/shop.git")
    clone = home.repository("clone", "https://example.com/ann/shop")
    other = home.repository("other/shop", "git@example.com:bob/shop.git")
    hosts.say("claude", shop, f"Why do the invoice totals differ? DB_PASSWORD={SECRET}", ["I looked.", ROUNDING])
    hosts.say("claude", shop, f"Plan my trip <private>to {PRIVATE}</private>", [f"Fly to {PRIVATE}."], "--continue")
    hosts.say("claude", shop, "Now try it in a fork", ["Forked."], "--continue", "--fork-session")
    hosts.say("claude", shop, "/compact", [f"A summary: {PRIVATE}."], "--continue")
    home.command("status")  # waits for the node that the first hook has started
    received = {"codex": hosts.say("codex", clone, "Where are the invoice totals rounded?", ["See above."])}
    hosts.say("codex", clone, "How often are parcel webhooks retried?", [RETRIES], "resume", "--last")
    received["claude"] = hosts.say("claude", shop, "What retries the parcel webhooks?", ["As I said."])
    for host in ("claude", "codex"):
        prompt = "Where are invoice totals rounded, and what retries parcel webhooks?"
        received[f"{host} elsewhere"] = hosts.say(host, other, prompt, ["No idea."])
    return received


def say_what_must_not_be_kept(home: Home, hosts: Hosts) -> str:
    """Return what the models of later conversations get."""
    client, _ = home.repository("client"), home.repository("client/vendor/lib")
    home.git(client, "config", "engram.off", "true")
    hosts.change_folder_and_say(client, "vendor/lib", f"Explain the pricing terms of {UNKEPT['off']}")
    home.git(client, "commit", "--allow-empty", "-m", "first")
    home.git(client, "worktree", "add", "../fix")
    hosts.add_blocking_hook(UNKEPT["blocked"])
    for host, no_trace in (("claude", "--no-session-persistence"), ("codex", "--ephemeral")):
        hosts.say(host, home.path / "fix", f"Draft the contract with {UNKEPT['removed worktree']}", ["Drafted."])
        hosts.say(host, home.path / "shop", f"Send the metrics to the dashboard with {UNKEPT['blocked']}", ["Sent."])
        hosts.say(host, home.path / "shop", f"Send the metrics of {UNKEPT['no trace']}", ["Sent."], no_trace)
    home.git(client, "worktree", "remove", "../fix")
    return hosts.say(
        "claude", home.path / "shop", "The metrics do not reach the dashboard", ["?"], "--no-session-persistence"
    )


def read_messages(home: Home) -> list[list[str]]:
    home.command("status")
    with Engram(home.wait_for_node()) as engram:
        return sorted(
            [each.agent_id, each.session_id, message.id, message.content]
            for each in engram.sessions()
            for message in engram.session(each.session_id).messages()
        )


def walk(home: Home) -> dict[str, Any]:
    hosts = Hosts(home)
    for host, options in (("claude", ["--scope", "user"]), ("codex", [])):
        hosts.run(host, home.path, "mcp", "add", *options, "engram-repository", "--", "/old/engram-mcp", "--repository")
    report: dict[str, Any] = {"install": home.command("install", "claude", "codex").stdout}
    report["received"] = converse(home, hosts)
    report["received"]["afterwards"] = say_what_must_not_be_kept(home, hosts)
    report["hooked"] = read_messages(home)
    report["imports"] = [home.command("import").stdout for _ in range(2)]
    report["hooked and imported"] = read_messages(home)
    home.stop_node()
    shutil.rmtree(home.folder / "data")
    report["import"] = home.command("import").returncode
    report["imported"] = read_messages(home)
    report["status"] = home.command("status").stdout
    report["servers"] = [hosts.run(host, home.path / "shop", "mcp", "list") for host in ("claude", "codex")]
    home.command("uninstall")
    report["servers left"] = [hosts.run(host, home.path / "shop", "mcp", "list") for host in ("claude", "codex")]
    report["received at last"] = hosts.say("codex", home.path / "shop", "Where are the invoice totals rounded?", ["?"])
    return report


if __name__ == "__main__":
    empty = Home(Path(sys.argv[1]))
    try:
        json.dump(walk(empty), sys.stdout)
    finally:
        empty.stop_node()
