"""Lets the scenarios call the asyncio client as if it were the blocking one. Its event loop runs in a thread."""

import asyncio
import inspect
import threading

import kvnode.asyncio

_END = object()


class Adapter:
    def __enter__(self):
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *exception):
        self.run(self._cancel_tasks)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def connect(self, *args, **options):
        return self.run(kvnode.asyncio.Client, *args, **options)

    def run(self, function, /, *args, **options):
        """Call a function in the loop, and wait for its result."""
        async def call():
            result = function(*map(_in_thread, args), **{name: _in_thread(value) for name, value in options.items()})
            return await result if inspect.isawaitable(result) else result

        return self.wrap(asyncio.run_coroutine_threadsafe(call(), self._loop).result())

    def wrap(self, value):
        is_own = type(value).__module__.startswith("kvnode.asyncio")
        return Blocking(self, value) if is_own or inspect.ismethod(value) or inspect.isasyncgen(value) else value

    async def _cancel_tasks(self):
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await self._loop.shutdown_asyncgens()


class Blocking:
    """An object or method of the asyncio client."""

    def __init__(self, adapter, target):
        self._adapter, self._target = adapter, target

    def __getattr__(self, name):
        return self._adapter.wrap(self._adapter.run(getattr, self._target, name))

    def __call__(self, *args, **options):
        return self._adapter.run(self._target, *args, **options)

    def __enter__(self):
        return self._adapter.run(self._target.__aenter__)

    def __exit__(self, *exception):
        return self._adapter.run(lambda: self._target.__aexit__(*exception))

    def __iter__(self):
        return self

    def __next__(self):
        item = self._adapter.run(anext, self._target, _END)
        if item is _END:
            raise StopIteration
        return item

    def gather(self, calls):
        async def run_all():
            started = [self._target(*args, **options) for args, options in calls]
            results = await asyncio.gather(*started, return_exceptions=True)
            return [type(result).__name__ if isinstance(result, BaseException) else None for result in results]

        return self._adapter.run(run_all)


def _in_thread(value):
    """A scenario's callback may call the client, so it must not run in the loop."""
    return (lambda *args: asyncio.to_thread(value, *args)) if callable(value) else value
