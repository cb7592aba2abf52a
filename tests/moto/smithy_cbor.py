"""Translates Smithy's RPC v2 CBOR protocol, which the CloudWatch SDK speaks, to the JSON protocol that moto speaks."""

import functools
import io
import json
from datetime import UTC, datetime

import botocore.session
import cbor2


@functools.cache
def cloudwatch_model():
    return botocore.session.get_session().get_service_model("cloudwatch")


def typed(value, shape):
    """A JSON value with the types of AWS's model: CBOR tells times, floats and integers apart."""
    match shape.type_name:
        case "structure":
            return {
                name: typed(value[name], member)
                for name, member in shape.members.items()
                if value.get(name) is not None
            }
        case "list":
            return [typed(item, shape.member) for item in value]
        case "timestamp":
            return datetime.fromtimestamp(value, UTC)
        case "double":
            return float(value)
    return value


def serve_cbor(serve_json, environ, start_response, body):
    """Answers a request to /service/SERVICE/operation/OPERATION through `serve_json`."""
    _, _, service, _, operation = environ["PATH_INFO"].split("/")
    body = json.dumps(cbor2.loads(body), default=datetime.timestamp).encode()
    environ = {name: value for name, value in environ.items() if name not in ("HTTP_SMITHY_PROTOCOL", "HTTP_ACCEPT")}
    environ |= dict.fromkeys(["PATH_INFO", "RAW_URI", "REQUEST_URI"], "/") | {
        "HTTP_X_AMZ_TARGET": f"{service}.{operation}",
        "CONTENT_TYPE": "application/x-amz-json-1.0",
        "CONTENT_LENGTH": str(len(body)),
        "wsgi.input": io.BytesIO(body),
    }
    statuses = []
    answer = json.loads(b"".join(serve_json(environ, lambda status, *_: statuses.append(status), body)))
    if statuses[0].startswith("200"):
        answer = typed(answer, cloudwatch_model().operation_model(operation).output_shape)
    start_response(statuses[0], [("Content-Type", "application/cbor"), ("smithy-protocol", "rpc-v2-cbor")])
    return [cbor2.dumps(answer, datetime_as_timestamp=True)]
