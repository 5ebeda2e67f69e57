"""A FastAPI application that hosts the subscription recipe's worker, as guides/asyncio.md shows."""

from contextlib import asynccontextmanager

import fastapi
from billing import worker


@asynccontextmanager
async def lifespan(_app):
    async with worker:
        yield


app = fastapi.FastAPI()
app.router.lifespan_context = lifespan


@app.get("/")
async def home():
    return "open"
