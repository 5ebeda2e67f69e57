#!/usr/bin/env python3
"""Validates the Compose files and the Kubernetes manifests. Nothing here starts or asks a server.

The models of Kubernetes' own Python client, which are generated from its OpenAPI schema, say which
fields exist, which are required, and what their types are.
"""

import os
import re
import sys

import yaml
from kubernetes.client import models

from installed import TREE, attempt, run
from case import case, main, require, require_in

PLAIN_TYPES = {"str": str, "int": int, "bool": bool, "object": object}


def validate(value, kind, place):
    if items := re.fullmatch(r"List\[(.+)\]", kind):
        require(isinstance(value, list), f"{place} is not a list")
        for number, item in enumerate(value):
            validate(item, items[1], f"{place}[{number}]")
    elif members := re.fullmatch(r"Dict\[str, (.+)\]", kind):
        for name, member in value.items():
            validate(member, members[1], f"{place}.{name}")
    elif kind in PLAIN_TYPES:
        require(isinstance(value, PLAIN_TYPES[kind]), f"{place} is not of the type {kind}")
    else:
        model = getattr(models, kind)
        attributes = {field: attribute for attribute, field in model.attribute_map.items()}
        for field, member in value.items():
            require(field in attributes, f"{place} has the unknown field {field}")
            validate(member, model.openapi_types[attributes[field]], f"{place}.{field}")
        model(**{attributes[field]: value[field] for field in value})  # It wants required fields.


def require_accepted(daemon, variables, commands):
    """stepd knows each variable, and stepctl each command and option."""
    known = {name: value for name, value in variables.items()
             if name.startswith("STEPD_CONFIG_") and not re.search("__URL|_TLS_|_FILE", name)}
    run(*daemon.command, "--check-config", env=os.environ | known)
    for program, *words in commands:
        require(program == "stepctl", program)
        daemon.stepctl(*words)


@case("the Kubernetes manifests fit the schema and name what stepd has", ())
def _(daemon):
    daemon.start()
    files = list(TREE.glob("deploy/kubernetes/*.yaml"))
    require(files, "there is no manifest")
    workers = yaml.safe_load((TREE / "deploy/workers/kubernetes.yaml").read_text("utf-8"))
    validate(workers, "V1Deployment", "the workers' Deployment")
    for file in files:
        objects = {one["kind"]: one for one in yaml.safe_load_all(file.read_text("utf-8"))}
        for kind, one in objects.items():
            validate(one, one["apiVersion"].split("/")[-1].upper() + kind, f"{file.name}: {kind}")
        container, = objects["StatefulSet"]["spec"]["template"]["spec"]["containers"]
        for probe in ("livenessProbe", "readinessProbe"):
            daemon.get(container[probe]["httpGet"]["path"])
        require(all("value" in one for one in container["env"]), "a variable keeps an old Secret")
        hooks = container.get("lifecycle", {}).values()
        require_accepted(daemon, {one["name"]: one.get("value") for one in container["env"]},
                         [hook["exec"]["command"] for hook in hooks])


@case("the Compose files fit the schema and name what stepd has", ())
def _(daemon):
    daemon.start()
    files = list(TREE.glob("deploy/compose/*.yaml"))
    require(files, "there is no Compose file")
    for file in files:
        command = ["/usr/bin/docker-compose", "--file", file, "config"]
        require_in("openssl rand", attempt(*command, env={}).stderr)
        resolved = run(*command, env={"STEPD_ADMIN_TOKEN": "a" * 32, "POSTGRES_PASSWORD": "b"})
        for service in yaml.safe_load(resolved)["services"].values():
            if service["image"] == "stepd":
                check = service["healthcheck"]["test"][1:]
                require_accepted(daemon, service["environment"], [check])


if __name__ == "__main__":
    sys.exit(main())
