# A fault for each step of steps.yaml that is selected by path. `make planted-faults` applies one at a time to a temporary clone of the
# current commit, by replacing the text "old", which must occur once in the file. CI must then select the step, and the step must fail.
# A test in internal/ci checks that every fault still applies and selects its step.

- step: modules
  about: The source of a module changes, and the module is not rebuilt.
  file: testdata/modules/statics.c
  old: calls++;
  new: calls += 2;

- step: dist
  about: The command does not compile for Windows.
  file: cli/internal/child/process_windows.go
  old: func childAttributes()
  new: func childAttribute()

- step: model
  about: The join of two clocks loses intervals.
  file: clock/clock.go
  old: "case len(e.Ext) == 0 && len(f.Ext) == 0:"
  new: "case len(f.Ext) == 0:"

- step: histories
  about: Stability waits for dead members.
  file: engine/member.go
  old: out = append(out, m.unlistedActorsLocked()...)
  new: out = append(append(out, m.unlistedActorsLocked()...), m.former...)

- step: disk
  about: Half of the changed keys are not written to disk.
  file: engine/store_partition.go
  old: "for _, o := range kept.Objects {"
  new: "for _, o := range kept.Objects[:len(kept.Objects)/2] {"

- step: strong
  about: A read does not wait until its index is applied.
  file: strong/reads.go
  old: "|| s.Applied < q.index ||"
  new: "||"

- step: shards
  about: A watch skips changes after a repair.
  file: strong/tables/sharded_watch.go
  old: "|| e.Key.Name() <= p.key:"
  new: "|| e.Key.Name() <= p.key, w.repair != 0 && e.Version%8 == 0:"

- step: demo
  about: The demo gets the wrong handler for its carts.
  file: plugins/examples/examples.go
  old: return mustUnpack(cart)
  new: return []byte(maximum)

- step: power
  about: Half of the changed keys are not written to disk.
  file: engine/store_partition.go
  old: "for _, o := range kept.Objects {"
  new: "for _, o := range kept.Objects[:len(kept.Objects)/2] {"

- step: edits
  about: The Python client reports an edit as acknowledged without sending it.
  file: clients/python/src/kvnode/_blocking/_table.py
  old: self._transport.send_edit(request, entry.value)
  new: del request

- step: sites
  about: A write at the level remote does not wait for another site.
  file: engine/write_wait.go
  old: tr.hasQuorum(w) && tr.isInTwoSites(w)
  new: tr.hasQuorum(w)

- step: devices
  about: A core takes the value of a device's write for its base, so that a merge loses the edit.
  file: engine/push_context.go
  old: "merge.Value{Bytes: pushed.Base}"
  new: "merge.Value{Bytes: pushed.Value}"

- step: split
  about: The handler for carts ignores the oldest version.
  file: plugins/examples/cart/main.go
  old: total.add(v, 1)
  new: total.add(v, int64(min(i, 1)))

- step: slow
  about: The bus refuses large payloads.
  file: bus/bus.go
  old: "case len(payload) > MaxPayload:"
  new: "case len(payload) > MaxPayload/64:"

- step: switchover
  about: A refused node no longer says that the secrets differ.
  file: bus/tls_trust.go
  old: tlsError("the cluster secrets differ; give all nodes the same")
  new: tlsError("handshake failed")

- step: full
  about: Free space is measured in the wrong unit, so a disk stays full.
  file: disk/space.go
  old: r.avail = usage.AvailBytes
  new: r.avail = usage.AvailBytes / 512

- step: memory
  about: Every reservation is granted.
  file: internal/memlimit/reserve.go
  old: if bytes > room-reserved {
  new: if bytes > room-reserved && bytes < 0 {

- step: space
  about: Free space is measured in the wrong unit, so a disk stays full.
  file: disk/space.go
  old: r.avail = usage.AvailBytes
  new: r.avail = usage.AvailBytes / 512

- step: raft-log
  about: The Raft log is never truncated.
  file: strong/shard/log.go
  old: upTo = max(l.expired(upTo, r.host.Now.Mono, r.keepLog()), r.unneeded(upTo), min(upTo, excess))
  new: upTo = min(upTo, excess, 0)

- step: proxy
  about: The manual's recipe for nginx limits the size of values.
  file: docs/reference/http.md
  old: client_max_body_size 0;
  new: client_max_body_size 1m;

- step: console
  about: The page does not load the console's script.
  file: internal/console/static/index.html
  old: src="app.js"
  new: src="main.js"

- step: clients
  about: The Python client does not send a condition.
  file: clients/python/src/kvnode/_request.py
  old: headers["If-Match"] = f
  new: headers["If-Matches"] = f

- step: tutorial
  about: The tutorial shows output that the program does not print.
  file: docs/start/tutorial.md
  old: "```text\nada has {'apple': 1}\n"
  new: "```text\nada has {'apple': 7}\n"

- step: redis
  about: PING gets the wrong reply.
  file: internal/redis/keyless.go
  old: tx.out.Status("PONG")
  new: return ErrArity("ping")

- step: containers
  about: The image lacks the binary at the path that it starts.
  file: packaging/Dockerfile
  old: /usr/bin/kvnode
  new: /usr/local/bin/kvnode

- step: monitoring
  about: An alert fires for the wrong nodes.
  file: packaging/monitoring/alerts.yaml
  old: "expr: kvnode_ready == 0"
  new: "expr: kvnode_ready == 1"

- step: peers
  about: A benchmark reads its module from a path that does not exist.
  file: bench/heal.go
  old: '"../plugins/examples"'
  new: '"../examples"'

- step: corpus
  about: The host refuses every module.
  file: plugins/host.go
  old: "\t}()\n\treturn work()"
  new: "\t}()\n\tpanic(work())"

- step: arm64
  about: A workaround for the arm64 compiler is lost.
  file: plugins/meter/workaround.go
  old: "sign-extending load\n\t\tf.flush(at)\n\t\tf.addZero(widthOpsOf(I32))"
  new: sign-extending load

- step: handlers
  about: The C SDK orders bytes backwards.
  file: plugins/sdk/c/kvnode.h
  old: "return a[i] < b[i] ? -1 : 1;"
  new: "return a[i] > b[i] ? -1 : 1;"

- step: platform
  about: A new project in Rust does not compile.
  file: plugins/project/templates/rust/src/lib.rs.tmpl
  old: use std::collections::BTreeSet;
  new: use std::collections::BTreeMap;

- step: mutate
  about: A test no longer checks the rule of its mutant.
  file: clock/hybrid_test.go
  old: "func TestFarFloorDoesNotDragLaterStampsAlong(t *testing.T) {\n"
  new: "func TestFarFloorDoesNotDragLaterStampsAlong(t *testing.T) {\n\tt.SkipNow()\n"

- step: fuzz-handlers
  about: The JSON parser reads beyond the end of a value.
  file: plugins/examples/jsonmerge/parse.h
  old: for (; json.end - p >= 8; p += 8) {
  new: for (; json.end - p >= 7; p += 8) {
