"""How etcd is asked: keys and values in base64, under the names of its JSON gateway."""

import base64

import msgspec

from benchmarks.cluster.etcd import EtcdSystem
from benchmarks.measurement.http_connection import HttpResponse

TURN = {"role": "user", "content": "héllo"}


def body(request: bytes) -> dict[str, object]:
    content: dict[str, object] = msgspec.json.decode(request.partition(b"\r\n\r\n")[2])
    return content


def text(data: bytes) -> str:
    return base64.b64encode(data).decode()


def test_a_value_is_the_body_that_engram_gets() -> None:
    put = body(EtcdSystem().build_write_request("s", 7, TURN))

    assert put == {"key": text(b"s/00000007"), "value": text(msgspec.json.encode(TURN))}


def test_a_batch_is_one_transaction_of_puts() -> None:
    single = [body(EtcdSystem().build_write_request("s", number, TURN)) for number in (7, 8)]

    assert body(EtcdSystem().build_batch_request("s", 7, [TURN, TURN])) == {
        "success": [{"requestPut": put} for put in single]
    }


def test_response_without_keys_counts_as_missing() -> None:
    with_key, empty = (HttpResponse(200, b"", content) for content in (b'{"header":{},"kvs":[{}]}', b'{"header":{}}'))

    assert (EtcdSystem().is_missing(with_key), EtcdSystem().is_missing(empty)) == (False, True)
