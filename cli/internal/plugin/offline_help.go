package plugin

// fixtureHelp describes the format of fixtures.json for 'plugin test'. Package fixture implements it.
const fixtureHelp = `The fixtures are a JSON array of cases, in UTF-8 or UTF-16. Unknown fields are rejected. Keys, values,
arguments and replies are strings, {"base64": "..."} or {"json": ANY}. Expected JSON matches in any formatting.
Besides a "name", a case for a handler has:

  key: the key in conflict.
  versions: two or more, oldest first. Each has a "value" or "deleted": true, and may have a "time", an "origin" and "expires" in Unix milliseconds.
  base: the version from which they were changed. "new": true instead means that every side created the key. With neither, the base is unknown.
  config: the handler's configuration, as a string. --handler-config replaces it.
  stamps: field stamps, as 'conflict export' writes them. Each has the numbers "place", "value" and "time", and may have "earliest" and "kind".
  edit: with stamps, the index of the version that is applied to the other.
  want: a "verdict", which is keep, delete, set with a "value", pick with an "index" counted from 0, or error with part of the "message".
  want.overlaps: the places that the handler must report, in any order. They are compared only if this field is present.

A case without "want" fails only if the handler traps. If a case expects set or delete, a pick with the same effect
passes too. A three-way
handler gets the versions two at a time, unless the base is unknown. For a module with rules of its own, the values are whole documents.

A case for the check of writes has a "key", may have a "config", and has:

  write.before, write.after: the two values. Without "before" the key is created, and without "after" it is deleted.
  write.user: any of "name", "end_user": true, "role", and "claims" as an object.
  write.now, write.expires: the node's time and the new expiry time, in Unix milliseconds. The defaults are the present and never.
  want: a "verdict", which is accept, or refuse with part of the "message".

A case for functions has:

  keys: each has a "key", a "value" unless it is absent, and optionally "ttl_ms".
  calls: these run in order. Each has its argument as "command" or "query", and may have "now" in Unix milliseconds, "seed" and "want".
  want: "refused" with part of the reason; or "not_found": true; or "reply" and "writes", each compared only if it is present.
  want.writes: every "key" that the command changes, with its "value" and any "ttl_ms" that it sets, or with "deleted": true.

With --output json, each case has the actual verdict in "got".`

// propertyHelp lists the properties that 'plugin check' tests. Package check defines them.
const propertyHelp = `Nodes rely on these required properties of a handler. 'Check it' in docs/guides/handlers.md says how to fix them.

  determinism, interpreter: repeated, compiled and interpreted calls give the same verdict and use the same fuel.
  traps, deletes, base: ordinary conflicts do not trap, even with a delete or a malformed base.
  hostile: no input up to 16 KiB traps, including noise, deep nesting, huge numbers and 256 versions.
  fuel: no call runs out of fuel on values of up to max_value_bytes, which kvnode.json sets. The default is 100000.
  size: the fixtures do not trap when they are grown to that size. JSON, YAML, protobuf and text can be grown. For other formats, add a fixture of at least 90% of that size.
  purity: with --reset none, a call does not depend on earlier ones.

The others are recommended, and a good handler may violate them on purpose. "Newest wins", for example, is not commutative.

  fixtures: the expectations of the fixtures are met.
  stamps: only the order of the versions matters, not their timestamps or origins.
  commutativity: the order of the values does not matter.
  scale: two 16 KiB values do not trap, and 16 times the input takes at most 64 times the fuel. It also prints the fuel per byte that values of up to 1 MiB need.

These are recommended in siblings mode, where a client may write a result back:

  associativity: f(f(a, b), c) = f(a, f(b, c)).
  idempotence: if x = f(a, b), then f(x, x) = x.
  absorption: if x = f(a, b), then f(a, x) = f(b, x) = x, so that merged content is not added again.
  growth: merging the same values repeatedly reaches a fixed point.
  three-way: if one version equals the base, the other one wins. This is tested only if the handler uses the base.

In three-way mode, these are recommended instead. They ignore the order of elements and lines. They do not test what
the handler chooses where edits overlap, so write fixtures for that.

  unchanged: f(x, base, base) = f(base, x, base) = x.
  equal: equal versions are merged, and a number that the handler adds up counts both changes.
  disjoint: changes to different top-level fields or lines are both kept.
  histories: each edit counts exactly once while three clients edit and merge through network splits.

A three-way handler that exports list_changes has these too, of which the first is required:

  field-stamps: the handler does not trap on field stamps, whether or not they match a version.
  list-changes: list_changes does not trap, and lists nothing for a value that equals its base.
  newer-change: where the newest version wins, the older one wins instead if it matches the field stamp.

A module with rules of its own leaves the rest of a merge to json-merge, whose fuel is not counted. Of the recommended
properties it has only fixtures and scale. These are required too:

  rule-types: no rule traps on a value of another type, such as null for a list, or on one that lacks a part. It may return an error.
  rule-errors: no rule throws or returns an error on values like those of the fixtures, unless a fixture expects that error.

They also apply to the upgrade of a plugin with a shape, for which one more is recommended:

  upgrade: the fixtures' documents of an earlier shape do not change in a second upgrade, in case that a client has not set the shape.

A check of writes has these properties, of which the first three are required. A trap refuses the write.

  write-traps: ordinary writes neither trap nor run out of fuel, including creations, deletes and users without a role or claims.
  write-hostile: the same for any key, user or time, and any values up to 16 KiB.
  write-size: the same for the fixtures' writes when they are grown to max_value_bytes.
  write-fixtures: the expectations of the fixtures are met.
  write-combined: a user who may go from a to b and from b to c may also go from a to c. A device combines its offline edits, and would otherwise be blocked.

Functions have these properties, of which all but the last are required. docs/guides/functions.md says how to fix them.

  no-handler: a plugin that has only functions answers every conflict with an error.
  call-determinism, call-interpreter, call-purity: as for handlers.
  call-traps: ordinary calls neither trap nor run out of fuel, even on absent keys and on the function's own writes.
  call-hostile: the same for any argument or value up to 16 KiB, extreme numbers and times, and 1 to 64 keys.
  call-fixtures: the expectations of the fixtures are met.

In JavaScript, a ReferenceError counts as a trap, because it means that the code uses something that a module lacks.

A pass means only that no counterexample was found. The check skips conflicts for which the handler keeps all
versions or returns an error. If it has to skip all of them, the property is shown as not applicable. Without fixtures,
the check can only try arbitrary values. It tries expiry times only if a fixture has one. If the fixtures have different configurations, the recommended
properties are tested without one, unless you pass --handler-config.`
