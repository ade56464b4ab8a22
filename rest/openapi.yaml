openapi: 3.0.3
info:
  title: kvnode
  version: "1"
  description: |
    A distributed, in-memory key-value store in which the user decides what a conflict means.

    **Bytes.** Keys and values are arbitrary bytes. Raw, a value is the body itself and a key is percent-encoded once in
    the path. In JSON, a byte string called `x` is the field `x` when it is valid UTF-8, and otherwise the field
    `x_base64` (RFC 4648 with padding). Answers have exactly one of the two, or none when there is no value; requests
    may use either.

    **Keys in paths.** All that follows `/keys/` is the key: `%2F`, `//` and `..` included. Many clients and proxies
    rewrite `//`, `.` and `..` before the node sees them, even when they are encoded. The query form,
    `/v1/tables/{table}/keys?key=..`, is safe for every key.

    **Versions.** The ETag names the versions that stand at the key. It is the same at all nodes, and changes with nothing
    else. A write with `If-Match` fails with 412 when the key has changed since the read. `Kvnode-Context` is an opaque
    token of what a read has seen: a write with it is always taken, replaces what the read has seen, and leaves the rest as
    siblings. A write with neither replaces all that the node knows of the key.

    **Homes.** Conditions, `incr`, `expire` and `persist` are decided at the home of the key, and so are all writes of a
    table with the order `home`, where `Kvnode-Context` is a condition too. They are atomic over the cluster while its
    members see each other. For such a write 504 `not_acknowledged` means that it may have been applied.

    **Errors.** Every error has the body `{"code", "message"}`. A node that is not ready passes requests on to a ready
    one. If it knows none it waits for up to five seconds until it is ready itself, and answers 503 `not_ready` otherwise.

    **Overload.** A node bounds what it holds: requests under way, their bodies, watches, what waits to be sent to other
    nodes. Beyond a bound it answers 503 `overloaded` with `Retry-After`, and nothing was written. A watch that does not
    keep up ends with a line of type `end` and the code `overloaded`: read the entries, and watch again.

    **Users.** A node with users takes a name and password, a token, or a client certificate. It answers 401
    `unauthenticated` without valid ones, 403 `forbidden` when the user lacks the role, and 429 `too_many_requests` with
    `Retry-After` beyond the user's rate. Lists leave out the tables that the user may not read. A watch whose user loses
    the right ends with a line of type `end` and one of the first two codes. A node without users asks for nothing.

    **Refused with 400**, not ignored: query parameters and JSON fields that are unknown or repeated; switches and numbers
    without a value; a body where none is taken; and in a write, empty conditions, conditions that the path does not take,
    `Content-Range`, `Range`, `If-Unmodified-Since` and unknown `Kvnode-` headers.

    **JSON bodies** are taken as `application/json`, and also when they say that they are a form, as `curl -d` does, or
    say nothing.

    **HEAD** is answered wherever GET is, at once and with its headers, also where GET answers without end.
servers:
  - url: /
    description: any node
