"""A FastAPI service and an httpx client that retries. They know nothing of roamcheck."""

import asyncio
import uuid

import httpx
from fastapi import FastAPI, Header

app = FastAPI()
charges = []
receipts = {}  # by idempotency key
payments = {}  # the task of each, by idempotency key


async def charge(amount):
    await asyncio.sleep(1)  # the bank answers
    charges.append(amount)
    return {"receipt": uuid.uuid4().hex}


@app.post("/v1/pay")
async def pay(amount: int, idempotency_key: str = Header()):
    if idempotency_key not in receipts:
        receipts[idempotency_key] = await charge(amount)
    return receipts[idempotency_key]


@app.post("/v2/pay")
async def pay_once(amount: int, idempotency_key: str = Header()):
    if idempotency_key not in payments:
        payments[idempotency_key] = asyncio.create_task(charge(amount))
    return await payments[idempotency_key]


async def buy(url):
    headers = {"Idempotency-Key": str(uuid.uuid4())}
    async with httpx.AsyncClient(timeout=httpx.Timeout(None, read=5)) as client:
        for _ in range(2):
            try:
                reply = await client.post(url, params={"amount": 10}, headers=headers)
                return reply.json()
            except httpx.TransportError:
                continue
