"""Sends the sample users' questions to the demo's node, so that it has traces. They are ordinary requests with a marked id."""

from collections.abc import Sequence

import aiohttp

from engram.cli.demo.sample_log import SAMPLE_MARK, SampleSession


async def send_sample_requests(url: str, samples: Sequence[SampleSession]) -> None:
    """Request the default prompt of each answer of the samples, a context for each of their questions, and their searches.

    Raises:
        aiohttp.ClientError: The node did not answer one.
    """
    requests = [
        (path, {"user_id": sample.user_id, "query": query})
        for sample in samples
        for path, queries in (("/search", sample.searches), ("/context", sample.questions))
        for query in queries
    ]
    async with aiohttp.ClientSession(url, raise_for_status=True) as http:
        for sample in samples:
            requests += [(path, {}) for path in await _list_prompt_paths(http, sample)]
        for number, (path, body) in enumerate(requests, start=1):
            async with http.post(path, json=body, headers={"X-Request-ID": f"{SAMPLE_MARK}-{number}"}) as response:
                await response.read()


async def _list_prompt_paths(http: aiohttp.ClientSession, sample: SampleSession) -> list[str]:
    """Return the path of a session's prompt as of each message of the user."""
    path = f"/sessions/{sample.session_id}"
    async with http.get(f"{path}/messages") as response:
        page = await response.json()
    return [f"{path}/prompt?as_of={message['index']}" for message in page["messages"] if message["role"] == "user"]
