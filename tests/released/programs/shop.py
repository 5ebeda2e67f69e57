"""An application for the Python package 1.0. Its function must keep its result."""

import dataclasses
import functools
import subprocess

import pydantic
import stepd
from stepd.steps import Failed, Refused

worker = stepd.Worker()


class Customer(pydantic.BaseModel):
    email: str


class Supplier(pydantic.BaseModel):
    email: str


@dataclasses.dataclass
class Offer:
    number: int


@dataclasses.dataclass
class Invoice:
    number: int


class Cart(pydantic.BaseModel):
    prices: list[int]
    cached: int | None = pydantic.Field(None, exclude=True)

    def total(self) -> int:
        if self.cached is None:
            self.cached = sum(self.prices)
        return self.cached


@worker.step("shop.mail")
def mail(to: Customer | Supplier, about: Offer | Invoice) -> str:
    return f"{to.email} {about.number}"


@worker.step("shop.charge")
def charge(cart: Cart) -> int:
    return cart.total()


@functools.cache
def browser() -> subprocess.Popen[bytes]:
    return subprocess.Popen(["cat"], stdin=subprocess.PIPE)


@worker.step("shop.render", read_only=True)
def render(is_bad: bool) -> None:
    raise (Refused if is_bad else Failed)("not_rendered", str(browser().pid))


@worker.workflow("shop.order")
async def order(flow: stepd.Flow) -> list[str | int]:
    browsers = set()
    for is_bad in False, True, False:
        try:
            await flow.run(render, is_bad=is_bad)
        except stepd.StepFailed as error:
            browsers.add(error.message)
    cart = Cart(prices=[100, 19])
    return [await flow.run(mail, to=Supplier(email="ada@example.org"), about=Invoice(7)),
            cart.total() and await flow.run(charge, cart=cart), len(browsers)]