security: [{}, {password: []}, {token: []}]
paths:
  /v1/tables:
    get:
      operationId: listTables
      summary: List the tables
      responses:
        "200":
          description: The tables, by name
          content:
            application/json:
              schema:
                type: object
                required: [tables]
                additionalProperties: false
                properties:
                  tables: {type: array, items: {$ref: "#/components/schemas/TableInfo"}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}:
    parameters: [{$ref: "#/components/parameters/table"}]
    get:
      operationId: getTable
      summary: Describe a table
      responses:
        "200": {$ref: "#/components/responses/TableInfo"}
        default: {$ref: "#/components/responses/Problem"}
    put:
      operationId: createTable
      summary: Create a table; asking again for the same options is no error
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: "#/components/schemas/TableOptions"}
      responses:
        "200": {$ref: "#/components/responses/TableInfo"}
        default: {$ref: "#/components/responses/Problem"}
    patch:
      operationId: alterTable
      summary: Give a table other options; those that are left out stay as they are
      description: The type of a table and whether it is replicated cannot change.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/TableOptions"}
      responses:
        "200": {$ref: "#/components/responses/TableInfo"}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: dropTable
      summary: Drop a table on the whole cluster; a drop wins over concurrent writes
      responses:
        "204": {description: Dropped}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/keys/{key}:
    parameters:
      - {$ref: "#/components/parameters/table"}
      - name: key
        in: path
        required: true
        description: The key, percent-encoded as a whole
        schema: {type: string}
    get:
      operationId: getKey
      summary: Read a key
      parameters:
        - {$ref: "#/components/parameters/read"}
        - {$ref: "#/components/parameters/atLeast"}
        - {$ref: "#/components/parameters/siblings"}
        - {$ref: "#/components/parameters/base"}
        - {$ref: "#/components/parameters/ifNoneMatch"}
      responses: &getKeyResponses
        "200":
          description: The value itself, or with siblings=true the entry
          headers: &entryHeaders
            ETag: {$ref: "#/components/headers/ETag"}
            Kvnode-Context: {$ref: "#/components/headers/Context"}
            Kvnode-State: {$ref: "#/components/headers/State"}
            Kvnode-Siblings: {$ref: "#/components/headers/Siblings"}
            Kvnode-Expires: {$ref: "#/components/headers/Expires"}
            Kvnode-Ttl-Ms: {$ref: "#/components/headers/TimeLeft"}
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
            application/json:
              schema: {$ref: "#/components/schemas/Entry"}
        "304":
          description: Nothing changed since the read that returned the ETag
          headers: *entryHeaders
        "404":
          description: No such table, or the key is absent; then Kvnode-Context says what the node has seen of it
          headers: *entryHeaders
          content: &problemContent
            application/json:
              schema: {$ref: "#/components/schemas/Error"}
        default: {$ref: "#/components/responses/Problem"}
    put:
      operationId: putKey
      summary: Write a key
      parameters: &putParameters
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {$ref: "#/components/parameters/ttl"}
        - {$ref: "#/components/parameters/expires"}
        - {$ref: "#/components/parameters/ack"}
        - {$ref: "#/components/parameters/previous"}
        - {$ref: "#/components/parameters/context"}
        - {$ref: "#/components/parameters/ifMatch"}
        - {$ref: "#/components/parameters/ifNoneMatchAny"}
      requestBody:
        required: false
        description: The value, at most 8 MiB. Whatever media type the request names, the bytes are taken as they are.
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
      responses: &writeResponses
        "200": {$ref: "#/components/responses/Written"}
        "412": {$ref: "#/components/responses/Conflict"}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: deleteKey
      summary: Delete a key; an absent one is no error
      parameters: &deleteParameters
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {$ref: "#/components/parameters/ack"}
        - {$ref: "#/components/parameters/previous"}
        - {$ref: "#/components/parameters/context"}
        - {$ref: "#/components/parameters/ifMatch"}
        - {$ref: "#/components/parameters/ifNoneMatchAny"}
      responses: *writeResponses
  /v1/tables/{table}/keys:
    parameters:
      - {$ref: "#/components/parameters/table"}
      - name: key
        in: query
        required: true
        description: The key, percent-encoded
        allowEmptyValue: true
        schema: {type: string}
    get:
      operationId: getKeyByQuery
      summary: Read a key that no path can carry
      parameters:
        - {$ref: "#/components/parameters/read"}
        - {$ref: "#/components/parameters/atLeast"}
        - {$ref: "#/components/parameters/siblings"}
        - {$ref: "#/components/parameters/base"}
        - {$ref: "#/components/parameters/ifNoneMatch"}
      responses: *getKeyResponses
    put:
      operationId: putKeyByQuery
      summary: Write a key that no path can carry
      parameters: *putParameters
      requestBody:
        required: false
        description: The value, at most 8 MiB
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
      responses: *writeResponses
    delete:
      operationId: deleteKeyByQuery
      summary: Delete a key that no path can carry
      parameters: *deleteParameters
      responses: *writeResponses
  /v1/tables/{table}/incr:
    parameters: [{$ref: "#/components/parameters/table"}, {$ref: "#/components/parameters/key"}]
    post:
      operationId: incr
      summary: Add to the number at a key, of which an absent one has 0
      description: |
        Counting prolongs nothing: `ttl` is for a key that has no end yet. The answer is 409 `not_number` when the value is no
        whole number or the sum would leave 64 bits, and 412 `conflict` for siblings that nobody has decided. After 502, 504 or
        no answer it may have counted, so that the same request again may count twice.
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {name: by, in: query, description: What to add; 0 only reads; absent means 1, schema: {type: integer, format: int64}}
        - {$ref: "#/components/parameters/ttl"}
        - {$ref: "#/components/parameters/ack"}
        - {$ref: "#/components/parameters/previous"}
      responses:
        "200":
          description: Counted
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
            Kvnode-Context: {$ref: "#/components/headers/Context"}
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/Written"}, {type: object, required: [number]}]
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/expire:
    parameters: [{$ref: "#/components/parameters/table"}, {$ref: "#/components/parameters/key"}]
    post:
      operationId: expire
      summary: Let a key that is there end after a time from now
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {name: ttl, in: query, required: true, schema: {$ref: "#/components/schemas/TTL"}}
        - {$ref: "#/components/parameters/ack"}
        - {$ref: "#/components/parameters/previous"}
      responses: &expiryResponses
        "200": {$ref: "#/components/responses/Written"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/persist:
    parameters: [{$ref: "#/components/parameters/table"}, {$ref: "#/components/parameters/key"}]
    post:
      operationId: persist
      summary: Let a key that is there stay for good
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {$ref: "#/components/parameters/ack"}
        - {$ref: "#/components/parameters/previous"}
      responses: *expiryResponses
  /v1/tables/{table}/entries:
    parameters: [{$ref: "#/components/parameters/table"}]
    get:
      operationId: match
      summary: Read the entries whose key and value match
      description: |
        Entries without a conflict come without `siblings`. With `Accept: application/x-ndjson` the answer is one Entry a
        line; when it has to end early, the last line is `{"type":"end","error":{...}}`. Otherwise it is one JSON document,
        which is cut in that case. When `limit` leaves entries out, the document has `next`, and the last line is a Next.
        An ordered_set comes in the order of its keys, a set in one that is the same at all nodes.
      parameters: &pageParameters
        - {$ref: "#/components/parameters/read"}
        - {$ref: "#/components/parameters/atLeast"}
        - {$ref: "#/components/parameters/keyPattern"}
        - {$ref: "#/components/parameters/jsonKey"}
        - {$ref: "#/components/parameters/valuePattern"}
        - {$ref: "#/components/parameters/deleted"}
        - {$ref: "#/components/parameters/prefix"}
        - {$ref: "#/components/parameters/from"}
        - {$ref: "#/components/parameters/to"}
        - {$ref: "#/components/parameters/limit"}
        - {$ref: "#/components/parameters/reverse"}
        - {$ref: "#/components/parameters/keysOnly"}
        - {$ref: "#/components/parameters/after"}
        - {$ref: "#/components/parameters/base"}
      responses:
        "200": {$ref: "#/components/responses/Entries"}
        default: {$ref: "#/components/responses/Problem"}
    post:
      operationId: putEntries
      summary: Write up to 10,000 entries, atomically at the node that takes them; of a key that comes twice the last one counts
      description: |
        An entry with `value` stores that, whatever siblings it has. One with `siblings` and no value stores these, as versions that have not seen each other: so the
        conflicts of an export come back. Of a sibling only the value, `deleted` and `expires` count, and `base` is what all have overwritten; `new` says that there never was one.
        What has neither `expires` nor `persistent` gets the `ttl` of the request, or else that of the table.

        In a table with the order `home` a batch has at most 24 MiB, and is all or nothing for each home: see `refused` in Error.
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {$ref: "#/components/parameters/ttl"}
        - {$ref: "#/components/parameters/ack"}
        - {$ref: "#/components/parameters/previous"}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [entries]
              additionalProperties: false
              properties:
                entries: {type: array, items: {$ref: "#/components/schemas/Entry"}}
      responses: *writeResponses
    delete:
      operationId: clearTable
      summary: Delete every key of the table; a query, or a body that says anything, is refused
      responses:
        "204": {description: Cleared}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/entries/delete:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: deleteEntries
      summary: Delete up to 10,000 keys, atomically at the node that takes them
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {$ref: "#/components/parameters/ack"}
        - {$ref: "#/components/parameters/previous"}
      requestBody: &keysBody
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [keys]
              additionalProperties: false
              properties:
                keys: {type: array, items: {$ref: "#/components/schemas/Key"}}
      responses: *writeResponses
  /v1/tables/{table}/entries/delete-matching:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: deleteMatching
      summary: Delete the keys that match, 10,000 at a time; it needs `key`, `prefix` or `json_key`
      parameters:
        - {$ref: "#/components/parameters/prefix"}
        - {$ref: "#/components/parameters/keyPattern"}
        - {$ref: "#/components/parameters/jsonKey"}
        - {$ref: "#/components/parameters/ack"}
      responses:
        "200": {$ref: "#/components/responses/Count"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/entries/get:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: getEntries
      summary: Read up to 10,000 keys; each has an entry, in their order, which may say `absent`
      parameters:
        - {$ref: "#/components/parameters/read"}
        - {$ref: "#/components/parameters/atLeast"}
        - {$ref: "#/components/parameters/siblings"}
        - {$ref: "#/components/parameters/base"}
      requestBody: *keysBody
      responses:
        "200": {$ref: "#/components/responses/Entries"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/scan:
    parameters: [{$ref: "#/components/parameters/table"}]
    get:
      operationId: scan
      summary: As match, in the order of the keys' bytes; a set looks at all its keys for that
      parameters: *pageParameters
      responses:
        "200": {$ref: "#/components/responses/Entries"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/count:
    parameters: [{$ref: "#/components/parameters/table"}]
    get:
      operationId: count
      summary: Count the entries that a scan would return
      parameters:
        - {$ref: "#/components/parameters/read"}
        - {$ref: "#/components/parameters/atLeast"}
        - {$ref: "#/components/parameters/keyPattern"}
        - {$ref: "#/components/parameters/jsonKey"}
        - {$ref: "#/components/parameters/valuePattern"}
        - {$ref: "#/components/parameters/deleted"}
        - {$ref: "#/components/parameters/prefix"}
        - {$ref: "#/components/parameters/from"}
        - {$ref: "#/components/parameters/to"}
        - {$ref: "#/components/parameters/limit"}
      responses:
        "200": {$ref: "#/components/responses/Count"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/explain:
    parameters: [{$ref: "#/components/parameters/table"}]
    get:
      operationId: explain
      summary: Tell which versions of a key the members have and lack; an absent key is no error
      parameters:
        - {$ref: "#/components/parameters/key"}
      responses:
        "200": {$ref: "#/components/responses/Explanation"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/watch:
    parameters: [{$ref: "#/components/parameters/table"}]
    get:
      operationId: watch
      summary: Follow the changes of the keys that match
      description: |
        Endless: one Change a line (NDJSON), or with `Accept: text/event-stream` one event each, named by its type. The first
        is `ready`: writes that begin after it are seen. `heartbeat` is a sign of life. `end` is the last and says why.

        A change has a `token`, which is also the id of its event. With one, any node first sends the newest state of each key that
        has changed since, and then `synced`. Where it cannot, it sends `reset` and all entries: a key that has not come by `synced`
        is absent. `progress` only brings a newer token. A watch without `since` or `Last-Event-ID` has none of these three.
      parameters:
        - {$ref: "#/components/parameters/read"}
        - {$ref: "#/components/parameters/atLeast"}
        - {name: since, in: query, schema: {type: string}, description: 'A token; `now`; or `start`, for all entries first'}
        - {name: Last-Event-ID, in: header, schema: {type: string}, description: 'A token; it counts before `since`'}
        - {$ref: "#/components/parameters/jsonKey"}
        - {$ref: "#/components/parameters/keyPattern"}
        - {$ref: "#/components/parameters/valuePattern"}
      responses:
        "200":
          description: The changes, each key's newest state
          content:
            application/x-ndjson:
              schema: {type: string}
            text/event-stream:
              schema: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/handler:
    parameters: [{$ref: "#/components/parameters/table"}]
    put:
      operationId: activate
      summary: Make a plugin judge the table's conflicts
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [plugin]
              additionalProperties: false
              properties:
                plugin: {type: string, description: "The plugin's name, NAME@NUMBER, its SHA-256, or the beginning of one"}
      responses: &handlerResponses
        "200":
          description: The record in force
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Handler"}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: disableHandler
      summary: Let nobody judge the table's conflicts until a plugin is activated
      responses: *handlerResponses
  /v1/tables/{table}/handler/rollback:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: rollBack
      summary: Go back to the handler before the one in force; again and again, further back
      responses: *handlerResponses
  /v1/tables/{table}/shadow:
    parameters: [{$ref: "#/components/parameters/table"}]
    put:
      operationId: activateShadow
      summary: Let a plugin run beside the table's handler, without effect, and count what would end differently
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [plugin]
              additionalProperties: false
              properties:
                plugin: {type: string, description: "The plugin's name, NAME@NUMBER, its SHA-256, or the beginning of one"}
      responses: *handlerResponses
    get:
      operationId: getShadow
      summary: Report on the table's shadow, as far as this node knows
      responses: &shadowResponses
        "200":
          description: The report
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Shadow"}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: endShadow
      summary: End the table's shadow, and answer with the last report
      responses: *shadowResponses
  /v1/txn:
    post:
      operationId: txn
      summary: Run a transaction on consistent tables
      description: The steps of `then` are taken if all conditions hold, otherwise those of `else`. The user needs the rights for both.
      parameters: [{$ref: "#/components/parameters/idempotencyKey"}]
      requestBody: &txnBody
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                if: {type: array, items: {$ref: "#/components/schemas/Condition"}}
                then: {type: array, items: {$ref: "#/components/schemas/Step"}}
                else: {type: array, items: {$ref: "#/components/schemas/Step"}}
      responses: &txnResponses
        "200":
          description: One of the branches was taken
          content:
            application/json:
              schema:
                type: object
                required: [succeeded, version, entries]
                properties:
                  succeeded: {type: boolean, description: The conditions held}
                  version: {type: string}
                  entries: {type: array, description: The key after each get and incr, items: {$ref: "#/components/schemas/Entry"}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/txn/sessions:
    post:
      operationId: beginSession
      summary: Begin a transaction of several requests at this node
      parameters:
        - {name: timeout_ms, in: query, description: 'How long the session lasts, in milliseconds or with a unit, at most 60s; 0 or absent means 5000', schema: {$ref: "#/components/schemas/Quantity"}}
      responses:
        "200":
          description: The session, which only this user can use, and only at this node
          content:
            application/json:
              schema: {type: object, required: [session], properties: {session: {type: string}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/txn/sessions/{session}:
    parameters: &sessionParameters
      - {name: session, in: path, required: true, schema: {type: string}}
    post:
      operationId: playInSession
      summary: Take conditions and steps as a part of a session
      description: Others see nothing of it before the commit. The answer's version is "0".
      requestBody: *txnBody
      responses: *txnResponses
    delete:
      operationId: abortSession
      summary: Give a session up
      responses:
        "204": {description: It has ended}
        default: {$ref: "#/components/responses/Problem"}
  /v1/txn/sessions/{session}/commit:
    parameters: *sessionParameters
    post:
      operationId: commitSession
      summary: Apply what a session has written, unless what it has read has changed
      responses:
        "200":
          description: It is applied
          content:
            application/json:
              schema: {type: object, required: [version], properties: {version: {type: string}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/plugins:
    get:
      operationId: listPlugins
      summary: List the installed plugins
      responses: &pluginsResponses
        "200":
          description: The plugins
          content:
            application/json:
              schema:
                type: object
                required: [plugins]
                additionalProperties: false
                properties:
                  plugins: {type: array, items: {$ref: "#/components/schemas/PluginInfo"}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/plugins/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    get:
      operationId: getPlugin
      summary: Describe in full all modules of a name, or the one that NAME@NUMBER, a SHA-256 or the beginning of one names
      responses: *pluginsResponses
    delete:
      operationId: removePlugin
      summary: Remove a module from all nodes, unless it judges a table or is a table's shadow
      responses:
        "204": {description: Removed}
        default: {$ref: "#/components/responses/Problem"}
    put:
      operationId: installPlugin
      summary: Install a WebAssembly module on all nodes
      parameters:
        - {name: memory_bytes, in: query, description: Memory of one instance; absent means the default, schema: {$ref: "#/components/schemas/Quantity"}}
        - {name: fuel, in: query, description: Instructions of one call; absent means the default, schema: {$ref: "#/components/schemas/Uint64"}}
        - {name: output_bytes, in: query, description: Size of a verdict; absent means the default, schema: {$ref: "#/components/schemas/Quantity"}}
        - {name: reset, in: query, description: 'What a call may find of the calls before it: nothing ("strict", when absent) or what they left ("none")', schema: {$ref: "#/components/schemas/Reset"}}
      requestBody:
        required: true
        description: The module, at most 16 MiB, as it is or packed with gzip; as a form, with its check report beside it
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
          multipart/form-data:
            schema:
              type: object
              required: [module]
              additionalProperties: false
              properties:
                module: {type: string, format: binary}
                check: {$ref: "#/components/schemas/Check"}
            encoding:
              check: {contentType: application/json}
      responses:
        "200":
          description: The installed plugin
          content:
            application/json:
              schema:
                allOf:
                  - {$ref: "#/components/schemas/PluginInfo"}
                  - type: object
                    properties:
                      warning: {type: string, description: 'What is amiss: the laws that nodes rely on and that the module breaks, says its check report'}
        default: {$ref: "#/components/responses/Problem"}
  /v1/plugins/{name}/module:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    get:
      operationId: exportPlugin
      summary: Get the bytes of an installed module back, of the newest one where several have the name
      responses:
        "200":
          description: The module, as it was installed
          content:
            application/wasm:
              schema: {type: string, format: binary}
        default: {$ref: "#/components/responses/Problem"}
  /v1/backup:
    get:
      operationId: backup
      summary: Make a backup of tables and handlers
      description: >-
        It has all that ready, connected members had confirmed when it began. When this node cannot get that in time it
        answers 503 `not_ready` and names them. A backup that breaks off is cut: a client sees that the answer is not whole.
      parameters:
        - {name: tables, in: query, description: 'Names of tables, separated by commas; all when absent', schema: {type: string}}
        - {name: wait_seconds, in: query, description: 'How long the node may take until it has what the others have; 0 or absent means 30', schema: {$ref: "#/components/schemas/Quantity"}}
        - $ref: "#/components/parameters/read"
        - $ref: "#/components/parameters/atLeast"
      responses:
        "200":
          description: The backup
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
        default: {$ref: "#/components/responses/Problem"}
  /v1/restore:
    post:
      operationId: restore
      summary: Restore a backup
      description: Nothing is written before all of it has arrived and was found whole. It may have any size.
      parameters:
        - {name: tables, in: query, description: 'Names of tables, separated by commas; all of the backup when absent', schema: {type: string}}
        - name: mode
          in: query
          description: >-
            What becomes of tables that have data: absent, they are refused with `not_empty`; merge adds what is missing, as siblings
            where a key has something else; replace drops them and makes them anew
          schema: {type: string, enum: ["", merge, replace]}
        - {name: storage, in: query, description: 'Where tables are kept that are made; absent, as the backup says', schema: {type: string, enum: ["", memory, disk, disc]}}
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
      responses:
        "200":
          description: What was written
          content:
            application/json:
              schema:
                type: object
                required: [tables, plugins]
                additionalProperties: false
                properties:
                  tables:
                    type: array
                    items: {$ref: "#/components/schemas/RestoredTable"}
                  plugins: {type: array, description: 'The modules that were not there, as NAME@NUMBER', items: {type: string}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/replay:
    post:
      operationId: replay
      summary: Run an installed plugin again on recorded conflicts of this node, without effect
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              description: A conflict by its id or the beginning of it, or those of a table
              additionalProperties: false
              properties:
                id: {type: string}
                table: {type: string}
                limit: {type: integer, minimum: 0, description: 'At most so many of the table, the newest; 0 or absent means all'}
                plugin: {type: string, description: "As for the handler of a table; absent means the handler in force"}
      responses:
        "200":
          description: What would change
          content:
            application/json:
              schema:
                type: object
                required: [replayed]
                additionalProperties: false
                properties:
                  replayed:
                    type: array
                    items:
                      type: object
                      required: [id, table, before, after, changed]
                      additionalProperties: false
                      properties:
                        id: {type: string}
                        table: {type: string}
                        key: {type: string}
                        key_base64: {type: string, format: byte}
                        before: {$ref: "#/components/schemas/Outcome"}
                        after: {$ref: "#/components/schemas/Outcome"}
                        changed: {type: boolean, description: A verdict was recorded and the new one is another}
                        fuel: {$ref: "#/components/schemas/Uint64"}
                        took_ns: {type: integer}
        default: {$ref: "#/components/responses/Problem"}
  /v1/logs:
    get:
      operationId: handlerLog
      summary: Read what this node's handlers have printed, and why they trapped
      description: |
        One LogLine a line, the latest some thousand, oldest first. With `follow` the answer is endless. A line with an `error` of the code `overloaded`
        says that lines were lost because the client did not keep up; any other is the last.
      parameters:
        - {name: plugin, in: query, description: "Only of the modules that this names; absent means all", schema: {type: string}}
        - {name: follow, in: query, description: Go on with what comes, schema: {type: boolean}}
      responses:
        "200":
          description: The lines
          content:
            application/x-ndjson:
              schema: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /v1/conflicts:
    get:
      operationId: listConflicts
      summary: List the journal of conflicts, newest first
      parameters:
        - {name: table, in: query, description: Only those of this table, schema: {type: string}}
        - {name: key, in: query, description: Only those of this key, schema: {type: string}}
        - {name: open, in: query, description: Only those whose key still has these siblings, schema: {type: boolean}}
        - {name: limit, in: query, description: At most so many; 0 or absent means all, schema: {$ref: "#/components/schemas/Uint64"}}
      responses:
        "200":
          description: The conflicts
          content:
            application/json:
              schema:
                type: object
                required: [conflicts]
                additionalProperties: false
                properties:
                  conflicts: {type: array, items: {$ref: "#/components/schemas/Conflict"}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/conflicts/{id}:
    parameters:
      - {name: id, in: path, required: true, description: The id or the beginning of it, schema: {type: string}}
    get:
      operationId: getConflict
      summary: Show one conflict
      responses:
        "200":
          description: The conflict
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Conflict"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/conflicts/{id}/resolve:
    parameters:
      - {name: id, in: path, required: true, description: The id or the beginning of it, schema: {type: string}}
    post:
      operationId: resolveConflict
      summary: End a conflict by a write that replaces exactly its siblings
      description: Answers 409 `not_open`, and writes nothing, when the key has other versions by now.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              description: Exactly one of them
              additionalProperties: false
              minProperties: 1
              maxProperties: 1
              properties:
                value: {type: string}
                value_base64: {type: string, format: byte}
                pick: {type: integer, minimum: 1, description: 'The number of the version whose value the key gets, counted from 1'}
                delete: {type: boolean}
      responses: *writeResponses
  /v1/tables/{table}/settle:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: settle
      summary: Write what readers see of keys with conflicts, so that the conflicts are over
      description: Keys whose conflict nobody has decided (kept, failed, quarantined, disabled, unavailable) are left as they are, and counted.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              description: Either keys or all
              additionalProperties: false
              minProperties: 1
              maxProperties: 1
              properties:
                keys: {type: array, items: {$ref: "#/components/schemas/Key"}}
                all: {type: boolean}
      responses:
        "200":
          description: What became of the keys
          content:
            application/json:
              schema:
                type: object
                required: [settled, kept, failed, quarantined, disabled, unavailable, single, changed]
                additionalProperties: false
                properties:
                  settled: {type: integer}
                  kept: {type: integer}
                  failed: {type: integer}
                  quarantined: {type: integer}
                  disabled: {type: integer}
                  unavailable: {type: integer}
                  single: {type: integer, description: Keys without a conflict}
                  changed: {type: integer, description: Keys that got another version meanwhile}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/members:
    get:
      operationId: listMembers
      summary: List the nodes that this one knows
      responses:
        "200":
          description: The members
          content:
            application/json:
              schema:
                type: object
                required: [members]
                additionalProperties: false
                properties:
                  members: {type: array, items: {$ref: "#/components/schemas/Member"}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/members/{name}:
    parameters:
      - {name: name, in: path, required: true, description: The member's name, schema: {type: string}}
    delete:
      operationId: forgetMember
      summary: Forget a member that is gone for good
      responses:
        "204": {description: Nothing waits for the member any more}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/health:
    get:
      operationId: clusterHealth
      summary: Ask every member whether any one node may be taken down
      description: The check of `kvnode cluster health`. This node asks the others over HTTP with the request's Authorization header, and gives them 5 seconds.
      responses:
        "200":
          description: All members are healthy
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ClusterHealth"}
        "503":
          description: Some member is not healthy. The code is not_ready; members is absent if this node cannot even describe itself
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ClusterHealth"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/voters:
    get:
      operationId: listVoters
      summary: List the copies of the consistent tables, and which of them vote
      responses:
        "200":
          description: What this node knows of them
          content:
            application/json:
              schema:
                type: object
                required: [seats, fixed, changing]
                properties:
                  seats: {type: array, items: {$ref: "#/components/schemas/Seat"}}
                  fixed: {type: boolean, description: The number of voters does not grow}
                  changing: {type: boolean, description: A change is under way}
        default: {$ref: "#/components/responses/Problem"}
    put:
      operationId: setVoters
      summary: Choose the voters, and fix their number
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [nodes]
              additionalProperties: false
              properties:
                nodes: {type: array, items: {type: string}, description: An empty list lets the number grow again}
      responses:
        "204": {description: These nodes vote}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/recover:
    post:
      operationId: recoverConsistentTables
      summary: Go on with consistent tables whose majority is gone for good
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                lost: {type: array, items: {type: string}, description: All voters that are away; without names nothing is done}
      responses:
        "200":
          description: What was done, or would be
          content:
            application/json:
              schema:
                type: object
                required: [lost, node, version, done]
                properties:
                  lost: {type: array, items: {type: string}}
                  node: {type: string, description: Whose copy goes on}
                  version: {type: integer, description: Later writes may be gone}
                  done: {type: boolean}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/adopt:
    post:
      operationId: adoptConsistentTables
      summary: Put this node's consistent tables beside those of another group of voters, and join that
      responses:
        "200":
          description: The tables, by their new names
          content:
            application/json:
              schema:
                type: object
                required: [tables]
                properties:
                  tables: {type: array, items: {$ref: "#/components/schemas/RestoredTable"}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/status:
    get:
      operationId: getStatus
      summary: Describe this node
      responses:
        "200":
          description: The node
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Status"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/openapi.yaml:
    get:
      operationId: getOpenAPI
      summary: This document
      responses:
        "200":
          description: This document
          content:
            application/yaml:
              schema: {type: object}
        default: {$ref: "#/components/responses/Problem"}
  /metrics:
    get:
      operationId: metrics
      summary: Read the metrics of this node
      responses:
        "200":
          description: The metrics in the text format of Prometheus
          content:
            text/plain:
              schema: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /healthz:
    get:
      operationId: healthz
      security: []
      summary: Say that the process answers
      responses:
        "200": {$ref: "#/components/responses/Health"}
        default: {$ref: "#/components/responses/Problem"}
  /readyz:
    get:
      operationId: readyz
      security: []
      summary: Say whether the node answers from its own data
      responses:
        "200": {$ref: "#/components/responses/Health"}
        default: {$ref: "#/components/responses/Problem"}
components:
  securitySchemes:
    password: {type: http, scheme: basic, description: "A user's name, with the password or one of the user's tokens"}
    token: {type: http, scheme: bearer, description: "What `kvnode user token` has printed"}
  parameters:
    read: {name: read, in: query, schema: {type: string, enum: [majority, local]}, description: "For consistent tables: local takes the node's copy as it is, and Kvnode-Staleness-Ms says how old that is"}
    atLeast: {name: at_least, in: query, schema: {type: integer, minimum: 0}, description: "For consistent tables: wait for this version, as Kvnode-Version of an answer has named it"}
    idempotencyKey: {name: Idempotency-Key, in: header, schema: {type: string}, description: "For consistent tables: the same write with this key is applied once within an hour; other tables ignore it"}
    table:
      name: table
      in: path
      required: true
      schema: {type: string}
    key:
      name: key
      in: query
      required: true
      description: The key, percent-encoded
      allowEmptyValue: true
      schema: {type: string}
    ttl:
      name: ttl
      in: query
      description: After what time the written values end; absent means the table's time to live
      schema: {$ref: "#/components/schemas/TTL"}
    expires:
      name: expires
      in: query
      description: When the value ends, instead of ttl
      schema: {type: string, format: date-time}
    siblings:
      name: siblings
      in: query
      description: Answer with the entry in JSON, with all its versions
      schema: {type: boolean}
    base:
      name: Kvnode-Base
      in: header
      description: '"true" shows beside the siblings of a conflict what all of them have overwritten, where that is known, or `new` where there never was such a version'
      schema: {type: string}
    ack:
      name: ack
      in: query
      description: How many nodes have applied the write when it returns; absent means the table's level
      schema: {$ref: "#/components/schemas/AckLevel"}
    previous:
      name: previous
      in: query
      description: Answer with what the write replaced
      schema: {type: boolean}
    keyPattern:
      name: key
      in: query
      description: Glob of keys ('*', '?', '[a-z]', '\' quotes); absent or empty means all
      allowEmptyValue: true
      schema: {type: string}
    jsonKey: {name: json_key, in: query, schema: {type: string}, description: 'Only keys that are JSON and fit this partial JSON value, in which "_" is anything'}
    deleted: {name: deleted, in: query, schema: {type: boolean}, description: 'Also the conflicts of which the handler, or the policy, decided that the key goes'}
    prefix: {name: prefix, in: query, schema: {type: string}, description: 'Only keys that begin with this'}
    from: {name: from, in: query, schema: {type: string}, description: 'The least key'}
    to: {name: to, in: query, schema: {type: string}, description: 'Only keys before this one'}
    limit: {name: limit, in: query, schema: {type: integer}, description: 'The most entries; 0 for all'}
    reverse: {name: reverse, in: query, schema: {type: boolean}, description: 'Begin with the greatest key'}
    keysOnly: {name: keys_only, in: query, schema: {type: boolean}, description: 'Entries have nothing but their keys'}
    after: {name: after, in: query, schema: {type: string}, description: 'The `next` of the page before, from any node'}
    valuePattern:
      name: value
      in: query
      description: Glob of values, or a partial JSON value in which the string "_" matches anything; absent or empty means all
      allowEmptyValue: true
      schema: {type: string}
    context:
      name: Kvnode-Context
      in: header
      description: Replace only what the read that returned this token has seen; if it is empty, write only when the key is absent
      schema: {type: string}
    ifMatch:
      name: If-Match
      in: header
      description: |
        Write only while the key is as one of these ETags says; a Kvnode-Context in double quotes will do, too. * means that the key exists.
        Weak ETags, and those of other keys, never match; when there are no others, the answer is 412 with the code `bad_context`.
      schema: {type: string}
    ifNoneMatch:
      name: If-None-Match
      in: header
      description: Answer 304 when the key's ETag is one of these
      schema: {type: string}
    ifNoneMatchAny:
      name: If-None-Match
      in: header
      description: "*: write only when the key is absent"
      schema: {type: string}
  headers:
    ETag:
      description: Names the versions that stand at the key, and with siblings also what readers see of them
      schema: {type: string}
    Context:
      description: The opaque token of what was seen of the key
      schema: {type: string}
    State:
      description: How the value came about
      schema: {$ref: "#/components/schemas/State"}
    Siblings:
      description: The number of versions
      schema: {type: integer}
    Expires:
      description: When the key ends; absent for one that stays
      schema: {type: string, format: date-time}
    TimeLeft:
      description: Milliseconds until the key ends, by the cluster's clock; absent for one that stays
      schema: {type: integer, format: int64}
  responses:
    Entries:
      description: The entries
      content:
        application/json:
          schema:
            type: object
            required: [entries]
            additionalProperties: false
            properties:
              entries: {type: array, items: {$ref: "#/components/schemas/Entry"}}
              next: {type: string, description: 'The `after` of the next page; absent on the last one'}
        application/x-ndjson:
          schema: {type: string}
    Count:
      description: How many keys
      content:
        application/json:
          schema: {type: object, required: [count], additionalProperties: false, properties: {count: {type: integer}}}
    Explanation:
      description: What readers see at this node, who decides conflicts, and what each member has
      content:
        application/json:
          schema:
            type: object
            required: [entry, options, members]
            additionalProperties: false
            properties:
              entry: {$ref: "#/components/schemas/Entry"}
              options: {$ref: "#/components/schemas/TableOptions"}
              handler: {$ref: "#/components/schemas/Handler"}
              members: {type: array, items: {$ref: "#/components/schemas/Holding"}}
    Problem:
      description: An error; code says which
      content: *problemContent
    Conflict:
      description: The key is not as the condition says
      content: *problemContent
    TableInfo:
      description: The table
      content:
        application/json:
          schema: {$ref: "#/components/schemas/TableInfo"}
    Written:
      description: Written, and applied by as many nodes as asked for
      headers:
        ETag: {$ref: "#/components/headers/ETag"}
        Kvnode-Context: {$ref: "#/components/headers/Context"}
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Written"}
    Health:
      description: Well
      content:
        application/json:
          schema:
            type: object
            required: [status]
            properties:
              status: {type: string, enum: [ok, ready]}
  schemas:
    Quantity:
      description: A whole number in the unit that the parameter's name has, or a duration (30s, 7d) or size (64MB, 64MiB) with its own unit
      anyOf: [{$ref: "#/components/schemas/Uint64"}, {type: string}]
    Uint64: {type: integer, minimum: 0}
    RestoredTable:
      type: object
      required: [name, written, beside, equal]
      additionalProperties: false
      properties:
        name: {type: string}
        written: {type: integer, description: Keys that were changed}
        beside: {type: integer, description: 'Those of them that had another value, which stays'}
        equal: {type: integer, description: Keys that were left as they are}
        expired: {type: integer, description: Keys that were left out because they have ended; absent for none}
        kept: {type: integer, description: 'Keys of a consistent table that were left out because they have another value; absent for none'}
    TTL: {type: string, description: 'A time to live: seconds, a time from 1ms to 100 years such as 30m, 12h or 7d, or none'}
    Error:
      type: object
      required: [code, message]
      additionalProperties: false
      properties:
        code:
          type: string
          description: The name of the error
          enum:
            - outcome_unknown
            - locked
            - two_groups
            - txn_too_large
            - bad_txn
            - compacted
            - unsupported
            - bad_table_name
            - bad_option
            - bad_key
            - value_too_large
            - bad_pattern
            - bad_context
            - module_too_large
            - bad_module
            - bad_limits
            - builtin_name
            - bad_plugin_name
            - bad_resolution
            - bad_siblings
            - bad_check
            - bad_ttl
            - bad_token
            - bad_backup
            - not_found
            - no_table
            - table_exists
            - no_plugin
            - ambiguous
            - no_handler
            - plugin_in_use
            - no_shadow
            - no_earlier
            - no_conflict
            - no_member
            - member_connected
            - not_empty
            - not_number
            - old_members
            - conflict
            - not_open
            - too_many_siblings
            - not_acknowledged
            - not_ready
            - closed
            - no_quorum
            - overloaded
            - name_taken
            - old_release
            - bad_request
            - bad_media_type
            - bad_method
            - no_resource
            - request_too_large
            - cross_origin
            - unauthenticated
            - forbidden
            - too_many_requests
            - peer_failed
            - unreachable
            - bad_answer
            - older_node
            - deadline_exceeded
            - canceled
            - internal
        message: {type: string, description: What happened and what to do about it}
        cause: {type: string, description: 'With no_quorum: disk_full if too few disks have room'}
        refused:
          type: object
          description: With not_acknowledged, for a batch that only some homes have written; all keys that were not written, and why
          required: [keys, code, message]
          additionalProperties: false
          properties:
            keys: {type: array, items: {$ref: "#/components/schemas/Key"}}
            code: {type: string}
            message: {type: string}
    AckLevel:
      type: string
      enum: [local, one, quorum, all]
    State:
      type: string
      description: |
        single: no conflict. resolved: siblings exist, the handler or the policy decided. kept: nobody decided, the value is
        the latest. failed: the handler answered with an error. quarantined: the handler trapped on exactly these
        siblings. disabled: the handler is out of service. unavailable: the handler cannot run here now. Only in the journal:
        pending: not judged yet; by_hand: it was resolved by hand; settled: what readers saw was made the only version;
        overwritten: another write ended it, or the end of its table.
      enum: [single, resolved, kept, failed, quarantined, disabled, unavailable, pending, by_hand, settled, overwritten]
    Key:
      type: object
      description: Exactly one of the two
      additionalProperties: false
      minProperties: 1
      maxProperties: 1
      properties:
        key: {type: string}
        key_base64: {type: string, format: byte}
    Version:
      type: object
      description: One sibling; without value and value_base64 it is a delete. A strong table keeps no time and no actor, so stamp, time and actor are zero there, and dot is the version.
      required: [stamp, time, actor, dot]
      additionalProperties: false
      properties:
        value: {type: string}
        value_base64: {type: string, format: byte}
        stamp: {type: string, pattern: "^[0-9]+$", description: Hybrid time as a decimal number}
        time: {type: string, format: date-time}
        actor: {type: string}
        dot: {type: string, description: Names the write}
        deleted: {type: boolean, description: This version is a delete that stands beside what it has not seen}
        expires: {type: string, format: date-time, description: When this version ends; it stands until all versions of its key have ended}
        ttl_ms: {type: integer, format: int64, description: 'Milliseconds until then, if any are left; only in an entry that ends'}
    Entry:
      type: object
      description: A key with what a reader sees of it. For a write key and value count or, without a value, siblings and base; and expires or persistent.
      additionalProperties: false
      properties:
        key: {type: string}
        key_base64: {type: string, format: byte}
        value: {type: string}
        value_base64: {type: string, format: byte}
        deleted: {type: boolean, description: "Siblings exist, and the handler or the policy decided that the key goes"}
        state: {$ref: "#/components/schemas/State"}
        siblings: {type: array, items: {$ref: "#/components/schemas/Version"}}
        base: {$ref: "#/components/schemas/Version"}
        new: {type: boolean, description: "There is no base because there never was one: every side has made the key anew"}
        context: {type: string}
        reason: {type: string, description: Why the handler's verdict is missing}
        conflict: {type: string, description: 'The id of the conflict that the siblings are, where there are several'}
        expires: {type: string, format: date-time, description: 'When the key ends, with the last of its versions; absent for one that stays'}
        ttl_ms: {type: integer, format: int64, description: "Milliseconds until then, by the cluster's clock; a write ignores it beside expires, and refuses it alone"}
        persistent: {type: boolean, description: The key stays although its table has a time to live}
        absent: {type: boolean, description: 'The key was asked for by name, and has no version'}
    Next:
      type: object
      description: The last line of a page that another one follows
      required: [type, next]
      additionalProperties: false
      properties:
        type: {type: string, enum: [next]}
        next: {type: string}
    Holding:
      type: object
      description: What a member has of a key; versions are named by their dots
      required: [name, incarnation, self, connected, answered, has, lacks, outdated]
      additionalProperties: false
      properties:
        name: {type: string}
        incarnation: {type: string, description: What the dots begin with that it writes now}
        self: {type: boolean}
        connected: {type: boolean}
        answered: {type: boolean, description: 'It has told what it has; otherwise `has` is what it has confirmed earlier'}
        has: {type: array, items: {type: string}}
        lacks: {type: array, items: {type: string}}
        outdated: {type: array, items: {type: string}, description: 'Those of `has` that another member has replaced or deleted'}
    Change:
      type: object
      description: One line of a watch
      required: [type]
      additionalProperties: false
      properties:
        type: {type: string, enum: [ready, put, delete, heartbeat, end, reset, synced, progress]}
        token: {type: string, description: Lets a watch go on after this line}
        entry: {$ref: "#/components/schemas/Entry"}
        error: {$ref: "#/components/schemas/Error"}
    Written:
      type: object
      required: [acked, entries]
      additionalProperties: false
      properties:
        acked: {type: integer, description: "The nodes, this one included, that had applied the write when it returned"}
        number: {type: string, pattern: "^-?[0-9]+$", description: 'Only from incr: the sum, as a string so that all 64 bits stay exact'}
        entries:
          type: array
          items:
            type: object
            required: [context]
            additionalProperties: false
            properties:
              key: {type: string}
              key_base64: {type: string, format: byte}
              context: {type: string}
              replaced: {type: integer, description: 'How many siblings the write has replaced, where there were any'}
              previous: {$ref: "#/components/schemas/Entry"}
    Condition:
      type: object
      description: It holds if all hold that it has of value, version, exists, min and max.
      additionalProperties: false
      required: [table]
      properties:
        table: {type: string}
        key: {type: string}
        key_base64: {type: string, format: byte}
        value: {type: string}
        value_base64: {type: string, format: byte}
        version: {oneOf: [{type: string}, {type: integer}], description: "That of the key's last write; 0 for an absent key"}
        exists: {type: boolean}
        min: {type: integer, format: int64, description: "The least number at the key; an absent one has 0"}
        max: {type: integer, format: int64}
    Step:
      type: object
      description: One verb on one key.
      additionalProperties: false
      required: [op, table]
      properties:
        op: {type: string, enum: [get, put, del, incr]}
        table: {type: string}
        key: {type: string}
        key_base64: {type: string, format: byte}
        value: {type: string}
        value_base64: {type: string, format: byte}
        by: {type: integer, format: int64, description: What incr adds; absent means 1}
        ttl: {$ref: "#/components/schemas/TTL"}
    TableOptions:
      type: object
      description: Absent or empty fields mean the defaults
      additionalProperties: false
      properties:
        type: {type: string, enum: ["", set, ordered_set]}
        ack: {type: string, enum: ["", local, one, quorum, all]}
        unresolved: {type: string, enum: ["", keep, lww, restart]}
        deletes:
          type: string
          enum: ["", hidden, visible]
          description: "What becomes of a delete that meets a value which it has not seen, nor the value it: hidden lets the value win, visible keeps the delete as a sibling for the handler"
        handler: {type: string, description: The plugin that judges the table's conflicts; default its namesake}
        local: {type: boolean, description: Not replicated}
        storage: {type: string, enum: ["", memory, disk, disc], description: "Where it is kept; a new table without one is kept where the node was told to, and an answer without one means memory"}
        sync: {type: string, description: "When a table on disc is written there: always, never, or a time such as 100ms, 10s at most; an answer without one means always"}
        order: {type: string, enum: ["", any, home], description: "Where writes are decided: at any node, or at the home of their key; an answer without one means any"}
        ttl: {type: string, description: "The time to live of what is written without one, such as 90, 30m or 7d, or none; an answer without one means none"}
        consistency: {type: string, enum: ["", eventual, strong], description: "With strong a majority agrees on each write; an answer without one means eventual"}
    TableInfo:
      type: object
      required: [name, epoch, options, keys, bytes, conflicts, unstable]
      properties:
        name: {type: string}
        epoch: {$ref: "#/components/schemas/Uint64"}
        options: {$ref: "#/components/schemas/TableOptions"}
        keys: {type: integer}
        bytes: {type: integer}
        conflicts: {type: integer}
        unstable: {type: integer, description: Mutations that some known member has not confirmed}
        active: {$ref: "#/components/schemas/Handler"}
        shadow: {$ref: "#/components/schemas/Handler"}
        earlier: {type: array, description: 'The handlers before the active one that are installed still, the latest last', items: {$ref: "#/components/schemas/Handler"}}
        voters: {type: array, items: {type: string}, description: "The nodes of which a consistent table needs a majority"}
        rejected_options: {type: array, items: {$ref: "#/components/schemas/TableOptions"}}
        warning: {type: string, description: 'What is amiss: the handler that the table names is not installed'}
    Limits:
      type: object
      properties:
        memory_bytes: {$ref: "#/components/schemas/Uint64"}
        fuel: {$ref: "#/components/schemas/Uint64"}
        output_bytes: {$ref: "#/components/schemas/Uint64"}
        reset: {$ref: "#/components/schemas/Reset"}
    Reset:
      type: string
      enum: [strict, none]
    Handler:
      type: object
      required: [plugin, sha256, epoch, time, limits]
      properties:
        plugin: {type: string}
        sha256: {type: string}
        number: {type: integer, description: Counts the modules of this name}
        epoch: {$ref: "#/components/schemas/Uint64"}
        time: {type: string, format: date-time}
        limits: {$ref: "#/components/schemas/Limits"}
        rewriter: {type: integer}
        disabled: {type: boolean}
        reason: {type: string, description: Why it is disabled}
    Check:
      type: object
      description: The report of `kvnode plugin check`, at most 16 KiB
      required: [sha256, laws]
      properties:
        sha256: {type: string, description: The module that was checked}
        laws:
          type: array
          items:
            type: object
            required: [needed, state]
            properties:
              needed: {type: boolean, description: 'A node relies on it; the others are merely good'}
              state: {type: string, enum: [held, broken, not applicable]}
    LogLine:
      type: object
      required: [time, level, text]
      additionalProperties: false
      properties:
        time: {type: string, format: date-time}
        node: {type: string, description: Where the handler ran}
        sha256: {type: string, description: The module}
        level: {type: string, enum: ["", debug, info, warn, error, trap]}
        text: {type: string}
        table: {type: string, description: On what it trapped}
        key: {type: string}
        key_base64: {type: string, format: byte}
        error: {$ref: "#/components/schemas/Error"}
    Outcome:
      type: object
      description: How a conflict ends; the value is left out when it is long
      required: [state, verdict]
      additionalProperties: false
      properties:
        value: {type: string}
        value_base64: {type: string, format: byte}
        state: {$ref: "#/components/schemas/State"}
        verdict: {type: string, enum: ["", value, delete, keep, error, trap, policy]}
        reason: {type: string}
    Shadow:
      type: object
      description: |
        What a shadow would have changed. Each conflict is compared once: `equal` and `different` add up to `compared`, `errors` and `traps` count what the
        shadow answered.
      required: [table, handler, compared, equal, different, errors, traps, differences]
      additionalProperties: false
      properties:
        table: {type: string}
        handler: {$ref: "#/components/schemas/Handler"}
        compared: {type: integer}
        equal: {type: integer}
        different: {type: integer}
        errors: {type: integer}
        traps: {type: integer}
        differences:
          type: array
          description: The latest, newest first
          items:
            type: object
            required: [id, live, shadow, time]
            additionalProperties: false
            properties:
              id: {type: string, description: Names the conflict in the journal}
              key: {type: string}
              key_base64: {type: string, format: byte}
              live: {$ref: "#/components/schemas/Outcome"}
              shadow: {$ref: "#/components/schemas/Outcome"}
              time: {type: string, format: date-time}
    CheckSummary:
      type: object
      description: How many laws a handler must hold and how many are merely good, and how many of each were held
      required: [needed, needed_held, good, good_held]
      properties:
        needed: {type: integer}
        needed_held: {type: integer}
        good: {type: integer}
        good_held: {type: integer}
        other_limits: {type: boolean, description: The report names other limits than those that the module is installed with}
    RunStats:
      type: object
      description: What came of a module's runs at this node
      required: [runs, values, deletes, keeps, errors, traps, failures, fuel, took_ns]
      properties:
        runs: {$ref: "#/components/schemas/Uint64"}
        values: {$ref: "#/components/schemas/Uint64"}
        deletes: {$ref: "#/components/schemas/Uint64"}
        keeps: {$ref: "#/components/schemas/Uint64"}
        errors: {$ref: "#/components/schemas/Uint64"}
        traps: {$ref: "#/components/schemas/Uint64"}
        failures: {$ref: "#/components/schemas/Uint64"}
        fuel: {$ref: "#/components/schemas/Uint64"}
        took_ns: {type: integer}
    PluginInfo:
      type: object
      required: [name, sha256, number, size, installed, limits, rewriter, here]
      properties:
        name: {type: string}
        sha256: {type: string}
        number: {type: integer, description: Counts the modules of this name}
        limits: {$ref: "#/components/schemas/Limits"}
        rewriter: {type: integer}
        checked: {$ref: "#/components/schemas/CheckSummary"}
        check: {$ref: "#/components/schemas/Check"}
        imports: {type: array, description: 'Functions of the host that it uses', items: {type: string}}
        runs: {$ref: "#/components/schemas/RunStats"}
        size: {type: integer}
        installed: {type: string, format: date-time}
        builtin: {type: boolean, description: The handler that this node brings along under the name}
        here: {type: boolean, description: All its bytes have arrived at this node}
        tables: {type: array, nullable: true, items: {type: string}}
        candidate_for: {type: array, description: 'Tables that go on with another module of this name, or have disabled theirs', items: {type: string}}
        shadows: {type: array, description: 'Tables in which it runs without effect', items: {type: string}}
    Conflict:
      type: object
      required: [id, table, versions, state, verdict, time, open]
      additionalProperties: false
      properties:
        id: {type: string}
        table: {type: string}
        key: {type: string}
        key_base64: {type: string, format: byte}
        value: {type: string}
        value_base64: {type: string, format: byte}
        versions: {type: array, items: {$ref: "#/components/schemas/Version"}}
        base:
          description: What all versions have overwritten, if there is one and it is known
          allOf: [{$ref: "#/components/schemas/Version"}]
        new: {type: boolean, description: "There is no base because there never was one: every side has made the key anew"}
        state: {$ref: "#/components/schemas/State"}
        verdict: {type: string, enum: ["", value, delete, keep, error, trap, policy]}
        reason: {type: string}
        recorded:
          description: |
            The verdict on record, where state, verdict, value and reason tell of an open conflict that the handler which gave it is disabled, is not in force
            any more, or cannot run now
          allOf: [{$ref: "#/components/schemas/Outcome"}]
        plugin: {type: string}
        sha256: {type: string}
        fuel: {$ref: "#/components/schemas/Uint64"}
        took_ns: {type: integer, description: How long the handler ran}
        merger: {type: string}
        restarted: {type: string}
        time: {type: string, format: date-time}
        open: {type: boolean, description: The key still has exactly these siblings}
    Member:
      type: object
      required: [name, incarnation, http, route, self, connected, ready, restarts]
      properties:
        name: {type: string}
        incarnation: {type: string}
        http: {type: string}
        route: {type: string}
        self: {type: boolean}
        connected: {type: boolean}
        ready: {type: boolean}
        restarts: {type: integer}
        uptime: {type: string}
        release:
          type: integer
          description: What the node understands of what others write and send; 1 also where that is not known. Nodes of the first release leave it out
        disc: {type: boolean, description: "The node keeps tables on disc, and counts for the levels of their writes"}
        disk_full: {type: boolean, description: Only the reserve is left on the disk of this connected node}
        seat: {$ref: "#/components/schemas/Seat"}
    Seat:
      type: object
      description: One copy of the consistent tables
      required: [node, votes, leads, connected, lost, lag]
      properties:
        node: {type: string}
        votes: {type: boolean}
        leads: {type: boolean}
        connected: {type: boolean}
        lost: {type: boolean, description: The node has come back with another disc than this one}
        lag: {type: integer, description: By how many transactions a connected copy is behind the foremost}
        behind: {type: boolean, description: The copy lacks entries that this node applied seconds ago}
    ClusterHealth:
      type: object
      properties:
        healthy: {type: boolean}
        code: {type: string}
        message: {type: string}
        members:
          type: array
          items:
            type: object
            required: [name, http, health]
            properties:
              name: {type: string}
              http: {type: string}
              health: {type: string, enum: [healthy, degraded, unavailable]}
              problems: {type: array, items: {type: string}, description: What is wrong or waited for}
              notes: {type: array, items: {type: string}, description: "What is worth knowing, such as what depends on this one node"}
    Status:
      type: object
      required:
        [name, cluster, actor, ready, uptime_ns, restarts, members, tables, keys, conflicts, incarnations, clock_bytes, findings, digest]
      properties:
        name: {type: string}
        cluster: {type: string}
        actor: {type: string}
        ready: {type: boolean}
        uptime_ns: {type: integer}
        restarts: {type: integer}
        members: {type: array, items: {$ref: "#/components/schemas/Member"}}
        release: {type: integer, description: The latest that every known member understands; what it has brought is in use}
        tables: {type: integer}
        keys: {type: integer}
        conflicts: {type: integer}
        incarnations: {type: integer, description: 'Incarnations, dead ones included, that the longest of the replicas'' clocks names'}
        clock_bytes: {type: integer, description: Size of that clock in bytes}
        disc: {type: string, description: 'What is wrong with the disc of the node, and what may be lost with it; absent when nothing is'}
        consistent:
          type: object
          description: How the node's copy of the consistent tables is; absent where there are none
          required: [version]
          properties:
            version: {type: integer}
            leader: {type: string, description: The node that this one follows; absent while it knows none}
            problem: {type: string, description: Why the node cannot serve these tables; absent when it can}
        network: {type: string, description: What is wrong with the external NATS that the node uses; absent when nothing is}
        certificates_ending:
          type: object
          description: When the node's certificates expire that have less than a week left, by their use (http, route or nats)
          additionalProperties: {type: string, format: date-time}
        exposed: {type: boolean, description: The node lets in everybody at an address beyond loopback}
        routes: {type: string, enum: [plain, switching, tls], description: How what travels between nodes is protected}
        users: {type: string, description: Fingerprint of the node's users; absent when it has none}
        other_users:
          type: object
          description: The connected members whose users are not those of this node, by name
          additionalProperties: {type: string, enum: [different, none, unknown]}
        findings: {type: integer, description: What the self-audit has found since this incarnation began}
        digest: {type: string, description: Equal on two nodes when they know the same mutations}
