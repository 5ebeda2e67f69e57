"""A newsletter's background tasks, and the functions that start them."""

import json
from collections.abc import Iterator
from typing import TextIO
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from django.conf import settings  # type: ignore[import]
from django.db import transaction  # type: ignore[import]

import stepd
import stepd.django
from .models import Reader

worker = stepd.Worker(timeout=60)
files: dict[str, TextIO] = {}


@worker.lifespan
def archive() -> Iterator[None]:
    with open("sent.log", "a", encoding="utf-8", buffering=1) as files["sent"]:
        yield
        print("closed", file=files["sent"])


@worker.step("news.send")
def send(call: stepd.Call, email: str, subject: str) -> None:
    body = json.dumps({"to": email, "subject": subject}).encode()
    headers = {"Content-Type": "application/json", "Idempotency-Key": call.idempotency_key}
    try:
        urlopen(Request(settings.MAIL_API, body, headers), timeout=50).close()
    except HTTPError as error:
        if error.code in (400, 403, 422):
            raise stepd.CallRefused("mail_refused", str(error)) from error
        raise
    files["sent"].write(f"{email}: {subject}\n")


@worker.step("news.welcome")
def welcome(call: stepd.Call, email: str) -> None:
    send(call, email, "Welcome")
    call.submit(send.job(email=email, subject="Three tips") | {"delay": "1d"})


@worker.step("news.digest")
def digest(call: stepd.Call) -> None:
    last = call.checkpoint or 0
    while page := list(Reader.objects.filter(id__gt=last).order_by("id")[:1000]):
        last = page[-1].id
        call.save(last, jobs={reader.id: send.job(email=reader.email, subject="This week")
                              for reader in page})


@transaction.atomic
def subscribe(email: str) -> None:
    """A view calls this."""
    Reader.objects.create(email=email)
    stepd.django.start(welcome, email=email)


def install_schedules() -> None:
    """The deploy script calls this."""
    client = stepd.Client()
    client.schedule("digest", "0 7 * * mon", digest.job(), zone="Europe/Berlin")
