"""The blocking client.

Only _runtime and _socket are written by hand. clients/python/generate.py derives the rest from kvnode.asyncio.
"""
