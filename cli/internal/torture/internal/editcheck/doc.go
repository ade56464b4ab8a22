// Package editcheck checks that every edit of a three-way table counts exactly once.
//
// An edit is a read, a change, and a put with the read's context. An [Editor] carries it out, with
// kv.Modify or in another program. The [History] chooses the edits, so that the merged value shows
// which of them were applied, and compares that with the editors' answers at each checkpoint:
//
//   - In a JSON document under json-merge, an edit adds a field with a unique name, raises it, or
//     removes it. Each of these steps is taken only on a read that shows the previous one. Edits
//     thus never overlap, the handler has nothing to choose, and a field shows its last step.
//   - In a number under x + y - base, an edit adds a power of ten that depends on its
//     acknowledgement level. Each group of digits counts the edits of some levels, so an edit that
//     was allowed to be lost rarely hides the loss or the duplication of a durable one.
//
// A durable edit must count once, a refused edit never, and any other at most once. On disk, every
// acknowledged edit is durable. In memory it is durable if more nodes acknowledged it than have lost
// their memory since, or if the node that applied it has not restarted. The latter rules apply on disk
// too if nodes of a site are destroyed, and an edit at the level remote survives that.
//
// No key may be unresolved at a checkpoint.
//
// A [Person] makes the same edits with kv.Save, from entries that it has held across faults or that an
// earlier save has returned. It sends each save until that is acknowledged, and repeats some much later,
// always with the same idempotency key. A fault may delay a save, but once the nodes have converged it
// must succeed, and so every save must count exactly once.
package editcheck
