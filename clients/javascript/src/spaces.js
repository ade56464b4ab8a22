// Spaces, their members and their invitations. The client and the offline store each send the requests their own way.

import { pathSegment, queryString } from "./encoding.js";
import { makeOpaque } from "./opaque.js";
import { refuseUnknown, requireValues, withoutNull } from "./options.js";
import { ttlText } from "./time.js";

/** @import { Abortable, Invitation, Member, Role, Space, TTL } from "./types.js" */

/**
 * Sends a request, and returns the JSON of its response, if any. All attempts at a change have one idempotency key.
 * @typedef {(method: string, pathAndQuery: string, options: {json?: object} & Abortable) => Promise<any>} Send
 */

const CODE_BYTES = 16;

/** Spaces manages the key prefixes that end users share. Get it from `client.spaces` or `store.spaces`. */
export class Spaces {
  #send;
  /** @type {string | undefined} */
  #issuer;

  /** @param {Send} send */
  constructor(send) {
    this.#send = send;
  }

  /**
   * Returns the spaces of one issuer. An administrator needs that if several issuers have spaces.
   * @param {string} issuer
   */
  ofIssuer(issuer) {
    const spaces = new Spaces(this.#send);
    spaces.#issuer = issuer;
    return spaces;
  }

  /**
   * Creates a space that the caller owns. An administrator names an `owner` instead.
   * @param {{name?: string, memberName?: string, owner?: string} & Abortable} [options]
   */
  async create({ name, memberName, owner, ...rest } = {}) {
    return decodeSpace(await this.#call("POST", [], rest, { json: { name, member_name: memberName, owner } }));
  }

  /**
   * Lists the caller's spaces. An administrator gets all, or those of `user`.
   * @param {{user?: string} & Abortable} [options]
   * @returns {Promise<Space[]>}
   */
  async list(options = {}) {
    requireValues(options, ["user"]);
    const { user, ...rest } = options, spaces = [];
    let after;
    do {
      const page = await this.#call("GET", [], rest, { query: { user, after } });
      spaces.push(...page.spaces.map(decodeSpace));
      after = page.next;
    } while (after);
    return spaces;
  }

  /**
   * Describes a space. It fails with `no_space` unless the caller is a member.
   * @param {string} id
   * @param {Abortable} [options]
   */
  async get(id, options = {}) {
    return decodeSpace(await this.#call("GET", [id], options));
  }

  /**
   * @param {string} id
   * @param {string} name
   * @param {Abortable} [options]
   */
  async rename(id, name, options = {}) {
    return decodeSpace(await this.#call("PATCH", [id], options, { json: { name } }));
  }

  /**
   * Makes a space count towards the limits of the calling owner. An administrator names a `user` instead.
   * @param {string} id
   * @param {{user?: string} & Abortable} [options]
   */
  async takeOver(id, { user, ...rest } = {}) {
    await this.#call("POST", [id, "takeover"], rest, { query: { user } });
  }

  /**
   * Ends all rights to a space, and permanently erases its keys.
   * @param {string} id
   * @param {Abortable} [options]
   */
  async delete(id, options = {}) {
    await this.#call("DELETE", [id], options);
  }

  /**
   * @param {string} id
   * @param {Abortable} [options]
   * @returns {Promise<Member[]>}
   */
  async members(id, options = {}) {
    return (await this.#call("GET", [id, "members"], options)).members.map(decodeMember);
  }

  /**
   * Changes a member's role. A demotion ends the open invitations. An administrator can also add a member this way.
   * @param {string} id
   * @param {string} user Such as "app:ben".
   * @param {Role} role
   * @param {Abortable} [options]
   * @returns {Promise<Member>}
   */
  async setRole(id, user, role, options = {}) {
    return decodeMember(await this.#call("PUT", [id, "members", user], options, { json: { role } }));
  }

  /**
   * Changes the name under which the members see the caller.
   * @param {string} id
   * @param {string} name
   * @param {Abortable} [options]
   * @returns {Promise<Member>}
   */
  async setMemberName(id, name, options = {}) {
    return decodeMember(await this.#call("PUT", [id, "members", "me"], options, { json: { name } }));
  }

  /**
   * Removes a member, and ends the open invitations.
   * @param {string} id
   * @param {string} user
   * @param {Abortable} [options]
   */
  async remove(id, user, options = {}) {
    await this.#call("DELETE", [id, "members", user], options);
  }

  /**
   * Removes the caller. It fails with `last_owner` if no owner would be left.
   * @param {string} id
   * @param {Abortable} [options]
   */
  leave(id, options = {}) {
    return this.remove(id, "me", options);
  }

  /**
   * Makes an invitation, by default for one person and seven days. Its `code` cannot be read again.
   * @param {string} id
   * @param {{role: Role, ttl?: TTL, uses?: number} & Abortable} options
   * @returns {Promise<Invitation & {code: string}>}
   */
  async invite(id, { role, ttl, uses, ...rest }) {
    // A node keeps only the code's hash, so it could not repeat a code of its own after a lost response.
    const code = newCode(), json = withoutNull({ role, ttl, uses, code });
    if ("ttl" in json) json.ttl = ttlText(json.ttl);
    return { ...decodeInvitation(await this.#call("POST", [id, "invitations"], rest, { json })), code };
  }

  /**
   * Lists the open invitations.
   * @param {string} id
   * @param {Abortable} [options]
   * @returns {Promise<Invitation[]>}
   */
  async invitations(id, options = {}) {
    return (await this.#call("GET", [id, "invitations"], options)).invitations.map(decodeInvitation);
  }

  /**
   * @param {string} id
   * @param {string} invitationId
   * @param {Abortable} [options]
   */
  async revoke(id, invitationId, options = {}) {
    await this.#call("DELETE", [id, "invitations", invitationId], options);
  }

  /**
   * Accepts an invitation. It can raise a member's role, and never lowers it.
   * @param {string} code
   * @param {{memberName?: string} & Abortable} [options]
   */
  async join(code, { memberName, ...rest } = {}) {
    return decodeSpace(await this.#call("POST", ["join"], rest, { json: { code, member_name: memberName } }));
  }

  /**
   * @param {string} method
   * @param {string[]} segments The path below /v1/spaces.
   * @param {Abortable} options
   * @param {{json?: object, query?: object}} [request]
   * @returns {Promise<any>}
   */
  async #call(method, segments, { signal, ...rest }, { json, query } = {}) {
    refuseUnknown(rest);
    const path = ["/v1/spaces", ...segments.map((segment) => pathSegment(segment, "an ID or a user"))].join("/");
    const target = path + queryString({ ...query, issuer: this.#issuer });
    return this.#send(method, target, { json: json && withoutNull(json), signal });
  }

  static {
    makeOpaque(this);
  }
}

/** @type {(json: any) => Space} */
export function decodeSpace({ id, name = "", prefix, role, author_prefix: authorPrefix }) {
  return { id, name, prefix, role, authorPrefix };
}

/** @type {(json: any) => Member} */
function decodeMember({ user, role, name, author_prefix: authorPrefix }) {
  return { user, role, name, authorPrefix };
}

/** @type {(json: any) => Invitation} */
function decodeInvitation({ id, role, uses, expires }) {
  return { id, role, uses, expires: new Date(expires) };
}

function newCode() {
  const bytes = crypto.getRandomValues(new Uint8Array(CODE_BYTES));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
