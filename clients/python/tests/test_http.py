"""The parser of responses."""

import unittest
from http.client import HTTPException

from kvnode._http import Response

OK = b"HTTP/1.1 200 OK\r\n"
CHUNKED = OK + b"Transfer-Encoding: chunked\r\n\r\n"
FRAMED = [
    OK + b"content-length: 12\r\n\r\nhello\r\nworld",
    b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200\nContent-Length: 12\n\nhello\r\nworld",
    CHUNKED + b"2;name=value\r\nhe\r\nA\r\nllo\r\nworld\r\n0\r\nTrailer: x\r\n\r\n",
]


def parse(*parts, method="GET"):
    response, body = Response(method), b""
    for part in parts:
        response.feed(part)
        body += response.take_body()
    return response.status, body, response.is_complete, response.will_close


class HTTPTest(unittest.TestCase):
    def test_input_may_be_split_anywhere(self):
        for data in FRAMED:
            for parts in [[data[:n], data[n:]] for n in range(1, len(data))] + [[bytes([byte]) for byte in data]]:
                self.assertEqual(parse(*parts), (200, b"hello\r\nworld", True, False))

    def test_truncated_response_is_an_error(self):
        for data in FRAMED:
            for size in range(1, len(data)):
                self.assertRaises(ConnectionError, parse, data[:size], b"")

    def test_body_without_a_length_ends_with_the_connection(self):
        self.assertEqual(parse(OK + b"\r\nhe", b"llo", b""), (200, b"hello", True, True))

    def test_some_responses_have_no_body(self):
        self.assertEqual(parse(OK + b"Content-Length: 5\r\n\r\n", method="HEAD"), (200, b"", True, False))
        self.assertEqual(parse(b"HTTP/1.1 204 No Content\r\n\r\n"), (204, b"", True, False))

    def test_connection_is_not_kept_if_it_closes_or_has_more_input(self):
        for head in (b"HTTP/1.0 200 OK\r\n", OK + b"Connection: Close\r\n"):
            self.assertEqual(parse(head + b"Content-Length: 0\r\n\r\n"), (200, b"", True, True))
        self.assertEqual(parse(OK + b"Content-Length: 1\r\n\r\nab"), (200, b"a", True, True))

    def test_malformed_response_is_refused(self):
        for data in (
            b"-ERR unknown command\r\n", b"x" * 100_000, OK + b"A: b\r\n" * 200, OK + b"Content-Length: -1\r\n\r\n",
            CHUNKED + b"-1\r\n", CHUNKED + b"1\r\nab\r\n",
        ):
            self.assertRaises(HTTPException, parse, data)
