"""Spaces, their members and their invitations."""

import builtins
import secrets
import uuid
from typing import Any

from .._encoding import without_none
from .._request import Request, path_segment
from .._sharing import Invitation, Member, Role, Space, decode_invitation, decode_member, decode_space
from .._times import TTL, format_duration
from ._transport import Transport

_CODE_BYTES = 16


class Spaces:
    """Manages the key prefixes that end users share. Get it from Client.spaces.

    A change is retried under one idempotency key, so it is applied at most once.
    """

    def __init__(self, transport: Transport, issuer: str | None = None) -> None:
        self._transport = transport
        self._issuer = issuer

    def of_issuer(self, issuer: str) -> "Spaces":
        """Return the spaces of one issuer. An administrator needs that if several issuers have spaces."""
        return Spaces(self._transport, issuer)

    async def create(self, *, name: str = "", member_name: str | None = None, owner: str | None = None) -> Space:
        """Create a space that the caller owns. An administrator names an `owner` instead."""
        return decode_space(await self._change("POST", name=name, member_name=member_name, owner=owner))

    async def list(self, *, user: str | None = None) -> builtins.list[Space]:
        """List the caller's spaces. An administrator gets all, or those of `user`."""
        page = await self._get(user=user)
        spaces = page["spaces"]
        while page.get("next"):
            page = await self._get(user=user, after=page["next"])
            spaces += page["spaces"]
        return [decode_space(raw) for raw in spaces]

    async def get(self, space_id: str) -> Space:
        """Describe a space. Raise NotFoundError unless the caller is a member."""
        return decode_space(await self._get(space_id))

    async def rename(self, space_id: str, name: str) -> Space:
        """Change a space's name. Its prefix stays."""
        return decode_space(await self._change("PATCH", space_id, name=name))

    async def take_over(self, space_id: str, *, user: str | None = None) -> None:
        """Make a space count towards the limits of the calling owner. An administrator names a user instead."""
        await self._change("POST", space_id, "takeover", user=user)

    async def delete(self, space_id: str) -> None:
        """End all rights to a space, and permanently erase its keys."""
        await self._change("DELETE", space_id)

    async def members(self, space_id: str) -> builtins.list[Member]:
        """List the members, sorted by user."""
        return [decode_member(raw) for raw in (await self._get(space_id, "members"))["members"]]

    async def set_role(self, space_id: str, user: str, role: Role) -> Member:
        """Change a member's role. A demotion ends the open invitations. An administrator can also add a member."""
        return decode_member(await self._change("PUT", space_id, "members", user, role=role))

    async def set_member_name(self, space_id: str, name: str) -> Member:
        """Change the name under which the members see the caller."""
        return decode_member(await self._change("PUT", space_id, "members", "me", name=name))

    async def remove(self, space_id: str, user: str) -> None:
        """Remove a member, such as "app:ben", and end the open invitations."""
        await self._change("DELETE", space_id, "members", user)

    async def leave(self, space_id: str) -> None:
        """Remove the caller. Raise ConflictError if no owner would be left."""
        await self.remove(space_id, "me")

    async def invite(self, space_id: str, *, role: Role, ttl: TTL | None = None, uses: int | None = None) -> Invitation:
        """Make an invitation, by default for one person and seven days. Its `code` cannot be read again."""
        # A node keeps only the code's hash, so it could not repeat a code of its own after a lost response.
        code = secrets.token_hex(_CODE_BYTES)
        duration = None if ttl is None else format_duration(ttl)
        raw = await self._change("POST", space_id, "invitations", role=role, ttl=duration, uses=uses, code=code)
        return decode_invitation(raw, code)

    async def invitations(self, space_id: str) -> builtins.list[Invitation]:
        """List the open invitations."""
        return [decode_invitation(raw) for raw in (await self._get(space_id, "invitations"))["invitations"]]

    async def revoke(self, space_id: str, invitation_id: str) -> None:
        """End an invitation. Those who have accepted it remain members."""
        await self._change("DELETE", space_id, "invitations", invitation_id)

    async def join(self, code: str, *, member_name: str | None = None) -> Space:
        """Accept an invitation. It can raise a member's role, and never lowers it."""
        return decode_space(await self._change("POST", "join", code=code, member_name=member_name))

    async def _get(self, *segments: str, **query: object) -> Any:
        request = Request("GET", _path(segments), {**query, "issuer": self._issuer}, read_only=True)
        reply = await self._transport.send(request)
        return await reply.json()

    async def _change(self, method: str, *segments: str, user: str | None = None, **body: object) -> Any:
        request = Request(method, _path(segments), {"user": user, "issuer": self._issuer}, is_idempotent=True)
        request.headers["Idempotency-Key"] = uuid.uuid4().hex
        reply = await self._transport.send(request.with_json(without_none(body)) if body else request)
        return None if reply.status == 204 else await reply.json()


def _path(segments: tuple[str, ...]) -> str:
    return "/".join(["/v1/spaces", *(path_segment(segment, "an ID or a user") for segment in segments)])
