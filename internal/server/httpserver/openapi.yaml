openapi: 3.0.3
info:
  title: kvnode
  version: "1"
  description: |
    A distributed key-value store in which the user decides what a conflict means.

    **Tables.** An eventual table is eventually consistent: it stays writable during a network split, and keeps
    concurrent writes as siblings for its handler to resolve. A strong table is strongly consistent: a majority commits
    each write, and it supports transactions. An operation that does not apply to a kind of table fails with 400
    `unsupported`.

    **Bytes.** Keys and values are arbitrary bytes. In raw form, a value is the body itself and a key is percent-encoded
    once in the path. In JSON, a byte string `x` is the field `x` if it is valid UTF-8, and otherwise the field
    `x_base64` (RFC 4648 with padding). Responses have exactly one of the two, or neither if there is no value. Requests
    may use either.

    **Keys in paths.** Everything after `/keys/` is the key, including `%2F`, `//` and `..`. Many clients and proxies
    rewrite `//`, `.` and `..` before the node sees them, even when they are encoded. The query form,
    `/v1/tables/{table}/keys?key=..`, is safe for every key.

    **Versions.** The ETag identifies a key's current versions, and is the same at all nodes. A write with `If-Match`
    fails with 412 if the key has changed since the read. `Kvnode-Context` identifies what a read saw. On an eventual
    table a write with it is always accepted: it replaces the versions that the read saw, and leaves any others as
    siblings. On a strong table it is a condition, like `If-Match`. A write with neither header replaces everything that
    the node knows of the key.

    **Home nodes.** On an eventual table, conditional writes, `incr`, `expire` and `persist` run at the key's home node.
    So do all writes to a table with the order `home`, where `Kvnode-Context` is a condition too. They are atomic across
    the cluster as long as its members are connected. For such a write, 504 `not_acknowledged` means that it may have
    been applied.

    **Errors.** Every error has the body `{"code", "message"}`. A node that is not ready forwards requests to a ready
    one. If it knows none, it waits up to five seconds to become ready itself, and then responds with 503 `not_ready`.

    **Read replicas** serve this API too. A response from a replica's copy has `Kvnode-Staleness-Ms`, and beyond the
    replica's limit it is 503 `stale`. Other requests are forwarded with the client's `Authorization`. The response to
    a write waits until the copy has the write, and has `Kvnode-Late: true` if that could not be confirmed within a
    second. The parameter `sync=false`, which only replicas accept, skips that wait.

    **Overload.** A node limits its concurrent requests, their bodies, its watches, and the data queued for other nodes.
    Above a limit it responds with 503 `overloaded` and `Retry-After`, and nothing was written. A watch that does not
    keep up ends with a line of type `end` and the code `overloaded`: read the entries, and watch again.

    **Users.** A node with users accepts a name and password, an access token, or a client certificate. It responds with
    401 `unauthenticated` without valid credentials, 403 `forbidden` if the user lacks the role, and 429
    `too_many_requests` with `Retry-After` above the user's rate limit. Lists omit the tables that the user may not
    read. A watch whose user loses the right ends with a line of type `end` and one of the first two codes. A node
    without users requires no credentials. The token of an identity provider is sent like an access token. It opens only the
    routes on keys, conflicts, feeds and pushes, within its prefixes, and a write beyond its limits gets 413
    `value_too_large` or `quota_exceeded`. A request with `X-Requested-With`, or a browser's with a token, gets no Basic challenge, so that a
    browser does not open its login dialog. A node without users answers a browser only under its own host names and
    those in `--allow-host`, and otherwise with 403 `cross_origin`. With that flag, the same applies to all clients.

    **Refused with 400**, not ignored: unknown or repeated query parameters and JSON fields; Boolean and numeric
    parameters without a value; a body where none is expected; and, in a write, empty conditions, conditions that the
    path does not support, `Content-Range`, `Range`, `If-Unmodified-Since` and unknown `Kvnode-` headers. A body that
    does not match its `Content-MD5` is refused too, whereas `Content-Digest` is ignored, and a body with
    `Content-Encoding` is stored as sent. A batch accepts entries as a read returned them, and does not treat their
    `context` as a condition.

    **Large bodies.** With `Expect: 100-continue`, a missing table or right, an invalid option and the false condition of
    a put to a content table are refused before the body is sent.

    **JSON bodies** are accepted as `application/json`, with the form media type that `curl -d` sends, or with no media
    type.

    **Throughput.** After eight consecutive single-key gets, puts, deletes or function calls, a connection switches to a
    faster code path with identical responses. It stays there while each request is HTTP/1.1, has at most 16 KiB with its
    headers, and arrives in one piece, with `Content-Length` and without `Expect`.

    **HEAD** is supported wherever GET is. It returns the headers at once, even where GET streams without end.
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
      summary: Create a table; repeating the request with the same options succeeds, and says `existed`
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
      summary: Change a table's options; omitted ones are left unchanged
      description: The type, the consistency and whether the table is replicated cannot change. A strong table can change only ack and ttl.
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
      summary: Drop a table in the whole cluster; a drop wins over concurrent writes
      responses:
        "204":
          description: Dropped
          headers:
            Kvnode-Absent: {schema: {type: string}, description: "The members that are not connected, separated by commas; when they return, they set aside what the drop has not seen of an eventual table"}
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
        - {$ref: "#/components/parameters/sibling"}
        - {$ref: "#/components/parameters/base"}
        - {$ref: "#/components/parameters/prefer"}
        - {$ref: "#/components/parameters/have"}
        - {$ref: "#/components/parameters/ifNoneMatch"}
        - {$ref: "#/components/parameters/range"}
        - {$ref: "#/components/parameters/ifRange"}
      responses: &getKeyResponses
        "200":
          description: >-
            The raw value, the list of values of a bag, or the entry if siblings=true. A value of a content table has the media
            type that it was written with, unless the request comes from one of kvnode's own clients. Those are recognized by the
            User-Agent "kvnode", or by the header Kvnode-Base.
          headers: &entryHeaders
            ETag: {$ref: "#/components/headers/ETag"}
            Kvnode-Context: {$ref: "#/components/headers/Context"}
            Kvnode-Content: {schema: {type: string}, description: "For a content table: the content hash of the value"}
            Kvnode-Uploaded-Ms: {schema: {type: integer}, description: "For a content table: when the value was written, in Unix milliseconds. The response to a put has it too"}
            Kvnode-Content-Type: {schema: {type: string}, description: "For a content table: the media type that the value was written with, if any"}
            Content-Disposition: {schema: {type: string}, description: "attachment, for a value whose media type a browser might run"}
            Content-Security-Policy: {schema: {type: string}, description: "A sandbox, for a value with a media type"}
            Kvnode-State: {$ref: "#/components/headers/State"}
            Kvnode-Type: {$ref: "#/components/headers/ValueType"}
            Kvnode-Siblings: {$ref: "#/components/headers/Siblings"}
            Kvnode-Pending: {schema: {type: boolean}, description: "A device shows a write of its own that its copy lacks; also sent with not_found for a delete"}
            Kvnode-Overlaps: {schema: {type: integer}, description: "The number of places at which the handler had to choose between changes; absent if there are none"}
            Kvnode-Expires: {$ref: "#/components/headers/Expires"}
            Kvnode-Ttl-Ms: {$ref: "#/components/headers/TimeLeft"}
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
            "*/*":
              schema: {type: string, format: binary}
            application/json:
              schema: {oneOf: [{$ref: "#/components/schemas/Entry"}, {$ref: "#/components/schemas/Values"}]}
        "206":
          description: The requested range of a value of a content table, as Content-Range says
          headers: *entryHeaders
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
            "*/*":
              schema: {type: string, format: binary}
        "304":
          description: Nothing changed since the read that returned the ETag
          headers: *entryHeaders
        "404":
          description: The table does not exist, or the key is absent; for an absent key Kvnode-Context can be used for a conditional write
          headers: *entryHeaders
          content: &problemContent
            application/json:
              schema: {$ref: "#/components/schemas/Error"}
        default: {$ref: "#/components/responses/Problem"}
    put:
      operationId: putKey
      summary: Write a key, or add a value to a key of a bag
      parameters: &putParameters
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {$ref: "#/components/parameters/retry"}
        - {$ref: "#/components/parameters/save"}
        - {$ref: "#/components/parameters/baseLength"}
        - {$ref: "#/components/parameters/patch"}
        - {$ref: "#/components/parameters/allowUnresolved"}
        - {$ref: "#/components/parameters/ttl"}
        - {$ref: "#/components/parameters/expires"}
        - {$ref: "#/components/parameters/contentType"}
        - {$ref: "#/components/parameters/owner"}
        - {$ref: "#/components/parameters/skipCheck"}
        - {$ref: "#/components/parameters/ack"}
        - {$ref: "#/components/parameters/previous"}
        - {$ref: "#/components/parameters/context"}
        - {$ref: "#/components/parameters/ifMatch"}
        - {$ref: "#/components/parameters/ifNoneMatchAny"}
      requestBody:
        required: false
        description: The value, at most 8 MiB, or 64 GiB in a content table unless expires is given. The bytes are stored as they are, whatever the media type. A content table stores that too, unless it is application/octet-stream or application/x-www-form-urlencoded.
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
      responses: &writeResponses
        "200": {$ref: "#/components/responses/Written"}
        "412": {$ref: "#/components/responses/Conflict"}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: deleteKey
      summary: Delete a key; an absent key is not an error
      parameters: &deleteParameters
        - {name: value, in: query, allowEmptyValue: true, schema: {type: string}, description: "Remove only this exact value, which may be empty; see the operation remove"}
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {$ref: "#/components/parameters/retry"}
        - {$ref: "#/components/parameters/baseLength"}
        - {$ref: "#/components/parameters/allowUnresolved"}
        - {$ref: "#/components/parameters/owner"}
        - {$ref: "#/components/parameters/skipCheck"}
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
      summary: Read a key given in the query
      parameters:
        - {$ref: "#/components/parameters/read"}
        - {$ref: "#/components/parameters/atLeast"}
        - {$ref: "#/components/parameters/siblings"}
        - {$ref: "#/components/parameters/sibling"}
        - {$ref: "#/components/parameters/base"}
        - {$ref: "#/components/parameters/prefer"}
        - {$ref: "#/components/parameters/have"}
        - {$ref: "#/components/parameters/ifNoneMatch"}
        - {$ref: "#/components/parameters/range"}
        - {$ref: "#/components/parameters/ifRange"}
      responses: *getKeyResponses
    put:
      operationId: putKeyByQuery
      summary: Write a key given in the query
      parameters: *putParameters
      requestBody:
        required: false
        description: The value, at most 8 MiB, or 64 GiB in a content table unless expires is given
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
      responses: *writeResponses
    delete:
      operationId: deleteKeyByQuery
      summary: Delete a key given in the query
      parameters: *deleteParameters
      responses: *writeResponses
  /v1/tables/{table}/remove:
    parameters: [{$ref: "#/components/parameters/table"}, {$ref: "#/components/parameters/key"}]
    post:
      operationId: remove
      summary: Remove one exact value from a key of a strong table
      description: |
        In a bag, removing the last value deletes the key. In any other strong table the key is deleted only if it has
        exactly this value. `removed` in the response says whether the value was there.
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {$ref: "#/components/parameters/ack"}
        - {$ref: "#/components/parameters/previous"}
        - {$ref: "#/components/parameters/context"}
        - {$ref: "#/components/parameters/ifMatch"}
        - {$ref: "#/components/parameters/ifNoneMatchAny"}
      requestBody:
        required: false
        description: The value, at most 8 MiB; no body means the empty value
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
      responses: *writeResponses
  /v1/tables/{table}/incr:
    parameters: [{$ref: "#/components/parameters/table"}, {$ref: "#/components/parameters/key"}]
    post:
      operationId: incr
      summary: Add to the integer at a key; an absent key counts as 0
      description: |
        An increment does not extend a key's life: `ttl` applies only to a key without an expiry time. The response is
        409 `not_number` if the value is not an integer or the sum would overflow 64 bits, and 412 `conflict` if the key
        has unresolved siblings. After 502, 504 or no response the increment may have been applied, so repeating it may
        count twice.
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {name: by, in: query, description: The amount to add; 0 only reads; default 1, schema: {type: integer, format: int64}}
        - {$ref: "#/components/parameters/ttl"}
        - {$ref: "#/components/parameters/ack"}
        - {$ref: "#/components/parameters/previous"}
      responses:
        "200":
          description: The increment was applied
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
      summary: Set the time to live of an existing key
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
      summary: Remove the expiry time of an existing key
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {$ref: "#/components/parameters/ack"}
        - {$ref: "#/components/parameters/previous"}
      responses: *expiryResponses
  /v1/tables/{table}/call:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: callCommand
      summary: Run a plugin's command, which may change the named keys atomically
      description: |
        The response is 422 `refused` or `trapped` if the function refuses or crashes, and 400 `unsupported` if the plugin
        has no command. Nothing is written then. After 502, 504 or no response the command may have been applied. On a
        strong table, repeat it with the same `Idempotency-Key`: 200 or 422 is then the outcome of all attempts.
      parameters: [{$ref: "#/components/parameters/idempotencyKey"}, {$ref: "#/components/parameters/ack"}]
      requestBody: &callBody
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/FunctionCall"}
      responses: &callResponses
        "200":
          description: The function has replied
          headers:
            Kvnode-Version: {description: "For strong tables: the version that the call wrote or read", schema: {type: integer, minimum: 0}}
          content:
            application/json:
              schema:
                type: object
                required: [sha256]
                additionalProperties: false
                properties:
                  reply: {type: string}
                  reply_base64: {type: string, format: byte}
                  sha256: {type: string, description: Identifies the module that ran}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/query:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: callQuery
      summary: Run a plugin's query, which only reads the named keys
      description: The response is 404 `not_found` if all keys are absent, and 422 `refused` or `trapped` if the function refuses or crashes.
      parameters: [{$ref: "#/components/parameters/read"}, {$ref: "#/components/parameters/atLeast"}]
      requestBody: *callBody
      responses: *callResponses
  /v1/tables/{table}/entries:
    parameters: [{$ref: "#/components/parameters/table"}]
    get:
      operationId: match
      summary: Read the entries whose key and value match
      description: |
        Entries without a conflict have no `siblings`. With `Accept: application/x-ndjson` the response has one Entry
        per line; if it ends early, the last line is `{"type":"end","error":{...}}`. Otherwise it is one JSON document,
        and the connection is aborted in that case. If `limit` leaves entries out, the document has `next`, or the last
        line is a Next. A strong table or an ordered_set is returned in key order, and a set in an order that is the
        same at all nodes.
      parameters: &pageParameters
        - {$ref: "#/components/parameters/read"}
        - {$ref: "#/components/parameters/atLeast"}
        - {$ref: "#/components/parameters/keyPattern"}
        - {$ref: "#/components/parameters/jsonKey"}
        - {$ref: "#/components/parameters/valuePattern"}
        - {$ref: "#/components/parameters/deleted"}
        - {$ref: "#/components/parameters/withoutPending"}
        - {$ref: "#/components/parameters/prefix"}
        - {$ref: "#/components/parameters/index"}
        - {$ref: "#/components/parameters/equal"}
        - {$ref: "#/components/parameters/content"}
        - {$ref: "#/components/parameters/from"}
        - {$ref: "#/components/parameters/to"}
        - {$ref: "#/components/parameters/limit"}
        - {$ref: "#/components/parameters/reverse"}
        - {$ref: "#/components/parameters/keysOnly"}
        - {$ref: "#/components/parameters/preview"}
        - {$ref: "#/components/parameters/after"}
        - {$ref: "#/components/parameters/base"}
      responses:
        "200": {$ref: "#/components/responses/Entries"}
        default: {$ref: "#/components/responses/Problem"}
    post:
      operationId: putEntries
      summary: Write up to 10,000 entries, atomically at the receiving node; if a key is repeated, the last entry wins
      description: |
        An entry with `value` stores that value, and its siblings are ignored. An entry with `siblings` and no value
        stores them as concurrent versions, which is how an import recreates the conflicts of an export. Only the value,
        `deleted` and `expires` of a sibling are used. `base` is their common ancestor, and `new` says that there never
        was one. An entry with neither `expires` nor `persistent` gets the `ttl` of the request, or else that of the
        table.

        In a bag each entry adds its `value`, or all its `values`, to the key.

        On a strong table a batch is one transaction. On a table with the order `home` a batch has at most 24 MiB, and
        is atomic only for the keys of each home node; see `refused` in Error.
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {$ref: "#/components/parameters/retry"}
        - {$ref: "#/components/parameters/ttl"}
        - {$ref: "#/components/parameters/owner"}
        - {$ref: "#/components/parameters/skipCheck"}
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
      summary: Delete every key of the table; any other query or a non-empty body is refused
      parameters:
        - {name: erase, in: query, schema: {type: boolean}, description: "Also remove the old values of all keys, as `entries/erase` does"}
      responses:
        "204":
          description: Cleared
          headers:
            Kvnode-Absent: {schema: {type: string}, description: "The members that are not connected, separated by commas; in an eventual table, their writes that this node has not seen survive"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/entries/delete:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: deleteEntries
      summary: Delete up to 10,000 keys, atomically at the receiving node
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {$ref: "#/components/parameters/retry"}
        - {$ref: "#/components/parameters/owner"}
        - {$ref: "#/components/parameters/skipCheck"}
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
  /v1/tables/{table}/entries/erase:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: eraseEntries
      summary: Erase up to 10,000 keys of an eventual table, so that no member keeps their old values and no edit brings them back
      parameters:
        - {$ref: "#/components/parameters/ack"}
        - {$ref: "#/components/parameters/previous"}
      requestBody: *keysBody
      responses: *writeResponses
  /v1/tables/{table}/entries/erase-prefix:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: erasePrefix
      summary: Erase all keys with a prefix, including those that are already deleted; requires `prefix`
      parameters:
        - {$ref: "#/components/parameters/prefix"}
        - {$ref: "#/components/parameters/ack"}
      responses:
        "200": {$ref: "#/components/responses/Count"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/entries/delete-matching:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: deleteMatching
      summary: Delete the keys that match, in batches; requires `key`, `prefix` or `json_key`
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
      summary: Read up to 10,000 keys; the response has one entry for each, in order, which may be marked `absent`
      parameters:
        - {$ref: "#/components/parameters/read"}
        - {$ref: "#/components/parameters/atLeast"}
        - {$ref: "#/components/parameters/siblings"}
        - {$ref: "#/components/parameters/base"}
        - {$ref: "#/components/parameters/prefer"}
      requestBody: *keysBody
      responses:
        "200": {$ref: "#/components/responses/Entries"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/scan:
    parameters: [{$ref: "#/components/parameters/table"}]
    get:
      operationId: scan
      summary: Like match, but in the byte order of the keys; an eventual table of type set must look at all its keys for that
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
        - {$ref: "#/components/parameters/withoutPending"}
        - {$ref: "#/components/parameters/prefix"}
        - {$ref: "#/components/parameters/index"}
        - {$ref: "#/components/parameters/equal"}
        - {$ref: "#/components/parameters/content"}
        - {$ref: "#/components/parameters/from"}
        - {$ref: "#/components/parameters/to"}
        - {$ref: "#/components/parameters/limit"}
      responses:
        "200": {$ref: "#/components/responses/Count"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/tree:
    parameters: [{$ref: "#/components/parameters/table"}]
    get:
      operationId: tree
      summary: List one level of the keys as a tree, by cutting each after the first ':' or '/' that follows the prefix
      description: An eventual table of type set must look at all its keys for that. Other tables seek once for each folder.
      parameters:
        - {$ref: "#/components/parameters/read"}
        - {$ref: "#/components/parameters/atLeast"}
        - {$ref: "#/components/parameters/prefix"}
        - {name: from, in: query, schema: {type: string}, description: "The inclusive lower bound of the keys; `next` of the previous page"}
        - {name: limit, in: query, schema: {type: integer, minimum: 0}, description: "The maximum number of children; 0, absent or more than 1000 means 1000"}
        - {$ref: "#/components/parameters/preview"}
      responses:
        "200":
          description: The children in byte order, each including the prefix
          content:
            application/json:
              schema:
                type: object
                required: [children]
                properties:
                  children:
                    type: array
                    items:
                      type: object
                      properties:
                        key: {type: string}
                        key_base64: {type: string, format: byte}
                        folder: {type: boolean, description: This is the prefix of a further level}
                        entry: {$ref: "#/components/schemas/Entry"}
                  next: {$ref: "#/components/schemas/Key"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/conflicts:
    parameters: [{$ref: "#/components/parameters/table"}]
    get:
      operationId: scanConflicts
      summary: List a table's open conflicts, including those that the journal has evicted
      description: It reads keys, in the order of match, until the page is full. Like any read, it may run the handler.
      parameters:
        - {name: after, in: query, schema: {type: string}, description: "`next` of the previous page"}
        - {name: limit, in: query, schema: {type: integer, minimum: 0}, description: "The maximum number of conflicts; 0, absent or more than 1000 means 1000"}
        - {name: undecided, in: query, schema: {type: boolean}, description: "Only those that need a person. The last page may then be empty."}
      responses:
        "200":
          description: One page of conflicts, without their values
          content:
            application/json:
              schema:
                type: object
                required: [conflicts]
                properties:
                  conflicts:
                    type: array
                    items:
                      type: object
                      required: [id, state, time]
                      properties:
                        id: {type: string}
                        key: {type: string}
                        key_base64: {type: string, format: byte}
                        state: {type: string}
                        time: {type: string, format: date-time, description: When the newest sibling was written}
                  next: {type: string, description: The page cursor. It is absent on the last page}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/history:
    parameters: [{$ref: "#/components/parameters/table"}, {$ref: "#/components/parameters/key"}]
    get:
      operationId: history
      summary: List the edits of a key, newest first
      description: A table without the option `history` answers 400 `unsupported`.
      parameters:
        - {$ref: "#/components/parameters/after"}
        - {$ref: "#/components/parameters/historyLimit"}
        - {name: group, in: query, schema: {type: boolean}, description: "List the edits of one user and device as one item, if they are at most ten minutes apart, or one minute if others have edited in between"}
        - {name: changes, in: query, schema: {type: boolean}, description: Add what each group has changed}
      responses:
        "200":
          description: A page of edits
          content:
            application/json:
              schema: {$ref: "#/components/schemas/History"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/history/{id}:
    parameters: [{$ref: "#/components/parameters/table"}, {$ref: "#/components/parameters/editID"}, {$ref: "#/components/parameters/key"}]
    get:
      operationId: revision
      summary: Read what the author of an edit saw and saved, and what the key was then
      parameters:
        - {name: version, in: query, schema: {type: boolean}, description: "Add the key's value with this edit and all that are listed below it. The error is `conflict` if the history lacks one of them."}
        - &beforeEdit {name: before, in: query, schema: {type: boolean}, description: Leave this edit out of the version}
        - &versionAsOf {name: as_of, in: query, schema: {type: string}, description: "That of a first page of the history. The edits that have arrived since stay, or the error is `conflict`."}
      responses:
        "200":
          description: The edit with its values
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Revision"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/history/{id}/go-back:
    parameters: [{$ref: "#/components/parameters/table"}, {$ref: "#/components/parameters/editID"}, {$ref: "#/components/parameters/key"}]
    post:
      operationId: goBack
      summary: Save the version of an edit as a new edit
      parameters: [*beforeEdit, *versionAsOf, {$ref: "#/components/parameters/skipCheck"}]
      responses: &changedResponses
        "200":
          description: Whether the key has changed
          content:
            application/json:
              schema: {type: object, required: [changed], properties: {changed: {type: boolean}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/restore-edit:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: restoreEdit
      summary: Make the loser's change of an overlap report again, and bring back what was removed
      description: The table needs no history. It is safe to repeat. The error is `conflict` if it would replace a later change, or might count the edit twice.
      parameters: [{$ref: "#/components/parameters/skipCheck"}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, description: "An item of `GET /v1/overlaps`, of which `key`, `place`, `loser` and `winner` are required"}
      responses: *changedResponses
  /v1/tables/{table}/history/{id}/undo:
    parameters: [{$ref: "#/components/parameters/table"}, {$ref: "#/components/parameters/editID"}, {$ref: "#/components/parameters/key"}]
    post:
      operationId: undo
      summary: Take one edit back, and keep the later ones
      description: The error is `conflict` if the undo would discard a later edit or change nothing, or if the edit is already undone. So it is safe to repeat.
      parameters: [{$ref: "#/components/parameters/skipCheck"}]
      responses:
        "200":
          description: The undo is written
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Undone"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/undo:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: undoAll
      summary: Take back a group of edits, or all that a user has made under a prefix since a time
      description: Give either `user` and `since`, or `key` and `group`. Everyone else's edits stay. Repeat the request with `after` until `next` is empty. It is safe to repeat.
      parameters:
        - {name: user, in: query, schema: {type: string}, description: The author of the edits}
        - {name: since, in: query, schema: {type: string, format: date-time}, description: It applies to when a node has accepted an edit.}
        - {$ref: "#/components/parameters/prefix"}
        - {name: key, in: query, schema: {type: string}, description: The key of the group}
        - {name: group, in: query, schema: {type: string}, description: The ID of the newest edit of the group}
        - {name: preview, in: query, schema: {type: boolean}, description: "Write nothing. The schema, the table's check and quotas are not applied."}
        - {$ref: "#/components/parameters/skipCheck"}
        - {$ref: "#/components/parameters/after"}
      responses:
        "200":
          description: The keys that have changed, and those that cannot be undone
          content:
            application/json:
              schema: {$ref: "#/components/schemas/UndoPage"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/trash:
    parameters: [{$ref: "#/components/parameters/table"}]
    get:
      operationId: trash
      summary: List the deleted keys in order, each with the delete to undo
      parameters:
        - {$ref: "#/components/parameters/prefix"}
        - {$ref: "#/components/parameters/after"}
        - {$ref: "#/components/parameters/historyLimit"}
      responses:
        "200":
          description: A page of deleted keys
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Trash"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/edits:
    parameters: [{$ref: "#/components/parameters/table"}]
    get:
      operationId: edits
      summary: Get the next edits of a table with a history
      description: |
        Each edit that the node's history gets is delivered at least once, in no promised order, and is identified by its
        key and ID. Save `next` after acting on the page. Any node accepts it, but another one may repeat edits. It needs
        the right to read the whole table. A cursor that is damaged, or of another table, is `bad_token`.
      parameters:
        - {name: after, in: query, schema: {type: string}, description: "`next` of the previous page, or `now` to skip all edits so far without waiting. Without it, the page starts at the oldest edit"}
        - {name: wait, in: query, schema: {type: string}, description: "How long to wait for an edit if there is none: seconds, or a duration such as `30s`, up to `2m`"}
        - {$ref: "#/components/parameters/historyLimit"}
      responses:
        "200":
          description: A page of edits. It also ends once it has 2 MiB of values.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/EditFeed"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/explain:
    parameters: [{$ref: "#/components/parameters/table"}]
    get:
      operationId: explain
      summary: Show which versions of a key each member has and lacks; an absent key is not an error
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
        An endless stream with one Change per line (NDJSON) or, with `Accept: text/event-stream`, one event per Change,
        named after its type. The first is `ready`: any write that starts after it is seen. `heartbeat` is a sign of
        life. `end` is the last, and gives the reason.

        Each change has a resume `token`, which is also the id of its event. Given a token, any node first sends what
        has changed since, and then `synced`. If it cannot, it sends `reset` and all entries; a key that has not been
        sent by `synced` is absent. `progress` only carries a newer token. A watch without `since` or `Last-Event-ID`
        has none of these three types.
      parameters:
        - {$ref: "#/components/parameters/read"}
        - {$ref: "#/components/parameters/atLeast"}
        - {$ref: "#/components/parameters/prefer"}
        - {$ref: "#/components/parameters/have"}
        - {name: since, in: query, schema: {type: string}, description: "A resume token, `now`, or `start` to get all entries first"}
        - {name: Last-Event-ID, in: header, schema: {type: string}, description: A resume token; takes precedence over `since`}
        - {$ref: "#/components/parameters/jsonKey"}
        - {$ref: "#/components/parameters/keyPattern"}
        - {$ref: "#/components/parameters/valuePattern"}
      responses:
        "200":
          description: The changes. A strong table sends every change; an eventual table sends each key's newest state.
          content:
            application/x-ndjson:
              schema: {type: string}
            text/event-stream:
              schema: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/content/check:
    parameters: [{$ref: "#/components/parameters/table"}]
    get:
      operationId: checkContent
      summary: Find the keys of a content table whose chunks lack copies
      parameters:
        - {name: verify, in: query, description: Have the nodes read every copy instead of comparing its size, schema: {type: boolean}}
      responses:
        "200":
          description: The result
          content:
            application/json:
              schema:
                type: object
                required: [keys, num_lacking, lacking]
                properties:
                  keys: {type: integer, description: The keys that have chunks}
                  num_lacking: {type: integer, description: Those of them that lack copies}
                  lacking:
                    type: array
                    maxItems: 10000
                    items:
                      type: object
                      required: [copies, wanted]
                      properties:
                        key: {type: string}
                        key_base64: {type: string, format: byte}
                        copies: {type: integer, description: The reachable nodes that have the key's rarest chunk}
                        wanted: {type: integer}
        default: {$ref: "#/components/responses/Problem"}

  /v1/tables/{table}/shards:
    parameters: [{$ref: "#/components/parameters/table"}]
    get:
      operationId: listShards
      summary: List the shards of a sharded table
      responses:
        "200":
          description: The shards in key order, as their copies report them
          content:
            application/json:
              schema:
                type: object
                required: [shards]
                additionalProperties: false
                properties:
                  shards: {type: array, items: {$ref: "#/components/schemas/Shard"}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/shards/split:
    parameters: &handoverParameters
      - {$ref: "#/components/parameters/table"}
      - {name: key, in: query, required: true, description: "A key, which need not exist", schema: {type: string}}
      - {name: timeout_ms, in: query, description: "How long to wait, in milliseconds or with a unit; 0 or absent means 60s. After that the error is outcome_unknown, and the work continues", schema: {$ref: "#/components/schemas/Quantity"}}
    post:
      operationId: splitShard
      summary: Make the start of a key's group a shard boundary
      responses:
        "204": {description: The boundary exists}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/shards/merge:
    parameters: *handoverParameters
    post:
      operationId: mergeShard
      summary: Join a key's shard to its left neighbour
      description: A second request would merge again, so list the shards before you repeat one that has failed.
      responses:
        "204": {description: Merged}
        default: {$ref: "#/components/responses/Problem"}

  /v1/tables/{table}/indexes:
    parameters: [{$ref: "#/components/parameters/table"}]
    get:
      operationId: listIndexes
      summary: List the table's indexes
      responses:
        "200":
          description: The indexes, oldest first
          content:
            application/json:
              schema:
                type: object
                required: [indexes]
                additionalProperties: false
                properties:
                  indexes: {type: array, items: {$ref: "#/components/schemas/Index"}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/indexes/{field}:
    parameters:
      - {$ref: "#/components/parameters/table"}
      - {name: field, in: path, required: true, schema: {type: string}, description: "The names of JSON members with dots between them, such as address.city"}
    put:
      operationId: addIndex
      summary: Define an index, and start the job that builds it
      description: |
        Writes continue during the build. If an equal index exists, the response is its job with `existed`. A unique
        index refuses a second key with the same value with 409 `duplicate`; a build that finds one fails, and drops the
        index. Only a strong table can have one. With `each`, an array in the field gives a row for each distinct element.
        Each node builds the index of an eventual table for itself, and the job is that of the node that responds.
      parameters: [{$ref: "#/components/parameters/idempotencyKey"}, {$ref: "#/components/parameters/wait"}]
      requestBody:
        required: false
        content:
          application/json:
            schema: {type: object, additionalProperties: false, properties: {unique: {type: boolean}, each: {type: boolean}}}
      responses: &jobResponses
        "200":
          description: The job is done
          content: &jobContent
            application/json:
              schema: {$ref: "#/components/schemas/Job"}
        "202":
          description: The job has started; `jobs` of the table shows its progress and result
          content: *jobContent
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: dropIndex
      summary: Drop an index, and cancel its build if that is still running
      parameters: [{$ref: "#/components/parameters/idempotencyKey"}]
      responses:
        "204": {description: Dropped}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/transform:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: transform
      summary: Start a job that rewrites all values of a strong table with a plugin's command, or none of them
      description: |
        The table is read-only until the job has finished: writes wait, and then fail with 503 `locked`. After 502, 504
        or no response the job may have started. Repeat the request only with the same `Idempotency-Key`, which returns
        that job instead of transforming the values twice.
      parameters: [{$ref: "#/components/parameters/idempotencyKey"}, {$ref: "#/components/parameters/wait"}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [plugin]
              additionalProperties: false
              properties:
                plugin: {type: string, description: As in a FunctionCall}
                arg: {type: string, description: The command's argument of at most 1 MiB; absent means empty}
                arg_base64: {type: string, format: byte}
      responses: *jobResponses
    delete:
      operationId: cancelTransform
      summary: Cancel the table's transform, which leaves the table as it was
      parameters: [{$ref: "#/components/parameters/idempotencyKey"}]
      responses:
        "204": {description: Cancelled}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/handler:
    parameters: [{$ref: "#/components/parameters/table"}]
    put:
      operationId: activate
      summary: Activate a plugin as the table's handler
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [plugin]
              additionalProperties: false
              properties:
                plugin: {type: string, description: "The plugin's name, NAME@NUMBER, its SHA-256, or a prefix of that"}
                merge: {type: string, enum: ["", three-way, siblings, whole], description: "The merge mode. Absent means the table's mode for another module of the active plugin, and otherwise the module's default."}
                handler_config: &activatedConfig {type: string, description: "The handler configuration, at most 16 KiB, which the module must accept. Empty means none. Absent means the table's configuration for a module of the active plugin, and otherwise none."}
                force: {type: boolean, description: &forceShape "Allow a module that upgrades documents to a lower shape than the active one, or to none. Late edits can then be lost."}
      responses: &handlerResponses
        "200":
          description: The table's handler after the change
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Handler"}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: disableHandler
      summary: Disable the table's handler until a plugin is activated
      responses: *handlerResponses
  /v1/tables/{table}/handler/check:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: checkRules
      summary: Warn of rules of json-merge that match nothing in a sample of the table, or look like JSONPath
      description: >-
        It changes nothing, and needs the right to read the whole table. A table that does not exist counts as empty,
        and gets only warnings about the form of paths. Whether the handler accepts the configuration is not checked.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [handler_config]
              additionalProperties: false
              properties:
                handler_config: {type: string, description: A configuration of json-merge}
      responses:
        "200":
          description: The first 20 warnings
          content:
            application/json:
              schema:
                type: object
                required: [sampled, warnings]
                additionalProperties: false
                properties:
                  sampled: {type: integer, description: The number of JSON documents in the sample}
                  warnings:
                    type: array
                    items:
                      type: object
                      required: [path, message]
                      additionalProperties: false
                      properties:
                        path: {type: string}
                        suggestion: {type: string, description: The path that was probably meant}
                        message: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/handler/rollback:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: rollBack
      summary: Reactivate the previous handler; repeat to go further back
      parameters:
        - {name: force, in: query, description: *forceShape, schema: {type: boolean}}
      responses: *handlerResponses
  /v1/tables/{table}/shadow:
    parameters: [{$ref: "#/components/parameters/table"}]
    put:
      operationId: activateShadow
      summary: Run a plugin alongside the table's handler, without effect, and count the verdicts that differ
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [plugin]
              additionalProperties: false
              properties:
                plugin: {type: string, description: "The plugin's name, NAME@NUMBER, its SHA-256, or a prefix of that"}
                handler_config: *activatedConfig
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
      summary: Stop the table's shadow and return its final report
      responses: *shadowResponses
  /v1/txn:
    post:
      operationId: txn
      summary: Run a transaction on strong tables
      description: Runs the steps of `then` if all conditions are true, and otherwise those of `else`. The user needs the rights for both branches.
      parameters: [{$ref: "#/components/parameters/idempotencyKey"}, {$ref: "#/components/parameters/prefer"}]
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
          description: One of the branches ran
          content:
            application/json:
              schema:
                type: object
                required: [succeeded, version, entries]
                properties:
                  succeeded: {type: boolean, description: All conditions were true}
                  version: {type: string}
                  entries: {type: array, description: The result of each get and incr, items: {$ref: "#/components/schemas/Entry"}}
                  pages: {type: array, description: The result of each scan, items: {$ref: "#/components/schemas/Page"}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/txn/sessions:
    post:
      operationId: beginSession
      summary: Begin an interactive transaction at this node
      parameters:
        - {name: timeout_ms, in: query, description: "How long the session may last, in milliseconds or with a unit, at most 60s; 0 or absent means 5000", schema: {$ref: "#/components/schemas/Quantity"}}
        - {name: table, in: query, description: The sharded table that the session uses; needs key, schema: {type: string}}
        - {name: key, in: query, description: Any key of the key group that the session uses; needs table, schema: {type: string}}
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
      summary: Run conditions and steps as one part of a session
      description: Its writes are invisible to others until the commit. The version in the response is "0".
      requestBody: *txnBody
      responses: *txnResponses
    delete:
      operationId: abortSession
      summary: Abort a session
      responses:
        "204": {description: The session has ended}
        default: {$ref: "#/components/responses/Problem"}
  /v1/txn/sessions/{session}/commit:
    parameters: *sessionParameters
    post:
      operationId: commitSession
      summary: Commit a session, unless something that it read has changed
      description: |
        The commit also fails with `conflict` if a request of the session has failed with anything but `overloaded`. Once a
        session has timed out, its requests get `conflict`, and a commit gets `outcome_unknown`, because the node no longer
        knows whether it was committed. Sessions take no idempotency keys.
      responses:
        "200":
          description: Committed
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
      summary: Describe in full all modules of a name, or one given as NAME@NUMBER, as a SHA-256 or as a prefix of one
      responses: *pluginsResponses
    delete:
      operationId: removePlugin
      summary: Remove a module from all nodes, unless it is a table's handler or shadow
      responses:
        "204": {description: Removed}
        default: {$ref: "#/components/responses/Problem"}
    put:
      operationId: installPlugin
      summary: Install a WebAssembly module on all nodes
      parameters:
        - {name: memory_bytes, in: query, description: Memory of one instance; absent means the default, schema: {$ref: "#/components/schemas/Quantity"}}
        - {name: fuel, in: query, description: Instructions of one call; absent means the default, schema: {$ref: "#/components/schemas/Uint64"}}
        - {name: fuel_per_byte, in: query, description: "Added to fuel for each byte of input; absent means the default, or 0 if fuel is given", schema: {$ref: "#/components/schemas/Uint64"}}
        - {name: memory_per_byte, in: query, description: "Added to memory_bytes for each byte of input; absent means the default, or 0 if memory_bytes is given", schema: {$ref: "#/components/schemas/Uint64"}}
        - {name: output_bytes, in: query, description: Size of a verdict; absent means the default, schema: {$ref: "#/components/schemas/Quantity"}}
        - {name: reset, in: query, description: 'Whether state is reset between calls ("strict", the default) or kept ("none")', schema: {$ref: "#/components/schemas/Reset"}}
      requestBody:
        required: true
        description: The module, at most 16 MiB, optionally compressed with gzip; or a form with the module and its check report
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
                      warning: {type: string, description: "The required properties that the module violates, according to its check report"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/plugins/{name}/module:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    get:
      operationId: exportPlugin
      summary: Download an installed module; if several have the name, the newest
      description: |
        It needs the right to read all tables. The exception is the SHA-256 of a handler with rules of its own, which
        whoever may read some keys of its table can download, including end users.

        The answer is compressed if `Accept-Encoding` lists gzip. With `Accept: application/vnd.kvnode.metered-wasm`, it is
        the module as `kvnode plugin export --metered` writes it.
      responses:
        "200":
          description: The module, as it was installed or metered
          content:
            application/wasm:
              schema: {type: string, format: binary}
            application/vnd.kvnode.metered-wasm:
              schema: {type: string, format: binary}
        default: {$ref: "#/components/responses/Problem"}
  /v1/backup/increment:
    post:
      operationId: backupIncrement
      summary: Read the changes for a continuous backup
      description: Only `kvnode backup --follow` and `kvnode restore` use this route. It changes nothing, and fails like a backup.
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
      responses:
        "200":
          description: An increment, or a chunk
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
        default: {$ref: "#/components/responses/Problem"}
  /v1/backup:
    get:
      operationId: backup
      summary: Make a backup of tables and handlers
      description: >-
        For eventual tables the backup includes everything that the ready, connected members had confirmed when it
        started. If this node cannot catch up in time, it responds with 503 `not_ready` and names those members. If a
        backup fails midway the connection is aborted, so that the client can tell that it is incomplete. The body
        then ends with a line that starts with `kvnode backup failed:` and has the error in JSON.
      parameters:
        - {name: tables, in: query, description: Table names separated by commas; absent means all, schema: {type: string}}
        - {name: wait_seconds, in: query, description: How long the node may take to catch up with the other members; 0 or absent means 30, schema: {$ref: "#/components/schemas/Quantity"}}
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
      description: >-
        Nothing is written until the whole backup has arrived and been verified. It may have any size. Except with
        merge, each table is restored whole or left as it was. Closing the connection cancels the restore.
      parameters:
        - {name: tables, in: query, description: Table names separated by commas; absent means all in the backup, schema: {type: string}}
        - name: mode
          in: query
          description: >-
            What to do with tables that have data. If absent, they are refused with `not_empty`. merge adds what is
            missing; where a key has a different value, an eventual table gets a sibling and a strong table keeps its
            own. replace swaps in each table once it is complete, and drops the old one first only if both do not fit.
          schema: {type: string, enum: ["", merge, replace]}
        - {name: storage, in: query, description: Where to store the eventual tables that are created; absent means as recorded in the backup. disk and disc are the same., schema: {type: string, enum: ["", memory, disk, disc]}}
        - {name: old_members, in: query, description: "With replace: also take the members of spaces back, including removed and blocked ones. If absent, the cluster keeps its own.", schema: {type: boolean}}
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
                  plugins: {type: array, description: "The modules that were newly installed, as NAME@NUMBER", items: {type: string}}
                  unreached: {type: array, description: "The members that were down or cut off, and keep their eventual tables until they return; absent if none", items: {type: string}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/replay:
    post:
      operationId: replay
      summary: Run an installed plugin on this node's recorded conflicts, without effect
      description: In a Redis table, conflicts that need no handler are skipped, and those between fields of a hash can be replayed only with this route.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              description: One conflict by its id or a prefix of it, or the conflicts of a table
              additionalProperties: false
              properties:
                id: {type: string}
                table: {type: string}
                limit: {type: integer, minimum: 0, description: "The maximum number of the table's conflicts, newest first; 0 or absent means all"}
                plugin: {type: string, description: "A plugin, named as for activating it; absent means the active handler"}
                handler_config: {type: string, description: "A configuration to try, which the plugin must accept; empty means none, and absent the one that it would get if it were activated"}
      responses: &replayResponses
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
                        changed: {type: boolean, description: A verdict was recorded and the new one differs}
                        fuel: {$ref: "#/components/schemas/Uint64"}
                        took_ns: {type: integer}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tables/{table}/replay:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: replayModule
      summary: Run a module on the table's recorded conflicts, with the default limits and without installing it
      description: Only the verdicts that change have their values, up to 4 MiB in all. Reasons are cut after 500 characters.
      parameters:
        - {name: limit, in: query, description: "The maximum number of conflicts, newest first; 0 or absent means all", schema: {$ref: "#/components/schemas/Uint64"}}
      requestBody:
        required: true
        description: The module, at most 16 MiB, optionally compressed with gzip
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
      responses: *replayResponses
  /v1/logs:
    get:
      operationId: handlerLog
      summary: Read what this node's handlers have printed, and why they trapped
      description: |
        One LogLine per line: the most recent few thousand, oldest first. With `follow` the response is endless. A line
        with an `error` of the code `overloaded` means that lines were lost because the client did not keep up. Any
        other error is the last line.
      parameters:
        - {name: plugin, in: query, description: Only the modules that this reference matches; absent means all, schema: {type: string}}
        - {name: follow, in: query, description: Keep streaming new lines, schema: {type: boolean}}
      responses:
        "200":
          description: The lines
          content:
            application/x-ndjson:
              schema: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /v1/overlaps:
    parameters: &reportsOf
      - {name: user, in: query, description: "Another user than the caller, which needs the role admin", schema: {type: string}}
      - {name: device, in: query, description: "The ID of a device, in a cluster without users", schema: {type: string}}
    get:
      operationId: listOverlapReports
      summary: List the newest 200 overlaps of the caller's own edits that are not dismissed, oldest first
      responses:
        "200":
          description: The reports
          content:
            application/json:
              schema: {$ref: "#/components/schemas/OverlapReports"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/overlaps/dismiss:
    parameters: *reportsOf
    post:
      operationId: dismissOverlapReports
      summary: Hide up to 200 reports, on all nodes
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [overlaps]
              properties:
                overlaps:
                  type: array
                  items:
                    type: object
                    required: [id, order]
                    properties:
                      id: {type: string}
                      order: {type: integer, format: int64}
      responses:
        "204": {description: Dismissed}
        default: {$ref: "#/components/responses/Problem"}
  /v1/conflicts:
    get:
      operationId: listConflicts
      summary: List this node's journal of conflicts, newest first
      description: A listing reads up to 32 MiB of stored values, and its further conflicts are brief.
      parameters:
        - {name: table, in: query, description: Only those of this table, schema: {type: string}}
        - {name: key, in: query, description: Only those of this key, schema: {type: string}}
        - {name: brief, in: query, description: "Leave out the versions, the base and all values", schema: {type: boolean}}
        - {name: open, in: query, description: Only those whose key still has these siblings, schema: {type: boolean}}
        - {name: overlaps, in: query, description: "Only those in which the handler had to choose between changes, open or not, and those that a write has discarded", schema: {type: boolean}}
        - {name: group, in: query, description: "Only those that need a person (undecided), or those that neither do nor have overlaps (other). It implies brief.", schema: {type: string, enum: [undecided, other]}}
        - {name: before, in: query, description: Only those that are older than the one with this id, schema: {type: string}}
        - {name: limit, in: query, description: "The maximum number of conflicts; 0 or absent means 10000, which is also the most", schema: {$ref: "#/components/schemas/Uint64"}}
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
      - {name: id, in: path, required: true, description: The id or a prefix of it, schema: {type: string}}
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
  /v1/conflicts/{id}/choices:
    parameters:
      - {name: id, in: path, required: true, description: The id or a prefix of it, schema: {type: string}}
    get:
      operationId: listChoices
      summary: Compute the key's value for each side that can be chosen at one overlap, without effect
      description: >-
        A choice is the key's current value with what one side had at that place. To apply it, save it as an edit of `entry`.
        A side is left out if it would change nothing, if its part is uncertain, or if the place has been edited since.
        An unresolved key has no choices.
      parameters:
        - {name: overlap, in: query, schema: {type: integer, minimum: 0}, description: "The number of one of the conflict's `details`, from 1; 0 or absent means 1"}
      responses:
        "200":
          description: The choices
          content:
            application/json:
              schema:
                type: object
                required: [choices]
                additionalProperties: false
                properties:
                  entry:
                    description: The key as it was read for the choices, unless it is absent or unresolved
                    allOf: [{$ref: "#/components/schemas/Entry"}]
                  choices:
                    type: array
                    items:
                      type: object
                      required: [side]
                      additionalProperties: false
                      properties:
                        side: {type: integer, description: "The number of one of the overlap's sides, from 1"}
                        value: {type: string}
                        value_base64: {type: string, format: byte}
                        delete: {type: boolean, description: The side has deleted the key}
                  prose:
                    type: object
                    description: Present if the sides have long strings there, which the rule `prose` of json-merge would have merged
                    required: [paths, handler_config]
                    additionalProperties: false
                    properties:
                      paths: {type: array, items: {type: string}}
                      handler_config: {type: string, description: "The table's configuration, with that rule added"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/conflicts/{id}/resolve:
    parameters:
      - {name: id, in: path, required: true, description: The id or a prefix of it, schema: {type: string}}
    post:
      operationId: resolveConflict
      summary: End a conflict with a write that replaces exactly its siblings
      description: >-
        Responds with 409 `not_open`, and writes nothing, if the key's versions have changed since. In a Redis table, the value
        of a hash is a JSON object of strings, and that of a set a JSON array of strings. One that fits the type of no version is `bad_resolution`.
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
                pick: {type: integer, minimum: 1, description: "The number of the version whose value to keep, counting from 1"}
                delete: {type: boolean}
      responses: *writeResponses
  /v1/tables/{table}/settle:
    parameters: [{$ref: "#/components/parameters/table"}]
    post:
      operationId: settle
      summary: End conflicts by writing the values that readers already see
      description: Keys without a verdict to write (kept, failed, quarantined, disabled, unavailable) are left unchanged, and counted.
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
          description: The number of keys with each outcome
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
                  changed: {type: integer, description: Keys that received another version in the meantime}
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
      summary: Forget a member that is permanently gone
      description: Its copies of shards are moved away first. After `outcome_unknown` they are still moving; repeat the request.
      parameters:
        - name: force
          in: query
          description: >-
            Forget it even if it may have the last copy of a value, which is otherwise refused with `content_unavailable`.
            The default is false, except with the User-Agent "kvnode" or that of Go, which earlier clients send
          schema: {type: boolean}
      responses:
        "204": {description: Nothing waits for the member any more}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/replicas:
    get:
      operationId: listReadReplicas
      summary: List the read replicas of this node and of the connected ones
      parameters:
        - name: limit
          in: query
          description: >-
            Asks for a page of this many rows, at most 1000. Pages have the replicas first, and then the devices.
            Without `limit` and `after`, the list is whole
          schema: {type: integer, minimum: 0}
        - name: after
          in: query
          description: The `next` of the previous page
          schema: {type: string}
      responses:
        "200":
          description: The replicas, by name. Tables that the user may not read are left out
          content:
            application/json:
              schema:
                type: object
                required: [replicas]
                properties:
                  replicas: {type: array, items: {$ref: "#/components/schemas/ReadReplica"}}
                  next: {type: string, description: The page cursor of the following page. It is absent on the last}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/sites:
    get:
      operationId: listSites
      summary: List the sites, how far each lags behind this node, and whether the cluster would survive its loss
      responses:
        "200":
          description: The sites, by name. Nodes without a site form the site "default"
          content:
            application/json:
              schema:
                type: object
                required: [sites]
                properties:
                  sites: {type: array, items: {$ref: "#/components/schemas/Site"}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/content:
    get:
      operationId: contentStatus
      summary: Describe the chunk store of each member
      responses:
        "200":
          description: The stores, by name. The list is empty if the cluster has never had a content table
          content:
            application/json:
              schema:
                type: object
                required: [nodes]
                properties:
                  nodes: {type: array, items: {$ref: "#/components/schemas/ContentStatus"}}
        default: {$ref: "#/components/responses/Problem"}

  /v1/cluster/health:
    get:
      operationId: clusterHealth
      summary: Check with every member whether any one node may be taken down
      description: The check of `kvnode cluster health`. This node queries the others over HTTP with the request's Authorization header, and waits 5 seconds for them.
      parameters:
        - {name: status, in: query, description: Add the status of each member that has answered, schema: {type: boolean}}
        - {name: without, in: query, description: "Also require that the cluster would survive the loss of this site. The last item of members has the result. An unknown site is bad_option", schema: {type: string}}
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
      summary: List the replicas of the strong tables, and which of them vote
      responses:
        "200":
          description: The replicas, as far as this node knows
          content:
            application/json:
              schema:
                type: object
                required: [seats, fixed, changing]
                properties:
                  seats: {type: array, items: {$ref: "#/components/schemas/Seat"}}
                  fixed: {type: boolean, description: The number of voters does not grow}
                  changing: {type: boolean, description: A membership change is in progress}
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
      summary: Restore strong tables to service after a majority of the voters is permanently lost
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                lost: {type: array, items: {type: string}, description: All voters that are lost; without names it is a dry run}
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
                  node: {type: string, description: The node whose replica becomes the only voter; empty if only sharded tables need a recovery}
                  version: {type: integer, description: The version of that replica; later writes may be lost}
                  done: {type: boolean}
                  ranges: {type: array, items: {$ref: "#/components/schemas/RecoveredRange"}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/adopt:
    post:
      operationId: adoptConsistentTables
      summary: Copy this node's strong tables into another group of voters, and join that group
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
  /v1/cluster/accept:
    post:
      operationId: acceptCluster
      summary: Let the devices of an earlier cluster of the same name replace their copies with this one's tables
      description: It also sets `accept_old_writes` on the three-way tables, so that the devices can deliver their pending writes. A cluster without tables refuses.
      responses:
        "204": {description: The connected members accept the devices}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/backups:
    put:
      operationId: reportBackup
      summary: Report how far a continuous backup is behind
      description: From the first report on, /statusz fails whenever the backup is silent or behind for two minutes. A cluster expects at most 16 destinations.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [destination]
              additionalProperties: false
              properties:
                destination: {type: string, description: At most 512 bytes}
                behind_ns: {type: integer, format: int64}
                problem: {type: string, description: Why the last attempt has failed}
      responses:
        "204": {description: The cluster expects further reports}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: forgetBackup
      summary: Stop expecting the reports of a continuous backup
      parameters:
        - {name: destination, in: query, required: true, schema: {type: string}}
      responses:
        "204": {description: The backup is forgotten}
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
  /v1/feed:
    post:
      operationId: openFeed
      summary: Follow tables as a read replica
      description: >-
        The bodies are binary; internal/sync/feed/README.md describes those of a device.
        The feed has only the tables that the user may read. A node that is not ready refuses it with `not_ready`.
        A device's feed is compressed, has no empty frames, and also has the keys that rights on prefixes grant.
      parameters:
        - {name: Replica-Lineage, in: header, description: Required of a replica that is not a device, schema: {type: boolean}}
        - {name: Replica-Ancestors, in: header, description: Required of a device, schema: {type: boolean}}
        - {name: Replica-Fetches, in: header, description: "The device accepts references in place of large entries, and comparisons of strong tables", schema: {type: boolean}}
        - {name: Replica-Polls, in: header, description: "The device wants a response that ends. Its header Replica-Poll-Id then has the ID to poll", schema: {type: boolean}}
        - {name: Replica-Pauses, in: header, description: The device keeps its spaces while the feed announces them as paused, schema: {type: boolean}}
        - {name: Replica-Reports, in: header, description: The device wants to be told when its reports of overlaps change, schema: {type: boolean}}
        - {name: Replica-Hashes, in: header, description: The device wants hashes in place of the values of a resolved key's siblings, schema: {type: boolean}}
        - {name: Replica-Differences, in: header, description: The device accepts blocks that are differences from earlier ones, schema: {type: boolean}}
        - {name: Replica-Patches, in: header, description: The replica accepts patches in place of large values, schema: {type: boolean}}
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
      responses:
        "200":
          description: Frames, at most 1.5 s apart except to a device, until either side closes the connection
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
        default: {$ref: "#/components/responses/Problem"}
  /v1/feed/{id}/sync:
    post:
      operationId: syncFeed
      summary: Ask for an answer in a feed, after every change that the node has now
      description: >-
        Only the feed's user may sync it, with one sync at a time. A sync that is accepted does not count towards the
        user's request rate. That of a device also names its delivered writes, and carries the sums of a comparison.
      parameters:
        - {name: id, in: path, required: true, description: The ID in the feed's first frame, schema: {type: string}}
        - {name: Replica-Bytes, in: header, description: The estimated memory of the replica's copies, schema: {type: integer}}
        - {name: upload, in: query, description: "Instead of a body: the SHA-256 of a sync that was sent to /v1/push/parts", schema: {type: string}}
      requestBody:
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
      responses:
        "204":
          description: The answer will follow in the feed
        default: {$ref: "#/components/responses/Problem"}
  /v1/feed/{id}/poll:
    post:
      operationId: pollFeed
      summary: Wait for the next bytes of a feed that was opened with Replica-Polls
      description: >-
        Only for the feed's user. After a lost response, or 90 s without a poll, the answer is `not_ready`.
      parameters:
        - {name: id, in: path, required: true, description: The header Replica-Poll-Id of the feed's first response, schema: {type: string}}
        - {name: Replica-Offset, in: header, required: true, description: How many bytes of the feed the device has received, schema: {type: integer}}
      responses:
        "200":
          description: Up to 128 KiB of the feed, or nothing after 20 s
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
        default: {$ref: "#/components/responses/Problem"}
  /v1/feed/{id}/entry:
    post:
      operationId: getFeedEntries
      summary: Fetch up to 256 large entries of one table
      description: >-
        Only for the feed's user and keys. The body is binary; internal/sync/feed/README.md describes it.
      parameters:
        - {name: id, in: path, required: true, description: The ID in the feed's first frame, schema: {type: string}}
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
      responses:
        "200":
          description: What GET returns for each entry, in order. It may end after any of them
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
        default: {$ref: "#/components/responses/Problem"}
    get:
      operationId: getFeedEntry
      summary: Fetch a large entry, for which a device's feed has only a reference
      description: >-
        Only for the feed's user and keys; anything else gets `not_ready`. If the node no longer has the entry with
        the digest, the response starts with the key's current one.
      parameters:
        - {name: id, in: path, required: true, description: The ID in the feed's first frame, schema: {type: string}}
        - {name: table, in: query, required: true, schema: {type: string}}
        - {name: table_id, in: query, required: true, description: The ID with which the feed has announced the table, schema: {type: string}}
        - {name: key, in: query, required: true, schema: {type: string}}
        - {name: digest, in: query, description: "To continue: the SHA-256 from an earlier response, in hexadecimal", schema: {type: string}}
        - {name: offset, in: query, description: "With digest: how many bytes the device has", schema: {type: integer}}
        - {name: sources, in: query, description: "Allows patches. The XXH3 hashes of the values in the device's copy and in its pending write, or 0, in hexadecimal with a comma between them", schema: {type: string}}
        - {name: context, in: query, description: "With sources: the causal context of the value in the copy", schema: {type: string}}
      responses:
        "200":
          description: The size, offset and SHA-256 of the entry, and up to 512 KiB of it, compressed like the feed
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
        default: {$ref: "#/components/responses/Problem"}
  /v1/push/parts:
    post:
      operationId: pushPart
      summary: Upload a part of a device's large write or sync
      description: >-
        The node keeps what arrives, also of a request that is cut, and ignores a part that would leave a gap. A request
        without a body asks where to continue. An upload has no effect until its user names it in a push or a sync.
      parameters:
        - {name: upload, in: query, required: true, description: "The SHA-256 of the whole upload, in hexadecimal", schema: {type: string}}
        - {name: size, in: query, required: true, description: The size of the whole upload, schema: {type: integer}}
        - {name: offset, in: query, required: true, description: Where this part starts, schema: {type: integer}}
      requestBody:
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
      responses:
        "200":
          description: How many bytes of the upload the node has
          content:
            application/json:
              schema:
                type: object
                required: [received]
                additionalProperties: false
                properties:
                  received: {type: integer}
        default: {$ref: "#/components/responses/Problem"}
  /v1/push/lost:
    post:
      operationId: checkLost
      summary: Ask which entries of a device the cluster has lost, or recover one
      description: >-
        See internal/sync/feed/README.md. Asking about an entry needs the right to read its key, and recovering it the right
        to write it.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [entries]
              additionalProperties: false
              properties:
                recover: {type: boolean}
                entries:
                  type: array
                  items:
                    type: object
                    additionalProperties: false
                    properties:
                      table: {type: string}
                      table_id: {type: string}
                      key_base64: {type: string}
                      context: {type: string}
                      hash: {type: string}
                      value_base64: {type: string}
                      base_base64: {type: string}
                      edited_at_ms: {type: integer}
                      seen_at_ms: {type: integer}
                      expires_at_ms: {type: integer}
                      lost: {type: boolean}
                      delivered: {type: boolean}
                      siblings:
                        type: array
                        items:
                          type: object
                          additionalProperties: false
                          properties:
                            hash: {type: string}
                            edited_at_ms: {type: integer}
      responses:
        "200":
          description: The answers to the first entries, and at least one
          content:
            application/json:
              schema:
                type: object
                required: [answers]
                additionalProperties: false
                properties:
                  answers:
                    type: array
                    items:
                      type: object
                      required: [verdict]
                      additionalProperties: false
                      properties:
                        verdict: {type: string, enum: [lost, replaced, present, gone, undecided]}
                        found: {type: string, enum: [nothing, older]}
                        base_base64: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /v1/push:
    post:
      operationId: push
      summary: Deliver the pending writes of a device
      description: >-
        The bodies are binary; see internal/sync/feed/README.md. A request with the header `Replica-Feed` is forwarded to the
        node that serves that feed. Each write is authorized and answered separately, and counts
        once however often it is sent. The header `Keep-Expiry` says which writes keep their key's expiry time.
        With `Replica-Confirm: true`, the feed confirms the delivered writes without a sync.
        A node that is not ready refuses the request with `not_ready`.
      parameters:
        - {name: upload, in: query, description: "The SHA-256 of the value and base of the only write, which were sent to /v1/push/parts", schema: {type: string}}
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
      responses:
        "200":
          description: An answer for each write
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
        default: {$ref: "#/components/responses/Problem"}
  /v1/pending:
    get:
      operationId: listPending
      summary: List the writes that a device has not delivered
      description: Only those of keys that the user may read. Anything but a device answers the routes under /v1/pending with `unsupported`.
      responses:
        "200":
          description: The pending writes, oldest first
          content:
            application/json:
              schema:
                type: object
                required: [writes]
                additionalProperties: false
                properties:
                  writes: {type: array, items: {$ref: "#/components/schemas/PendingWrite"}}
                  hidden:
                    type: array
                    description: The number of writes of each other login, which are not listed
                    items:
                      type: object
                      required: [user, writes]
                      properties:
                        user: {type: string}
                        writes: {type: integer}
        default: {$ref: "#/components/responses/Problem"}
  /v1/pending/wait:
    post:
      operationId: awaitPending
      summary: Push at once, and wait until a device has delivered its earlier writes
      description: It fails with `conflict` if one of them is blocked, or is hidden because it belongs to another login.
      parameters:
        - {name: timeout_ms, in: query, description: "How long to wait, in milliseconds or with a unit; 0 or absent means no limit. After that the error is not_ready", schema: {$ref: "#/components/schemas/Quantity"}}
      responses:
        "204": {description: "The writes are delivered, and the device's copy is current"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/pending/discard:
    parameters: &pendingParameters
      - {name: table, in: query, schema: {type: string}}
      - {name: key, in: query, description: "With table: a key that the user may write", schema: {type: string}}
      - {name: all, in: query, description: "Instead of table and key. The user needs the role write on all tables", schema: {type: boolean}}
      - {name: lost, in: query, description: "Select lost entries instead of pending writes", schema: {type: boolean}}
    post:
      operationId: discardPending
      summary: Remove pending writes from a device
      description: One that has been sent may have been applied all the same. Those that follow a diverged write of their key are kept.
      responses:
        "200": {$ref: "#/components/responses/Count"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/pending/retry:
    parameters: *pendingParameters
    post:
      operationId: retryPending
      summary: Send a device's diverged writes again as new ones
      description: One that the cluster already has then counts twice.
      responses:
        "200": {$ref: "#/components/responses/Count"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/pending/hidden/release:
    parameters: &hiddenParameters
      - {name: user, in: query, required: true, description: "A user in read_replica.hidden of the device's status", schema: {type: string}}
    post:
      operationId: releaseHidden
      summary: Let a device deliver the writes of an earlier login under its present one
      description: It needs the role admin on all tables, and fails with `conflict` while the device has pending writes of its own.
      responses:
        "200": {$ref: "#/components/responses/Count"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/pending/hidden/discard:
    parameters: *hiddenParameters
    post:
      operationId: discardHidden
      summary: Remove the writes of an earlier login from a device
      description: It needs the role admin on all tables.
      responses:
        "200": {$ref: "#/components/responses/Count"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/user:
    get:
      operationId: getUser
      summary: Describe the client's own login and rights
      parameters:
        - {name: table, in: query, description: "The table to report the role on, which need not exist; absent means all tables", schema: {type: string}}
      responses:
        "200":
          description: The user
          content:
            application/json:
              schema:
                type: object
                required: [metrics]
                properties:
                  name: {type: string, description: Absent if the node has no users}
                  role: {type: string, enum: [read, write, admin], description: The highest role; absent if there is none}
                  metrics: {type: boolean, description: The user may read /metrics}
                  read_prefixes: {type: array, items: {type: string}, description: "The key prefixes that the user may read in `table`; absent if `role` allows all keys"}
                  write_prefixes: {type: array, items: {type: string}, description: The same for writing}
        default: {$ref: "#/components/responses/Problem"}
  /v1/whoami:
    get:
      operationId: whoAmI
      summary: The client's user, and all that it is granted
      responses:
        "200":
          description: The user
          content:
            application/json:
              schema:
                type: object
                required: [end_user, grants]
                properties:
                  name: {type: string, description: "`ISSUER:SUBJECT` for an end user; absent if the node has no users"}
                  end_user: {type: boolean, description: The client has sent the token of an identity provider}
                  expires: {type: string, format: date-time, description: When that token expires}
                  truncated: {type: array, items: {type: string}, description: The issuer's grants for which only the token's first 64 values count}
                  held:
                    type: array
                    description: The prefixes under which an end user may write the records that name her as a holder
                    items:
                      type: object
                      required: [table, prefix]
                      properties:
                        table: {type: string}
                        prefix: {type: string}
                        with: {type: boolean, description: "The records are in another table, and this is one of `held_with`"}
                        records: {type: integer, description: "How many of them her devices copy; absent at a read replica, and until a node has read the table"}
                        excess: {type: boolean, description: "She holds more than the 1,000 that they copy"}
                  spaces:
                    type: array
                    description: The issuers whose spaces the user can use or administer. The prefixes of spaces are not among the grants
                    items:
                      type: object
                      required: [issuer, shared, authored]
                      properties:
                        issuer: {type: string}
                        table: {type: string, description: "For an administrator: the table of members"}
                        shared: {type: array, items: {type: string}}
                        authored: {type: array, items: {type: string}}
                  grants:
                    type: array
                    items:
                      type: object
                      required: [role, table]
                      properties:
                        role: {type: string, enum: [read, write, admin]}
                        table: {type: string, description: A pattern for the names of tables}
                        prefix: {type: string, description: The role covers only the keys that begin with this}
        default: {$ref: "#/components/responses/Problem"}
  /v1/spaces:
    parameters: [{$ref: "#/components/parameters/issuer"}]
    get:
      operationId: listSpaces
      summary: The caller's spaces, or a page of all for an administrator
      description: The list of one user needs no majority. All other requests about spaces do.
      parameters:
        - {name: user, in: query, schema: {type: string}, description: "For an administrator: list the spaces of this `ISSUER:SUBJECT`"}
        - {name: after, in: query, schema: {type: string}, description: The field `next` of the previous page}
        - {name: limit, in: query, schema: {type: integer, minimum: 0}, description: The size of a page; by default and at most 1000}
      responses:
        "200": {description: The spaces, content: {application/json: {schema: {$ref: "#/components/schemas/Spaces"}}}}
        default: {$ref: "#/components/responses/Problem"}
    post:
      operationId: createSpace
      summary: Create a space
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                name: {type: string, description: Up to 200 bytes}
                member_name: {type: string, description: "The name that other members see. Default: the token's claim `name`, `user_metadata.full_name`, `user_metadata.name`, `preferred_username` or `username`, or else its subject"}
                owner: {type: string, description: "For an administrator: the `ISSUER:SUBJECT` who owns it"}
      responses:
        "200": {description: The space, content: {application/json: {schema: {$ref: "#/components/schemas/Space"}}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/spaces/join:
    parameters: [{$ref: "#/components/parameters/issuer"}]
    post:
      operationId: joinSpace
      summary: Accept an invitation
      description: It raises a member's role, unless an owner has changed that since the invitation was made. Otherwise a member keeps the role, and uses nothing up.
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                code: {type: string, description: The invitation's code}
                member_name: {type: string, description: "The name that other members see. Default: the token's claim `name`, `user_metadata.full_name`, `user_metadata.name`, `preferred_username` or `username`, or else its subject"}
      responses:
        "200": {description: The space, content: {application/json: {schema: {$ref: "#/components/schemas/Space"}}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/spaces/{space}:
    parameters: [{$ref: "#/components/parameters/space"}, {$ref: "#/components/parameters/issuer"}]
    get:
      operationId: getSpace
      summary: Describe a space
      responses:
        "200": {description: The space, content: {application/json: {schema: {$ref: "#/components/schemas/Space"}}}}
        default: {$ref: "#/components/responses/Problem"}
    patch:
      operationId: renameSpace
      summary: Rename a space
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                name: {type: string, description: Up to 200 bytes}
      responses:
        "200": {description: The space, content: {application/json: {schema: {$ref: "#/components/schemas/Space"}}}}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: deleteSpace
      summary: End all rights in a space, and erase its keys in the background
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
      responses:
        "204": {description: Done}
        default: {$ref: "#/components/responses/Problem"}
  /v1/spaces/{space}/lost:
    parameters: [{$ref: "#/components/parameters/space"}, {$ref: "#/components/parameters/issuer"}]
    post:
      operationId: checkLostSpace
      summary: Ask whether a restore has lost a space or some of its members, or recover them
      description: >-
        The creator can recover a space that has no keys left, unless it was deleted. The members that an owner names can then
        recover their memberships within 30 days. The request can be repeated.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                recover: {type: boolean, description: Without it nothing is changed}
                name: {type: string, description: The name of the space}
                member_name: {type: string, description: The name that other members see}
                members: {type: object, additionalProperties: {$ref: "#/components/schemas/SpaceRole"}, description: "From an owner: the roles by user, as they were before the restore"}
                changed_at_ms: {type: integer, description: "What the list of spaces said before `members` was read. They are ignored if anyone has lost rights since"}
                proof: {type: string, description: "From the feed's `spaces_proofs`. Without it, only the creator learns of a deletion"}
      responses:
        "200":
          description: Whether something is `lost`, all is `present`, or the space is deleted and `gone`
          content:
            application/json:
              schema:
                type: object
                required: [verdict]
                properties:
                  verdict: {type: string, enum: [lost, present, gone]}
        default: {$ref: "#/components/responses/Problem"}
  /v1/spaces/{space}/takeover:
    parameters: [{$ref: "#/components/parameters/space"}, {$ref: "#/components/parameters/issuer"}]
    post:
      operationId: takeOverSpace
      summary: Make a space count towards the limits of the calling owner
      parameters:
        - {name: user, in: query, schema: {type: string}, description: "For an administrator: the owner, whose limits may then be exceeded"}
        - {$ref: "#/components/parameters/idempotencyKey"}
      responses:
        "204": {description: Done}
        default: {$ref: "#/components/responses/Problem"}
  /v1/spaces/{space}/members:
    parameters: [{$ref: "#/components/parameters/space"}, {$ref: "#/components/parameters/issuer"}]
    get:
      operationId: listSpaceMembers
      summary: The members of a space
      responses:
        "200": {description: The members, content: {application/json: {schema: {$ref: "#/components/schemas/SpaceMembers"}}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/spaces/{space}/members/{user}:
    parameters: [{$ref: "#/components/parameters/space"}, {$ref: "#/components/parameters/endUser"}, {$ref: "#/components/parameters/issuer"}]
    put:
      operationId: setSpaceMember
      summary: Change a member's role, or one's own name
      description: Only an administrator can add a member this way. A demotion ends the space's open invitations.
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                role: {$ref: "#/components/schemas/SpaceRole"}
                name: {type: string, description: Up to 200 bytes}
      responses:
        "200": {description: The member, content: {application/json: {schema: {$ref: "#/components/schemas/SpaceMember"}}}}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: removeSpaceMember
      summary: Remove a member, and end the space's open invitations
      description: To leave a space, give `me` as the user. Unless you are an owner, the invitations then stay open for others.
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
      responses:
        "204": {description: Done}
        default: {$ref: "#/components/responses/Problem"}
  /v1/spaces/{space}/invitations:
    parameters: [{$ref: "#/components/parameters/space"}, {$ref: "#/components/parameters/issuer"}]
    get:
      operationId: listInvitations
      summary: The open invitations of a space
      responses:
        "200": {description: The invitations, content: {application/json: {schema: {$ref: "#/components/schemas/Invitations"}}}}
        default: {$ref: "#/components/responses/Problem"}
    post:
      operationId: invite
      summary: Make an invitation
      description: Nodes store only a hash of the code. So the answer to a repeated request has the code only if the request has it.
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                role: {$ref: "#/components/schemas/SpaceRole"}
                ttl: {type: string, description: "How long it is valid, up to `365d`. Default: `7d`"}
                uses: {type: integer, description: "How many users it admits, up to 1000. Default: 1"}
                code: {type: string, description: "16 random bytes in lower-case hexadecimal. Default: the node draws it"}
      responses:
        "200": {description: The invitation with its code, content: {application/json: {schema: {$ref: "#/components/schemas/Invitation"}}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/spaces/{space}/invitations/{invitation}:
    parameters: [{$ref: "#/components/parameters/space"}, {$ref: "#/components/parameters/invitation"}, {$ref: "#/components/parameters/issuer"}]
    delete:
      operationId: revokeInvitation
      summary: End an invitation
      parameters:
        - {$ref: "#/components/parameters/idempotencyKey"}
      responses:
        "204": {description: Done}
        default: {$ref: "#/components/responses/Problem"}
  /v1/users:
    get:
      operationId: listEndUsers
      summary: List the end users who keep the most
      parameters:
        - {name: limit, in: query, description: "The most users to return: by default 20, and at most 10,000", schema: {type: integer}}
        - {name: by_content, in: query, description: Sort by `content_bytes` instead of `stored_bytes`, schema: {type: boolean}}
        - {name: exceptions, in: query, description: Only users whom an administrator has changed, schema: {type: boolean}}
      responses:
        "200":
          description: The users, largest first
          content: {application/json: {schema: {type: object, properties: {users: {type: array, items: {$ref: "#/components/schemas/EndUser"}}}}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/users/blocks:
    get:
      operationId: listBlocks
      summary: Tell a read replica or a device which end users are blocked
      parameters:
        - {name: issuer, in: query, required: true, description: The name of an issuer with spaces, schema: {type: string}}
        - {name: known, in: query, description: "If this is the current `version`, the answer has no `accounts`", schema: {type: string}}
      responses:
        "200":
          description: The blocked users
          content:
            application/json:
              schema:
                type: object
                required: [version]
                properties:
                  version: {type: string}
                  accounts: {type: array, items: {type: string}, description: "For each, the first 32 hexadecimal digits of the SHA-256 of `ISSUER:SUBJECT`"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/users/{user}:
    parameters: [{$ref: "#/components/parameters/endUser"}]
    patch:
      operationId: changeEndUser
      summary: Block an end user, or give that user other limits
      description: Only for administrators. The issuer must have spaces. What the body leaves out stays as it is.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                blocked: {type: boolean, description: Refuse all tokens of the user}
                established: {type: boolean, description: Do not count the account as new}
                limits: {type: object, additionalProperties: {type: string}, description: "Names and values as in the users file, or the value `default`"}
      responses:
        "200": {description: The user, content: {application/json: {schema: {$ref: "#/components/schemas/EndUser"}}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/users/{user}/erase:
    parameters: [{$ref: "#/components/parameters/endUser"}]
    post:
      operationId: eraseUser
      summary: End an end user's memberships, and erase what belongs to that user alone
      description: The error `last_owner` names the spaces that first need another owner. The request can be repeated.
      responses:
        "200": {description: What was done, content: {application/json: {schema: {$ref: "#/components/schemas/ErasedUser"}}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/multiplex:
    get:
      operationId: multiplex
      summary: Upgrade the connection, so that concurrent writes share it
      description: >-
        The Go client uses this; other clients need not. The connection then carries puts and deletes of single keys
        in frames, and each is authorized, admitted and answered separately. The request line must say `HTTP/1.2`,
        which a proxy replaces, so that it still sees every write.
      parameters:
        - {name: Upgrade, in: header, description: "`kvnode-multiplex/1`", schema: {type: string}}
        - {name: Keep-Alive, in: header, description: The same, schema: {type: string}}
      responses:
        "101": {description: The connection is multiplexed}
        "204": {description: The connection stays as it is}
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
  /v1/profiles/{profile}:
    get:
      operationId: profile
      summary: Take a profile of this process, for `go tool pprof`
      parameters:
        - {name: profile, in: path, required: true, schema: {type: string, enum: [cpu, heap, allocs, goroutine]}}
        - {name: seconds, in: query, description: The length of a CPU profile; 10 by default, schema: {type: integer, minimum: 1, maximum: 300}}
      responses:
        "200":
          description: The profile
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
        default: {$ref: "#/components/responses/Problem"}
  /healthz:
    get:
      operationId: healthz
      security: []
      summary: Check that the process responds
      responses:
        "200": {$ref: "#/components/responses/Health"}
        default: {$ref: "#/components/responses/Problem"}
  /readyz:
    get:
      operationId: readyz
      security: []
      summary: Check that the node serves from its own data, and is not about to stop
      responses:
        "200": {$ref: "#/components/responses/Health"}
        default: {$ref: "#/components/responses/Problem"}
  /statusz:
    get:
      operationId: statusz
      security: []
      summary: Check that users can save, no data is lost, and no continuous backup is behind
      description: A failure is a 503 that does not name its cause. A read replica only checks that it is ready.
      responses:
        "200": {$ref: "#/components/responses/Health"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/statusz:
    get:
      operationId: statuszV1
      security: []
      summary: The same as /statusz, which is a key at a node with --plain-table
      responses:
        "200": {$ref: "#/components/responses/Health"}
        default: {$ref: "#/components/responses/Problem"}
  /:
    get:
      operationId: plainList
      tags: [plain]
      summary: List the keys of --plain-table
      description: |
        The plain API exists only at a node with --plain-table. Only its responses with status 200 have a body. It ignores the query.
        Errors rank 405, 406, 412, 415. Other methods get 405 with "Allow: GET" here, and with "Allow: GET, PUT, DELETE" at a key.
        Range is ignored, and values are always application/octet-stream, whatever their content type.
      responses:
        "200":
          description: The keys, joined by newlines, without a final one
          content: &plainContent
            application/octet-stream:
              schema: {type: string, format: binary}
        "406": &plainNotAcceptable {description: Accept excludes application/octet-stream}
        default: &plainProblem {description: "The status that the error has under /v1, or 503 while the table does not exist"}

  /{key}:
    parameters:
      - {name: key, in: path, required: true, schema: {type: string}, description: "One percent-encoded segment. The keys healthz, readyz and metrics need an encoded letter."}
      - {name: If-Match, in: header, schema: {type: string}, description: "*, or a list of quoted content hashes. A weak or unquoted one gets 400."}
      - {name: If-None-Match, in: header, schema: {type: string}, description: "*, or a list of quoted content hashes"}
    get:
      operationId: plainGet
      tags: [plain]
      summary: Read a key of --plain-table
      responses:
        "200":
          description: The value
          headers: &plainHeaders
            ETag: {schema: {type: string}, description: "The content hash, quoted"}
          content: *plainContent
        "304": {description: If-None-Match matches, headers: *plainHeaders}
        "404": &plainAbsent {description: The key is absent}
        "406": *plainNotAcceptable
        "412": &plainFailed {description: "A condition is false, as If-Match always is for an absent key"}
        default: *plainProblem
    put:
      operationId: plainPut
      tags: [plain]
      summary: Write a key of --plain-table
      requestBody: {required: false, content: *plainContent}
      responses:
        "201": {description: The key was absent}
        "204": {description: The key had a value}
        "406": *plainNotAcceptable
        "412": *plainFailed
        "415": {description: Content-Type is not application/octet-stream without parameters}
        default: *plainProblem
    delete:
      operationId: plainDelete
      tags: [plain]
      summary: Delete a key of --plain-table
      responses:
        "204": {description: The key had a value}
        "404": *plainAbsent
        "406": *plainNotAcceptable
        "412": *plainFailed
        default: *plainProblem

components:
  securitySchemes:
    password: {type: http, scheme: basic, description: "A user's name, with the password or one of the user's tokens"}
    token: {type: http, scheme: bearer, description: "An access token, as printed by `kvnode user token`"}
  parameters:
    read: {name: read, in: query, schema: {type: string, enum: [majority, local]}, description: "For strong tables: local reads the node's replica as it is, and Kvnode-Staleness-Ms says how stale that may be"}
    atLeast: {name: at_least, in: query, schema: {type: integer, minimum: 0}, description: "For strong tables: wait for this version, as given in Kvnode-Version of an earlier response"}
    owner: {name: Kvnode-Owner, in: header, schema: {type: string}, description: "Sent by a read replica that writes its rows of an owned table: its name, optionally followed by '; started=' and its start time in Unix microseconds. Other tables answer not_owner."}
    skipCheck: {name: Kvnode-Skip-Check, in: header, schema: {type: string, enum: ["true"]}, description: "For a repair: the check of the table's plugin does not run, but the schema applies. It needs the role admin on the table."}
    content: {name: content, in: query, schema: {type: string}, description: "For content tables: select the keys whose value has this content hash"}
    range: {name: Range, in: header, schema: {type: string}, description: "For content tables: one range of bytes, such as bytes=0-1023. One that starts after the value gets 416. A suffix of an empty value gets 200. HEAD and other tables ignore it."}
    ifRange: {name: If-Range, in: header, schema: {type: string}, description: Ignore Range unless this is the key's ETag}
    space: {name: space, in: path, required: true, schema: {type: string}}
    invitation: {name: invitation, in: path, required: true, schema: {type: string}}
    endUser: {name: user, in: path, required: true, schema: {type: string}, description: "`ISSUER:SUBJECT`, percent-encoded, or `me`"}
    issuer: {name: issuer, in: query, schema: {type: string}, description: "For an administrator, if several issuers have spaces"}
    idempotencyKey: {name: Idempotency-Key, in: header, schema: {type: string}, description: "Identifies one write. A strong table applies it only once within an hour. A three-way table applies a put or delete with the same key, value and context only once within ten minutes, and may answer 409 stale_context. A content table uses it only for a browser's upload, whose key begins with `upload:`. Other tables ignore it. A write to several key groups of a sharded table refuses it."}
    allowUnresolved: {name: allow_unresolved, in: query, schema: {type: boolean}, description: "Let a write with `If-Match: *` replace siblings that json-merge, or the handler of a three-way table, has not resolved"}
    retry:
      name: Kvnode-Retry
      in: header
      description: |
        Marks the repetition of a write whose outcome is unknown, and gives the seconds since the first attempt was sent,
        rounded up. It needs the `Idempotency-Key` of that attempt. An eventual table that cannot tell whether it has
        applied the attempt writes nothing, and answers 504 `not_acknowledged`; another node may be able to tell.
      schema: {type: integer, minimum: 0}
    save:
      name: Kvnode-Save
      in: header
      description: |
        Makes a put to a three-way table an edit of a read of any age. It needs `Kvnode-Context` and `Idempotency-Key`,
        and the base after 409 `stale_context`. The context is `absent` if the read found no key and returned none. The
        key keeps its expiry time unless `ttl` or `expires` is given. Of an unresolved key, only the sibling that the read
        showed is replaced. `first` promises that the idempotency key is new, so that no earlier attempt can have been
        applied. Send `true` otherwise.

        With the context `no-version` and a base, the put applies the change from that base to whatever the key has.
      schema: {type: string, enum: ["true", first]}
    baseLength:
      name: Kvnode-Base-Length
      in: header
      description: |
        The body begins with this many bytes of base: the value of the read that the write's context comes from. The rest
        is the value of a put, and a delete has nothing else. Send it after 409 `stale_context`. Only three-way tables use the base.
      schema: {type: integer, minimum: 0, maximum: 8388608}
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
      description: The time to live of the written values; absent means the table's default
      schema: {$ref: "#/components/schemas/TTL"}
    expires:
      name: expires
      in: query
      description: The expiry time of the value, instead of ttl
      schema: {type: string, format: date-time}
    sibling:
      name: sibling
      in: query
      description: "For a content table: return the value of the sibling with this dot. The ETag is then its content hash, and there is no causal context."
      schema: {type: string}
    contentType:
      name: content_type
      in: query
      description: The media type to store, instead of Content-Type. Unlike that header, it is refused if it cannot be stored, which is in any table but a content table, and while a member is old.
      schema: {type: string, maxLength: 255}
    siblings:
      name: siblings
      in: query
      description: Respond with the entry as JSON, including all its versions
      schema: {type: boolean}
    base:
      name: Kvnode-Base
      in: header
      description: "\"true\" adds the common ancestor of a conflict's siblings as `base` if it is known, or `new` if there never was one"
      schema: {type: string}
    prefer:
      name: Prefer
      in: header
      description: "With value-once, the only sibling of an entry has `same_value` instead of repeating a value above 1 KiB. With patches, which implies that, the entry of a get or watch may have `value_patch`."
      schema: {type: string}
    have:
      name: Kvnode-Have
      in: header
      description: "With `Prefer: patches`, names a value that the client has: the first 16 hexadecimal digits of its SHA-256, a space, and the causal context of its read or write. The entry of a get then comes without the headers that describe it."
      schema: {type: string}
    patch:
      name: patch
      in: query
      description: The body is a patch against the value that was read with Kvnode-Context, or against the current one. Send the whole value after 409 `bad_patch`.
      schema: {type: boolean}
    ack:
      name: ack
      in: query
      description: How many nodes must have applied the write before the response; absent means the table's level
      schema: {$ref: "#/components/schemas/AckLevel"}
    previous:
      name: previous
      in: query
      description: Respond with the entries that the write replaced
      schema: {type: boolean}
    keyPattern:
      name: key
      in: query
      description: A glob for keys ('*', '?', '[a-z]'; '\' escapes); absent or empty means all
      allowEmptyValue: true
      schema: {type: string}
    jsonKey: {name: json_key, in: query, schema: {type: string}, description: 'Only keys that are JSON and match this partial JSON value, in which "_" matches anything'}
    deleted: {name: deleted, in: query, schema: {type: boolean}, description: Also the conflicts that the handler or the policy resolved to a delete}
    prefix: {name: prefix, in: query, schema: {type: string}, description: 'Only keys that begin with this'}
    wait: {name: wait, in: query, schema: {type: boolean}, description: "Respond when the job has finished, with its error if it has failed. If the wait is interrupted, the job continues and the response is 504 outcome_unknown."}
    index: {name: index, in: query, schema: {type: string}, description: "Read the index on this field, in its order. Until it is built, the response is 503 not_ready."}
    equal: {name: equal, in: query, allowEmptyValue: true, schema: {type: string}, description: "With index: the field's value, as a JSON scalar or else as a string; empty means the empty string. null is refused: to=false selects the nulls."}
    from: {name: from, in: query, schema: {type: string}, description: "The inclusive lower bound of the keys or, with index, of the field's value, written like equal"}
    to: {name: to, in: query, schema: {type: string}, description: "The exclusive upper bound, written like from"}
    limit: {name: limit, in: query, schema: {type: integer}, description: The maximum number of entries; 0 means all}
    historyLimit: {name: limit, in: query, schema: {type: integer, minimum: 0, maximum: 1000}, description: The maximum number of items; 0 means 100}
    editID: {name: id, in: path, required: true, schema: {type: string}, description: "The ID of an edit, or an unambiguous prefix of at least four digits"}
    reverse: {name: reverse, in: query, schema: {type: boolean}, description: Return the keys in descending order}
    withoutPending: {name: without_pending, in: query, schema: {type: boolean}, description: "At a device, leave out the undelivered writes"}
    keysOnly: {name: keys_only, in: query, schema: {type: boolean}, description: Return only the keys}
    preview: {name: preview, in: query, schema: {type: integer, minimum: 1, maximum: 4096}, description: "Return each key's entry with a `preview` of at most this many bytes, in place of its values and siblings"}
    after: {name: after, in: query, schema: {type: string}, description: "The page cursor; `next` of the previous page, from any node"}
    valuePattern:
      name: value
      in: query
      description: Glob of values, or a partial JSON value in which the string "_" matches anything; absent or empty means all
      allowEmptyValue: true
      schema: {type: string}
    context:
      name: Kvnode-Context
      in: header
      description: The context of an earlier read. On an eventual table the write replaces only what that read saw; on a strong table it is a condition. If it is empty, the key must be absent.
      schema: {type: string}
    ifMatch:
      name: If-Match
      in: header
      description: |
        Write only if the key's ETag is one of these. A Kvnode-Context in double quotes is accepted too, and * means
        that the key exists. Weak ETags and those of other keys never match; if no others are given, the response is 412
        with the code `bad_context`.
      schema: {type: string}
    ifNoneMatch:
      name: If-None-Match
      in: header
      description: Respond with 304 if the key's ETag is one of these
      schema: {type: string}
    ifNoneMatchAny:
      name: If-None-Match
      in: header
      description: "*: write only if the key is absent"
      schema: {type: string}
  headers:
    ETag:
      description: Identifies the key's current versions and, if it has siblings, the value that they resolve to
      schema: {type: string}
    Context:
      description: |
        Identifies what the read saw; an opaque causal context for an eventual table, and the key's version for a strong table.
        If a three-way table cannot resolve a key, a read without siblings=true gets a context that covers only the version shown.
      schema: {type: string}
    State:
      description: >-
        How the value was determined. If the state is failed, quarantined, disabled or unavailable, a raw body is only the newest
        sibling. In a three-way table the context then covers only that one, and the ETag is weak. Unless the key is unavailable,
        responses that list the siblings have the full context.
      schema: {$ref: "#/components/schemas/State"}
    ValueType:
      description: The type of a value of a Redis table
      schema: {$ref: "#/components/schemas/ValueType"}
    Siblings:
      description: The number of versions
      schema: {type: integer}
    Expires:
      description: The key's expiry time; absent if it does not expire
      schema: {type: string, format: date-time}
    TimeLeft:
      description: Milliseconds until the key expires, by the cluster's clock; absent if it does not expire
      schema: {type: integer, format: int64}
  responses:
    Entries:
      description: The entries
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Page"}
        application/x-ndjson:
          schema: {type: string}
    Count:
      description: The number of keys
      content:
        application/json:
          schema: {type: object, required: [count], additionalProperties: false, properties: {count: {type: integer}}}
    Explanation:
      description: What readers see at this node, what resolves conflicts, and which versions each member has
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
      description: An error, identified by its code
      content: *problemContent
    Conflict:
      description: The condition failed
      content: *problemContent
    TableInfo:
      description: The table
      content:
        application/json:
          schema: {$ref: "#/components/schemas/TableInfo"}
    Written:
      description: The write was applied by as many nodes as requested
      headers:
        ETag: {$ref: "#/components/headers/ETag"}
        Kvnode-Context: {$ref: "#/components/headers/Context"}
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Written"}
    Health:
      description: Healthy
      content:
        application/json:
          schema:
            type: object
            required: [status]
            properties:
              status: {type: string, enum: [ok, ready]}
  schemas:
    SpaceRole: {type: string, enum: [reader, writer, owner]}
    Space:
      type: object
      required: [id, name, prefix]
      properties:
        id: {type: string}
        name: {type: string}
        prefix: {type: string, description: Begins all keys of the space}
        role: {$ref: "#/components/schemas/SpaceRole"}
        author_prefix: {type: string, description: What the user writes in authored tables}
    Spaces:
      type: object
      required: [spaces]
      properties:
        spaces: {type: array, items: {$ref: "#/components/schemas/Space"}}
        version: {type: integer, description: "In the list of one user: the version of that user's memberships"}
        epoch: {type: string, description: "In the list of one user: it changes when the table of members is restored or created again"}
        changed_at_ms: {type: object, additionalProperties: {type: integer}, description: "When the members last changed, by the IDs of the spaces that the user owns and has shared"}
        next: {type: string, description: Present if another page follows}
    SpaceMember:
      type: object
      required: [user, role, name, author_prefix]
      properties:
        user: {type: string}
        role: {$ref: "#/components/schemas/SpaceRole"}
        name: {type: string, description: Chosen by the member}
        author_prefix: {type: string, description: What the user writes in authored tables}
    SpaceMembers:
      type: object
      required: [members]
      properties:
        members: {type: array, items: {$ref: "#/components/schemas/SpaceMember"}}
    Invitation:
      type: object
      required: [id, role, uses, expires]
      properties:
        id: {type: string}
        role: {$ref: "#/components/schemas/SpaceRole"}
        uses: {type: integer, description: How many more users it admits}
        expires: {type: string, format: date-time}
        code: {type: string}
    Invitations:
      type: object
      required: [invitations]
      properties:
        invitations: {type: array, items: {$ref: "#/components/schemas/Invitation"}}
    EndUser:
      type: object
      required: [user, stored_bytes, content_bytes, new, blocked]
      properties:
        user: {type: string, description: Empty for an erased user whose spaces still exist}
        stored_bytes: {type: integer, description: What the user's own prefixes and spaces take in tables}
        content_bytes: {type: integer, description: What they take in the chunk store}
        new: {type: boolean, description: The account counts towards the share of new accounts}
        blocked: {type: boolean}
        limits: {type: object, additionalProperties: {type: integer}, description: The limits that replace those of the issuer}
        warnings: {type: array, items: {type: string}, description: "After a change, what may not have been intended"}
    ErasedUser:
      type: object
      required: [user, left, deleted, erased, kept]
      properties:
        user: {type: string}
        left: {type: array, items: {type: string}, description: The spaces that go on without the user}
        deleted: {type: array, items: {type: string}, description: The spaces that had no other member}
        erased: {type: array, items: {type: object, properties: {table: {type: string}, prefix: {type: string}, keys: {type: integer}}}}
        kept: {type: array, items: {type: string}, description: The grants that contain the subject but were not erased}
    Quantity:
      description: An integer in the unit that the parameter's name gives, or a duration (30s, 7d) or size (64MB, 64MiB) with its own unit
      anyOf: [{$ref: "#/components/schemas/Uint64"}, {type: string}]
    Uint64: {type: integer, minimum: 0}
    Content:
      type: object
      description: Identifies a value of a content table. Lists, watches, siblings and previous entries omit a value of more than 128 bytes. Responses always have hash and size. In an entry to be written, only type is used. Clients of earlier releases would take an omitted value for an empty one, so a request with Go's default User-Agent gets value_too_large instead.
      additionalProperties: false
      properties:
        hash: {type: string, description: "The SHA-256 in lower-case hexadecimal, or the HMAC-SHA-256 if the nodes have --content-key-file"}
        size: {type: integer, format: int64}
        type: {type: string, maxLength: 255, description: "The media type that the value was written with, if any"}
    ContentStatus:
      type: object
      description: The chunk store of one node
      required: [name, chunks, bytes, garbage_bytes, missing]
      additionalProperties: false
      properties:
        name: {type: string}
        slots: {type: string, description: "A range of slots, or none. Absent if hashing with weight decides"}
        weight: {type: integer}
        error: {type: string, description: Why the other fields are unknown}
        chunks: {type: integer}
        bytes: {type: integer, format: int64}
        max_bytes: {type: integer, format: int64, description: Absent if only the disk limits the store}
        full: {type: boolean, description: There was no room for the last chunk}
        garbage_bytes: {type: integer, format: int64, description: The chunks without a reference at the last scan}
        missing: {type: integer, description: The chunks that the node should hold and lacks}
        unplaced: {type: integer, description: The chunks whose slot no member holds}
        sole_holder: {type: boolean, description: Some chunks have no other holder}
        repairing: {type: boolean, description: The members or tables have changed since the last complete repair}
        collected: {type: string, format: date-time, description: When the last complete garbage collection ended}
        collection_error: {type: string, description: Why the last collection was abandoned}
        blocked_by: {type: array, items: {type: string}, description: The members that prevent a collection}
    RestoredTable:
      type: object
      required: [name, written, beside, equal]
      additionalProperties: false
      properties:
        name: {type: string}
        written: {type: integer, description: Keys that were changed}
        beside: {type: integer, description: "Changed keys that had a different value, which remains as a sibling"}
        equal: {type: integer, description: Keys that already had the backup's value}
        conflicts: {type: integer, description: "Changed keys that have siblings, from the backup or beside it; absent if none"}
        expired: {type: integer, description: Keys that were skipped because they have expired; absent if none}
        erased: {type: integer, description: Keys that were skipped because the cluster has erased them since the backup; absent if none}
        kept: {type: integer, description: Keys of a three-way or strong table that were skipped because they have a different value; absent if none}
        dropped_first: {type: boolean, description: "The old table had to be dropped first, because there was no room for both; absent if not"}
    TTL: {type: string, description: "A time to live: a number of seconds, a duration from 1ms to 100 years such as 30m, 12h or 7d, or none"}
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
            - bad_lock
            - lock_held
            - lock_lost
            - bad_index
            - no_index
            - index_exists
            - duplicate
            - no_transform
            - cancelled
            - content_unavailable
            - content_lost
            - bad_call
            - refused
            - trapped
            - bad_table_name
            - bad_option
            - bad_key
            - value_too_large
            - invalid_value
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
            - not_owner
            - old_members
            - conflict
            - stale_context
            - erased
            - not_open
            - too_many_siblings
            - not_acknowledged
            - stale
            - not_ready
            - closed
            - no_quorum
            - overloaded
            - name_taken
            - old_release
            - no_space
            - no_space_member
            - no_invitation
            - last_owner
            - space_limit
            - bad_request
            - bad_patch
            - bad_media_type
            - bad_method
            - no_resource
            - request_too_large
            - cross_origin
            - unauthenticated
            - forbidden
            - too_many_requests
            - quota_exceeded
            - peer_failed
            - unreachable
            - bad_answer
            - older_node
            - deadline_exceeded
            - canceled
            - internal
        message: {type: string, description: What happened and what to do about it}
        cause: {type: string, description: "With no_quorum: disk_full if too few nodes have free disk space, or memory_full if a member's data have reached their share of its memory. With not_ready: index_building if the node is ready, but the index is not. With stale_context: key_changed if a device now shows another value, so that a base cannot help"}
        reason: {type: string, description: "With refused: the function's own text. With trapped: the cause"}
        sha256: {type: string, description: "With refused or trapped: identifies the module that ran"}
        refused:
          type: object
          description: With not_acknowledged, for a batch that only some home nodes applied; the keys that were not written, and why
          required: [keys, code, message]
          additionalProperties: false
          properties:
            keys: {type: array, items: {$ref: "#/components/schemas/Key"}}
            code: {type: string}
            message: {type: string}
    AckLevel:
      type: string
      enum: [local, one, quorum, all, remote]
    State:
      type: string
      description: |
        single: no conflict. resolved: the key has siblings, and the handler or the policy has decided. kept: nothing
        has decided, and the value is the latest. failed: the handler returned an error. quarantined: the handler
        trapped on exactly these siblings. disabled: the handler is disabled. unavailable: the handler cannot run at
        this node now. Only in the journal: pending: the handler has not run yet; by_hand: resolved by hand; settled:
        the resolved value was written back as the only version; overwritten: ended by another write, or by dropping the
        table.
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
    ValueType:
      type: string
      enum: [string, counter, hash, set]
      description: Only in a Redis table. The value of a counter is a decimal number, that of a hash a JSON object, and that of a set a JSON array, in which bytes that are not UTF-8 become U+FFFD. A put replaces a value of any type with a string. Writing a hash or a set to a Redis table is unsupported.
    Version:
      type: object
      description: One sibling; without value, value_base64, value_patch, same_value and content it is a delete, except in a bag. A strong table keeps no time and no actor, so stamp, time and actor are zero there, and dot is the version.
      required: [stamp, time, actor, dot]
      additionalProperties: false
      properties:
        type: {$ref: "#/components/schemas/ValueType"}
        content: {$ref: "#/components/schemas/Content"}
        value: {type: string}
        value_base64: {type: string, format: byte}
        stamp: {type: string, pattern: "^[0-9]+$", description: "The hybrid logical timestamp, in decimal"}
        time: {type: string, format: date-time}
        actor: {type: string}
        dot: {type: string, description: Identifies the write}
        same_value: {type: boolean, description: "The value is that of the entry. Only after `Prefer: value-once`"}
        value_patch: {type: string, format: byte, description: "The value, as a patch against the entry's first one that is not empty. Only after `Prefer: patches`"}
        author:
          type: object
          description: "In the journal of conflicts: the node that applied the write and, if it has users, on whose behalf, and the device that pushed it"
          required: [node]
          additionalProperties: false
          properties:
            node: {type: string, description: Empty if only the user or the device is known}
            user: {type: string}
            device: {type: string, description: "The device's ID, in hexadecimal"}
        deleted: {type: boolean, description: This version is a delete that is concurrent with its siblings}
        expires: {type: string, format: date-time, description: The expiry time of this version; it remains a sibling until all versions of its key have expired}
        ttl_ms: {type: integer, format: int64, description: "Milliseconds until then, if any remain; present only if the entry expires"}
    Values:
      type: array
      description: The values of a key of a bag, which are read distinct and in byte order
      minItems: 1
      items:
        type: object
        additionalProperties: false
        minProperties: 1
        maxProperties: 1
        properties:
          value: {type: string}
          value_base64: {type: string, format: byte}
    Entry:
      type: object
      description: A key as a reader sees it. A write uses the key, the value or values (or else siblings and base), and expires or persistent.
      additionalProperties: false
      properties:
        type: {$ref: "#/components/schemas/ValueType"}
        content: {$ref: "#/components/schemas/Content"}
        key: {type: string}
        key_base64: {type: string, format: byte}
        value: {type: string}
        value_base64: {type: string, format: byte}
        value_patch: {type: string, format: byte, description: "The value, as a patch against the one in Kvnode-Have or, after the first event of a watch, against the last one sent for the key. Only after `Prefer: patches`"}
        values: {$ref: "#/components/schemas/Values"}
        deleted: {type: boolean, description: "The key has siblings, and the handler or the policy resolved them to a delete"}
        state: {$ref: "#/components/schemas/State"}
        siblings: {type: array, items: {$ref: "#/components/schemas/Version"}}
        base: {$ref: "#/components/schemas/Version"}
        new: {type: boolean, description: "There never was a base: each side created the key independently"}
        merged: {type: boolean, description: "The key is resolved in a three-way table. To copy it, write its value: the siblings alone cannot be merged again"}
        overlaps: {$ref: "#/components/schemas/Overlaps"}
        num_overlaps: {$ref: "#/components/schemas/NumOverlaps"}
        context: {type: string}
        reason: {type: string, description: Why there is no verdict}
        conflict: {type: string, description: "The id of the conflict, if there are several siblings"}
        expires: {type: string, format: date-time, description: "The key's expiry time, which is that of its last version; absent if it does not expire"}
        ttl_ms: {type: integer, format: int64, description: "Milliseconds until then, by the cluster's clock. A write ignores it if expires is given, and otherwise refuses it."}
        persistent: {type: boolean, description: The key does not expire although its table has a time to live}
        absent: {type: boolean, description: The key was requested by name and does not exist}
        pending: {type: boolean, description: A device shows a write of its own that its copy lacks}
        preview: {$ref: "#/components/schemas/Preview"}
    Preview:
      type: object
      description: The start of a value, or of the first value of a bag. Text is not cut within a character. A content table has no start for a value that its lists omit. A write refuses an entry with a preview.
      required: [size]
      additionalProperties: false
      properties:
        value: {type: string}
        value_base64: {type: string, format: byte}
        size: {type: integer, format: int64, description: "The bytes of the whole value, or of all values of a bag"}
        num_values: {type: integer, description: Present in a bag}
        num_siblings: {type: integer, description: Present if there are several}
    PendingWrite:
      type: object
      required: [table, age_ms, state]
      additionalProperties: false
      properties:
        table: {type: string}
        key: {type: string}
        key_base64: {type: string, format: byte}
        value: {type: string}
        value_base64: {type: string, format: byte}
        deleted: {type: boolean, description: The write is a delete}
        age_ms: {type: integer, format: int64}
        state: {type: string, enum: [waiting, sent, blocked]}
        reason: {type: string, description: "Why it is blocked: forbidden, table_replaced, diverged, erased, or the code of another error"}
        message: {type: string, description: "Explains the reason, or why the last attempt failed"}
    Page:
      type: object
      required: [entries]
      additionalProperties: false
      properties:
        entries: {type: array, items: {$ref: "#/components/schemas/Entry"}}
        next: {type: string, description: 'The `after` of the next page; absent on the last one'}
    Next:
      type: object
      description: The last line of a page that is not the last page
      required: [type, next]
      additionalProperties: false
      properties:
        type: {type: string, enum: [next]}
        next: {type: string}
    Holding:
      type: object
      description: The versions of a key that one member has, identified by their dots
      required: [name, incarnation, self, connected, answered, has, lacks, outdated]
      additionalProperties: false
      properties:
        name: {type: string}
        incarnation: {type: string, description: The prefix of the dots that the member currently writes}
        self: {type: boolean}
        connected: {type: boolean}
        answered: {type: boolean, description: The member replied; otherwise `has` is what it has confirmed earlier}
        has: {type: array, items: {type: string}}
        lacks: {type: array, items: {type: string}}
        outdated: {type: array, items: {type: string}, description: The versions in `has` that another member has replaced or deleted}
    Change:
      type: object
      description: One line of a watch
      required: [type]
      additionalProperties: false
      properties:
        type: {type: string, enum: [ready, put, delete, heartbeat, end, reset, synced, progress]}
        token: {type: string, description: "The resume token, to continue the watch after this line"}
        entry: {$ref: "#/components/schemas/Entry"}
        previous:
          type: object
          description: What a put or delete replaced, as exactly one of the fields other than type. Only in a table with watch_previous, and not for the entries between reset and synced.
          additionalProperties: false
          properties:
            value: {type: string}
            value_base64: {type: string, format: byte}
            values: {$ref: "#/components/schemas/Values"}
            absent: {type: boolean, description: The key did not exist}
            type: {$ref: "#/components/schemas/ValueType"}
            omitted: {type: boolean, description: The key had a value that was not kept. Changes that commit together keep at most 16 MiB.}
        error: {$ref: "#/components/schemas/Error"}
    Written:
      type: object
      required: [acked, entries]
      additionalProperties: false
      properties:
        copies: {type: integer, description: "For a content table: the lowest number of nodes that have confirmed any chunk. Absent if there are no chunks"}
        acked: {type: integer, description: "The nodes, this one included, that had applied the write when it returned"}
        pending: {type: boolean, description: "A device has stored the write, and will deliver it to the cluster. acked is then 0"}
        removed: {type: boolean, description: "Only from the removal of a value: the key had it"}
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
              replaced: {type: integer, description: "The number of siblings that the write replaced, if any"}
              conflict: {type: string, description: "Only from a save that has left siblings: their ID in the journal"}
              overlaps: {type: array, items: {type: string}, description: "Only from such a save: as in Entry"}
              num_overlaps: {type: integer}
              key_deleted: {type: boolean, description: "Only for a save: the key has been deleted meanwhile, and stays deleted"}
              previous: {$ref: "#/components/schemas/Entry"}
    FunctionCall:
      type: object
      additionalProperties: false
      required: [plugin, keys]
      properties:
        plugin: {type: string, description: "NAME for the newest module of that name, or NAME@NUMBER or a SHA-256 for a particular one"}
        keys:
          type: array
          description: The distinct keys that the function sees, in order; exactly one for an eventual table
          minItems: 1
          maxItems: 64
          items: {oneOf: [{type: string}, {$ref: "#/components/schemas/Key"}]}
        arg: {type: string, description: The function's argument of at most 1 MiB; absent means empty}
        arg_base64: {type: string, format: byte}
        if_exists: {type: boolean, description: "For a command: respond with 404 not_found, without running it, if any key is absent"}
    Condition:
      type: object
      description: A test on one key. It is true if all of value, version, exists, min and max that are given match.
      additionalProperties: false
      required: [table]
      properties:
        table: {type: string}
        key: {type: string}
        key_base64: {type: string, format: byte}
        value: {type: string}
        value_base64: {type: string, format: byte}
        version: {oneOf: [{type: string}, {type: integer}], description: The version of the key's last write; 0 for an absent key}
        exists: {type: boolean}
        min: {type: integer, format: int64, description: The inclusive lower bound of the integer at the key; an absent key counts as 0}
        max: {type: integer, format: int64}
    Step:
      type: object
      description: One operation. A scan has a query and no key; all others have a key.
      additionalProperties: false
      required: [op, table]
      properties:
        op: {type: string, enum: [get, put, del, incr, remove, scan]}
        table: {type: string}
        key: {type: string}
        key_base64: {type: string, format: byte}
        value: {type: string}
        value_base64: {type: string, format: byte}
        by: {type: integer, format: int64, description: What incr adds; absent means 1}
        ttl: {$ref: "#/components/schemas/TTL"}
        query: {$ref: "#/components/schemas/Query"}
    Query:
      type: object
      description: Selects one page, like the parameters of a scan. With index, equal, from and to are JSON scalars; without it, from and to are keys.
      additionalProperties: false
      properties:
        key: {type: string}
        key_base64: {type: string, format: byte}
        value: {type: string}
        value_base64: {type: string, format: byte}
        prefix: {type: string}
        prefix_base64: {type: string, format: byte}
        json_key: {type: string}
        index: {type: string}
        equal: {nullable: true}
        from: {nullable: true}
        from_base64: {type: string, format: byte}
        to: {nullable: true}
        to_base64: {type: string, format: byte}
        limit: {type: integer}
        reverse: {type: boolean}
        keys_only: {type: boolean}
        after: {type: string}
    Index:
      type: object
      required: [field, unique, ready, rows, bytes]
      additionalProperties: false
      properties:
        field: {type: string}
        unique: {type: boolean}
        each: {type: boolean, description: The elements of an array are indexed}
        truncated_keys: {type: integer, description: "The keys of an eventual table that have more than 1,000 distinct elements, and are not found by the later ones"}
        ready: {type: boolean, description: "The build is complete, so the index can be read"}
        rows: {type: integer}
        bytes: {type: integer}
    Job:
      type: object
      description: An index build or a transform
      required: [table, id, kind, state, done, total]
      additionalProperties: false
      properties:
        table: {type: string}
        id: {$ref: "#/components/schemas/Uint64"}
        kind: {type: string, enum: [index, transform]}
        state: {type: string, enum: [running, done, failed], description: After a failure the table is as it was before}
        field: {type: string}
        plugin: {type: string}
        sha256: {type: string, description: Identifies the module that runs}
        done: {type: integer, description: The keys processed so far}
        total: {type: integer, description: An estimate of the keys to process in all}
        code: {type: string, description: Why the job has failed}
        message: {type: string}
        existed: {type: boolean, description: An equal index was there already}
    Shard:
      type: object
      required: [id, keys, bytes, load, copies]
      additionalProperties: false
      properties:
        id: {type: string, description: Empty for a range of which no connected node has a copy}
        from: {type: string, description: The first key of the range; empty means unbounded}
        from_base64: {type: string, format: byte, description: Replaces from if that is not UTF-8}
        to: {type: string, description: The first key after the range; empty means unbounded}
        to_base64: {type: string, format: byte, description: Replaces to if that is not UTF-8}
        keys: {type: integer}
        bytes: {type: integer}
        load: {type: integer, description: "Reads and writes per second, averaged over a minute"}
        copies:
          type: array
          items:
            type: object
            required: [node, votes, leads, connected]
            properties:
              node: {type: string}
              votes: {type: boolean}
              leads: {type: boolean}
              connected: {type: boolean, description: "False if the node is unreachable, or has not received the copy yet"}
        activity: {type: string, description: What is in progress and why}
        problem: {type: string}
    RecoveredRange:
      type: object
      description: A range of a sharded table whose shard has lost its majority
      required: [table]
      additionalProperties: false
      properties:
        table: {type: string}
        from: {type: string, description: The first key of the range; empty means unbounded}
        from_base64: {type: string, format: byte, description: Replaces from if that is not UTF-8}
        to: {type: string, description: The first key after the range; empty means unbounded}
        to_base64: {type: string, format: byte, description: Replaces to if that is not UTF-8}
        node: {type: string, description: "The node whose copy is kept. If absent, the keys are lost and the range starts empty"}
    ShardPolicy:
      type: object
      description: |
        Spreads a strong table over the cluster; only a new table can become sharded. An absent field gets its default,
        or is unchanged when the table is altered. No field may be 0, empty or null. A limit of -1 means none.
      minProperties: 1
      additionalProperties: false
      properties:
        min: {type: integer, minimum: 1, maximum: 64, description: The number of shards below which none merge; 1 by default}
        max: {type: integer, minimum: 1, maximum: 64, description: The number of shards at which none split; required for a new table}
        separator: {type: string, minLength: 1, maxLength: 1, description: The ASCII character that ends the prefix of a key group; cannot be altered}
        keys: {type: integer, minimum: -1, description: A shard with more keys splits; no limit by default}
        bytes: {type: integer, minimum: -1, description: A larger shard splits; 256 MiB by default}
        load: {type: integer, minimum: -1, description: A shard with more reads and writes per second splits; no limit by default}
    TableOptions:
      type: object
      description: Absent or empty fields mean the defaults, but an empty owned is refused for a new table
      additionalProperties: false
      properties:
        copies: {type: integer, minimum: 0, maximum: 255, description: "Makes an eventual table a content table, whose values are stored on this many nodes. It cannot be changed from or to 0."}
        shards: {$ref: "#/components/schemas/ShardPolicy"}
        type: {type: string, enum: ["", set, ordered_set, bag, redis], description: A bag is a strong table with several values for each key. Redis clients use tables of the type redis.}
        ack: {type: string, enum: ["", local, one, quorum, all, remote]}
        unresolved: {type: string, enum: ["", keep, lww, restart]}
        deletes:
          type: string
          enum: ["", hidden, visible]
          description: "What happens when a delete and a put are concurrent: hidden lets the put win, and visible keeps the delete as a sibling for the handler. The default is visible if the handler can merge deletes."
        handler: {type: string, description: "The plugin that resolves the table's conflicts; by default the one named like the table. In a change, `-` returns to that default, even if it leaves the table without a handler"}
        merge: {type: string, enum: ["", three-way, siblings, whole], description: "The merge mode of the handler, which must be installed or built in. In an eventual Redis table, `whole` takes the place of `three-way`: the handler gets whole hashes, sets and counters. Absent means the handler's default. Responses have it in `active` instead."}
        handler_config: {type: string, description: "The handler configuration, at most 16 KiB, which the handler must accept. Empty means none. Absent leaves it unchanged. Responses have it in `active` instead."}
        removals: {type: string, enum: ["", win, lose], description: "Whether the removal of a document, object, array or text wins against a concurrent edit inside it, under json-merge or a plugin with rules. In a new table it does. Responses have it in `active`."}
        schema: {type: string, description: "The text of a JSON Schema for the values of a plain eventual table, at most 64 KiB. `true` accepts any JSON, and `none` removes it. A write that breaks it gets 422 `invalid_value`. Responses omit none."}
        documents: {type: boolean, description: "A preset for a new table: the handler json-merge, the type ordered_set, storage on disk, visible deletes and the schema `true`. Other fields override these parts. Responses have only the parts."}
        if_not_exists: {type: boolean, description: "Creating a table accepts one that exists, whatever its kind and options. Responses never have it."}
        local: {type: boolean, description: Not replicated}
        storage: {type: string, enum: ["", memory, disk, disc], description: "Where the table is stored. Requests may say disk or disc; responses say disc, and may omit memory. By default the node's configuration decides."}
        sync: {type: string, description: "When writes to a table on disk are flushed: always, never, or a duration such as 100ms, at most 10s. Responses omit always."}
        order: {type: string, enum: ["", any, home], description: "Which node orders the writes to a key: any node, or the key's home node. Responses omit any."}
        ttl: {type: string, description: "The time to live of keys that are written without one, such as 90, 30m or 7d, or none. Responses omit none."}
        scope: {type: string, enum: ["", cluster, site], description: "With site, the levels one, quorum and all count only the receiving node's site, and each site has its own home nodes. Responses omit cluster."}
        history: {type: string, description: "How long edits are kept, such as 30d. It needs a three-way table on disk with visible deletes. none removes what was kept. Responses omit none."}
        accept_old_writes: {type: boolean, description: "A three-way table accepts what devices wrote to an earlier table of its name. A restore sets it. Responses omit false."}
        refuse_old_writes: {type: boolean, description: Turns accept_old_writes off. Responses never have it.}
        evict: {type: string, enum: ["", none, lru], description: "With lru, an eventual table loses its least recently used keys when a node's memory is full. Responses omit none."}
        consistency: {type: string, enum: ["", eventual, strong], description: Selects an eventual or a strong table. In a strong table a majority of the voters commits each write. Responses omit eventual.}
        owned: {type: string, description: "Makes an eventual table owned: each node writes only keys that start with its name and a slash. They are deleted when it has been gone for this long: a duration of at least 1s, or forever. It cannot be changed."}
        watch_previous: {type: boolean, description: Watches deliver the value that each change replaced. Only for a strong table; it cannot be changed. Responses omit false.}
    Edit:
      type: object
      required: [id, time, kind, places]
      properties: &editProperties
        id: {type: string}
        user: {type: string}
        device: {type: string, description: The device that pushed the edit}
        time: {type: string, format: date-time, description: "When the edit was made, which may be long before a device delivered it"}
        kind: {type: string, enum: [create, edit, delete]}
        places: {type: array, items: {type: string}, description: JSON Pointers to the first 16 changes}
        undoes: {type: string, description: The edit that this one takes back}
        undone_by: {type: string, description: The edit that takes this one back}
        group:
          type: object
          description: Present if the item stands for several edits, of which it is the newest
          required: [count, first_id, first_time, after]
          properties:
            count: {type: integer}
            first_id: {type: string}
            first_time: {type: string, format: date-time}
            after: {type: string, description: The page cursor that lists the group's other edits}
            interleaved: {type: boolean, description: "Others have edited in between, so the first and the newest edit also differ by their changes"}
            changes: {type: array, items: {$ref: "#/components/schemas/Difference"}, description: "The first 100 changes that these edits have made, if they were asked for"}
    History:
      type: object
      required: [edits, next, missing]
      properties:
        edits: {type: array, items: {$ref: "#/components/schemas/Edit"}}
        next: &historyNext {type: string, description: The page cursor; empty on the last page}
        missing: &historyMissing {type: array, items: {type: string}, description: The members that have not answered}
        as_of: {type: string, description: "Says when the page was read, for going back to one of its versions"}
    Revision:
      type: object
      required: [id, time, kind, places]
      properties: &revisionProperties
        <<: *editProperties
        base: {type: string, description: "What the author saw. It is absent for a creation, and if no node knew it."}
        base_base64: {type: string, format: byte}
        value: {type: string, description: What the author saved. It is absent for a delete.}
        value_base64: {type: string, format: byte}
        version: {type: string, description: "What the key was, if that was asked for. It is absent if the key was."}
        version_base64: {type: string, format: byte}
        changes: {type: array, items: {$ref: "#/components/schemas/Difference"}, description: The first 100 differences between base and value}
    EditFeed:
      type: object
      required: [edits, next, more, gap]
      properties:
        edits:
          type: array
          items:
            type: object
            required: [id, time, kind, places]
            properties:
              <<: *revisionProperties
              key: {type: string}
              key_base64: {type: string, format: byte}
              ahead: {type: boolean, description: "The edit has not reached the node's table within five seconds, so a read there may lack it"}
        next: {type: string, description: The `after` of the next page. It is never empty.}
        more: {type: boolean, description: The node has further edits already}
        gap: {type: boolean, description: "Edits may have been missed: the table was restored or created again, the cursor is older than the history, or a full history has dropped unread edits"}
    Difference:
      type: object
      description: A change that is shortened for people. Its form may change.
      required: [place]
      properties:
        place: {type: string, description: "A JSON Pointer, the number of a line, or empty for the whole value"}
        before: {type: string, description: It is absent for an addition.}
        after: {type: string, description: It is absent for a removal.}
    Undone:
      type: object
      required: [id, acked]
      properties:
        id: {type: string, description: The new edit. Undo it to redo.}
        acked: {type: integer}
    UndoPage:
      type: object
      required: [keys, next, missing]
      properties:
        keys:
          type: array
          items:
            type: object
            required: [edits]
            properties:
              key: {type: string}
              key_base64: {type: string, format: byte}
              edits: {type: integer, description: The number of selected edits}
              error: {type: string, description: Why the key stays as it is}
              id: {type: string, description: The new edit. Undo it to redo.}
              kind: {type: string, enum: [create, edit, delete]}
              places: {type: array, items: {type: string}, description: JSON Pointers to the first 16 changes}
              unchanged: {type: boolean, description: "The value stays as it is, and the new edit only records that the selected ones are undone"}
              overlaps: {type: array, items: {type: string}, description: "Places that do not go back, because others have changed them too"}
        next: *historyNext
        missing: *historyMissing
    OverlapReports:
      type: object
      required: [overlaps, digest]
      properties:
        digest: {type: string, description: What a device's feed announces for this list}
        overlaps:
          type: array
          items:
            type: object
            required: [id, order, table, place, pointer, outcome, loser, winner, conflict]
            properties:
              id: {type: string, description: "Identifies the table, key and place"}
              order: {type: integer, format: int64, description: A later overlap at the place has a higher one}
              table: {type: string}
              key: {type: string}
              key_base64: {type: string, format: byte}
              place: {type: array, items: {}, description: 'A path such as ["cards",{"id":"c7"},"due"], or the number of a line'}
              repeated_id: {type: boolean, description: Another element of the document has the last ID of the place too}
              shape: {type: integer, description: "The shape of the place and the values, if the table's plugin had one at the time of the merge"}
              pointer: {type: string, description: "The place as a JSON Pointer or a line number, at the time of the merge"}
              outcome: {type: string, enum: [lost, won, merged], description: "With merged, the result differs from both sides, and the winner is the newer"}
              base: {description: What both had read there}
              loser: {$ref: "#/components/schemas/OverlapReportSide"}
              winner: {$ref: "#/components/schemas/OverlapReportSide"}
              text: {type: boolean, description: "The key's value is not JSON, and the report has its lines as strings"}
              cut: {type: boolean, description: "The values are left out, because one is binary or above 256 KiB"}
              conflict: {type: string, description: The ID of the journal's entry}
    OverlapReportSide:
      type: object
      properties:
        user: {type: string}
        device: {type: string}
        time: {type: string, format: date-time}
        value: {description: What the side had at the place}
        removed: {type: boolean}
        moved_to: {type: array, items: {}, description: The place to which the side has moved the element}
    Trash:
      type: object
      required: [keys, next, missing]
      properties:
        keys:
          type: array
          items:
            type: object
            required: [id, time, kind, places]
            properties:
              <<: *editProperties
              key: {type: string}
              key_base64: {type: string, format: byte}
        next: *historyNext
        missing: *historyMissing
    TableInfo:
      type: object
      required: [name, epoch, options, keys, bytes, conflicts, unstable]
      properties:
        name: {type: string}
        kind: {type: string, enum: [eventual, local, owned, content, redis, strong, strong-redis, bag, sharded], description: "The kind of table, which follows from its options and is not one of them. A sharded bag is sharded. Earlier releases omit it."}
        epoch: {$ref: "#/components/schemas/Uint64"}
        options: {$ref: "#/components/schemas/TableOptions"}
        keys: {type: integer}
        bytes: {type: integer, description: "Of a content table's chunks, it includes only those that this node stores"}
        history:
          type: object
          description: What this node keeps of the table's history, if anything
          properties:
            bytes: {type: integer, format: int64}
            edits: {type: integer, format: int64}
            oldest: {type: string, format: date-time}
        total_bytes: {type: integer, description: "The size of a content table with all its values, each counted once. Other tables omit it."}
        conflicts: {type: integer}
        undecided: {type: integer, description: "The conflicts that need a person: those that are kept, failed, quarantined or disabled. With a handler it may lag by some seconds. Responses omit 0."}
        unstable: {type: integer, description: Writes that some known member has not confirmed}
        expiring: {type: integer, description: The keys of an eventual table that have an expiry time}
        counts:
          type: object
          description: What this node has done with an eventual table since it started. Only Redis tables and tables that evict count hits and misses.
          required: [hits, misses, evicted, expired]
          properties:
            hits: {type: integer}
            misses: {type: integer}
            evicted: {type: integer}
            expired: {type: integer}
            routine_merges: {type: integer, description: "Siblings that were left out of the conflict journal, such as those of counters in a table with scope site. Responses omit 0."}
        active: {$ref: "#/components/schemas/Handler"}
        shadow: {$ref: "#/components/schemas/Handler"}
        earlier: {type: array, description: "Previous handlers whose modules are still installed, oldest first", items: {$ref: "#/components/schemas/Handler"}}
        voters: {type: array, items: {type: string}, description: The nodes of which a strong table needs a majority}
        indexes: {type: array, items: {$ref: "#/components/schemas/Index"}}
        jobs: {type: array, items: {$ref: "#/components/schemas/Job"}, description: The running jobs and the 16 that finished last}
        existed: {type: boolean, description: "Only from createTable: an equal table was there already"}
        home: {type: string, description: The home node of an eventual Redis table.}
        rejected_options: {type: array, items: {$ref: "#/components/schemas/TableOptions"}}
        warning: {type: string, description: Present if the handler that the table names is not installed}
        schema_warning: {type: string, description: "Present if the request's schema has keywords that check nothing, such as readOnly"}
    Limits:
      type: object
      properties:
        memory_bytes: {$ref: "#/components/schemas/Uint64"}
        fuel: {$ref: "#/components/schemas/Uint64"}
        output_bytes: {$ref: "#/components/schemas/Uint64"}
        reset: {$ref: "#/components/schemas/Reset"}
        fuel_per_byte: {$ref: "#/components/schemas/Uint64"}
        memory_per_byte: {$ref: "#/components/schemas/Uint64"}
    Reset:
      type: string
      enum: [strict, none]
    Handler:
      type: object
      required: [plugin, sha256, epoch, time, limits]
      properties:
        plugin: {type: string}
        sha256: {type: string}
        number: {type: integer, description: The module's number among those of its name}
        epoch: {$ref: "#/components/schemas/Uint64"}
        time: {type: string, format: date-time}
        limits: {$ref: "#/components/schemas/Limits"}
        rewriter: {type: integer}
        disabled: {type: boolean}
        reason: {type: string, description: Why it is disabled}
        merge: {type: string, enum: [three-way, siblings, whole], description: "The table's merge mode."}
        config: {type: string, description: The handler configuration}
        has_rules: {type: boolean, description: The table's active handler has rules of its own on top of json-merge}
        removals_win: {type: boolean, description: The table's option `removals` is `win`}
        checks_writes: {type: boolean, description: The module exports check_write}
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
              needed: {type: boolean, description: Nodes rely on this property; the others are only recommended}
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
        table: {type: string, description: The table of the conflict on which the handler trapped}
        key: {type: string}
        key_base64: {type: string, format: byte}
        error: {$ref: "#/components/schemas/Error"}
    Outcome:
      type: object
      description: The result of a handler for one conflict; a large value is omitted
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
        What a shadow would have changed. Each conflict is compared once, so `equal` and `different` add up to
        `compared`. `errors` and `traps` count those results of the shadow.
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
          description: The most recent, newest first
          items:
            type: object
            required: [id, live, shadow, time]
            additionalProperties: false
            properties:
              id: {type: string, description: Identifies the conflict in the journal}
              key: {type: string}
              key_base64: {type: string, format: byte}
              live: {$ref: "#/components/schemas/Outcome"}
              shadow: {$ref: "#/components/schemas/Outcome"}
              time: {type: string, format: date-time}
        refused: {type: integer, description: "The writes that the shadow's check would have refused. Since version 0.4.0"}
        refusals:
          type: array
          description: The most recent of those, newest first
          items:
            type: object
            required: [message, time]
            additionalProperties: false
            properties:
              key: {type: string}
              key_base64: {type: string, format: byte}
              user: {type: string}
              message: {type: string}
              time: {type: string, format: date-time}
    CheckSummary:
      type: object
      description: The number of required (needed) and recommended (good) properties, and how many of each passed
      required: [needed, needed_held, good, good_held]
      properties:
        needed: {type: integer}
        needed_held: {type: integer}
        good: {type: integer}
        good_held: {type: integer}
        other_limits: {type: boolean, description: The module was checked with limits other than those it is installed with}
    RunStats:
      type: object
      description: Statistics of a module's runs at this node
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
        number: {type: integer, description: The module's number among those of its name}
        limits: {$ref: "#/components/schemas/Limits"}
        rewriter: {type: integer}
        checked: {$ref: "#/components/schemas/CheckSummary"}
        check: {$ref: "#/components/schemas/Check"}
        imports: {type: array, description: The host functions that the module uses, items: {type: string}}
        runs: {$ref: "#/components/schemas/RunStats"}
        size: {type: integer}
        installed: {type: string, format: date-time}
        builtin: {type: boolean, description: The module is this node's built-in handler of that name}
        three_way: {type: boolean, description: The module's default merge mode is three-way}
        here: {type: boolean, description: The whole module has been replicated to this node}
        tables: {type: array, nullable: true, items: {type: string}}
        candidate_for: {type: array, description: "Tables that use another module of this name, or whose handler is disabled", items: {type: string}}
        shadows: {type: array, description: Tables whose shadow it is, items: {type: string}}
    Conflict:
      type: object
      required: [id, table, versions, state, verdict, time, open]
      additionalProperties: false
      properties:
        type: {$ref: "#/components/schemas/ValueType"}
        content: {$ref: "#/components/schemas/Content"}
        id: {type: string}
        table: {type: string}
        key: {type: string}
        key_base64: {type: string, format: byte}
        value: {type: string}
        value_base64: {type: string, format: byte}
        versions: {type: array, items: {$ref: "#/components/schemas/Version"}}
        base:
          description: The common ancestor of the versions, if there is one and it is known
          allOf: [{$ref: "#/components/schemas/Version"}]
        new: {type: boolean, description: "There never was a base: each side created the key independently"}
        state: {$ref: "#/components/schemas/State"}
        verdict: {type: string, enum: ["", value, delete, keep, error, trap, policy]}
        reason: {type: string}
        recorded:
          description: |
            The verdict on record, if it no longer applies: the conflict is open, and the handler that gave the verdict
            is disabled, has been replaced or cannot run now
          allOf: [{$ref: "#/components/schemas/Outcome"}]
        plugin: {type: string}
        sha256: {type: string}
        fuel: {$ref: "#/components/schemas/Uint64"}
        took_ns: {type: integer, description: How long the handler ran}
        merger: {type: string}
        restarted: {type: string}
        time: {type: string, format: date-time}
        open: {type: boolean, description: The key still has exactly these siblings}
        calls: {type: array, items: {$ref: "#/components/schemas/MergeCall"}, description: "For a three-way table: the calls of the handler in order, if this node has run them"}
        num_calls: {type: integer, description: "The number of calls, which is greater than the length of `calls` if only the last ones are listed"}
        three_way: {type: boolean, description: "The table is three-way, so its handler never gets all versions in one call"}
        config: {type: string, description: The configuration of the handler that gave the verdict}
        overlaps: {$ref: "#/components/schemas/Overlaps"}
        num_overlaps: {$ref: "#/components/schemas/NumOverlaps"}
        earlier_overlaps: {type: boolean, description: The overlaps are those of a handler or a configuration that has been replaced since}
        discarded: {type: boolean, description: "A write has replaced the versions although the handler had not merged them. That counts as one overlap, whose place is the whole value."}
        merged_at: {type: string, description: "This node has only heard of the overlaps, from the named one, which has the calls"}
        details: {type: array, items: {$ref: "#/components/schemas/Overlap"}, description: "What each side had at the first overlaps; not in listings"}
        edits: {type: array, items: {$ref: "#/components/schemas/Version"}, description: "The writes that went into a merge with overlaps, and that later ones had replaced; not in listings"}
        brief: {type: boolean, description: The listing has left out the versions and all values}
        num_versions: {type: integer, description: "The number of versions, if brief is set"}
        rules: {type: string, description: "The configuration of json-merge within a plugin that has rules of its own; not in listings"}
        decisions: {type: array, items: {$ref: "#/components/schemas/Decision"}, description: "The first 64 answers of those rules; not in listings"}
    Decision:
      type: object
      description: A value that one of a plugin's own rules has set or picked. The values are JSON, but end in an ellipsis after 4 KiB.
      required: [call, rule, place, older, newer, merged, result]
      additionalProperties: false
      properties:
        call: {type: integer, description: "The number of the handler's call, from 1"}
        rule: {type: string, description: The rule's path}
        place: {type: string, description: A JSON Pointer into the call's result}
        base: {type: string, description: Absent if both sides have added the value}
        older: {type: string}
        newer: {type: string}
        merged: {type: string, description: What json-merge has offered}
        result: {type: string}
    Overlaps:
      type: array
      description: "The places at which the handler had to choose between changes: JSON Pointers or line numbers, up to 4 KiB of them"
      items: {type: string}
    NumOverlaps: {type: integer, description: "The number of overlaps, which is greater than the length of the list if that was cut"}
    Overlap:
      type: object
      required: [place, call, sides, base, result]
      additionalProperties: false
      properties:
        place: {type: string, description: A place in the result of the call}
        call: {type: integer, description: "The number of the handler's call, from 1"}
        sides: {type: array, items: {$ref: "#/components/schemas/Excerpt"}, description: Oldest first}
        base: {$ref: "#/components/schemas/Excerpt"}
        result: {$ref: "#/components/schemas/Excerpt"}
    Excerpt:
      type: object
      description: What a version has at an overlap
      required: [at]
      additionalProperties: false
      properties:
        value: {type: string, description: "A JSON value, or some lines"}
        value_base64: {type: string, format: byte}
        at: {type: string, description: "Where the version has it, or an enclosing value if no single one corresponds to the place"}
        absent: {type: boolean, description: The version has nothing there}
        cut: {type: boolean, description: The value is only the first 16 KiB}
        merged: {type: boolean, description: "It comes from several edits, or it is not known from which"}
        version:
          description: "For a side: the version, without its value"
          allOf: [{$ref: "#/components/schemas/Version"}]
    MergeCall:
      type: object
      required: [versions, verdict]
      additionalProperties: false
      properties:
        versions: {type: array, items: {$ref: "#/components/schemas/Version"}, description: "The two sides, oldest first: an edit and the result so far"}
        base:
          description: The value that the edit's client read
          allOf: [{$ref: "#/components/schemas/Version"}]
        new: {type: boolean, description: The edit's client found the key absent}
        verdict: {type: string, enum: [value, delete, keep, error, trap]}
        merged: {type: integer, description: "The number of the side, from 1, that is the result of the previous call"}
        stamps: {type: string, format: byte, description: The encoded field stamps that the handler got}
        edit: {type: integer, description: "With stamps: the number of the side, from 1, that is the edit"}
        overlaps: {$ref: "#/components/schemas/Overlaps"}
        num_overlaps: {$ref: "#/components/schemas/NumOverlaps"}
        value: {type: string, description: The result of the call}
        value_base64: {type: string, format: byte}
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
          description: The node's feature level; 1 if unknown. Nodes of the first release omit it.
        disc: {type: boolean, description: "The node stores tables on disk, and counts towards the acknowledgement level of writes to them"}
        disk_full: {type: boolean, description: Only the reserve is left on the disk of this connected node}
        memory_full: {type: boolean, description: "The data of this connected node have reached their share of its memory, so writes that add data are refused"}
        memory_exhausted: {type: boolean, description: "Its data have also used up the reserve for replication, so it may lack the writes of other members"}
        site: {type: string, description: Absent for the site "default"}
        round_trip_ns: {type: integer, description: The round-trip time to a connected member of another site}
        last_heard: {type: string, format: date-time, description: "When this disconnected member was last heard, if that is known"}
        overdue: {type: boolean, description: "It has been absent for longer than 24 hours, or than --forget-after, and has not been forgotten"}
        seat: {$ref: "#/components/schemas/Seat"}
    ReadReplica:
      type: object
      required: [name, started, core, state, tables, lag, silence_ns]
      properties:
        name: {type: string, description: It need not be unique}
        started: {type: string, format: date-time, description: By the replica's clock}
        user: {type: string, description: The replica's login. Only administrators of all tables see it}
        core: {type: string, description: "The node that it follows, or last followed"}
        state: {type: string, enum: [copying, following, silent, offline]}
        tables: {type: array, items: {type: string}}
        more_tables: {type: boolean, description: The list of tables was cut off at 1 KiB}
        lag: {type: integer, description: Changes that it has not confirmed. It confirms once a second}
        silence_ns: {type: integer, description: The time since it last confirmed}
        bytes: {type: integer, description: The estimated memory of its copies. Only for users who may read all tables}
        device:
          type: object
          description: Set for a replica with a data directory. Users who may not read all tables see only their own devices
          required: [last_heard, receipts]
          properties:
            id: {type: string, description: Absent before its first write}
            last_heard: {type: string, format: date-time, description: "If no node has heard it since starting, the time of its last write"}
            receipts: {type: integer}
            pending:
              type: object
              description: Its queue when it was last heard
              properties:
                writes: {type: integer}
                blocked: {type: integer}
                bytes: {type: integer, format: int64}
                max_bytes: {type: integer, format: int64}
                age_ns: {type: integer, format: int64, description: The age of the oldest write}
        last_full_copy:
          type: object
          required: [table, finished, duration_ns, keys, bytes]
          properties:
            table: {type: string}
            finished: {type: string, format: date-time}
            duration_ns: {type: integer}
            keys: {type: integer}
            bytes: {type: integer, description: Estimated memory at the replica}
    Seat:
      type: object
      description: One replica of the strong tables
      required: [node, votes, leads, connected, lost, lag]
      properties:
        node: {type: string}
        votes: {type: boolean}
        leads: {type: boolean}
        connected: {type: boolean}
        lost: {type: boolean, description: The node has come back without the data directory that held this replica}
        lag: {type: integer, description: The number of transactions by which a connected replica trails the most advanced one}
        behind: {type: boolean, description: The replica lacks entries that this node applied seconds ago}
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
              status: {$ref: "#/components/schemas/Status"}
              problems: {type: array, items: {type: string}, description: What is wrong or still pending}
              notes: {type: array, items: {type: string}, description: "Information that does not affect health, such as what depends on this one node"}
              warnings: {type: array, items: {type: string}, description: "Those of the notes that need attention, such as unresolved keys"}
              unresolved: {$ref: "#/components/schemas/Unresolved"}
              without: {type: string, description: Set in the item that assesses the loss of this site instead of a member}
              risks: {type: array, items: {$ref: "#/components/schemas/SiteRisk"}}
    Site:
      type: object
      required: [name, self, members, round_trip_ns, lag_ns, bytes_sent, bytes_received, may_be_lost]
      properties:
        name: {type: string}
        self: {type: boolean, description: This node is in the site}
        members: {type: array, items: {type: string}}
        down: {type: array, items: {type: string}, description: The members that are not connected}
        voters: {type: array, items: {type: string}, description: The members that vote in the strong tables}
        round_trip_ns: {type: integer, description: The shortest round-trip time to a connected member of another site; otherwise 0}
        lag_ns: {type: integer, description: The age of the oldest write at this node that no member of the site has}
        bytes_sent: {type: integer, description: Before compression; 0 unless the user may read all tables}
        bytes_received: {type: integer, description: Before compression; 0 unless the user may read all tables}
        may_be_lost: {type: boolean, description: Every table would keep its data and stay writable at its own level without the site}
        risks: {type: array, items: {$ref: "#/components/schemas/SiteRisk"}, description: What its loss would do}
        notes: {type: array, items: {$ref: "#/components/schemas/SiteRisk"}, description: The tables with scope site for whose level it is too small}
    SiteRisk:
      type: object
      required: [problem]
      properties:
        tables: {type: array, items: {type: string}, description: Tables that the user may not read are left out}
        problem: {type: string}
        remedy: {type: string}
        expected: {type: boolean, description: "The keys are meant to disappear with their node, so may_be_lost is not affected"}
    Unresolved:
      type: object
      description: The number of keys that are failed, quarantined or disabled, for each table that has any
      additionalProperties: {type: integer}
    Status:
      type: object
      required:
        [name, cluster, actor, ready, uptime_ns, restarts, members, tables, keys, conflicts, incarnations, clock_bytes, findings, digest]
      properties:
        content: {$ref: "#/components/schemas/ContentStatus"}
        name: {type: string}
        cluster: {type: string}
        site: {type: string, description: Absent for the site "default"}
        site_lag_ns: {type: integer, description: The least lag of the other sites. The node's older writes are also in another site}
        actor: {type: string}
        ready: {type: boolean}
        uptime_ns: {type: integer}
        read_replica:
          type: object
          description: Present only at a read replica. Then tables and keys count its copies
          required: [staleness_ns, bytes]
          properties:
            core: {type: string, description: The node that it follows. Absent while there is none}
            staleness_ns: {type: integer, description: How long ago all copies were known to be up to date. The largest 64-bit integer if never}
            selection: {type: array, items: {type: string}, description: The names and patterns of the selected tables}
            missing: {type: array, items: {type: string}, description: Selected names that no table has}
            bytes: {type: integer, description: Estimated memory of the copies}
            problem: {type: string}
            needs_operator: {type: boolean, description: "At a device: the problem is not just a missing network"}
            hidden:
              type: array
              description: "At a device: the pending writes of other users than its present one, which it neither shows nor delivers"
              items:
                type: object
                required: [user, writes]
                properties:
                  user: {type: string}
                  writes: {type: integer}
        restarts: {type: integer}
        members: {type: array, items: {$ref: "#/components/schemas/Member"}}
        release: {type: integer, description: The highest feature level that every known member understands}
        tables: {type: integer}
        keys: {type: integer}
        conflicts: {type: integer}
        undecided: {type: integer, description: "The conflicts that need a person, as in TableInfo. Responses omit 0."}
        incarnations: {type: integer, description: "The number of entries in the largest vector clock, including incarnations that have stopped"}
        memory_bytes: {type: integer, description: "The memory that the process's Go runtime holds. Only for users who may read all tables"}
        memory:
          type: object
          description: The node's memory limit and what counts towards it, in bytes. Only for users who may read all tables
          required: [limit, data_limit, data_bytes]
          properties:
            limit: {type: integer, description: "--max-memory, or 0 if there is no limit"}
            data_limit: {type: integer, description: "The size of the data at which writes that add data are refused, or 0"}
            data_bytes: {type: integer}
            evictable_bytes: {type: integer, description: The part of the data in tables that evict keys to make room}
            uses: {type: object, additionalProperties: {type: integer}, description: "Estimates by use, such as tables, caches and requests"}
            scratch:
              type: object
              description: The values that have moved from memory to scratch files. Absent if none has since the start
              required: [values, bytes, reads, blocking_reads, failures]
              properties:
                values: {type: integer}
                bytes: {type: integer, description: Their disk space}
                reads: {type: integer}
                blocking_reads: {type: integer, description: The reads for which other requests had to wait}
                failures: {type: integer, description: The reads and writes that have failed}
        disk_free_bytes: {type: integer, description: "The free space on the disk of the data directory, if there is one. Only for users who may read all tables"}
        clock_bytes: {type: integer, description: Size of that clock in bytes}
        disc: {type: string, description: "A problem with the node's disk, and the data that may be lost with it; absent if there is none"}
        consistent:
          type: object
          description: The node's replica of the strong tables; absent if there are none
          required: [version]
          properties:
            version: {type: integer}
            leader: {type: string, description: The Raft leader; absent while none is known}
            problem: {type: string, description: Why the node cannot serve these tables; absent when it can}
            shards:
              type: object
              description: Sentences about the sharded tables; absent unless the cluster has had one
              properties:
                unavailable: {type: array, items: {type: string}, description: Ranges that cannot be read or written}
                at_risk: {type: array, items: {type: string}, description: Shards that the loss of one more node could make unavailable}
                orphaned: {type: array, items: {type: string}, description: Shards whose table was lost in a recovery}
                leaving: {type: boolean, description: This node gives its copies away until it is restarted}
        network: {type: string, description: A problem with the external NATS server that the node uses; absent if there is none}
        certificates_ending:
          type: object
          description: The expiry times of the node's certificates that have less than a week left, by use (http, route or nats)
          additionalProperties: {type: string, format: date-time}
        exposed: {type: boolean, description: The node accepts anyone on an address other than loopback}
        routes: {type: string, enum: [plain, switching, tls], description: How traffic between nodes is protected}
        users: {type: string, description: Fingerprint of the node's users; absent when it has none}
        other_users:
          type: object
          description: The connected members whose users differ from this node's, by name
          additionalProperties: {type: string, enum: [different, none, unknown]}
        end_user_room:
          type: array
          description: The resources that end users use and that are at least 60% full, with the prefixes that take the most
          items:
            type: object
            required: [resource, percent]
            properties:
              resource: {type: string, enum: [memory, disk, content]}
              percent: {type: integer}
              largest:
                type: array
                items:
                  type: object
                  required: [table, prefix, bytes]
                  properties:
                    table: {type: string}
                    prefix: {type: string}
                    bytes: {type: integer}
        unwritable:
          type: object
          description: Up to eight eventual tables that cannot be edited at this node, each with the reason
          additionalProperties: {type: string}
        backups:
          type: array
          description: The continuous backups that the cluster expects. The times may be off by half a minute
          items:
            type: object
            required: [destination, silence_ns, behind_ns]
            additionalProperties: false
            properties:
              destination: {type: string}
              silence_ns: {type: integer, format: int64, description: The time since the last report}
              behind_ns: {type: integer, format: int64}
              problem: {type: string}
        plugin_warnings:
          type: array
          description: Sentences on plugins that have failed on writes at this node, or have not checked some
          items: {type: string}
        writes_postponed:
          type: array
          description: The tables that take no writes at this node, because their plugin checks writes, and is disabled or has not arrived
          items: {type: string}
        near_limits:
          type: array
          description: The limits of plugins of which a call at this node has used at least 80% in the last 24 hours
          items:
            type: object
            required: [plugin, limit, percent]
            properties:
              plugin: {type: string}
              limit: {type: string, enum: [fuel, memory, output_bytes, max_value_bytes]}
              percent: {type: integer}
        failing_issuers:
          type: object
          description: The identity providers whose keys the node cannot fetch, by name, and which keys it has instead. With empty, it has fetched a set without a usable key
          additionalProperties: {type: string, enum: [old, none, empty]}
        full_new_accounts:
          type: array
          description: The identity providers whose new accounts the node has refused room in the last five minutes
          items: {type: string}
        unavailable_spaces:
          type: object
          description: The identity providers whose spaces need an operator, by name. Either the table of members is missing, or the provider has been renamed
          additionalProperties: {type: string, enum: [no_members, renamed]}
        findings: {type: integer, description: What the self-audit has found since this incarnation began}
        unresolved: {$ref: "#/components/schemas/Unresolved"}
        default_storage: {type: string, enum: [memory, disc], description: Where the node stores a new eventual table that does not say}
        memory_tables:
          type: array
          description: At a node with a data directory, the tables that lose their keys when all nodes stop, apart from those that evict or have owned keys
          items: {type: string}
        three_way_tables:
          type: array
          description: The replicated three-way tables
          items:
            type: object
            required: [name]
            properties:
              name: {type: string}
              missing_options:
                type: array
                description: The options that the table's guarantee needs and that it lacks, as flags of the command line
                items: {type: string}
        bootstrap_expect: {type: integer, description: The node's setting of that name}
        forgets_members: {type: boolean, description: The node has a setting with which a member that has a disk is forgotten automatically}
        waiting: {type: string, description: Why bootstrap_expect keeps the node from becoming ready}
        started_alone: {type: boolean, description: "The node started empty and serves alone, although it was given nodes to join"}
        replaced_by: {type: string, description: A node of a cluster that was restored from a backup of this node's. The two exchange no data}
        receipts:
          type: array
          description: The tables that devices have written. Only for users who may read all tables
          items:
            type: object
            required: [table, devices, bytes]
            properties:
              table: {type: string}
              in_memory: {type: boolean}
              devices: {type: integer}
              bytes: {type: integer, format: int64, description: The estimated memory of its receipts}
              lagging_bytes: {type: integer, format: int64, description: Those that wait for the members in lagging}
              lagging: {type: array, items: {type: string}}
              largest_device: {type: string, description: The ID of the device that has the most of the others}
              largest_bytes: {type: integer, format: int64}
        history_bytes: {type: integer, format: int64, description: "The memory that the records of edits in three-way tables take, if there are any"}
        index_bytes: {type: integer, format: int64, description: "An estimate of the memory that the indexes of eventual tables take, if there are any"}
        history_limit: {type: integer, format: int64, description: The bound on history_bytes}
        catching_up: {type: boolean, description: The node is in the middle of a large repair of eventual tables}
        missing_links:
          type: array
          description: Pairs of members that are not connected, although a third reaches both
          items: {type: array, items: {type: string}}
        not_atomic: {type: boolean, description: "Every candidate for home node misses a link, so conditions and counters are not atomic"}
        digest: {type: string, description: Equal on two nodes that have seen the same writes to all eventual tables}
