"""Keeps the run's own token and audience, and keeps the node from contacting other hosts."""

import json
import os

import schemathesis


@schemathesis.hook
def before_call(ctx, case, kwargs):
    if case.method.upper() == "DELETE":
        for name, value in (case.path_parameters or {}).items():
            if value in (os.environ["TOKEN_NAME"], "buyers"):
                case.path_parameters[name] = "other"
    # Without a URL there is no destination. A write key's origins are never contacted.
    if not case.path.startswith("/v1/keys") and isinstance(case.body, dict) and "://" in repr(case.body):
        case.body = json.loads(json.dumps(case.body).replace("://", ":"))
